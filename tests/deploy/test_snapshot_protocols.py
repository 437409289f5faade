"""Test that a validator of each committee protocol votes again after `raclette join` has given it a snapshot."""

import asyncio
from itertools import count
from pathlib import Path

import pytest
from cli.shell import Shell
from short_windows import shorten

from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.deploy.local_network import LocalNetwork, LocalNode, NetworkPlan

# The snapshot's windows are so short that none of the blocks that the validator has voted for remains.
# It misses more blocks than any of the protocols votes ahead.
HEADERS, BLOCKS_MAX, MISSED = 30, 2, 80


@pytest.mark.long
@pytest.mark.parametrize("protocol", ["pbft", "hotstuff", "simplex", "mysticeti"])
def test_validator_votes_again_after_a_snapshot(
    protocol: str, shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, snapshot_headers=HEADERS, snapshot_blocks=BLOCKS_MAX)
    network, nonces = LocalNetwork(NetworkPlan(tmp_path / "net", protocol=protocol, accounts=2)), count()
    (source, other, _, laggard), file = network.nodes, str(tmp_path / "chain.snapshot")

    async def pay(times: int, seen_by: LocalNode) -> None:
        for _ in range(times):
            fields = {"nonce": next(nonces), "to": bytes(20), "gas": 21_000, "max_fee": 10**10}
            raw = sign_transaction(sample_key(0), chain_id=network.genesis.chain_id, **fields)
            sent = await source.client.call("eth_sendRawTransaction", f"0x{raw.hex()}")
            async with asyncio.timeout(120):
                while not await seen_by.client.call("eth_getTransactionReceipt", sent):
                    await asyncio.sleep(0.02)

    async def scenario() -> None:
        async with network:
            await pay(3, laggard)
            await laggard.kill()
            await pay(MISSED, source)
            assert (await asyncio.to_thread(shell, "db", "snapshot", str(source.folder), file)).code == 0
            words = ("join", f"127.0.0.1:{source.port}", "--folder", str(laggard.folder), "--snapshot", file, "--json")
            assert (await asyncio.to_thread(shell, *words)).json["sync"]["first"] > HEADERS + 3
            await other.stop()
            await laggard.start()
            await pay(3, laggard)  # no quorum without its votes

    asyncio.run(scenario())
