"""Rolling upgrade test: each node of a running network is upgraded to this version, then one is downgraded.

Payments are executed by all nodes after every step, on the genesis file and the folders that the earlier version made.
`make upgrade FROM=COMMIT` runs it; RACLETTE_FROM is a folder with that commit's sources, installed in `venv`.
"""

import asyncio
import json
import os
import subprocess
import sys
import time
import tomllib
from pathlib import Path

import pytest

from raclette.chain.genesis import CHAIN_ID_DEFAULT, sample_key
from raclette.chain.transaction import sign_transfer
from raclette.protocols import PROTOCOLS
from raclette.version import software
from raclette.wallet.client import RpcClient, RpcError, Unreachable

EARLIER = os.environ.get("RACLETTE_FROM", "")
# Isolated, so that neither PYTHONPATH nor the current folder can supply the present code.
EARLIER_PYTHON = (f"{EARLIER}/venv/bin/python", "-I")
# This process runs for the whole test, because it holds the lock on the ports that it chose.
MAKE_NETWORK = """
import json
import sys
from pathlib import Path
try:
    from raclette.deploy.local_network import LocalNetwork, NetworkPlan
except ModuleNotFoundError:  # 0.1.0
    from raclette.cli.network import LocalNetwork, NetworkPlan
folder, protocol, parameters = sys.argv[1:]
LocalNetwork(NetworkPlan(Path(folder), nodes=4, protocol=protocol, accounts=10, parameters=json.loads(parameters)))
print(sys.modules["raclette"].__file__, flush=True)
sys.stdin.read()
"""
# Work that a busy machine does within a second; and none while there are no transfers, where a protocol allows that.
WORK = {"initial_difficulty": 1 << 18, "mine_empty": False}
PARAMETERS = {
    "nakamoto": {**WORK, "difficulty_rule": "fixed"},
    "ballot": WORK,
    "hybrid": {"initial_difficulty": 1 << 22, "difficulty_rule": "fixed", "block_interval_s": 5},
}
# Transfers after each upgrade, each to a node of its own.
TRANSFERS = 8
# One step on a machine that is five times slower than usual.
PATIENCE_S = 120.0
# Each node once, and the first one back.
STEPS = 6


class Member:
    """One node of the folder, run by either version."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        listen = tomllib.loads((folder / "node.toml").read_text())["rpc"]["listen"]
        self.client = RpcClient(f"http://{listen}")
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, kind: str = "node", *, earlier: bool) -> None:
        python = EARLIER_PYTHON if earlier else (sys.executable,)
        words = [*python, "-m", "raclette", kind, "--config", str(self.folder / f"{kind}.toml")]
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(words, stdout=log, stderr=log)

    def stop(self) -> None:
        if self.process is not None:
            self.process.terminate()
            assert self.process.wait(30) == 0, (self.folder / "log").read_text()[-2_000:]
            self.process = None


async def until(members: list[Member], method: str, parameters: list[str], wanted: str) -> None:
    """Wait until every node answers `wanted`."""
    deadline = time.monotonic() + PATIENCE_S
    for member in members:
        found = None
        while found != wanted:
            assert time.monotonic() < deadline, f"{member.folder.name}: {method} {parameters}: {found}, not {wanted}"
            is_running = member.process is not None and member.process.poll() is None
            assert is_running, (member.folder / "log").read_text()[-2_000:]
            try:
                found = await member.client.call(method, *parameters)
            except (Unreachable, RpcError) as error:
                found = str(error)
            await asyncio.sleep(0.1)


async def pay(members: list[Member], nonce: int) -> int:
    """Send transfers through all nodes and wait until every node has executed them; return the next nonce."""
    key, to = sample_key(0), sample_key(1).address
    for turn in range(TRANSFERS):
        raw = sign_transfer(key, chain_id=CHAIN_ID_DEFAULT, nonce=nonce + turn, to=to, value=1)
        await members[turn % len(members)].client.call("eth_sendRawTransaction", "0x" + raw.hex())
    nonce += TRANSFERS
    await until(members, "eth_getTransactionCount", ["0x" + key.address.hex(), "latest"], hex(nonce))
    return nonce


async def upgrade(members: list[Member]) -> None:
    for member in members:
        member.start(earlier=True)
    await until(members, "net_peerCount", [], "0x3")
    nonce = await pay(members, 0)
    for member in members:
        member.stop()
        member.start(earlier=False)
        await until(members, "net_peerCount", [], "0x3")
        nonce = await pay(members, nonce)
    # Downgrade one node, on the database that this version wrote.
    members[0].stop()
    members[0].start(earlier=True)
    await until(members, "net_peerCount", [], "0x3")
    await pay(members, nonce)
    links = (await members[1].client.call("raclette_nodeInfo"))["host"]["links"]
    earlier = (await members[0].client.call("raclette_nodeInfo"))["version"]
    assert sorted(link["version"] for link in links if link["role"] == "node") == sorted([earlier, *[software()] * 2])


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.timeout(2 * STEPS * PATIENCE_S)
@pytest.mark.skipif(not EARLIER, reason="make upgrade FROM=COMMIT")
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_nodes_are_upgraded_one_by_one(tmp_path: Path, protocol: str) -> None:
    if not Path(EARLIER, "src/raclette/protocols", protocol).is_dir():
        pytest.skip(f"the earlier version has no {protocol}")
    command = [*EARLIER_PYTHON, "-c", MAKE_NETWORK, str(tmp_path), protocol, json.dumps(PARAMETERS.get(protocol, {}))]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as maker:
        assert maker.stdout is not None
        code = Path(maker.stdout.readline().decode().strip()).parent
        assert code.resolve().is_relative_to(Path(EARLIER, "venv").resolve())
        run(tmp_path)


def run(tmp_path: Path) -> None:
    """Run the upgrade on the network in this folder."""
    members = [Member(folder) for folder in sorted(tmp_path.glob("node-*"))]
    tracker = Member.__new__(Member)
    tracker.folder = tmp_path / "tracker"
    tracker.start("tracker", earlier=True)
    try:
        asyncio.run(upgrade(members))
    finally:
        for member in (*members, tracker):
            if member.process is not None:
                member.process.kill()
                member.process.wait()
