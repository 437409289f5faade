"""The search box: redirects a query to the matching page."""

from raclette.explorer.reader import NotFound, Reader, as_bytes
from raclette.explorer.rendering import PageContent
from raclette.explorer.transaction_status import find_transaction
from raclette.primitives.account_names import Meaning
from raclette.primitives.spelling import bare


async def show(reader: Reader) -> PageContent:
    """Redirect by the query's form: block number, 20-byte address, 32-byte hash, or else an account name."""
    typed = bare(reader.visit.query.get("q", ""))
    digits = typed.replace(",", "").replace("_", "").lstrip("#")
    if not typed:
        return PageContent("", moved="")
    if digits.isascii() and digits.isdecimal() and len(digits) < 20:
        return PageContent("", moved=f"block/{int(digits)}")
    if (digest := as_bytes(typed, 32)) is not None:
        kind = "tx" if find_transaction(reader, digest) else "block"
        if kind == "block" and reader.view.header(digest) is None:
            raise NotFound(f"This node knows no block and no transaction {typed}.")
        return PageContent("", moved=f"{kind}/0x{digest.hex()}")
    if (address := as_bytes(typed, 20)) is not None:
        return PageContent("", moved=f"address/0x{address.hex()}")
    meanings = await reader.meanings(typed)
    if not meanings:
        raise NotFound(
            f"Nothing here is called {typed[:80]!r}. Search for a block's number, a hash, an address or a name."
        )
    return show_meanings(typed, meanings)


def show_meanings(name: str, meanings: list[Meaning]) -> PageContent:
    """Redirect to the only account of a name, or list its several accounts."""
    if len(meanings) > 1:
        return PageContent("namesakes.html", name, {"namesakes": meanings})
    return PageContent("", moved=f"address/0x{meanings[0].address.hex()}")
