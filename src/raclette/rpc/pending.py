"""The `pending` block: the mempool executed on the head's state, on demand and in a thread. Its state root is zero.

It is a preview of the next block, for requests with the block tag "pending". `Lookup.pending` is the only entry point.
The block is never stored in the chain. `eth_simulateV1` uses `draft` to assemble its blocks too.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable, Sequence
from itertools import islice
from typing import Any, NamedTuple

from raclette.chain.block import BLOCK_BYTES_MAX, Block
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Ledger, Transaction, optional_members
from raclette.chain.receipt import Receipt, bloom_of_receipts
from raclette.chain.roots import ordered_root
from raclette.chain.state import StateJournal
from raclette.ledgers.evm.overrides import SimulatedContext
from raclette.node.view import NodeView
from raclette.primitives.hashing import ZERO_HASH
from raclette.rpc.state_snapshots import SnapshotCache, StateSnapshot

# Most mempool transactions that are tried for the block. A full block of the default size has 1,428 transfers.
CANDIDATES_MAX = 5_000
# If building a block took more CPU seconds than CHEAP_S, the block is reused for REUSE_FACTOR times that duration, even
# if the mempool changes. That limits this work to about 1/REUSE_FACTOR of the time. A new head in that time gets an
# empty block instead, since a reused one would show an older state than `latest`.
CHEAP_S = 0.02
REUSE_FACTOR = 10


class Pending(NamedTuple):
    """The pending block with its transactions, receipts and resulting state."""

    block: Block
    transactions: tuple[Transaction, ...]
    receipts: tuple[Receipt, ...]
    snapshot: StateSnapshot


class PendingBlocks:
    """Builder and cache of recent pending blocks."""

    def __init__(self) -> None:
        self._cache: SnapshotCache[Pending] = SnapshotCache()
        self._newest_hash = b""
        # (`view.version`, block timestamp) of the newest block, which is up to date while these stay the same.
        # `view.version` changes with the head's state and the mempool.
        self._version: object = None
        # Until this monotonic time, the newest block may be reused even if it is out of date.
        self._reuse_until = 0.0
        self._build_lock = asyncio.Lock()

    def find(self, block_hash: bytes) -> Pending | None:
        """Return a recently built pending block by hash."""
        return self._cache.find(block_hash)

    async def get(
        self,
        view: NodeView,
        snapshot_after: Callable[[Header], Awaitable[StateSnapshot]],
        run_in_thread: Callable[[Callable[[], tuple[Pending, float]]], Awaitable[tuple[Pending, float]]],
    ) -> Pending:
        """Return the pending block, and build it if necessary. It may be stale unless `view.pending_is_exact`.

        `snapshot_after` returns the state after a block, and `run_in_thread` runs a function in a worker thread.
        """
        async with self._build_lock:
            newest = self.find(self._newest_hash)
            # A development chain sets `pending_is_exact`: its pending block must reflect the mempool at once.
            may_be_stale = not view.pending_is_exact and time.monotonic() < self._reuse_until
            context = view.next_context()
            version = view.version, context.timestamp
            head = view.head
            is_on_head = newest is not None and newest.block.header.parent_hash == head.hash
            if newest is not None and (self._version == version or (may_be_stale and is_on_head)):
                return newest
            candidates = [] if may_be_stale else _candidates(view.pool.candidates())
            snapshot = await snapshot_after(head)
            newest, cpu_s = await run_in_thread(lambda: _build(view.ledger, head, context, candidates, snapshot))
            # The block's hash does not cover the state. After a development chain has edited its state directly, the
            # same hash can recur, and the old entry is replaced.
            self._cache.put(newest.block.hash, newest)
            self._newest_hash, self._version = newest.block.hash, None if may_be_stale else version
            if not may_be_stale:
                self._reuse_until = time.monotonic() + cpu_s * REUSE_FACTOR if cpu_s > CHEAP_S else 0.0
            return newest


def _candidates(waiting: Iterable[Transaction]) -> list[Transaction]:
    """Copy the transactions that fit into a block; the pool must not change during iteration."""
    chosen: list[Transaction] = []
    bytes_left = BLOCK_BYTES_MAX
    for transaction in islice(waiting, CANDIDATES_MAX):
        bytes_left -= transaction.size
        if bytes_left < 0:
            break
        chosen.append(transaction)
    return chosen


def _build(
    ledger: Ledger, head: Header, next_context: BlockContext, candidates: Sequence[Transaction], snapshot: StateSnapshot
) -> tuple[Pending, float]:
    """Execute the candidates; return the pending block and the CPU seconds used."""
    began = time.thread_time()

    def block_hash(number: int) -> bytes:
        return head.hash if number == head.number else snapshot.block_hash(number)

    context = SimulatedContext(
        next_context.number,
        next_context.timestamp,
        next_context.beneficiary,
        next_context.base_fee,
        next_context.gas_limit,
        parent_hash=head.hash,
        block_hash=block_hash,
    )
    state = StateJournal(snapshot.state)  # takes the writes, so that the snapshot stays unchanged
    result = ledger.execute(context, candidates, state, strict=False)  # skips invalid transactions
    raws = [transaction.raw for transaction in result.included]
    blob_gas = optional_members(ledger).blob_gas_of(result.included)
    block = draft(ledger, context, raws, result.receipts, difficulty=head.difficulty, blob_gas=blob_gas)
    pending = Pending(block, tuple(result.included), tuple(result.receipts), StateSnapshot(state, block_hash))
    return pending, time.thread_time() - began


def draft(
    ledger: object, context: BlockContext, raws: Sequence[bytes], receipts: Sequence[Receipt], **fields: Any
) -> Block:
    """Assemble a simulated block from transactions and receipts. `fields` are further header fields."""
    header = Header(
        parent_hash=context.parent_hash,
        number=context.number,
        timestamp=context.timestamp,
        beneficiary=context.beneficiary,
        state_root=ZERO_HASH,
        transactions_root=ordered_root(raws),
        # `repeat` caches the trie leaves that recur between blocks.
        receipts_root=ordered_root([receipt.encode() for receipt in receipts], repeat=True),
        logs_bloom=bloom_of_receipts(receipts),
        gas_limit=context.gas_limit,
        gas_used=receipts[-1].cumulative_gas if receipts else 0,
        base_fee=context.base_fee,
        # The header fields from forks after London, if this ledger has any.
        later=optional_members(ledger).later_fields(context.number, context.timestamp),
        **fields,
    )
    return Block(header, tuple(raws))
