"""A guard that keeps out of the mempool the transaction that would end a proof-of-stake chain.

Only *enrolled* accounts, which have registered a node, vote with their stake. If the last of them with a stake (the
*last holder*) spends it all or withdraws its node, no further block can be decided. Proposers leave out such an
*ending* transaction (`chain.last_stake`). With this guard, the transaction handler also refuses it from clients and
drops it from the pool.

A miss here is safe, since the proposer checks again. "Pending" and "pooled" both mean in the mempool.
"""

from collections.abc import Sequence
from itertools import islice

from raclette.chain.chain import Chain
from raclette.chain.last_stake import LAST_STAKE, ending_transaction
from raclette.chain.ledger import Transaction
from raclette.chain.mempool import Mempool
from raclette.chain.next_block_fees import next_context
from raclette.primitives.errors import Refused

# The most pending transactions of a sender that one check executes. Later ones are checked when a block is built.
PENDING_MAX = 16


class StakeGuard:
    """Checks of transactions on the head's state. `check` executes nothing while several accounts can vote.

    The handler calls `check` before it pools a client's transaction, and `find_in_pool` after a new head. Neither
    changes the pool or the state: the handler drops what is found.
    """

    def __init__(self, chain: Chain, mempool: Mempool) -> None:
        self._chain, self._mempool = chain, mempool
        # Cache of `_last_holder`: (head hash, result). The empty hash matches no head.
        self._cached_holder: tuple[bytes, bytes | None] = b"", None
        # The sender that `suspect` has named last, until `find_in_pool` has checked it. An overwritten one is named
        # again when this node next leaves its transaction out of a block.
        self._suspect: bytes | None = None

    def check(self, transaction: Transaction) -> None:
        """Raise Refused if the transaction, after its sender's pending ones, would leave no stake that can vote."""
        holder = self._last_holder()
        # A transaction that is already pooled is left to `find_in_pool`.
        if holder is None or transaction.hash in self._mempool:
            return
        # Another sender's transaction matters only if it spends several UTXOs, which `conflicts` lists. Its `sender` is
        # just the owner of the first, so the others may be the holder's.
        if transaction.sender != holder and len(transaction.conflicts) < 2:
            return
        nonce, pending = transaction.nonce, self._pending(transaction.sender)
        # The pending transactions that would run first; one with the same nonce would be replaced. On a ledger without
        # nonces, any of them may run first.
        before = [other for other in pending if nonce is None or other.nonce is None or other.nonce < nonce]
        # At PENDING_MAX, `before` may be incomplete. If an earlier transaction is the ending one, this is not to blame.
        if len(before) < PENDING_MAX and self._find_ending([*before, transaction]) is transaction:
            raise Refused(
                LAST_STAKE,
                "this transaction would leave no stake that can vote, which ends the chain; keep some coins in this "
                "account and its node enrolled, or first enroll a node for another account (`raclette node enroll`)",
            )

    def find_in_pool(self) -> Transaction | None:
        """Return a pooled transaction that would end the chain: a relayed one, or one that was harmless at first."""
        holder = self._last_holder()
        suspect, self._suspect = self._suspect, None
        if suspect is not None and (ending := self._find_ending(self._pending(suspect))) is not None:
            return ending
        return None if holder is None else self._find_ending(self._pending(holder))

    def suspect(self, transaction: Transaction) -> None:
        """Let the next `find_in_pool` also check the sender of this transaction, which a proposer left out as ending.

        That need not be the last holder: a contract, or a spend of several owners' UTXOs, can take another's stake.
        """
        self._suspect = transaction.sender

    def _pending(self, sender: bytes) -> list[Transaction]:
        return [transaction for transaction, _ in islice(self._mempool.waiting(sender), PENDING_MAX)]

    def _last_holder(self) -> bytes | None:
        """Return the only enrolled account with a stake at the head; None if there are several or none."""
        head = self._chain.head.hash
        if self._cached_holder[0] != head:
            holders = [member.account for member in self._chain.members(head) if member.stake]
            self._cached_holder = head, holders[0] if len(holders) == 1 else None
        return self._cached_holder[1]

    def _find_ending(self, transactions: Sequence[Transaction]) -> Transaction | None:
        """Try the transactions in order on the head's state; return the one that would end the chain, if any."""
        ledger, head = self._chain.ledger, self._chain.head
        return ending_transaction(ledger, next_context(ledger, head), self._chain.state(head.hash), transactions)
