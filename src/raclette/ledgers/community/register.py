"""Base class of the parts of `community` that only append records: entries and stamps.

A *part* is a ledger embedded in `community`, with its own address and state. The *host*, the base ledger, has already
checked nonces and gas. An *entry* is an arbitrary value, and a *stamp* is a file's hash.
"""

from abc import abstractmethod
from collections.abc import Iterable, Mapping
from typing import Any, ClassVar

from raclette.chain.address_index import Mention
from raclette.chain.ledger import BlockContext, Execution, Standing, StateReader, StateWriter, Transaction
from raclette.chain.ledger_loop import run_in_order
from raclette.chain.receipt import Receipt
from raclette.ledgers.accounts import Accounts


class Register(Accounts):
    """A part whose transactions each append one record. The base `Accounts` decodes them, in Ethereum's format."""

    # Names of the queries that `community` forwards to this part.
    queries: ClassVar[tuple[str, ...]]

    @abstractmethod
    def obstacle(self, transaction: Transaction, state: StateReader) -> tuple[str, str] | None:
        """Return (reason code, message) if the record cannot be appended, else None."""

    @abstractmethod
    def append(self, transaction: Transaction, context: BlockContext, state: StateWriter) -> None:
        """Write the record of a transaction for which `obstacle` has returned None."""

    def genesis(self, alloc: Mapping[str, Any]) -> dict[bytes, bytes]:
        """Return no entries: a register begins empty."""
        return {}

    def mentions(self, transaction: Transaction, receipt: Receipt) -> Iterable[Mention]:
        """Return no further accounts for the explorer's address index: a record concerns only its sender."""
        return ()

    def admit(self, transaction: Transaction, state: StateReader) -> Standing:
        """Tell the mempool, as `futile`, why the transaction would fail. The host supplies nonce, funds and cost."""
        return Standing(next_nonce=None, funds=0, cost=0, futile=self.obstacle(transaction, state))

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Append the records in order. A transaction with an obstacle is included with a failed receipt.

        At the block's gas limit, execution stops or, with `strict` (validation), raises InvalidBlock.
        """

        def attempt(transaction: Transaction) -> bool:
            if self.obstacle(transaction, state) is not None:
                return False
            self.append(transaction, context, state)
            return True

        return run_in_order(context, transactions, attempt, strict=strict)
