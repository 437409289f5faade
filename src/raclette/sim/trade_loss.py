"""Traders' loss from reordering, measured by repeating the executed trades on genesis in order of submission."""

from collections.abc import Sequence
from typing import Any

from raclette.chain.dict_state import DictState
from raclette.chain.genesis import Genesis
from raclette.chain.ledger import BlockContext, Transaction
from raclette.ledgers.evm.contract import Result
from raclette.ledgers.evm.ledger import GAS_LIMIT_MAX, Evm
from raclette.ledgers.evm.market import swap_asked, swap_in
from raclette.node.view import NodeView


def measure_trades(genesis: Genesis, view: NodeView, sent: Sequence[Transaction]) -> dict[str, Any]:
    """Return `trades` and `slippage_percent` of the proceeds without reordering; empty without trades."""
    ledger = Evm(genesis.chain_id, base_fee=genesis.base_fee, parameters=genesis.ledger_parameters)
    machine = ledger.machine(BlockContext(1, 0, bytes(20), 0, GAS_LIMIT_MAX), DictState(ledger.genesis(genesis.alloc)))
    trades = fair = real = 0
    for transaction in sent:
        found = view.locate(transaction.hash)
        receipts = view.receipts(found.header.hash) if found is not None else None
        if found is None or receipts is None or not receipts[found.index].succeeded:
            continue
        # Replay without nonces: failed transactions are left out, which would leave gaps.
        result = machine.transact(transaction.prepared._replace(free=True))
        if swap_asked(transaction.detail) is not None and isinstance(result, Result) and result.succeeded:
            trades += 1
            fair += swap_in(result.logs)
            real += swap_in(receipts[found.index].logs)
    return {"trades": trades, "slippage_percent": (fair - real) * 1_000_000 // fair / 10_000} if fair else {}
