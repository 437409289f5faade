"""Checker `mempool`: a pool stays within its limits, and refuses a valid payment only for a reason that holds.

A transaction in the pool is *pending* if no nonce of its sender is missing before it, and otherwise *queued*. A
transaction with its sender's first missing nonce may evict queued ones, also the sender's own. Otherwise nothing would
ever leave a pool that later nonces have filled.
"""

from collections.abc import Sequence

from raclette.chain.ledger import Transaction
from raclette.chain.mempool import MempoolLimits
from raclette.node.node import Node
from raclette.sim.checkers.answers import AnswerCheck, SubmissionChecker
from raclette.sim.checkers.contract import Subject
from raclette.sim.host import Host
from raclette.sim.usage.accounts import payer_key
from raclette.sim.usage.plan import PAYERS

ACCEPTED = ""


def _exceeds(transactions: Sequence[Transaction], count_max: int, bytes_max: int) -> bool:
    return len(transactions) > count_max or sum(len(tx.raw) for tx in transactions) > bytes_max


def allowed_answers(
    payment: Transaction, next_nonce: int, pool: Sequence[tuple[Transaction, bool]], limits: MempoolLimits
) -> tuple[str, ...]:
    """Return the answers that a pool may give to a payment: reasons for a refusal, or `ACCEPTED`.

    `next_nonce` is the sender's nonce at the head. `pool` lists (transaction, whether it is pending).
    """
    nonce = payment.nonce or 0
    by_nonce = {tx.nonce: tx for tx, _ in pool if tx.sender == payment.sender}
    first_gap = next_nonce
    while first_gap in by_nonce:
        first_gap += 1
    same_nonce = by_nonce.get(nonce)
    if same_nonce is not None and same_nonce.hash == payment.hash:
        return ("already-known",)
    if len(payment.raw) > limits.transaction_bytes_max:
        return ("oversized",)
    if nonce < next_nonce:
        return ("nonce-too-low",)
    if nonce > first_gap + limits.gap_max:  # `gap_max` limits how far ahead a nonce may be queued
        return ("nonce-too-high",)
    # A replacement must raise the fee by `price_bump` percent, rounded down. Simulated payments bid one gas price.
    if same_nonce is not None and payment.fee < max(
        same_nonce.fee + 1, same_nonce.fee * (100 + limits.price_bump) // 100
    ):
        return ("replacement-underpriced",)
    # What must fit: the payment and the pool, without the replaced transaction and any queued ones that it may evict.
    must_fit = [
        payment,
        *(tx for tx, is_pending in pool if tx is not same_nonce and (is_pending or nonce != first_gap)),
    ]
    of_sender = [tx for tx in must_fit if tx.sender == payment.sender]
    if _exceeds(of_sender, limits.sender_count_max, limits.sender_bytes_max):
        return ("account-limit",)
    # A full pool may evict for a higher fee. `raclette hunt` tests that choice separately, in its tactic `ledger`.
    return (ACCEPTED, "pool-full") if _exceeds(must_fit, limits.count_max, limits.bytes_max) else (ACCEPTED,)


class MempoolRules(SubmissionChecker):
    """Check of the pool at each submission."""

    name = "mempool"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        # The test accounts that make payments. Answers are predicted only for them; limits are checked for all.
        self._payers = {payer_key(number).address for number in range(PAYERS)}

    def expect(self, host: Host, node: Node, transaction: Transaction) -> AnswerCheck:
        """Note the pool before a submission; return a check of the answer, which returns any complaint."""
        before, limits = list(node.mempool.waiting()), node.config.mempool
        allowed = None
        if transaction.sender in self._payers:
            next_nonce = node.ledger.query("nonce", [transaction.sender], node.chain.state(node.chain.head.hash))
            allowed = allowed_answers(transaction, next_nonce, before, limits)

        def check_answer(answer: str) -> str:
            after = [tx for tx, _ in node.mempool.waiting()]
            of_sender = [tx for tx in after if tx.sender == transaction.sender and tx.nonce is not None]
            if allowed is not None and answer not in allowed:
                return f"the answer is {answer or 'accepted'}; expected {allowed[-1] or 'accepted'}"
            if allowed is not None and answer and after != [tx for tx, _ in before]:
                return f"the refusal {answer} has changed the pool"
            if _exceeds(after, limits.count_max, limits.bytes_max):
                return f"the pool exceeds its limits with {len(after)} transactions"
            if _exceeds(of_sender, limits.sender_count_max, limits.sender_bytes_max):
                return f"the sender exceeds its share with {len(of_sender)} transactions"
            return ""

        return check_answer
