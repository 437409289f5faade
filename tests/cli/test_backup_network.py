"""Tests of backup and restore on real processes, for every protocol."""

import asyncio
import shutil
from pathlib import Path

import pytest
from waiting import until

from cli.shell import Shell
from raclette.chain.presets import sample_key
from raclette.deploy import local_network
from raclette.deploy.local_network import LocalNetwork, LocalNode, NetworkPlan
from raclette.live.backup import belongs
from raclette.store.contract import Table
from raclette.store.database import open_existing

OTHERS = ("simplex", "hotstuff", "mysticeti", "nakamoto", "ballot", "senate", "hybrid")
PAYEE = "0x" + sample_key(5).address.hex()
SECONDS = 120


@pytest.mark.live
@pytest.mark.parametrize(
    "protocol",
    [pytest.param("pbft", marks=pytest.mark.slow), *(pytest.param(name, marks=pytest.mark.long) for name in OTHERS)],
)
def test_network_continues_after_one_node_and_after_all_are_restored(
    protocol: str, shell: Shell, people: object, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(local_network, "LOCAL_DIFFICULTY", 1 << 18)
    file = str(tmp_path / "chain.backup")

    async def run(*words: str) -> dict:
        outcome = await asyncio.to_thread(shell, *words, "--json")
        assert outcome.code == 0, outcome.err
        return outcome.json

    async def balance(node: LocalNode) -> int:
        return int(await node.client.call("eth_getBalance", PAYEE, "latest"), 16)

    async def pay(network: LocalNetwork) -> None:
        first = network.nodes[0]
        expected = await balance(first) + 10**18
        await run("send", PAYEE, "1", "--rpc", first.rpc_url)

        async def is_everywhere() -> bool:
            return {await balance(node) for node in network.nodes} == {expected}

        await until(is_everywhere, "the payment on every node", seconds=SECONDS)

    async def restore(node: LocalNode) -> None:
        key = (node.folder / "node.key").read_bytes()
        shutil.rmtree(node.folder / "db")
        assert "has forgotten how" in (await run("db", "restore", file, str(node.folder)))["warnings"][0]
        assert (node.folder / "node.key").read_bytes() == key

    async def sign_again(node: LocalNode) -> None:
        signed = await run("db", "sign-again", str(node.folder), "--yes")
        assert signed["status"] == ("already" if protocol == "nakamoto" else "changed")

    async def work() -> None:
        async with LocalNetwork(NetworkPlan(tmp_path / "net", nodes=3, protocol=protocol, accounts=10)) as network:
            first, *_, last = network.nodes
            await pay(network)
            await run("db", "backup", str(first.folder), file)
            refusal = await asyncio.to_thread(shell.refusal, 3, "db", "restore", file, str(last.folder))
            assert f"in use by a running node, process {last.pid}" in refusal
            await pay(network)
            await last.stop()
            await restore(last)
            if protocol == "mysticeti":  # MYS-44: without a later block, it may sign a second vertex for its last round
                await last.start()
                await pay(network)
                await last.stop()
            await sign_again(last)
            await last.start()
            await pay(network)

            await run("db", "backup", str(first.folder), file)
            await asyncio.gather(*(node.stop() for node in network.nodes))
            store, _ = open_existing(first.folder / "db")
            left_out = {key for key, _ in store.scan(Table.META) if not belongs(Table.META, key)}
            store.close()
            assert left_out <= {b"node/weight", b"node/record-new", b"live/stamp"}, (
                "a new row of `meta`: decide whether backups need it"
            )
            for node in network.nodes:
                await restore(node)
                await sign_again(node)
            if protocol == "mysticeti":  # no node has the vertices that the next round refers to
                ids = ["0x" + node.node_id.hex() for node in network.nodes]
                for node in network.nodes:
                    which = ids if node is first else ["--file", str(first.folder / "resets" / "term-1.json")]
                    await run("validators", "reset", *which, "--yes", "--config", str(node.folder / "node.toml"))
            await asyncio.gather(*(node.start() for node in network.nodes))
            await pay(network)
            assert [await node.client.call("raclette_evidence") for node in network.nodes] == [[], [], []]

            await run("db", "backup", str(first.folder), file)
            copy = await run("db", "restore", file, str(tmp_path / "net" / "copy"))
            resets = [path.name for path in (tmp_path / "net" / "copy").glob("resets/*")]
            assert resets == (["term-1.json"] if protocol == "mysticeti" else [])
            assert sum("validators' reset" in warning for warning in copy["warnings"]) == len(resets)

    asyncio.run(work())
