"""Rows of an account's page: its transactions and earnings, each with the account's own signed amounts.

`history` builds a row for each event that it finds in the address index: an `IndexHit` (a transaction that involves
the account) or an `Earning` (a block's reward or fees). A *movement* is one transfer or fee within such an event.
"""

import asyncio
from collections import Counter
from typing import NamedTuple

from raclette.explorer.reader import Reader
from raclette.explorer.tokens import Token
from raclette.explorer.transaction_outcomes import Outcome
from raclette.explorer.transaction_rows import TransactionRow, make_row
from raclette.explorer.transaction_summaries import TokenAmount
from raclette.rpc.account_history import FEE, movements_of
from raclette.rpc.block_earnings import Earning
from raclette.rpc.index_queries import IndexHit

# Most tokens, or token ids, shown in one row.
TOKENS_MAX = 5
# Movements added up between two turns of the event loop: about a millisecond's work.
_MOVEMENTS_PER_YIELD = 200


class AccountRow(NamedTuple):
    """A transaction, or a block's earning, with what it has changed for one account.

    The balance has changed by `wei` less `fee`. `tokens` are (token id, signed amount), and `more` counts those that
    are left out.
    """

    about: TransactionRow | Earning
    wei: int
    fee: int
    tokens: list[tuple[int | None, TokenAmount]]
    more: int


async def account_row(reader: Reader, event: IndexHit | Earning, address: bytes) -> AccountRow:
    """Add up the movements that `raclette_history` lists for a whole transaction, or for an earning."""
    # The net change by (token contract, token id). The key (None, None) is the chain's own money.
    changes: Counter[tuple[bytes | None, int | None]] = Counter()
    fee = 0
    for count, movement in enumerate(movements_of(reader.context, event, address, all_logs=True), 1):
        if movement.kind == FEE:
            fee += movement.amount
        else:
            changes[movement.token, movement.token_id] += movement.amount * (
                (movement.receiver == address) - (movement.sender == address)
            )
        if not count % _MOVEMENTS_PER_YIELD:
            await asyncio.sleep(0)
    moved = [(token, token_id, amount) for (token, token_id), amount in changes.items() if token and amount]
    shown = [
        (token_id, await with_unit(reader, amount, token, token_id)) for token, token_id, amount in moved[:TOKENS_MAX]
    ]
    about = event if isinstance(event, Earning) else await _describe(reader, event, address)
    return AccountRow(about, changes[None, None], fee, shown, len(moved) - len(shown))


async def with_unit(reader: Reader, amount: int, contract: bytes, token_id: int | None) -> TokenAmount:
    """Attach the unit to an amount; tokens with an id, and those that state no decimals, count in whole units."""
    token = await reader.token(contract) if token_id is None else None
    return TokenAmount(amount, token or Token("", 0), contract)


async def _describe(reader: Reader, hit: IndexHit, address: bytes) -> TransactionRow:
    """Describe a transaction, with the account as the first of several recipients."""
    row = await make_row(reader, hit.transaction, hit.block.header, Outcome.at(hit.receipts, hit.place.position))
    return row._replace(to=sorted(row.to, key=lambda one: one != address))
