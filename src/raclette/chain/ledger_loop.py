"""The common loop of `Ledger.execute`: run transactions in order up to the gas limit."""

from collections.abc import Callable, Iterable

from raclette.chain.ledger import BlockContext, Execution, Transaction
from raclette.chain.receipt import Receipt
from raclette.primitives.errors import InvalidBlock

Attempt = Callable[[Transaction], bool | str]
"""Execute one transaction. Returns whether it succeeded, which its receipt says; or, if it cannot be executed now, the
reason (a slug), and then nothing has changed."""


def run_in_order(
    context: BlockContext, transactions: Iterable[Transaction], attempt: Attempt, *, strict: bool
) -> Execution:
    """Execute transactions as `Ledger.execute` does, without paying the reward.

    Each transaction uses exactly its `gas`. With `strict` (validating a block), one that cannot be executed or does not
    fit raises InvalidBlock, and the caller must discard the state. Without it (building a block), the former is skipped
    and the latter ends the block.
    """
    result = Execution()
    for transaction in transactions:
        if result.gas_used + transaction.gas > context.gas_limit:
            if strict:
                index = len(result.included)
                raise InvalidBlock("gas-limit", f"transaction {index} exceeds the block's {context.gas_limit} gas")
            break
        outcome = attempt(transaction)
        if isinstance(outcome, str):
            if strict:
                raise InvalidBlock(outcome, f"transaction {len(result.included)}, 0x{transaction.hash.hex()}")
            result.refused.append((transaction, outcome))
            continue
        result.gas_used += transaction.gas
        result.included.append(transaction)
        # EIP-2718: a first byte below 0x80 is the type; otherwise the transaction is a legacy one.
        transaction_type = transaction.raw[0] if transaction.raw[0] < 0x80 else 0
        result.receipts.append(Receipt(outcome, result.gas_used, transaction_type))
    return result
