"""The front page: current activity of the chain."""

import time

from raclette.explorer.reader import Reader
from raclette.explorer.rendering import PageContent, format_duration
from raclette.explorer.transaction_rows import latest_rows
from raclette.rpc.transaction_rate import RATE_BLOCKS, transaction_rate

BLOCKS_SHOWN = 9
TRANSACTIONS_SHOWN = 10
# Most blocks searched for recent transactions, and most pending ones read to estimate the next block's fill.
BLOCKS_SEEN_MAX = 300
WAITING_READ_MAX = 100
# The page reports a pause in place of the block time once the head is older than both PAUSE_BLOCKS block intervals
# and PAUSE_S seconds.
PAUSE_BLOCKS, PAUSE_S = 5, 10


async def show(reader: Reader) -> PageContent:
    """Show the newest blocks and transactions, the mempool size and the chain's throughput."""
    view, now = reader.view, time.time()
    counts = [
        (one.header.timestamp, one.size.transactions) for one in reader.latest_blocks(RATE_BLOCKS) if one.header.number
    ]
    pool = view.mempool()
    values = {
        "blocks": reader.latest_blocks(BLOCKS_SHOWN),
        "waiting": pool["pending"],
        "queued": pool["queued"],
        "waiting_fill": _next_block_fill_percent(reader),
        "block_time": _block_time(reader, now),
        "rate": transaction_rate(counts, now),
        "patience": reader.caches.stopwatch.seconds,  # the median time to finality
        "peers": len(view.peers()),
        "transactions": (await latest_rows(reader, TRANSACTIONS_SHOWN, BLOCKS_SEEN_MAX))[0],
    }
    return PageContent("overview.html", "Overview", values)


def _block_time(reader: Reader, now: float) -> str:
    """Describe the usual time between blocks, or the present pause if that is much longer."""
    head, interval = reader.view.head, reader.block_interval()
    if head.number and now - head.timestamp > max(PAUSE_S, PAUSE_BLOCKS * (interval or 0)):
        return f"no block for {format_duration(now - head.timestamp)}"
    return format_duration(interval) if interval else "–"


def _next_block_fill_percent(reader: Reader) -> int:
    """Return the percentage of a block that the pending transactions would fill, rounded up."""
    limit = reader.view.head.gas_limit
    gas = sum(transaction.gas for transaction in reader.view.pooled_transactions(WAITING_READ_MAX))
    return min(100, -(-100 * gas // limit)) if limit else 0
