"""What the next block asks for, as far as the one before decides it: for whoever fills, checks or pays for it."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from raclette.chain.header import ZERO_ADDRESS, Header
from raclette.chain.ledger import BlockContext, Terms, Transaction

# Full blocks that a bid made now outlasts, where fees move.
FULL_BLOCKS = 2


def terms_after(ledger: object, parent: Header) -> Terms:
    """Of a block on `parent`: the parent's own, unless the ledger is `Adaptive`."""
    own: Callable[[Header], Terms] | None = getattr(ledger, "terms_after", None)
    return Terms(parent.base_fee, parent.gas_limit) if own is None else own(parent)


def later_fields(ledger: object, number: int, timestamp: int) -> int:
    """How many of `header.LATER_FIELDS` such a block has: none, unless the ledger has an opinion."""
    own: Callable[[int, int], int] | None = getattr(ledger, "later_fields", None)
    return 0 if own is None else own(number, timestamp)


def blob_gas_of(ledger: object, transactions: Sequence[Transaction]) -> int:
    """What a header says that they have used of it: nothing, unless the ledger has blobs."""
    own: Callable[[Sequence[Transaction]], int] | None = getattr(ledger, "blob_gas_of", None)
    return 0 if own is None else own(transactions)


def next_context(ledger: object, parent: Header) -> BlockContext:
    """Of a block on `parent` that nobody has drafted yet. Its time is the least that it can have."""
    terms = terms_after(ledger, parent)
    return BlockContext(parent.number + 1, parent.timestamp, ZERO_ADDRESS, *terms, parent_hash=parent.hash)


def fee_falls(ledger: object, parent: Header) -> bool:
    """Would a block without transactions on `parent` make the one after it cheaper?"""
    fee, limit = terms_after(ledger, parent)
    return terms_after(ledger, replace(parent, base_fee=fee, gas_limit=limit, gas_used=0)).base_fee < fee


def lasting_fee(ledger: object, head: Header) -> int:
    """Wei per gas that the next block takes, and also one a little later, if those between are full."""
    fee, limit = terms_after(ledger, head)
    for _ in range(FULL_BLOCKS):
        fee, limit = terms_after(ledger, replace(head, base_fee=fee, gas_limit=limit, gas_used=limit))
    return fee
