"""The mempool's side of `chain.last_stake`: it keeps out the transaction that would end a stake-weighted chain."""

from collections.abc import Sequence
from itertools import islice

from raclette.chain.chain import Chain
from raclette.chain.last_stake import LAST_STAKE, ending_transaction
from raclette.chain.ledger import Transaction
from raclette.chain.mempool import Mempool
from raclette.chain.next_block_fees import next_context
from raclette.primitives.errors import Refused

# Pending transactions of the last stakeholder that one check executes. Proposals check the later ones.
PENDING_MAX = 16


class StakeGuard:
    """Checks of transactions on the head. Admission executes nothing while several enrolled accounts have a stake."""

    def __init__(self, chain: Chain, mempool: Mempool) -> None:
        self._chain, self._mempool = chain, mempool
        self._holder: tuple[bytes, bytes | None] = b"", None
        self._suspect: bytes | None = None

    def check(self, transaction: Transaction) -> None:
        """Raise Refused if the transaction, after its sender's pending ones, would leave no stake that can vote."""
        holder = self._last_holder()
        if holder is None or transaction.hash in self._mempool:
            return
        # The sender of a spend is only the owner of its first coin.
        if transaction.sender != holder and len(transaction.conflicts) < 2:
            return
        nonce, pending = transaction.nonce, self._pending(transaction.sender)
        before = [one for one in pending if nonce is None or one.nonce is None or one.nonce < nonce]
        if len(before) < PENDING_MAX and self._ending([*before, transaction]) is transaction:
            raise Refused(
                LAST_STAKE,
                "this transaction would leave no stake that can vote, which ends the chain; keep some coins in this "
                "account and its node enrolled, or first enroll a node for another account (`raclette node enroll`)",
            )

    def pooled_ending(self) -> Transaction | None:
        """Return a pooled transaction that would end the chain: a relayed one, or one that was harmless at first."""
        holder = self._last_holder()
        suspect, self._suspect = self._suspect, None
        if suspect is not None and (ending := self._ending(self._pending(suspect))) is not None:
            return ending
        return None if holder is None else self._ending(self._pending(holder))

    def suspect(self, transaction: Transaction) -> None:
        """Let the next `pooled_ending` check this sender too: a contract or a joint spend can take another's stake."""
        self._suspect = transaction.sender

    def _pending(self, sender: bytes) -> list[Transaction]:
        return [transaction for transaction, _ in islice(self._mempool.waiting(sender), PENDING_MAX)]

    def _last_holder(self) -> bytes | None:
        head = self._chain.head.hash
        if self._holder[0] != head:
            holders = [member.account for member in self._chain.members(head) if member.stake]
            self._holder = head, holders[0] if len(holders) == 1 else None
        return self._holder[1]

    def _ending(self, transactions: Sequence[Transaction]) -> Transaction | None:
        ledger, head = self._chain.ledger, self._chain.head
        return ending_transaction(ledger, next_context(ledger, head), self._chain.state(head.hash), transactions)
