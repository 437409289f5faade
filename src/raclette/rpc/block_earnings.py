"""What an account earns from blocks: rewards, and the fees of the blocks whose beneficiary it is.

`account_history` merges these earnings with the account's transactions. A `Place` is a position in the address index
(`chain.address_index`), whose rows of the kind EARNED name the blocks that may have paid an account.
"""

import asyncio
from collections.abc import AsyncIterator
from typing import NamedTuple

from raclette.chain.address_index import EARNED, Place, places
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext
from raclette.chain.rewards import other_parts, own_part
from raclette.ledgers import capabilities_of
from raclette.ledgers.traits import PAYMENTS
from raclette.primitives.errors import RacletteError
from raclette.rpc.index_queries import up_to_date
from raclette.rpc.lookup import has_accounts, has_contracts
from raclette.rpc.render import gas_used
from raclette.rpc.table import Context
from raclette.rpc.tips import TIPS_PER_TURN, tip_of


class Earning(NamedTuple):
    """The wei that a block pays to an account. `reward` is None if the node lacks a block needed to compute it."""

    header: Header
    place: Place
    reward: int | None
    fees: int


async def earnings_of(context: Context, address: bytes, end: Place) -> AsyncIterator[Earning]:
    """Yield the account's earnings before `end`, newest first. Blocks below `view.first` are pruned and left out.

    Raises RpcError if the address index is disabled or far behind.
    """
    view = context.view
    for place in places(await up_to_date(context), (EARNED,), address, Place(view.first, 0), end):
        await asyncio.sleep(0)
        if place.number < view.first or (header := view.canonical(place.number)) is None:
            continue
        reward = _reward_in(context, header, address)
        fees = await _fees_in(context, header) if header.beneficiary == address else 0
        if fees or reward or (reward is None and header.beneficiary == address):
            yield Earning(header, place, reward, fees)


def _reward_in(context: Context, header: Header, address: bytes) -> int | None:
    """Return the account's part of the block's reward, as its beneficiary or as another payee; None if unknown."""
    try:
        reward = context.view.reward(header)
    except RacletteError:
        return None
    return own_part(reward) * (header.beneficiary == address) + dict(other_parts(reward)).get(address, 0)


async def _fees_in(context: Context, header: Header) -> int:
    """Return the part of a block's fees that is not burnt."""
    view, ledger = context.view, context.view.ledger
    if PAYMENTS not in capabilities_of(ledger) or (block := view.block(header.hash)) is None:
        return 0
    if not has_accounts(ledger):
        # Without Ethereum's accounts and gas, a transaction states its whole fee, if it has one.
        return sum(
            getattr(transaction.detail, "fee", 0) for transaction in await context.lookup.transactions(view, block)
        )
    # The beneficiary always gets the tips, and also the base fee unless the chain burns it. The lambda stands in for
    # the lookup of block hashes, which is not needed here.
    burns_base_fee = has_contracts(ledger) and ledger.environment(BlockContext.of(header, lambda number: b"")).burns
    receipts, fees = (
        await context.lookup.receipts(view, block),
        0 if burns_base_fee else header.base_fee * header.gas_used,
    )
    for position, raw in enumerate(block.transactions):
        fees += gas_used(receipts, position) * tip_of(raw, header.base_fee)
        if not position % TIPS_PER_TURN:
            await asyncio.sleep(0)
    return fees
