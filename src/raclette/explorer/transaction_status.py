"""Lookup of a transaction in the chain, the mempool and the list of removals, as `raclette chain tx` does it."""

from typing import NamedTuple

from raclette.chain.ledger import Transaction
from raclette.chain.transaction import EthereumTransaction
from raclette.explorer.reader import Reader
from raclette.node.pool.removed_transactions import KeepsRemovals
from raclette.node.view import Located
from raclette.rpc.methods.removals import removal
from raclette.wallet.status_reasons import explain_gap, explain_removal


class KnownTransaction(NamedTuple):
    """A transaction and its place in the chain. Without one it is pending or removed, and may have a `reason`."""

    transaction: Transaction
    where: Located | None = None
    is_removed: bool = False
    reason: str | None = None


def find_transaction(reader: Reader, digest: bytes) -> KnownTransaction | None:
    """Return what the node knows of a transaction; None if it knows nothing."""
    view = reader.view
    if (where := view.locate(digest)) is not None:
        return KnownTransaction(where.transaction, where)
    pooled, gap = view.pooled(digest), None
    if pooled is not None and isinstance(pooled.detail, EthereumTransaction):
        gap = explain_gap(pooled.detail.nonce, view.next_nonce(pooled.sender))
    if isinstance(view, KeepsRemovals) and (removed := removal(reader.context, digest)) is not None:
        transaction = pooled or view.ledger.decode(view.removals()[digest].raw)
        return KnownTransaction(transaction, None, pooled is None, explain_removal(removed, gap))
    return None if pooled is None else KnownTransaction(pooled, reason=gap)
