"""Test that a validator catches up under load on slow CPUs, with no bans. It takes minutes."""

import asyncio
import os
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path

import pytest

from raclette.chain.genesis import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.deploy.local_network import LocalNetwork, LocalNode, NetworkPlan

# How many times slower the processors are.
SLOW = float(os.environ.get("RACLETTE_SLOW", "3"))
# Blocks that the others make meanwhile, and transfers a second.
BLOCKS = int(os.environ.get("RACLETTE_BLOCKS", "700"))
RATE = 15
# Length of one throttling period, running and stopped together.
PERIOD_S = 0.03
# Time limit for catching up.
LEVEL_S = 30.0
SENDERS = 15


@contextmanager
def slowed(nodes: list[LocalNode], times: float) -> Iterator[None]:
    """Throttle the processes to 1/`times` of their time, with SIGSTOP and SIGCONT."""
    ended = threading.Event()

    def tell(number: int) -> None:
        for node in nodes:
            if node.running:
                with suppress(ProcessLookupError):
                    os.kill(node.pid, number)

    def work() -> None:
        while not ended.is_set():
            tell(signal.SIGCONT)
            time.sleep(PERIOD_S / times)
            tell(signal.SIGSTOP)
            time.sleep(PERIOD_S - PERIOD_S / times)
        tell(signal.SIGCONT)

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


async def send(network: LocalNetwork) -> None:
    """Send transfers without end to the nodes that stay up."""
    to, chain_id = sample_key(0).address, network.genesis.chain_id
    for number in count():
        raw = sign_transfer(sample_key(number % SENDERS), chain_id=chain_id, nonce=number // SENDERS, to=to, value=1)
        await network.nodes[number % 3].client.call("eth_sendRawTransaction", "0x" + raw.hex())
        await asyncio.sleep(1 / RATE)


async def height(node: LocalNode) -> int:
    return int(await node.client.call("eth_blockNumber"), 16)


async def until_level(late: LocalNode, steady: LocalNode) -> float:
    """Return the seconds until `late` has caught up with `steady`."""
    begun = time.monotonic()
    while (ours := await height(late)) < await height(steady) - 2:
        print(f"{time.monotonic() - begun:.1f} s: {ours} of {await height(steady)}", flush=True)
        assert time.monotonic() - begun < 4 * LEVEL_S
        await asyncio.sleep(1)
    return time.monotonic() - begun


@pytest.mark.live
@pytest.mark.timeout(900)
@pytest.mark.long
@pytest.mark.parametrize("absence", ["killed", "asleep"])
def test_returning_validator_catches_up_under_load_on_slow_processors(tmp_path: Path, absence: str) -> None:
    async def story() -> None:
        network = LocalNetwork(NetworkPlan(tmp_path, nodes=4, protocol="pbft", accounts=SENDERS))
        async with network:
            load = asyncio.create_task(send(network))
            steady, late = network.nodes[0], network.nodes[3]
            async with asyncio.timeout(LEVEL_S):
                while not await height(late):
                    await asyncio.sleep(0.1)
            left = await height(steady)
            await (late.kill() if absence == "killed" else late.suspend())
            while await height(steady) < left + BLOCKS:
                assert not load.done(), load.exception()
                await asyncio.sleep(0.5)
            if absence == "killed":
                await late.start()
            with slowed(network.nodes, SLOW):
                seconds = await until_level(late, steady)
            load.cancel()
            print(f"{absence}: level after {seconds:.1f} s; CPU of {late.name} {late.cpu_seconds(alone=True):.1f} s")
        banned = [
            line for node in network.nodes for line in node.log.read_text().splitlines() if "peer-dropped" in line
        ]
        assert banned == []
        assert seconds < LEVEL_S

    asyncio.run(story())
