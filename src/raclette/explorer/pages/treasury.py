"""The page of a community's own money: its circulation, and each change of it.

The *reserve* is the account that holds the money that is not in circulation, so its history lists those changes.
"""

from raclette.explorer.history import read_account_history
from raclette.explorer.reader import NotFound, Reader
from raclette.explorer.rendering import PageContent
from raclette.ledgers.community.treasury.actions import RESERVE


async def show(reader: Reader) -> PageContent:
    """Show the totals at the head, and a page of the reserve's transactions."""
    if reader.currency is None:
        raise NotFound("This chain has no currency of its own.")
    history = await read_account_history(reader, RESERVE, is_contract=False)
    return PageContent(
        "treasury.html", "Treasury", {"treasury": reader.query_ledger("treasury"), "reserve": RESERVE, **history}
    )
