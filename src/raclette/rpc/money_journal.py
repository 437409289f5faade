"""An in-memory list of all final *movements* (transfers) of a community's own money, on the ledger `community`.

`books` builds the reports of all periods from one `Journal`, so each block is read only once. The *reserve* is the
money that is not in circulation. A movement has one of these kinds (spec/treasury.md):

- payment: an ordinary transfer.
- issue, withdrawal: money leaves the reserve, or is paid back into it.
- invitation: a transfer caused by the invitation of a new member.
- recovery: a member's balance moves to a new address after a lost key (the action `Claim`).
"""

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

# About as many rows as a spreadsheet can hold. They take 400 MB of memory.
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
    """Yield a block's movements in execution order: all payments, then the treasury's actions (TRE-9).

    An action's transfers are in `receipt.moves`. A recovery is listed even if it moves no money, since the books need
    the change of address.
    """
    successful = [
        (transaction, receipt) for transaction, receipt in zip(transactions, receipts, strict=True) if receipt.succeeded
    ]
    time_and_block = block.header.timestamp, block.number
    for transaction, _ in successful:
        if transaction.detail.value:
            kind = "withdrawal" if transaction.detail.to == RESERVE else "payment"
            yield Movement(
                *time_and_block,
                transaction.hash,
                kind,
                transaction.sender,
                transaction.detail.to,
                transaction.detail.value,
            )
    for transaction, receipt in successful:
        action = action_of(transaction.detail)
        if isinstance(action, Claim):
            yield Movement(
                *time_and_block,
                transaction.hash,
                RECOVERY,
                action.old,
                transaction.sender,
                sum(move.value for move in receipt.moves),
            )
        else:
            kind = "issue" if isinstance(action, Issue) else "invitation"
            yield from (
                Movement(*time_and_block, transaction.hash, kind, sender, to, wei)
                for _, sender, to, wei in receipt.moves
            )


class Journal:
    """The `movements` of the blocks after `base` up to `top`, oldest first."""

    def __init__(self, base: Header) -> None:
        self.base = self.top = base
        self.movements: list[Movement] = []

    async def catch_up(self, context: Context) -> bool:
        """Read further final blocks for a while; return whether all are read. Raises RpcError."""
        view, deadline = context.view, time.monotonic() + READING_SECONDS
        for number in range(self.top.number + 1, view.finalized.number + 1):
            if time.monotonic() > deadline:
                return False
            await asyncio.sleep(0)
            header = view.canonical(number)
            if header is None or (block := view.block(header.hash)) is None:
                raise server_error(f"block {number} was pruned while the books were read; try again")
            if len(self.movements) > MOVEMENTS_MAX:
                raise server_error(
                    f"the books are limited to {MOVEMENTS_MAX:,} movements of money, and this chain has more"
                )
            transactions = []
            for raw in block.transactions:
                await asyncio.sleep(0)
                transactions.append(view.ledger.decode(raw))
            receipts = await context.lookup.receipts(view, block) if transactions else ()
            self.movements += movements_in(block, transactions, receipts)
            self.top = header
        return True

    def index_at(self, seconds: int) -> int:
        """Return the index of the first movement at or after this Unix time. Block timestamps never decrease."""
        return bisect_left(self.movements, seconds, key=lambda movement: movement.time)
