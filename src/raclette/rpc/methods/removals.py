"""RPC methods for the transactions that reorganisations have removed."""

import asyncio
from typing import Any

from raclette.chain.ledger import Transaction
from raclette.node.pool.removed_transactions import KeepsRemovals, Removal
from raclette.node.view import NodeView
from raclette.primitives.errors import Refused
from raclette.rpc.parameter_types import ADDRESS, HASH
from raclette.rpc.render import transaction_json
from raclette.rpc.table import Context, MethodTable, Parameter, Reads

# Removals in one answer; each costs the recovery of a signature.
SHOWN_MAX = 100


def removal(context: Context, transaction_hash: bytes) -> dict[str, Any] | None:
    """Return a transaction that a reorganisation has removed and no block has included since; else null.

    `transaction` is as in `eth_getTransactionByHash`; `block` and `time` (Unix seconds) are those of the removed block.
    It is `pending` if it is in the mempool again. Otherwise `reason` is the code with which the head's state refuses
    it, if it does, such as `insufficient-funds` or `nonce-too-low`. A development chain records no removals.
    See `raclette docs wallet-rules#removed-payments` for the limits.
    """
    view = context.view
    record = view.removals().get(transaction_hash) if isinstance(view, KeepsRemovals) else None
    return None if record is None else _render(view, record)


async def removals_of(context: Context, address: bytes) -> dict[str, Any]:
    """List the last 100 `removals` that involve an account, oldest first, as in `raclette_removal`, and the `total`."""
    view = context.view
    records = view.removals().values() if isinstance(view, KeepsRemovals) else ()
    matching = [one for one in records if address in one.accounts]
    rendered = []
    for one in matching[-SHOWN_MAX:]:
        rendered.append(_render(view, one))
        await asyncio.sleep(0)  # yield to other requests
    # Drop the transactions that a new block included during the yields. The state refuses them because they have been
    # executed, which would wrongly suggest that a conflicting transaction has replaced them.
    still_removed = [one for one in rendered if view.locate(bytes.fromhex(one["transaction"]["hash"][2:])) is None]
    return {"removals": still_removed, "total": len(matching) - len(rendered) + len(still_removed)}


def _render(view: NodeView, record: Removal) -> dict[str, Any]:
    transaction = view.ledger.decode(record.raw)
    is_pending = view.pooled(transaction.hash) is not None
    return {
        "transaction": transaction_json(transaction),
        "block": record.number,
        "time": record.timestamp,
        "pending": is_pending,
        "reason": None if is_pending else _refusal_reason(view, transaction),
    }


def _refusal_reason(view: NodeView, transaction: Transaction) -> str | None:
    """Return the reason code with which the head's state refuses the transaction, or None. The mempool is unchanged."""
    try:
        if (state := view.state(view.head.hash)) is not None:
            view.pool.admit(transaction, state)
    except Refused as refusal:
        return refusal.reason
    return None


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    table.add("raclette_removal", Reads.NODE, Parameter("hash", HASH), returns="object or null")(removal)
    table.add("raclette_removalsOf", Reads.NODE, Parameter("address", ADDRESS), returns="object")(removals_of)
