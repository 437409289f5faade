"""Downloads in CSV: an account's history and an election's tally."""

from typing import Any

from raclette.explorer.reader import NotFound, Reader, as_bytes
from raclette.explorer.rendering import PageContent
from raclette.ledgers.poll.results import with_results
from raclette.primitives.keys import checksum_address
from raclette.rpc.methods.explorers import PAGE_MAX, history_of
from raclette.store.spreadsheets import history_csv, secret_tally_csv, tally_csv

# Most rows of a history that the node collects for one request.
ROWS_MAX = 2_000


async def history(reader: Reader, name: str) -> PageContent:
    """Return an account's whole history, or an error page if it is too long. Raises RpcError without an index."""
    address = as_bytes(name, size=20)
    if address is None:
        raise NotFound(f"There is no account {name[:80]!r}: expected an address.")
    entries: list[dict[str, Any]] = []
    account, cursor = checksum_address(address), None
    while True:
        page = await history_of(reader.context, address, cursor, PAGE_MAX)
        entries += page["entries"]
        if len(entries) > ROWS_MAX:
            text = f"This history has more than {ROWS_MAX:,} rows. Run: raclette wallet history {account} --csv FILE"
            return PageContent("wrong.html", "Too long for a download", {"text": text}, status=422)
        if page["next"] is None:
            return PageContent("", download=(f"history-{account}.csv", history_csv(entries, reader.currency)))
        cursor = bytes.fromhex(page["next"][2:])


async def tally(reader: Reader, name: str) -> PageContent:
    """Return an election's tally, with a warning (`horizon.note`) if this node may lack part of the chain."""
    notes = [reader.horizon.note] if reader.horizon.note else []
    if (status := await reader.secret_election(name)) is not None:
        return PageContent("", download=(f"tally-{status['id']}.csv", secret_tally_csv(with_results(status), notes)))
    public_tally = reader.tally(name)
    if public_tally is None:
        raise NotFound(f"There is no election {name[:80]!r} here.")
    return PageContent("", download=(f"tally-{public_tally['id']}.csv", tally_csv(with_results(public_tally), notes)))
