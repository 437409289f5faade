"""The manual's server with pages, from a commit or the working tree, on free ports of loopback."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import chdir, contextmanager
from pathlib import Path
from typing import NamedTuple

import psutil
from chromium import INSECURE_HOST
from programs import ROOT, output_of, running
from server_recipes import listens, local_caddy, mock_server, mocked, node_listens, on_free_ports, typed_in
from waiting import eventually

from raclette.deploy.ports import free_port
from raclette.primitives.keys import AccountKey
from raclette.primitives.keystore import decrypt_key
from raclette.store.text_files import read_toml

PASSPHRASE = "the benchmark's own"
SETUP_S = 180


class Server(NamedTuple):
    """A running node behind Caddy. `origin` is the address of the pages, and `rpc` that of the node's own port."""

    origin: str
    certificate: Path
    rpc: str
    owner: AccountKey
    node: psutil.Process
    caddy: psutil.Process


def cpu_seconds(process: psutil.Process) -> float:
    """Return the CPU time of a process and its descendants, running or ended."""
    return sum(sum(one.cpu_times()[:4]) for one in (process, *process.children(recursive=True)))


def source_of(commit: str | None, folder: Path) -> Path:
    """Return the `src` of a commit, unpacked in `folder`, or else that of the working tree."""
    if commit is None:
        return ROOT / "src"
    output_of("git", "archive", "--output", folder / "source.tar", commit, "src", cwd=ROOT)
    output_of("tar", "-xf", "source.tar", cwd=folder)
    return folder / "src"


@contextmanager
def serve(source: Path, network: str, folder: Path) -> Iterator[Server]:
    """Found a network of the manual's recipes in `folder`, and run it with the code in `source`."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("RACLETTE_")}
    environment |= {"PYTHONPATH": str(source), "RACLETTE_PASSPHRASE": PASSPHRASE}
    raclette = (sys.executable, "-m", "raclette")
    with chdir(folder), Path("log").open("w") as log:
        output_of(*raclette, *typed_in(network, "new network"), env=environment)
        page, config = on_free_ports()
        sites = mock_server()
        output_of("sh", config.with_name("publish"), env=mocked() | {"PYTHONPATH": str(source)})
        port = free_port()
        owner = decrypt_key(json.loads((config.parents[1] / "wallet/owner.json").read_text()), PASSPHRASE)
        rpc = f"http://{read_toml(config)['rpc']['listen']}"
        logged = {"stdout": log, "stderr": subprocess.STDOUT}
        with (
            local_caddy(sites.read_text(), port, page, **logged) as caddy,
            running(*raclette, "node", "--config", config, env=environment, **logged) as node,
        ):

            def is_listening() -> bool:
                if node.poll() is not None or caddy.poll() is not None:
                    raise RuntimeError(f"the node or Caddy has ended:\n{Path('log').read_text()[-2000:]}")
                return listens(port) and node_listens(config)

            eventually(is_listening, "the node and Caddy", seconds=SETUP_S, every=0.1)
            processes = psutil.Process(node.pid), psutil.Process(caddy.pid)
            yield Server(f"https://{INSECURE_HOST}:{port}", folder / "cert", rpc, owner, *processes)
