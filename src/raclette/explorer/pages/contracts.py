"""The contract list, and the upload of contract artifacts and sources.

An upload is stored for its own visitor, unverified. The parts that the deployed code verifies, through the metadata
hash that the compiler embeds in it, are also published to all visitors.
"""

from collections.abc import Sequence
from functools import partial

from raclette.chain.address_index import CREATED
from raclette.explorer.history import list_indexed_addresses
from raclette.explorer.known_contracts import parse_upload, printable, verify_contract
from raclette.explorer.reader import NotFound, Reader, as_bytes
from raclette.explorer.rendering import PageContent
from raclette.explorer.uploads import read_form
from raclette.ledgers.evm.compiled import Compiled
from raclette.primitives.errors import ConfigError
from raclette.primitives.text import decode


async def show_many(reader: Reader) -> PageContent:
    """List the contracts that transactions have created, from the query parameter `after` on."""
    creations, next_cursor = await list_indexed_addresses(reader, CREATED)
    rows = [
        (address, await reader.contract(address), reader.query_ledger("balance", address) or 0, hit)
        for address, hit in creations.items()
    ]
    return PageContent("contracts.html", "Contracts", {"rows": rows, "following": next_cursor})


async def handle_upload(reader: Reader) -> PageContent:
    """Process an upload form and redirect to the contract's page. Raises NotFound."""
    try:
        form = read_form(reader.visit.body)
        if not form.files:
            raise NotFound("No file was chosen.")
        # The field "back" is the path of the page with the form, which ends with the contract's address.
        address = as_bytes(form.fields.get("back", "").rpartition("/")[2], size=20)
        code = reader.code(address) if address else b""
        client, caches = reader.context.client, reader.caches
        uploads = await reader.context.lookup.run_throttled(client, partial(_parse_files, form.files, code))
        visitor = caches.visitors.add(reader.visit.visitor, client, uploads)
        if code:
            await reader.context.lookup.run_throttled(client, partial(caches.artifacts.publish_verified, code, uploads))
    except ConfigError as error:
        return PageContent("wrong.html", "Upload rejected", {"text": f"{error}."}, status=400)
    return PageContent("", moved=f"address/0x{address.hex()}" if address else "", visitor=visitor)


def _parse_files(files: Sequence[tuple[str, bytes]], code: bytes) -> list[Compiled]:
    """Parse the files. Raises ConfigError, also if the page's contract has `code` and no file belongs to it."""
    uploads = [contract for name, content in files for contract in parse_upload(decode(content), name)]
    if not code or any(upload.runtime.matches(code) for upload in uploads) or verify_contract(code, uploads):
        return uploads
    if not any(upload.runtime.template for upload in uploads):  # no file has runtime bytecode
        raise ConfigError("Sources alone cannot be checked. Go back, and choose them together with the compiled file")
    names = ", ".join(printable(name) for name, _ in files)
    raise ConfigError(
        f"No contract in {names} matches the code at this address. Go back, and choose the compiled file of the build "
        "that was deployed: other sources, compiler versions or settings give other code"
    )
