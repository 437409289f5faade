"""The mempool page: transactions that are not in a block yet.

A *pending* transaction can go into the next block. A *queued* one cannot yet, for example because of a nonce gap.
"""

from itertools import islice

from raclette.explorer.reader import Reader
from raclette.explorer.rendering import PageContent
from raclette.explorer.transaction_rows import make_row

# Most pending, and most queued, transactions shown.
SHOWN_MAX = 50


async def show(reader: Reader) -> PageContent:
    """List the pending transactions in inclusion order, then the queued ones."""
    counts = reader.view.mempool()
    pending = reader.view.pooled_transactions(SHOWN_MAX)
    all_queued = (transaction for transaction, is_pending in reader.view.pool.waiting() if not is_pending)
    queued = list(islice(all_queued, SHOWN_MAX)) if counts["queued"] else []
    values = {
        "counts": counts,
        "next": [await make_row(reader, transaction) for transaction in pending],
        "held": [await make_row(reader, transaction) for transaction in queued],
    }
    return PageContent("pending.html", "Pending transactions", values)
