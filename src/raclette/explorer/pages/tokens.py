"""The token list. A token's own page is its contract's (`accounts`)."""

from raclette.chain.address_index import TOKEN
from raclette.explorer.history import list_indexed_addresses
from raclette.explorer.reader import Reader
from raclette.explorer.rendering import PageContent


async def show_many(reader: Reader) -> PageContent:
    """List the contracts that have logged a token transfer, from the query parameter `after` on."""
    last_transfers, next_cursor = await list_indexed_addresses(reader, TOKEN)
    rows = [
        (address, await reader.caches.tokens.profile(reader.context, address), transfer)
        for address, transfer in last_transfers.items()
    ]
    return PageContent("tokens.html", "Tokens", {"rows": rows, "following": next_cursor})
