"""Comparison of a small mempool with its reference model, on the transactions of a case."""

from collections.abc import Callable, Mapping, Sequence
from typing import TypeAlias

from raclette.chain.header import Header
from raclette.chain.ledger import Ledger, StateReader, Transaction
from raclette.chain.mempool import Mempool, MempoolLimits
from raclette.lab.hunt.ledgers.model import Model, Sent
from raclette.lab.hunt.ledgers.pool import PoolModel
from raclette.primitives.errors import Refused

# Assertion: (condition, checker name, message if it fails).
Claim: TypeAlias = Callable[[bool, str, str], None]


class PoolComparison:
    """A mempool and its model, starting after the block `first`."""

    def __init__(self, ledger: Ledger, model: Model, limits: Mapping[str, int], first: Header, claim: Claim) -> None:
        chosen = MempoolLimits(**limits)
        self._pool, self._waiting = Mempool(ledger, chosen), PoolModel(chosen, model)
        self._model, self._claim = model, claim
        self._pool.expect(first)

    def arrive(self, known: Sequence[tuple[Sent, Transaction]], state: StateReader, now: int) -> None:
        """Add the transactions in order to both, and compare."""
        self._pool.expire(now)
        self._waiting.expire(now)
        self._compare("after the old ones have gone")
        for sent, transaction in known:
            wanted = self._waiting.add(sent, self._model.admit(sent), now)
            try:
                self._pool.add(transaction, state, now)
            except Refused as refused:
                self._claim(not wanted, "ledger-pool", f"refused ({refused}), let in by the rules: {sent.order}")
            else:
                self._claim(wanted, "ledger-pool", f"let in, against the rules: {sent.order}")
            self._compare(f"after {sent.order}")
        self._waiting.remember()

    def follow(self, head: Header, included: Sequence[Transaction], state: StateReader) -> None:
        """Apply a block with these transactions to both, and compare."""
        self._pool.expect(head)
        self._pool.included(included, state)
        self._waiting.follow()
        self._compare("after the block")

    def _compare(self, when: str) -> None:
        order, count = [transaction.raw for transaction in self._pool.candidates()], len(self._waiting.all)
        self._claim(len(self._pool) == count, "ledger-pool", f"{len(self._pool)} wait {when}, by the rules {count}")
        self._claim(order == self._waiting.order(), "ledger-pool", f"the inclusion order differs from the rules {when}")
