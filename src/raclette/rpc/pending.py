"""The `pending` block: the mempool executed on the head's state, on demand and in a thread. Its state root is zero."""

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

# Transactions that are tried for it: a full block of the default size has 1,428 transfers.
CANDIDATES_MAX = 5_000
# A pending block that took more than CHEAP_S of CPU time is reused for SHARE times as long even if the mempool changes,
# which limits this work to about 1/SHARE of the time.
CHEAP_S = 0.02
SHARE = 10


class Pending(NamedTuple):
    """The pending block with its transactions, receipts and resulting state."""

    block: Block
    transactions: tuple[Transaction, ...]
    receipts: tuple[Receipt, ...]
    snapshot: StateSnapshot


class NextBlock:
    """Builder and cache of recent pending blocks."""

    def __init__(self) -> None:
        self._kept: SnapshotCache[Pending] = SnapshotCache()
        self._newest = b""
        # The view's version and the block's time when it was built, and until when it may be reused regardless.
        self._version: object = None
        self._until = 0.0
        self._making = asyncio.Lock()

    def find(self, block_hash: bytes) -> Pending | None:
        """Return a recently built pending block by hash."""
        return self._kept.find(block_hash)

    async def get(
        self,
        view: NodeView,
        snapshot_after: Callable[[Header], Awaitable[StateSnapshot]],
        elsewhere: Callable[[Callable[[], tuple[Pending, float]]], Awaitable[tuple[Pending, float]]],
    ) -> Pending:
        """Return the pending block, built through `elsewhere`. It may be stale unless `view.pending_is_exact`."""
        async with self._making:
            newest = self.find(self._newest)
            may_be_old = not view.pending_is_exact and time.monotonic() < self._until
            context = view.next_context()
            version = view.version, context.timestamp
            if newest is not None and (self._version == version or may_be_old):
                return newest
            head, candidates = view.head, _candidates(view.pool.candidates())
            snapshot = await snapshot_after(head)
            newest, took = await elsewhere(lambda: _make(view.ledger, head, context, candidates, snapshot))
            # A direct state edit does not change the hash, so this may replace an entry.
            self._kept.put(newest.block.hash, newest)
            self._newest, self._version = newest.block.hash, version
            self._until = time.monotonic() + took * SHARE if took > CHEAP_S else 0.0
            return newest


def _candidates(waiting: Iterable[Transaction]) -> list[Transaction]:
    """Copy the transactions that fit into a block; the pool must not change during iteration."""
    chosen: list[Transaction] = []
    room = BLOCK_BYTES_MAX
    for transaction in islice(waiting, CANDIDATES_MAX):
        room -= transaction.size
        if room < 0:
            break
        chosen.append(transaction)
    return chosen


def _make(
    ledger: Ledger, head: Header, drafted: BlockContext, candidates: Sequence[Transaction], snapshot: StateSnapshot
) -> tuple[Pending, float]:
    """Execute the candidates; return the pending block and the CPU seconds used."""
    began = time.thread_time()

    def block_hash(number: int) -> bytes:
        return head.hash if number == head.number else snapshot.block_hash(number)

    context = SimulatedContext(
        drafted.number,
        drafted.timestamp,
        drafted.beneficiary,
        drafted.base_fee,
        drafted.gas_limit,
        parent_hash=head.hash,
        block_hash=block_hash,
    )
    state = StateJournal(snapshot.state)
    result = ledger.execute(context, candidates, state, strict=False)
    raws = [transaction.raw for transaction in result.included]
    blob_gas = optional_members(ledger).blob_gas_of(result.included)
    block = draft(ledger, context, raws, result.receipts, difficulty=head.difficulty, blob_gas=blob_gas)
    made = Pending(block, tuple(result.included), tuple(result.receipts), StateSnapshot(state, block_hash))
    return made, time.thread_time() - began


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
        receipts_root=ordered_root([receipt.encode() for receipt in receipts], repeat=True),
        logs_bloom=bloom_of_receipts(receipts),
        gas_limit=context.gas_limit,
        gas_used=receipts[-1].cumulative_gas if receipts else 0,
        base_fee=context.base_fee,
        later=optional_members(ledger).later_fields(context.number, context.timestamp),
        **fields,
    )
    return Block(header, tuple(raws))
