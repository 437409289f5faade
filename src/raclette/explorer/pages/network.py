"""The network page: the node's health and its peers."""

import re

from raclette.explorer.reader import Reader
from raclette.explorer.rendering import PageContent
from raclette.primitives.account_names import meanings_in
from raclette.rpc.methods.raclette import peers, status


async def show(reader: Reader) -> PageContent:
    """Show the node's health problems, and its peers by name."""
    listed = None if "raclette_peers" in reader.context.withheld else peers(reader.context)
    if listed:
        listed = sorted(listed, key=lambda peer: (not peer["name"], _order(peer["name"]), peer["nodeId"]))
    found = status(reader.context)
    records = (found["host"].get("tracker") or {}).get("peers", ())
    accounts = {f"0x{record['node_id']}": one.address for record in records for one in meanings_in(record)}
    return PageContent("network.html", "Network", {"status": found, "peers": listed, "accounts": accounts})


def _order(name: str) -> str:
    """Return a sort key by which node-2 comes before node-10."""
    return re.sub("[0-9]+", lambda number: number[0].zfill(20), name.casefold())
