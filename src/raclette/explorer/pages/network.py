"""The network page: the node's health and its peers."""

from raclette.explorer.reader import Reader
from raclette.explorer.rendering import PageContent
from raclette.rpc.methods.raclette import peers, status


async def show(reader: Reader) -> PageContent:
    """Show the node's health problems and its peers."""
    return PageContent("network.html", "Network", {"status": status(reader.context), "peers": peers(reader.context)})
