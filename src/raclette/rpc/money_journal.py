"""The final movements of a community's money, which a node reads once from its blocks for the books of all periods."""

import asyncio
import time
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.chain.receipt import Receipt
from raclette.ledgers.community.treasury.actions import RESERVE, Claim, Issue, action_of
from raclette.rpc.errors import server_error
from raclette.rpc.table import Context

# About the rows of a spreadsheet, and 400 MB of memory.
MOVEMENTS_MAX = 1_000_000
# One request reads blocks for this long, and then reports its progress.
READING_SECONDS = 0.5
RECOVERY = "recovery"


class Movement(NamedTuple):
    """A move of `amount` wei. Its `kind` is payment, issue, withdrawal, invitation or recovery."""

    time: int
    block: int
    transaction: bytes
    kind: str
    sender: bytes
    receiver: bytes
    amount: int


def movements_in(block: Block, transactions: Sequence[Transaction], receipts: Sequence[Receipt]) -> Iterator[Movement]:
    """Yield a block's movements in the order of TRE-9: payments, then actions. A recovery counts even without money."""
    done = [(one, receipt) for one, receipt in zip(transactions, receipts, strict=True) if receipt.succeeded]
    when = block.header.timestamp, block.number
    for one, _ in done:
        if one.detail.value:
            kind = "withdrawal" if one.detail.to == RESERVE else "payment"
            yield Movement(*when, one.hash, kind, one.sender, one.detail.to, one.detail.value)
    for one, receipt in done:
        action = action_of(one.detail)
        if isinstance(action, Claim):
            yield Movement(*when, one.hash, RECOVERY, action.old, one.sender, sum(move.value for move in receipt.moves))
        else:
            kind = "issue" if isinstance(action, Issue) else "invitation"
            yield from (Movement(*when, one.hash, kind, sender, to, wei) for _, sender, to, wei in receipt.moves)


class Journal:
    """The `movements` of the blocks after `base` up to `top`, oldest first."""

    def __init__(self, base: Header) -> None:
        self.base = self.top = base
        self.movements: list[Movement] = []

    async def read_on(self, context: Context) -> bool:
        """Read further final blocks for a while; return whether all are read. Raises RpcError."""
        view, until = context.view, time.monotonic() + READING_SECONDS
        for number in range(self.top.number + 1, view.finalized.number + 1):
            if time.monotonic() > until:
                return False
            await asyncio.sleep(0)
            header = view.canonical(number)
            if header is None or (block := view.block(header.hash)) is None:
                raise server_error(f"block {number} was pruned while the books were read; try again")
            if len(self.movements) > MOVEMENTS_MAX:
                raise server_error(f"the node has more than {MOVEMENTS_MAX:,} movements, the limit of its books")
            transactions = []
            for raw in block.transactions:
                await asyncio.sleep(0)
                transactions.append(view.ledger.decode(raw))
            receipts = await context.lookup.receipts(view, block) if transactions else ()
            self.movements += movements_in(block, transactions, receipts)
            self.top = header
        return True

    def place_of(self, seconds: int) -> int:
        """Return the place of the first movement at or after this time. The times of blocks never fall."""
        return bisect_left(self.movements, seconds, key=lambda movement: movement.time)
