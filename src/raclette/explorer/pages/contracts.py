"""Upload of contract artifacts and sources."""

from collections.abc import Sequence
from functools import partial

from raclette.explorer.known_contracts import read_shown
from raclette.explorer.reader import NotFound, Reader, as_bytes
from raclette.explorer.rendering import PageContent
from raclette.explorer.uploads import read_form
from raclette.ledgers.evm.compiled import Compiled
from raclette.primitives.errors import ConfigError
from raclette.primitives.text import decode


async def take(reader: Reader) -> PageContent:
    """Process an upload form and redirect to the contract's page. Raises NotThere."""
    if reader.visit.method != "POST":
        raise NotFound("Upload files with the form on a contract's page.")
    try:
        form = read_form(reader.visit.body)
        if not form.files:
            raise NotFound("No file was chosen.")
        back = form.fields.get("back", "")
        address = as_bytes(back.removeprefix("account/"), 20) if back.startswith("account/") else None
        code = reader.code(address) if address else b""
        client, kept = reader.context.client, reader.kept
        shown = await reader.context.lookup.read_upload(client, partial(_read, form.files))
        visitor = kept.visitors.show(reader.visit.visitor, client, shown)
        if code:
            await reader.context.lookup.read_upload(client, partial(kept.artifacts.keep, code, shown))
    except ConfigError as error:
        return PageContent("wrong.html", "Upload rejected", {"text": f"{error}."}, status=400)
    return PageContent("", moved=f"account/0x{address.hex()}" if address else "", visitor=visitor)


def _read(files: Sequence[tuple[str, bytes]]) -> list[Compiled]:
    return [found for name, content in files for found in read_shown(decode(content), name)]
