"""The manual's recipes for a server with pages, run in the current folder with a real node and Caddy on loopback.

`sudo`, `systemctl`, `journalctl` and `loginctl` are mocks, and the certificate is the test's own.
"""

import os
import re
import shlex
import socket
import sys
from collections import defaultdict
from contextlib import contextmanager
from pathlib import Path

from chromium import INSECURE_HOST as HOST
from cli.shell import Shell
from programs import ROOT, output_of, program, replaced, running
from waiting import eventually

from raclette.deploy.ports import free_port
from raclette.store.text_files import read_toml

GUIDE = ROOT / "docs/use/server-backups.md"


def typed_in(network, start):
    """Return the words of the guide's first command that has `start` before the network's name, from there on."""
    line = re.search(rf"^\$ .*?\b({start} \S*{network}.*)", GUIDE.read_text("utf-8"), re.M)[1]
    return shlex.split(re.sub(r"\w+\.example\.org", HOST, line), comments=True)


def mock(**bodies):
    for name, body in bodies.items():
        Path("mocks", name).write_text(f"#!/bin/sh\n{body}\n")
        Path("mocks", name).chmod(0o700)


def mocked():
    """Return the environment of the server's user."""
    path = f"{Path('mocks').resolve()}:{Path(sys.executable).parent}:{os.environ['PATH']}"
    return os.environ | {"PATH": path, "CADDYFILE": str(Path("sites").resolve())}


def mock_server():
    """Make the mocks and Caddy's configuration in the current folder; return that file."""
    Path("mocks").mkdir()
    mock(sudo='"$@"', systemctl='echo "$@"', loginctl="", journalctl="echo the journal", sync="")
    (sites := Path("sites").resolve()).write_text("# other sites\n")
    return sites


def publish(typed, passphrase, *options):
    """Run the recipe's own commands in the current folder; return the sites of Caddy."""
    created = Shell(Path.cwd())(*typed("new network"), *options, RACLETTE_PASSPHRASE=passphrase)
    assert shlex.join(typed("sh")) in created.out, created.err
    sites = mock_server()
    said = output_of(*typed("sh"), env=mocked())
    assert Path(re.search("enable --now (.*)", said)[1]).is_file()
    assert "reload caddy" in said
    return sites.read_text()


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def node_listens(config):
    """Return whether the node with this settings' file has opened its RPC port, which it does after the pages'."""
    return listens(int(read_toml(config)["rpc"]["listen"].rpartition(":")[2]))


def await_node(config):
    """Wait for a node's start, which the browsers of other tests can delay: as root they raise their priority."""
    eventually(lambda: node_listens(config), "the node", seconds=120)


def on_free_ports():
    """Move the first node to free ports; return that of its pages, and its settings' file."""
    config = next(Path().glob("*/*-1/node.toml"))
    ports = defaultdict(free_port)
    config.write_text(re.sub(r':(\d+)"', lambda port: f':{ports[port[1]]}"', config.read_text()))
    return int(read_toml(config)["wallet_page"]["listen"][0].rpartition(":")[2]), config


def local_caddy(sites, port, page, **options):
    """Return a context that runs Caddy on `port`, in front of the node's port `page`. Its certificate is `cert`."""
    request = f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={HOST}"
    output_of(program("openssl"), *f"{request} -addext subjectAltName=DNS:{HOST} -keyout key -out cert".split())
    local = replaced(sites, {f"{HOST} {{": f"{HOST}:{port} {{\nbind 127.0.0.1\ntls cert key", ":8645": f":{page}"})
    Path("Caddyfile").write_text(f"{{\nadmin off\nauto_https off\n}}\n{local}")
    environment = os.environ | dict.fromkeys(("HOME", "XDG_DATA_HOME", "XDG_CONFIG_HOME"), str(Path.cwd()))
    return running(program("caddy"), "run", "--config", "Caddyfile", env=environment, **options)


@contextmanager
def served(sites):
    """Run the node and Caddy on free ports, as systemd would on the usual ones; yield the pages' address."""
    port, page, config = free_port(), *on_free_ports()
    with (
        local_caddy(sites, port, page),
        running(sys.executable, "-m", "raclette", "node", "--config", config),
    ):
        await_node(config)
        eventually(lambda: listens(port), "the proxy")
        yield f"https://{HOST}:{port}"
