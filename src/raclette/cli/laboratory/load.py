"""Closed-loop load generator for running nodes, and its measurements.

In a closed loop, a fixed number of transactions is in flight: new ones are sent only as earlier ones commit, that is,
appear in a block of one watched node. The generator shares the machine with the nodes, so it saves CPU time by signing
in advance and sending batches. Each account's transactions go to the same node, so their nonces arrive in order.

`ClosedLoop` is the generator, which `raclette lab load` and the demo use too. `measure_live` is the workload of
`raclette lab bench live`. It first times *singles*: transfers sent one at a time to the idle network. Then it measures
the loop in consecutive *windows* of time, each after a warm-up. Throughout, `raws` are signed, encoded transactions.
"""

import asyncio
import tempfile
import time
from collections import deque
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path
from statistics import quantiles
from typing import Any

from raclette.cli.benchmarks.readers import READERS, Readers
from raclette.cli.output import errors
from raclette.deploy.cpu_readings import used_per
from raclette.deploy.local_network import LOOK_INTERVAL_S, LocalNetwork, LocalNode, NetworkPlan
from raclette.ledgers import traits_of
from raclette.ledgers.bank.samples import sample_transfers
from raclette.ledgers.evm.samples import sample_token_transfers
from raclette.ledgers.samples import sample_parameters, sample_turns_of
from raclette.primitives.errors import OVERLOADED, RacletteError
from raclette.primitives.hashing import keccak256
from raclette.wallet.client import OVERLOAD_PAUSES_S, RpcClient, RpcSocket

# Transactions handed over in one request.
BATCH = 50
# How many singles are measured, and how many are sent before them to warm up.
SINGLES, SINGLES_WARM_UP = 200, 30
# Warm-up before the figures count: connections, caches, the gossip tree.
WARM_UP_S = 2.0
# How long after the last submission everything must be committed.
DRAIN_S = 30.0
# Transactions signed beforehand for each second of load. If they run out, the next attempt signs MORE times as many.
SIGNED_PER_S, MORE = 6_000, 3


class LoadFailed(RacletteError):
    """Submitted transactions were refused or never committed."""


class RanOut(LoadFailed):
    """The signed transactions ended before the measurement did, so its figures would be too low."""


class ClosedLoop:
    """Load generator that keeps up to `outstanding` transactions in flight until it is stopped or has no more.

    Each node has one client, one queue, one sending task and an equal part of `outstanding`. An `index` is a node's
    position in `clients`. Times are from `time.perf_counter`.
    """

    def __init__(
        self, clients: Sequence[RpcClient | RpcSocket], raws: Sequence[bytes], turns: Sequence[int], outstanding: int
    ) -> None:
        """Queue `raws` by sender: `turns[i]` is the number of the account that signed `raws[i]`."""
        self._clients = list(clients)
        self._queues: list[deque[bytes]] = [deque() for _ in clients]
        for turn, raw in zip(turns, raws, strict=True):
            self._queues[turn % len(clients)].append(raw)
        self._limit_per_node = max(1, outstanding // len(clients))
        self._in_flight = [0] * len(clients)
        self._capacity_freed = [asyncio.Event() for _ in clients]
        # Transactions in flight: hash -> (time sent, index of the client).
        self._sent: dict[str, tuple[float, int]] = {}
        self.committed: list[tuple[float, float]] = []  # (when, latency) in seconds
        self.submitted = 0
        self.refused: list[str] = []  # the nodes' error messages
        self._stopping = False
        # Callers may replace this hook. It gets the total number of commits after each block.
        self.on_progress: Callable[[int], None] = lambda committed: None

    async def run(self, watcher: RpcClient) -> None:
        """Send until stopped or out of transactions, then wait for all commits. Raises LoadFailed.

        Commits are read from the node of `watcher`. One refusal fails the run, since the account's later transactions
        would wait for ever for the missing nonce.
        """
        async with watch_blocks(watcher, self._block_committed):
            await asyncio.gather(*(self._send(index) for index in range(len(self._clients))))
            deadline = time.perf_counter() + DRAIN_S
            while self._sent and not self.refused and time.perf_counter() < deadline:
                await asyncio.sleep(0.05)
        if self.refused:
            raise LoadFailed(
                f"{len(self.refused)} transactions refused, the first: {self.refused[0]}; "
                "the workload must be valid however the transactions of different accounts are ordered"
            )
        if self._sent:
            raise LoadFailed(
                f"{len(self._sent)} of {self.submitted} transactions were not committed in {DRAIN_S:.0f} s"
            )

    def stop(self) -> None:
        """Send no more."""
        self._stopping = True
        for event in self._capacity_freed:
            event.set()

    @property
    def has_run_out(self) -> bool:
        """Whether any node's queue is empty, so that the full load cannot be kept up. Also true after `retire`."""
        return not all(self._queues)

    def retire(self, index: int) -> None:
        """Move the queue of a node that is about to stop to the next node, whose task must still be sending."""
        other = (index + 1) % len(self._clients)
        self._queues[other].extend(self._queues[index])
        self._queues[index].clear()

    async def settled(self, index: int) -> None:
        """Wait until no transaction sent to this node is in flight."""
        while any(owner == index for _, owner in self._sent.values()):
            await asyncio.sleep(0.01)

    async def _send(self, index: int) -> None:
        queue, capacity_freed = self._queues[index], self._capacity_freed[index]
        while queue and not self._stopping and not self.refused:
            free = self._limit_per_node - self._in_flight[index]
            if free < min(BATCH, self._limit_per_node):
                # Wait for room for a whole batch. The timeout lets this task notice a refusal at another node.
                capacity_freed.clear()
                with suppress(asyncio.TimeoutError):
                    await asyncio.wait_for(capacity_freed.wait(), 1.0)
                continue
            batch = [queue.popleft() for _ in range(min(BATCH, free, len(queue)))]
            await self._submit(index, batch)

    async def _submit(self, index: int, batch: list[bytes]) -> None:
        now = time.perf_counter()
        for raw in batch:
            self._sent["0x" + keccak256(raw).hex()] = (now, index)
        self._in_flight[index] += len(batch)
        self.submitted += len(batch)
        answers = await self._clients[index].call("raclette_sendRawTransactions", ["0x" + raw.hex() for raw in batch])
        shed: list[bytes] = []
        for raw, answer in zip(batch, answers, strict=True):
            if not isinstance(answer, str):  # an accepted transaction is answered with its hash
                self._sent.pop("0x" + keccak256(raw).hex(), None)
                self._in_flight[index] -= 1
                if (message := str(answer["message"] if isinstance(answer, dict) else answer)) == OVERLOADED:
                    shed.append(raw)
                else:
                    self.refused.append(message)
        if shed:
            self.submitted -= len(shed)
            self._queues[index].extendleft(reversed(shed))
            await asyncio.sleep(OVERLOAD_PAUSES_S[0])

    def _block_committed(self, hashes: Sequence[str]) -> None:
        now = time.perf_counter()
        for transaction_hash in hashes:
            sent = self._sent.pop(transaction_hash, None)
            if sent is not None:
                sent_at, index = sent
                self.committed.append((now, now - sent_at))
                self._in_flight[index] -= 1
        self.on_progress(len(self.committed))
        for event in self._capacity_freed:
            event.set()


@asynccontextmanager
async def open_sockets(clients: Sequence[RpcClient]) -> AsyncIterator[list[RpcSocket]]:
    """Open a WebSocket to each node, which must stay up. A call on it costs a fifth as much as one over HTTP."""
    async with AsyncExitStack() as stack:
        yield [await stack.enter_async_context(client.socket()) for client in clients]


@asynccontextmanager
async def watch_blocks(client: RpcClient, on_block: Callable[[Sequence[str]], None]) -> AsyncIterator[RpcSocket]:
    """Call `on_block` with the transaction hashes of every new block of the node's chain. Yields the socket used."""

    async def follow(socket: RpcSocket, height: int) -> None:
        async for head in socket.subscribed_heads():
            number = int(head["number"], 16)
            # Fetch every block above `height`, the last one seen. `False` asks for hashes, not whole transactions.
            for missing in range(height + 1, number + 1):
                block = await socket.call("eth_getBlockByNumber", hex(missing), False)
                if block is not None:
                    on_block(block["transactions"])
            height = max(height, number)

    async with client.socket() as socket:
        await socket.call("eth_subscribe", "newHeads")
        task = asyncio.create_task(follow(socket, int(await socket.call("eth_blockNumber"), 16)))
        try:
            yield socket
        finally:
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task


async def single_requests(client: RpcClient, raws: Sequence[bytes]) -> list[float]:
    """Send transfers one at a time; return the seconds from submission to receipt of each."""
    latencies = []
    async with client.socket() as socket:
        for raw in raws:
            start = time.perf_counter()
            await socket.call("eth_sendRawTransactionSync", "0x" + raw.hex())
            latencies.append(time.perf_counter() - start)
    return latencies


def percentiles(latencies: Sequence[float]) -> tuple[float, float]:
    """Return (median, 99th percentile) in milliseconds; zeros if empty."""
    if len(latencies) < 2:
        value = latencies[0] * 1000 if latencies else 0.0
        return value, value
    cuts = quantiles(latencies, n=100, method="inclusive")
    return cuts[49] * 1000, cuts[98] * 1000


# Funded accounts of the measured chain. The last one is reserved for `measure_singles`. On a ledger with contracts, the
# first PLAIN_SENDERS accounts send plain transfers, and the others send tokens.
ACCOUNTS, PLAIN_SENDERS = 1_000, 499


def with_enough_signed(measure: Callable[[int], dict[str, Any]]) -> dict[str, Any]:
    """Return `measure(signed_per_s)`, repeated with more transactions while it raises RanOut."""
    signed_per_s = SIGNED_PER_S
    while True:
        try:
            return measure(signed_per_s)
        except RanOut as error:
            signed_per_s *= MORE
            errors.print(f"note: {error}; measuring again with {MORE} times as many", highlight=False)


async def measure_live(
    *,
    nodes: int,
    seconds: float,
    outstanding: int,
    readers: int = READERS,
    ledger: str = "bank",
    join: bool = False,
    signed_per_s: int = SIGNED_PER_S,
) -> dict[str, Any]:
    """Start a local network and measure it under load: alone, with `readers`, and while a node joins if `join`.

    `readers` is the number of threads that read blocks over RPC. On a ledger with contracts the load is token
    transfers; plain transfers of coins are measured first and reported as `plain`. Raises LoadFailed.
    """
    with tempfile.TemporaryDirectory(prefix="raclette-bench-") as folder:
        # A `late` node starts only on request. It is the last of `network.members`, and not in `network.nodes`.
        plan = NetworkPlan(Path(folder), nodes=nodes, late=join, ledger=ledger, accounts=ACCOUNTS)
        plan = replace(plan, ledger_parameters=sample_parameters(ledger, ACCOUNTS, count=0))
        async with LocalNetwork(plan) as network:
            await network.linked()  # waits until all nodes are connected
            single = await measure_singles(network)
            figures = await measure_load(network, seconds, outstanding, readers, signed_per_s, ledger=ledger, join=join)
            return figures | single


async def measure_load(
    network: LocalNetwork,
    seconds: float,
    outstanding: int,
    readers: int,
    signed_per_s: int,
    *,
    ledger: str = "bank",
    join: bool = False,
) -> dict[str, Any]:
    """Measure the windows of `measure_live`. The first one's figures are at the result's top level. Raises LoadFailed.

    The nodes must be connected, and the senders among the ACCOUNTS sample accounts must still be unused.
    """
    clients = [node.client for node in network.nodes]
    chain_id, per_window = network.genesis.chain_id, int(signed_per_s * (seconds + WARM_UP_S))
    count = per_window * (2 + join)  # one window without readers, one with them, and one more if a node joins
    # Signing blocks the event loop, so it comes first: an open WebSocket would miss its pings.
    if traits_of(ledger).contracts:
        senders = ACCOUNTS - 1 - PLAIN_SENDERS
        plain_raws = sample_transfers(per_window, seed=1, chain_id=chain_id, accounts=PLAIN_SENDERS)
        raws = sample_token_transfers(count, seed=1, chain_id=chain_id, accounts=senders, first_account=PLAIN_SENDERS)
    else:
        senders, plain_raws = ACCOUNTS - 1, None
        raws = sample_transfers(count, seed=1, chain_id=chain_id, accounts=senders)
    async with open_sockets(clients) as sockets:
        plain: dict[str, Any] = {}
        if plain_raws is not None:
            plain = {"plain": await _measure_plain(network, sockets, seconds, outstanding, plain_raws)}
        generator = ClosedLoop(sockets, raws, sample_turns_of(ledger, len(raws), senders), outstanding)
        run = asyncio.create_task(generator.run(clients[0]))
        alone = await _measure_window(network, generator, seconds)
        with Readers([node.rpc_url for node in network.nodes], readers) as read_load:
            answered, since = read_load.answered, time.perf_counter()
            with_readers = await _measure_window(network, generator, seconds)
            calls_per_s = (read_load.answered - answered) / (time.perf_counter() - since)
        joined = {"with_newcomer": await _measure_joining(network, generator, seconds)} if join else {}
        await _finish(generator, run)
    return {
        "nodes": len(clients),
        **alone,
        **plain,
        "with_rpc_load": {**with_readers, "rpc_calls_per_s": calls_per_s, "readers": readers},
        **joined,
        "outstanding": outstanding,
        "seconds": seconds,
        "durable": True,
    }


async def measure_singles(network: LocalNetwork) -> dict[str, Any]:
    """Send transfers one at a time to the first node; return their latency, and the CPU time of all nodes for one."""
    client, chain_id = network.nodes[0].client, network.genesis.chain_id
    raws = sample_transfers(
        SINGLES_WARM_UP + SINGLES, seed=2, chain_id=chain_id, accounts=1, first_account=ACCOUNTS - 1
    )
    await single_requests(client, raws[:SINGLES_WARM_UP])
    before = network.cpu_seconds()
    p50, p99 = percentiles(await single_requests(client, raws[SINGLES_WARM_UP:]))
    # CPU seconds per thousand transfers are milliseconds per transfer. None if the CPU time cannot be read.
    cpu = used_per(SINGLES / 1e3, before, network.cpu_seconds())
    return {"single_p50_ms": p50, "single_p99_ms": p99, "single_cpu_ms": cpu}


async def _measure_plain(
    network: LocalNetwork, sockets: Sequence[RpcSocket], seconds: float, outstanding: int, raws: Sequence[bytes]
) -> dict[str, Any]:
    """Measure one window of plain transfers. They are the workload of the ledger "bank", whichever ledger runs."""
    generator = ClosedLoop(sockets, raws, sample_turns_of("bank", len(raws), PLAIN_SENDERS), outstanding)
    run = asyncio.create_task(generator.run(network.nodes[0].client))
    figures = await _measure_window(network, generator, seconds)
    await _finish(generator, run)
    return figures


async def _finish(generator: ClosedLoop, run: asyncio.Task[None]) -> None:
    """Stop the load and wait for its commits. Raises LoadFailed."""
    generator.stop()
    await run
    if generator.has_run_out:
        raise RanOut(f"the signed transactions ran out after {generator.submitted:,}")


async def _measure_joining(network: LocalNetwork, generator: ClosedLoop, seconds: float) -> dict[str, Any]:
    """Measure commits while one more node starts and syncs, and its time to catch up."""
    joining = asyncio.create_task(_join(network.members[-1], network.nodes[0].client))
    figures = await _measure_window(network, generator, seconds)
    return {**figures, "caught_up_s": await joining}


async def _join(newcomer: LocalNode, other: RpcClient) -> float:
    """Start the node; return the seconds until it reaches the height that the others had then."""
    began, height = time.perf_counter(), int(await other.call("eth_blockNumber"), 16)
    await newcomer.start()
    while int(await newcomer.client.call("eth_blockNumber"), 16) < height:
        newcomer.check()  # raises if its process has ended
        await asyncio.sleep(LOOK_INTERVAL_S)
    return time.perf_counter() - began


async def _measure_window(network: LocalNetwork, generator: ClosedLoop, seconds: float) -> dict[str, Any]:
    """Watch the running generator for `seconds`, after a warm-up. The CPU time is that of all nodes together."""
    await asyncio.sleep(WARM_UP_S)
    start, cpu = time.perf_counter(), network.cpu_seconds()
    await asyncio.sleep(seconds)
    end, cpu_after = time.perf_counter(), network.cpu_seconds()
    latencies = [latency for when, latency in generator.committed if start <= when < end]
    p50, p99 = percentiles(latencies)
    return {
        "committed_per_s": len(latencies) / (end - start),
        "p50_ms": p50,
        "p99_ms": p99,
        "cpu_us_per_transaction": used_per(max(1, len(latencies)) / 1e6, cpu, cpu_after),
    }
