"""Traders' loss from reordering, measured by repeating the executed trades on genesis in order of submission.

This quantifies front-running in a simulation whose clients swap tokens at an exchange contract on the EVM.
"""

from collections.abc import Sequence
from typing import Any

from raclette.chain.dict_state import DictState
from raclette.chain.genesis import Genesis
from raclette.chain.ledger import BlockContext, Transaction
from raclette.ledgers.evm.contract import Result
from raclette.ledgers.evm.ledger import GAS_LIMIT_MAX, Evm
from raclette.ledgers.evm.market import amount_received, token_offered
from raclette.node.view import NodeView


def measure_trades(genesis: Genesis, view: NodeView, sent: Sequence[Transaction]) -> dict[str, Any]:
    """Return the number of `trades` and their `slippage_percent`; an empty result without trades.

    `sent` has the clients' transactions in order of submission, and `view` is an honest node's chain. Slippage is how
    much less the traders received on that chain than in the replay, as a percentage of the latter.
    """
    ledger = Evm(genesis.chain_id, base_fee=genesis.base_fee, parameters=genesis.ledger_parameters)
    # The replay runs in a dummy block 1 on the genesis state.
    machine = ledger.machine(BlockContext(1, 0, bytes(20), 0, GAS_LIMIT_MAX), DictState(ledger.genesis(genesis.alloc)))
    # The traders' proceeds: `fair` in the replay, `real` on the chain.
    trades = fair = real = 0
    for transaction in sent:
        location = view.locate(transaction.hash)
        receipts = view.receipts(location.header.hash) if location is not None else None
        if location is None or receipts is None or not receipts[location.index].succeeded:
            continue
        # `free` skips the nonce check: failed transactions are left out, which leaves gaps in the nonces.
        result = machine.transact(transaction.prepared._replace(free=True))
        if token_offered(transaction.detail) is not None and isinstance(result, Result) and result.succeeded:
            trades += 1
            fair += amount_received(result.logs)
            real += amount_received(receipts[location.index].logs)
    return {"trades": trades, "slippage_percent": (fair - real) * 1_000_000 // fair / 10_000} if fair else {}
