"""The page of a chain's permissions and their holders."""

from raclette.explorer.reader import NotFound, Reader
from raclette.explorer.rendering import PageContent
from raclette.ledgers.permissions import ADMIN, CONNECT, DEPLOY, SEND, permissions_of
from raclette.rpc.lookup import has_contracts
from raclette.rpc.methods.state import list_permissions

# Holders shown of one permission; each row looks up a name.
ROWS_MAX = 200


async def show(reader: Reader) -> PageContent:
    """List the holders of each restricted permission at the head."""
    if permissions_of(reader.view.ledger) is None:
        raise NotFound("This chain's genesis has no permissions: every account may send.")
    # Permission -> (number of holders, the holders shown), or None if everyone has the permission.
    lists: dict[str, tuple[int, list[bytes]] | None] = {
        name: None for name in (ADMIN, SEND, DEPLOY, CONNECT) if name != DEPLOY or has_contracts(reader.view.ledger)
    }
    for name, listing in (await list_permissions(reader.context, reader.view.head)).items():
        lists[name] = listing["count"], [bytes.fromhex(holder[2:]) for holder in listing["holders"][:ROWS_MAX]]
    return PageContent("permissions.html", "Permissions", {"lists": lists})
