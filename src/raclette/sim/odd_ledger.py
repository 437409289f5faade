"""An honest node whose ledger gives other results than its peers', as users' code can under another Python."""

from collections.abc import Iterable

from raclette.chain.genesis import Genesis
from raclette.chain.ledger import BlockContext, Execution, Ledger, StateWriter, Transaction
from raclette.ledgers import ledger_of

# So many transactions in 256 have other results.
_ODD_TRANSACTIONS = 64


def odd_ledger(genesis: Genesis) -> Ledger:
    """Return the chain's ledger, changed to write one more value for some transactions."""
    ledger = ledger_of(genesis)
    original_execute = ledger.execute

    def execute(
        context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        result = original_execute(context, transactions, state, strict=strict)
        if any(transaction.hash[0] < _ODD_TRANSACTIONS for transaction in result.included):
            state.set(b"\xffodd", context.number.to_bytes(8))
        return result

    ledger.execute = execute  # type: ignore[method-assign]
    return ledger
