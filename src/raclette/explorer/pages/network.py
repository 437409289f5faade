"""The network page: the node's health and its peers."""

from raclette.explorer.reader import Reader
from raclette.explorer.rendering import Shown
from raclette.rpc.methods.raclette import peers, status


async def show(reader: Reader) -> Shown:
    """Show the node's health problems and its peers."""
    return Shown("network.html", "Network", {"status": status(reader.context), "peers": peers(reader.context)})
