"""The front page: current activity of the chain."""

import time

from raclette.explorer.reader import Reader
from raclette.explorer.rendering import PageContent, span
from raclette.explorer.transaction_rows import latest_rows
from raclette.rpc.transaction_rate import RATE_BLOCKS, transaction_rate

BLOCKS = 9
TRANSACTIONS = 10
# Most blocks searched for recent transactions, and most pending ones read to estimate the next block's fill.
BLOCKS_SEEN_MAX = 300
WAITING_READ_MAX = 100
# The head's age replaces the block time once it exceeds both so many block times and so many seconds.
PAUSE_BLOCKS, PAUSE_S = 5, 10


async def show(reader: Reader) -> PageContent:
    """Show the newest blocks and transactions, the mempool size and the chain's throughput."""
    view, now = reader.view, time.time()
    counts = [(one.header.timestamp, one.size.transactions) for one in reader.latest(RATE_BLOCKS) if one.header.number]
    pool = view.mempool()
    values = {
        "blocks": reader.latest(BLOCKS),
        "waiting": pool["pending"],
        "queued": pool["queued"],
        "waiting_fill": _fill_of_next(reader),
        "block_time": _block_time(reader, now),
        "rate": transaction_rate(counts, now),
        "patience": reader.kept.stopwatch.seconds,
        "peers": len(view.peers()),
        "transactions": (await latest_rows(reader, TRANSACTIONS, BLOCKS_SEEN_MAX))[0],
    }
    return PageContent("overview.html", "Overview", values)


def _block_time(reader: Reader, now: float) -> str:
    """Describe the usual time between blocks, or the present pause if that is much longer."""
    head, interval = reader.view.head, reader.block_interval()
    if head.number and now - head.timestamp > max(PAUSE_S, PAUSE_BLOCKS * (interval or 0)):
        return f"no block for {span(now - head.timestamp)}"
    return span(interval) if interval else "–"


def _fill_of_next(reader: Reader) -> int:
    """Return the percentage of a block that the pending transactions would fill."""
    limit = reader.view.head.gas_limit
    gas = sum(transaction.gas for transaction in reader.view.pooled_transactions(WAITING_READ_MAX))
    return min(100, -(-100 * gas // limit)) if limit else 0
