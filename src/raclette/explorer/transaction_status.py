"""Lookup of a transaction in the chain, the mempool and the list of removals, as `raclette chain tx` does it.

The transaction page and the search box use it. A *removal* records that a reorganisation took a transaction out of
the chain. Such a transaction may be back in the mempool, and then counts as pending.
"""

from typing import NamedTuple

from raclette.chain.ledger import Transaction
from raclette.chain.transaction import EthereumTransaction
from raclette.explorer.reader import Reader
from raclette.node.pool.removed_transactions import KeepsRemovals
from raclette.node.view import Located
from raclette.rpc.methods.removals import removal
from raclette.wallet.status_reasons import explain_gap, explain_removal


class KnownTransaction(NamedTuple):
    """A transaction and `where` it is in the chain.

    If `where` is None, the transaction is pending or removed, and `reason` may tell the visitor why.
    """

    transaction: Transaction
    where: Located | None = None
    is_removed: bool = False
    reason: str | None = None


def find_transaction(reader: Reader, digest: bytes) -> KnownTransaction | None:
    """Return what the node knows of a transaction; None if it knows nothing."""
    view = reader.view
    if (where := view.locate(digest)) is not None:
        return KnownTransaction(where.transaction, where)
    pooled, nonce_gap = view.pooled(digest), None
    if pooled is not None and isinstance(pooled.detail, EthereumTransaction):
        nonce_gap = explain_gap(pooled.detail.nonce, view.next_nonce(pooled.sender))
    if isinstance(view, KeepsRemovals) and (removed := removal(reader.context, digest)) is not None:
        transaction = pooled or view.ledger.decode(view.removals()[digest].raw)
        return KnownTransaction(transaction, is_removed=pooled is None, reason=explain_removal(removed, nonce_gap))
    return None if pooled is None else KnownTransaction(pooled, reason=nonce_gap)
