"""The page that lists the entries of the ledger `data`, an append-only log of users' data, numbered from 0."""

from raclette.explorer.pages.blocks import read_number
from raclette.explorer.reader import NotFound, Reader
from raclette.explorer.rendering import PageContent
from raclette.explorer.transaction_summaries import excerpt

ENTRIES_PER_PAGE = 50
# Most characters shown of one entry.
LETTERS_MAX = 2_000


async def show(reader: Reader) -> PageContent:
    """List the entries with numbers below the query parameter `before`, newest first."""
    count = reader.query_ledger("count")
    if count is None:
        raise NotFound(f"This chain has no list of entries: its ledger is {reader.view.ledger.name}.")
    before = min(read_number(reader, "before", count), count)
    first = max(0, before - ENTRIES_PER_PAGE)
    entries = reader.query_ledger("entries", first, before - first)
    rows = [
        (number, bytes.fromhex(entry["author"][2:]), excerpt(bytes.fromhex(entry["data"][2:]), LETTERS_MAX))
        for number, entry in enumerate(entries, first)
    ]
    return PageContent(
        "entries.html",
        "Entries",
        {"rows": rows[::-1], "count": count, "first": first, "before": before, "step": ENTRIES_PER_PAGE},
    )
