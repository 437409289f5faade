"""Detection of a transaction that would leave no validator with a stake, so that no further block could follow.

Under stake-weighted protocols, a node keeps such a transaction out of its mempool and its own proposals. That is only a
local policy: another node's block that contains one stays valid. The *roll* is the on-chain validator registry.
"""

from bisect import bisect_left
from collections.abc import Sequence

from raclette.chain.ledger import BlockContext, Ledger, StateReader, Transaction
from raclette.chain.state import StateJournal
from raclette.chain.validator_registry import read_roll

# The reason code with which such a transaction is rejected.
LAST_STAKE = "last-stake"


def has_stake(ledger: Ledger, state: StateReader) -> bool:
    """Return whether any account on the roll has a stake."""
    return any(ledger.stake(account, state) for _, account in read_roll(state))


def ending_transaction(
    ledger: Ledger, context: BlockContext, state: StateReader, transactions: Sequence[Transaction]
) -> Transaction | None:
    """Return a transaction that removes the last stake when `transactions` are executed in order on `state`.

    Returns None if a stake remains after all of them, or if `state` has none to begin with.
    """

    def ends_chain(last: int) -> bool:
        # A trial run: the journal keeps the writes away from `state`, and invalid transactions are skipped.
        journal = StateJournal(state)
        ledger.execute(context, transactions[: last + 1], journal, strict=False)
        return not has_stake(ledger, journal)

    last = len(transactions) - 1
    if not transactions or not has_stake(ledger, state) or not ends_chain(last):
        return None
    # Binary search for a prefix that leaves no stake, while the prefix before it leaves some.
    return transactions[bisect_left(range(last), True, key=ends_chain)]
