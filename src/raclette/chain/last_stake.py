"""Detection of the transaction after which no enrolled account has a stake, and so no block can follow.

This is a policy of admission and proposals under stake-weighted protocols. Such a block of another node stays valid.
"""

from bisect import bisect_left
from collections.abc import Sequence

from raclette.chain.ledger import BlockContext, Ledger, StateReader, Transaction
from raclette.chain.state import StateJournal
from raclette.chain.validator_registry import read_roll

LAST_STAKE = "last-stake"


def has_stake(ledger: Ledger, state: StateReader) -> bool:
    """Return whether any account on the roll has a stake."""
    return any(ledger.stake(account, state) for _, account in read_roll(state))


def ending_transaction(
    ledger: Ledger, context: BlockContext, state: StateReader, transactions: Sequence[Transaction]
) -> Transaction | None:
    """Return one that takes the last stake, if a block of these transactions would leave none of that in `state`."""

    def ends_chain(last: int) -> bool:
        journal = StateJournal(state)
        ledger.execute(context, transactions[: last + 1], journal, strict=False)
        return not has_stake(ledger, journal)

    last = len(transactions) - 1
    if not transactions or not has_stake(ledger, state) or not ends_chain(last):
        return None
    return transactions[bisect_left(range(last), True, key=ends_chain)]
