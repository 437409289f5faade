"""Observation of real nodes: their heads, finality and counters, collected into a run's record.

Real processes can be watched only from outside, so one task for each node subscribes to its heads by Ethereum's
JSON-RPC. The tasks fill the simulator's `RunRecord`, so that the same plots apply. Call `open`, then `close` after the
run, and `finish`. Times are those of observation, about a millisecond after the event.

- A node is referred to by its index in `nodes`. Its *branch* is its head with all ancestors.
- A block is referred to by its index in `record.blocks`, where 0 is genesis, whose parent is `UNKNOWN` (-1).
- `record.reached[block][node]` is the time when the node first had the block on its branch, or `NEVER`.
- `record.heads` and `record.finals` log, for all nodes together, each new head and each new highest final block.
"""

import asyncio
import time
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import aclosing, suppress
from typing import Any

import httpx
from prometheus_client.parser import text_string_to_metric_families

from raclette.deploy.local_network import LocalNode
from raclette.protocols import declaration_of
from raclette.sim.record import NEVER, UNKNOWN, BlockRecord, Finality, HeadChange, RunRecord
from raclette.wallet.client import RpcClient, RpcError, Unreachable

# Seconds between attempts to reach a node that is down.
RETRY_S = 0.1
# Seconds without an announced head after which the node is polled.
POLL_AFTER_S = 0.5


class RunObserver:
    """Observer that follows `nodes` until it is closed. Times count from `start` (monotonic ns)."""

    def __init__(self, nodes: Sequence[LocalNode], record: RunRecord, miners: Mapping[str, int]) -> None:
        """Prepare to fill `record`. `miners` maps each reward address (lower-case hex) to its node's number."""
        self.record = record
        self.executed: dict[str, int] = {}  # by transaction hash: when it was first on any node's branch
        self.start = time.monotonic_ns()
        self._nodes = nodes
        self._miners = miners
        self._block_indexes: dict[str, int] = {}  # by block hash
        self._transactions: dict[int, list[str]] = {}  # transaction hashes by block index
        self._tasks: list[asyncio.Task[None]] = []
        self._locks = [asyncio.Lock() for _ in nodes]  # by node: held while one of its heads is recorded
        self._final_blocks = [0] * len(nodes)  # by node: the index of its last known final block

    @property
    def now(self) -> int:
        """Ns since the start."""
        return time.monotonic_ns() - self.start

    async def open(self) -> None:
        """Fetch genesis from the first node and start following."""
        # In Ethereum's block queries, False asks for the transactions' hashes only.
        genesis = await self._nodes[0].client.call("eth_getBlockByNumber", "0x0", False)
        self._add(genesis, born=0)
        self.record.reached[0] = [0] * self.record.nodes  # every node has genesis at time 0
        self._tasks = [asyncio.create_task(self._follow(index)) for index in range(len(self._nodes))]

    async def close(self) -> None:
        """Stop following. If a task that follows a node has failed, raise its exception."""
        for task in self._tasks:
            task.cancel()
        for result in await asyncio.gather(*self._tasks, return_exceptions=True):
            if isinstance(result, Exception):  # our own CancelledError is only a BaseException
                raise result

    async def _follow(self, node: int) -> None:
        """Follow one node's heads, reconnecting after crashes."""
        client = self._nodes[node].client
        while True:
            with suppress(Unreachable, RpcError, TimeoutError):
                async with client.socket() as socket, aclosing(socket.heads()) as heads:
                    await self._listen(node, client, heads)
            await asyncio.sleep(RETRY_S)

    async def _listen(self, node: int, client: RpcClient, heads: AsyncGenerator[dict[str, Any]]) -> None:
        """Record announced heads, and poll when quiet: heads from before the subscription are not announced."""
        while True:
            next_head = asyncio.ensure_future(anext(heads, None))
            try:
                # `asyncio.wait` returns (done, pending), and does not cancel the task on a timeout.
                while not (await asyncio.wait({next_head}, timeout=POLL_AFTER_S))[0]:
                    await self._record_head(node, client, await client.call("eth_getBlockByNumber", "latest", False))
                head = await next_head
            finally:
                next_head.cancel()
                await asyncio.wait({next_head})  # `heads` cannot be closed while this task still runs it
            if head is None:  # the subscription has ended, and `_follow` reconnects
                return
            await self._record_head(node, client, head)

    async def _record_head(self, node: int, client: RpcClient, head: Mapping[str, Any]) -> None:
        """Record a node's head (a JSON-RPC header or block), and query and record its latest final block."""
        now = self.now  # taken first, so that the queries below do not delay the head's time
        async with self._locks[node]:
            final = await client.call("eth_getBlockByNumber", "finalized", False)
            final_height = int(final["number"], 16)
            if final_height > int(head["number"], 16):
                # The next head became final before this query, and its announcement may never arrive.
                head = final
            new_head = await self._index_of(client, head["hash"], now)
            old_head = self.head(node)
            if new_head != old_head:
                self.record.heads.append(HeadChange(now, node, new_head, self._reorg_depth(old_head, new_head)))
            # Stamp the head, and each ancestor that the node has not had on its branch before.
            cursor = new_head
            while cursor > 0 and self.record.reached[cursor][node] == NEVER:
                self.record.reached[cursor][node] = now
                for transaction_hash in self._transactions[cursor]:
                    self.executed.setdefault(transaction_hash, now)
                cursor = self.record.blocks[cursor].parent
            # After a wiped disk, a new final block need not be higher than the last one.
            final_block = await self._index_of(client, final["hash"], now)
            if final_block != self._final_blocks[node]:
                self._final_blocks[node] = final_block
                self.record.finals.append(Finality(self.now, node, final_block))

    def _reorg_depth(self, old_head: int, new_head: int) -> int:
        """Count the blocks on the branch of `old_head` that are not on that of `new_head`."""
        blocks, count = self.record.blocks, 0
        new_branch = {new_head}
        while new_head > 0:
            new_head = blocks[new_head].parent
            new_branch.add(new_head)
        while old_head not in new_branch and old_head >= 0:
            old_head, count = blocks[old_head].parent, count + 1
        return count

    async def _index_of(self, client: RpcClient, block_hash: str, now: int) -> int:
        """Return a block's index, first fetching it and its ancestors if they are unknown; those are born at `now`."""
        missing: list[Mapping[str, Any]] = []  # newest first, so the requested block is at 0
        while block_hash not in self._block_indexes:
            block = await client.call("eth_getBlockByHash", block_hash, False)
            if block is None:
                raise Unreachable(f"a node has block {block_hash} in its chain, but did not return it when asked")
            missing.append(block)
            block_hash = block["parentHash"]
        for block in reversed(missing):
            if block["hash"] not in self._block_indexes:  # another node's task may have added it meanwhile
                self._add(block, now)
        return self._block_indexes[missing[0]["hash"] if missing else block_hash]

    def _add(self, block: Mapping[str, Any], born: int) -> None:
        """Append a block from JSON-RPC to the record; `born` is when it was first observed."""
        block_index = self._block_indexes[block["hash"]] = len(self.record.blocks)
        self._transactions[block_index] = list(block["transactions"])
        self.record.blocks.append(
            BlockRecord(
                hash=block["hash"],
                parent=self._block_indexes.get(block["parentHash"], UNKNOWN),
                height=int(block["number"], 16),
                miner=self._miners.get(block["miner"].lower(), UNKNOWN),
                born=born,
                bytes=int(block["size"], 16),
                transactions=len(block["transactions"]),
                work=int(block["difficulty"], 16),
                # `timed` says that `born` is the block's creation time. That holds only for mining, where the miner
                # adopts its block at once. A proposal that awaits votes cannot be seen from outside.
                timed=declaration_of(self.record.protocol).final_by_work,
            )
        )
        self.record.reached.append([NEVER] * self.record.nodes)

    # Queries of the record

    def head(self, node: int) -> int:
        """Return the index of a node's last known head; genesis if none was seen."""
        return next((change.block for change in reversed(self.record.heads) if change.node == node), 0)

    def main_head(self) -> int:
        """Return the lowest head of the nodes that are not `record.down`; if all are, the highest head."""
        record = self.record
        by_height = sorted(range(record.nodes), key=lambda node: record.blocks[self.head(node)].height)
        return self.head(next((node for node in by_height if node not in record.down), by_height[-1]))

    def branch(self, block: int) -> list[int]:
        """Return the block and its ancestors, newest first."""
        blocks = []
        while block >= 0:
            blocks.append(block)
            block = self.record.blocks[block].parent
        return blocks

    def transactions(self, block: int) -> list[str]:
        """Return the hashes of the block's transactions."""
        return self._transactions[block]

    def finish(self) -> RunRecord:
        """Mark the branch of `main_head` as canonical and all finalised blocks as final; return the record."""
        record = self.record
        record.end = self.now
        for block in self.branch(self.main_head()):
            record.blocks[block].canonical = True
        for finality in record.finals:
            for block in self.branch(finality.block):
                if record.blocks[block].final:
                    break  # an earlier pass has marked its ancestors too
                record.blocks[block].final = True
        record.blocks[0].final = True
        return record


async def count_frames(nodes: Sequence[LocalNode], record: RunRecord) -> None:
    """Add each running node's sent messages (frames) and bytes to the record, by kind, from its Prometheus page."""
    async with httpx.AsyncClient(timeout=10.0, trust_env=False) as web:
        for index, node in enumerate(nodes):
            if not node.running or index in record.down:
                continue
            try:
                page = (await web.get(f"{node.metrics_url}/metrics")).text
            except httpx.HTTPError:
                continue  # no answer; the liveness check reports that
            for family in text_string_to_metric_families(page):
                counters = {"raclette_frames": record.sent, "raclette_frame_bytes": record.sent_bytes}.get(family.name)
                if counters is None:
                    continue
                for sample in family.samples:
                    if sample.labels.get("direction") == "out":
                        row = counters.setdefault(sample.labels["kind"], [0] * record.nodes)
                        row[index] += int(sample.value)
