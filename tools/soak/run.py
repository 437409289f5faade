"""One run: load on a network while events happen, then the audit."""

import asyncio
import os
import time
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from random import Random
from typing import NamedTuple

from soak.audit import Holdings, audit_chains, audit_log, read_log
from soak.load import Load
from soak.network import Network, Node, each
from soak.replay_audit import audit_recordings

# Calls in one RPC batch.
BATCH = 100
PRUNING_AHEAD = 256


class Measured(NamedTuple):
    """During an event: the longest time without a final transfer, and the longest that one took to be final (s)."""

    name: str
    pause: float
    slowest: float


class Soak:
    """A running network with its load. `problems` is the audit's result, `replayed` its number of equal turns."""

    def __init__(self, network: Network, rate: float, seed: int) -> None:
        self.network, self.random, self.load = network, Random(seed), Load(network, rate, seed)
        self.measured: list[Measured] = []
        self.problems: list[str] = []
        self.replayed = 0
        self._faults = Counter[str]()
        self._cores = asyncio.Semaphore(os.cpu_count() or 1)
        self._began = time.monotonic()

    @property
    def seconds(self) -> float:
        """Time since the start."""
        return time.monotonic() - self._began

    def say(self, text: str) -> None:
        """Print a line of progress."""
        print(f"{self.seconds:5.0f} s  {text}", flush=True)

    @asynccontextmanager
    async def loaded(self) -> AsyncIterator[None]:
        """Run the load during the block; then stop all nodes and audit them."""
        network = self.network
        async with asyncio.TaskGroup() as group:
            observers, senders = group.create_task(self.load.observe()), group.create_task(self.load.send())
            await self.recover()
            yield
            self.load.stop()
            await senders
            await self.load.drain(network.nodes)
            observers.cancel()
        self.say("audit of the chains")
        height = max(*self.load.history.finals, *await each(network.running, Node.final))
        holdings = {node.name: await self._read(node, height) for node in network.running}
        self.problems += audit_chains(self.load.history, holdings)
        firsts = {node.name: await node.first() for node in network.running}
        self.say(f"first blocks: {firsts}")
        await each(network.running, Node.stop)
        await each(network.nodes, self._audit_files)
        await self._audit_recordings()
        self._summarise(height)

    async def recover(self) -> None:
        """Wait until all running nodes make progress, and what they have acknowledged so far is final."""
        await self.network.level()
        await self.load.drain(self.network.running)

    @asynccontextmanager
    async def measuring(self, name: str) -> AsyncIterator[None]:
        """Measure the delays of transfers from now until the network has recovered from the block."""
        since = time.monotonic()
        yield
        await self.recover()
        self.measured.append(found := Measured(name, self.load.pause(since), self.load.slowest(since)))
        self.say(f"  {name}: longest pause {found.pause:.1f} s, slowest transfer {found.slowest:.1f} s")

    async def _audit_files(self, node: Node) -> None:
        events = read_log(node.log.read_text("utf-8", "replace"))
        self._faults.update(event["reason"] for event in events if event["event"] == "fault")
        self.problems += audit_log(node.name, events)
        async with self._cores:
            self.say(f"audit of {node.name}'s database")
            code, output, messages = await self.network.run("db", "check", node.data)
        if code or '"chain_verified":true' not in output:
            self.problems.append(f"{node.name}: db check: exit code {code}: {messages}{output}")

    async def _audit_recordings(self) -> None:
        self.say("replay of the recordings")
        self.replayed, problems = await audit_recordings(self.network.recordings)
        self.problems += problems

    async def _read(self, node: Node, height: int) -> Holdings:
        await node.reach(height)
        # Pruning may still advance a little; what it can take, the observers have recorded.
        first = await node.first()
        first = first and min(first + PRUNING_AHEAD, height)
        calls = [("eth_getBlockByNumber", (hex(number), False)) for number in range(first, height + 1)]
        blocks = [one for at in range(0, len(calls), BATCH) for one in await node.client.batch(calls[at : at + BATCH])]
        receivers = {transfer.receiver for transfer in self.load.history.transfers.values()}
        balances = {one: int(await node.client.call("eth_getBalance", one, hex(height)), 16) for one in receivers}
        return Holdings(blocks, balances, first)

    def _summarise(self, height: int) -> None:
        print(f"\n{'event':<24}{'times':>6}{'longest pause':>16}{'slowest transfer':>19}")
        for name in dict.fromkeys(one.name for one in self.measured):
            _, pauses, delays = zip(*(one for one in self.measured if one.name == name), strict=True)
            print(f"{name:<24}{len(pauses):>6}{max(pauses):>14.1f} s{max(delays):>17.1f} s")
        count = sum(bool(transfer.acknowledged_by) for transfer in self.load.history.transfers.values())
        print(f"\n{count} acknowledged transfers, {height} blocks, {len(self.network.nodes)} nodes")
        print(f"Validator changes: {self.network.term}. Peers' faults in the logs: {dict(self._faults) or 'none'}.")
        print(f"Replayed with equal effects: {self.replayed} turns of {len(self.network.recordings)} recordings.")
        print(*self.problems, "The audit failed." if self.problems else "The audit passed.", sep="\n", flush=True)
