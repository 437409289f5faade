"""Base fee and gas limit of the next block, derived from its parent.

Together they are the block's *terms*. A ledger (the application that executes transactions) is `Adaptive` if it changes
them from block to block, as EIP-1559 does. A *context* is the block data that execution may read.
"""

from dataclasses import replace

from raclette.chain.header import ZERO_ADDRESS, Header
from raclette.chain.ledger import BlockContext, GasTerms, optional_members

# Full blocks after which a suggested fee must still cover the base fee.
FULL_BLOCKS = 2


def terms_after(ledger: object, parent: Header) -> GasTerms:
    """Return the terms of a block on `parent`: the parent's, unless the ledger is `Adaptive`."""
    rule = optional_members(ledger).terms_after
    return GasTerms(parent.base_fee, parent.gas_limit) if rule is None else rule(parent)


def has_free_gas(ledger: object) -> bool:
    """Return whether genesis sets `freeGas`: nodes then suggest no fee, and blocks serve senders in turn."""
    return optional_members(ledger).free_gas is True


def free_gas_advice(ledger: object, price: int) -> str:
    """Return a hint to append to an insufficient-funds error if gas is free but `price` is not 0; else ""."""
    if not (price and has_free_gas(ledger)):
        return ""
    return "; gas is free on this chain, so offer a price of 0 (Hardhat: gasPrice: 0; cast and forge: --legacy)"


def next_context(ledger: object, parent: Header) -> BlockContext:
    """Return a provisional context for a block on `parent`, with the earliest possible timestamp."""
    terms = terms_after(ledger, parent)
    return BlockContext(parent.number + 1, parent.timestamp, ZERO_ADDRESS, *terms, parent_hash=parent.hash)


def expected_context(ledger: object, head: Header, now_s: int, beneficiary: bytes) -> BlockContext:
    """Return the next block's context as JSON-RPC assumes it for the tag `pending`, calls and gas estimates.

    Its time is later than the head's: it usually will be, and contracts do more work once time has passed.
    """
    return replace(next_context(ledger, head), timestamp=max(now_s, head.timestamp + 1), beneficiary=beneficiary)


def fee_falls(ledger: object, parent: Header) -> bool:
    """Return whether an empty block on `parent` would lower the base fee."""
    if optional_members(ledger).terms_after is None:
        return False
    fee, limit = terms_after(ledger, parent)
    return terms_after(ledger, replace(parent, base_fee=fee, gas_limit=limit, gas_used=0)).base_fee < fee


def lasting_fee(ledger: object, head: Header) -> int:
    """Return a fee to suggest: the base fee in wei per gas after `FULL_BLOCKS` more full blocks."""
    fee, limit = terms_after(ledger, head)
    for _ in range(FULL_BLOCKS):
        fee, limit = terms_after(ledger, replace(head, base_fee=fee, gas_limit=limit, gas_used=limit))
    return fee
