"""The front page: current activity of the chain."""

from raclette.chain.header import EMPTY_ROOT
from raclette.explorer.history import TransactionRow
from raclette.explorer.reader import Reader
from raclette.explorer.rendering import PageContent

BLOCKS = 10
TRANSACTIONS = 12
# Most blocks searched for recent transactions, and most pending ones read to estimate the next block's fill.
BLOCKS_SEEN_MAX = 300
WAITING_READ_MAX = 100


async def show(reader: Reader) -> PageContent:
    """Show the newest blocks and transactions, the mempool size and the chain's throughput."""
    view = reader.view
    pool = view.mempool()
    values = {
        "blocks": reader.latest(BLOCKS),
        "waiting": pool["pending"],
        "queued": pool["queued"],
        "waiting_fill": _fill_of_next(reader),
        "pace": reader.pace(),
        "patience": reader.kept.stopwatch.seconds,
        "peers": len(view.peers()),
        "syncing": view.syncing(),
        "transactions": await _latest_transactions(reader),
    }
    return PageContent("now.html", "Now", values)


def _fill_of_next(reader: Reader) -> int:
    """Return the percentage of a block that the pending transactions would fill."""
    limit = reader.view.head.gas_limit
    gas = sum(transaction.gas for transaction in reader.view.pooled_transactions(WAITING_READ_MAX))
    return min(100, -(-100 * gas // limit)) if limit else 0


async def _latest_transactions(reader: Reader) -> list[TransactionRow]:
    """Return the latest transactions, newest first."""
    found: list[TransactionRow] = []
    head = reader.view.head.number
    for number in range(head, max(0, head - BLOCKS_SEEN_MAX), -1):
        header = reader.view.canonical(number)
        if len(found) >= TRANSACTIONS or header is None:
            break
        if header.transactions_root == EMPTY_ROOT:
            continue
        block = reader.block(header)
        failures = await reader.failures(block)
        first = max(0, len(block.transactions) - TRANSACTIONS + len(found))
        newest = enumerate(await reader.transactions(block, slice(first, None)), first)
        found += [
            TransactionRow(one, await reader.story(one), number, place not in failures)
            for place, one in reversed(list(newest))
        ]
    return found
