"""The search box: redirects a query to the matching page."""

from raclette.explorer.reader import NotThere, Reader, as_bytes
from raclette.explorer.rendering import Shown
from raclette.primitives.spelling import bare


async def show(reader: Reader) -> Shown:
    """Redirect by the query's form: block number, 20-byte address, 32-byte hash, or else an account name."""
    typed = bare(reader.visit.query.get("q", ""))
    digits = typed.replace(",", "").replace("_", "").lstrip("#")
    if not typed:
        return Shown("", moved="")
    if digits.isascii() and digits.isdecimal() and len(digits) < 20:
        return Shown("", moved=f"block/{int(digits)}")
    if (digest := as_bytes(typed, 32)) is not None:
        kind = "transaction" if reader.find_transaction(digest) else "block"
        if kind == "block" and reader.view.header(digest) is None:
            raise NotThere(f"This node knows no block and no transaction {typed}.")
        return Shown("", moved=f"{kind}/0x{digest.hex()}")
    if (address := as_bytes(typed, 20)) is not None:
        return Shown("", moved=f"account/0x{address.hex()}")
    address = reader.whose(typed)
    if address is None:
        raise NotThere(
            f"Nothing here is called {typed[:80]!r}. Search for a block's number, a hash, an address or a name."
        )
    return Shown("", moved=f"account/0x{address.hex()}")
