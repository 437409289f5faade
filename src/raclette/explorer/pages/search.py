"""The search box: redirects a query to the matching page."""

from raclette.explorer.reader import NotFound, Reader, as_bytes
from raclette.explorer.rendering import PageContent
from raclette.explorer.transaction_status import find_transaction
from raclette.primitives.account_names import Meaning
from raclette.primitives.spelling import bare


async def show(reader: Reader) -> PageContent:
    """Redirect by the query's form: block number, 20-byte address, 32-byte hash, or else an account name."""
    query = bare(reader.visit.query.get("q", ""))
    digits = query.replace(",", "").replace("_", "").lstrip("#")
    if not query:
        return PageContent("", moved="")
    if digits.isascii() and digits.isdecimal() and len(digits) < 20:
        return PageContent("", moved=f"block/{int(digits)}")
    if (digest := as_bytes(query, size=32)) is not None:
        kind = "tx" if find_transaction(reader, digest) else "block"
        if kind == "block" and reader.view.header(digest) is None:
            raise NotFound(f"This node knows no block and no transaction {query}.")
        return PageContent("", moved=f"{kind}/0x{digest.hex()}")
    if (address := as_bytes(query, size=20)) is not None:
        return PageContent("", moved=f"address/0x{address.hex()}")
    meanings = await reader.meanings(query)
    if not meanings:
        raise NotFound(
            f"Nothing here is called {query[:80]!r}. Search for a block's number, a hash, an address or a name."
        )
    return show_meanings(query, meanings)


def show_meanings(name: str, meanings: list[Meaning]) -> PageContent:
    """Redirect to the account that has this name, or list the accounts if several have it.

    Each `Meaning` is one such account. Names have several sources, such as the operator and the chain's directory.
    """
    if len(meanings) > 1:
        return PageContent("namesakes.html", name, {"namesakes": meanings})
    return PageContent("", moved=f"address/0x{meanings[0].address.hex()}")
