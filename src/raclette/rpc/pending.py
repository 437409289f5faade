"""The block that would come next: what `pending` means.

Nobody needs it until somebody asks. Then what waits is executed on the state of the head, beside the event loop, and
once more when something has changed. Nobody works out the root of its state: it is zero.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable, Sequence
from itertools import islice
from typing import Any, NamedTuple

from raclette.chain.block import BLOCK_BYTES_MAX, Block
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Ledger, Transaction
from raclette.chain.next_block_fees import blob_gas_of, later_fields
from raclette.chain.receipt import Receipt, bloom_of_receipts
from raclette.chain.roots import ordered_root
from raclette.chain.state import StateJournal
from raclette.ledgers.evm.supposed import SupposedContext
from raclette.node.view import NodeView
from raclette.primitives.hashing import ZERO_HASH
from raclette.rpc.state_snapshots import Moment, Moments

# Transactions that are tried for it: a full block of the default size has 1,428 transfers.
CANDIDATES_MAX = 5_000
# Seconds of processor time. While a pool changes all the time, who asks again may get the block of a moment ago, if it
# took longer than this to make: no more than one part in `SHARE` of the time goes into such blocks.
CHEAP_S = 0.02
SHARE = 10


class Pending(NamedTuple):
    """The block, and what comes of it. `moment` is after it."""

    block: Block
    transactions: tuple[Transaction, ...]
    receipts: tuple[Receipt, ...]
    moment: Moment


class NextBlock:
    """The newest one, and those that somebody may still be looking at."""

    def __init__(self) -> None:
        self._kept: Moments[Pending] = Moments()
        self._newest = b""
        # Of what it was made, and until when it will do in any case.
        self._version: object = None
        self._until = 0.0
        self._making = asyncio.Lock()

    def find(self, block_hash: bytes) -> Pending | None:
        """One that was made lately."""
        return self._kept.find(block_hash)

    async def get(
        self,
        view: NodeView,
        moment_after: Callable[[Header], Awaitable[Moment]],
        elsewhere: Callable[[Callable[[], tuple[Pending, float]]], Awaitable[tuple[Pending, float]]],
    ) -> Pending:
        """Return the next block as of now. `elsewhere` has the work done in another thread. Raises what these raise.

        On a busy network it may be a moment old; a view that sets `pending_is_exact` excludes that."""
        async with self._making:
            newest = self.find(self._newest)
            may_be_old = not getattr(view, "pending_is_exact", False) and time.monotonic() < self._until
            if newest is not None and (self._version == view.version or may_be_old):
                return newest
            version, head, candidates = view.version, view.head, _candidates(view.pool.candidates())
            context, moment = view.next_context(), await moment_after(head)
            newest, took = await elsewhere(lambda: _make(view.ledger, head, context, candidates, moment))
            # A change by hand shows in the state, not in the hash: it replaces a block of the same hash.
            self._kept.put(newest.block.hash, newest)
            self._newest, self._version = newest.block.hash, version
            self._until = time.monotonic() + took * SHARE if took > CHEAP_S else 0.0
            return newest


def _candidates(waiting: Iterable[Transaction]) -> list[Transaction]:
    """Now, for the pool may not change while it is read."""
    chosen: list[Transaction] = []
    room = BLOCK_BYTES_MAX
    for transaction in islice(waiting, CANDIDATES_MAX):
        room -= transaction.size
        if room < 0:
            break
        chosen.append(transaction)
    return chosen


def _make(
    ledger: Ledger, head: Header, drafted: BlockContext, candidates: Sequence[Transaction], moment: Moment
) -> tuple[Pending, float]:
    """And the seconds that it took."""
    began = time.thread_time()

    def block_hash(number: int) -> bytes:
        return head.hash if number == head.number else moment.block_hash(number)

    context = SupposedContext(
        drafted.number,
        drafted.timestamp,
        drafted.beneficiary,
        drafted.base_fee,
        drafted.gas_limit,
        parent_hash=head.hash,
        block_hash=block_hash,
    )
    state = StateJournal(moment.state)
    result = ledger.execute(context, candidates, state, strict=False)
    raws = [transaction.raw for transaction in result.included]
    blob_gas = blob_gas_of(ledger, result.included)
    block = draft(ledger, context, raws, result.receipts, difficulty=head.difficulty, blob_gas=blob_gas)
    made = Pending(block, tuple(result.included), tuple(result.receipts), Moment(state, block_hash))
    return made, time.thread_time() - began


def draft(
    ledger: object, context: BlockContext, raws: Sequence[bytes], receipts: Sequence[Receipt], **fields: Any
) -> Block:
    """A block that nobody has made, from what its transactions have done. `fields` are others of its header."""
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
        later=later_fields(ledger, context.number, context.timestamp),
        **fields,
    )
    return Block(header, tuple(raws))
