"""The network page: the node's health and its peers."""

import re

from raclette.explorer.reader import Reader
from raclette.explorer.rendering import PageContent
from raclette.primitives.account_names import meanings_in
from raclette.rpc.methods.raclette import peers, status


async def show(reader: Reader) -> PageContent:
    """Show the node's health problems, and its peers by name."""
    # Hide the peers if this endpoint does not offer the RPC method that lists them.
    peer_list = None if "raclette_peers" in reader.context.withheld else peers(reader.context)
    if peer_list:
        peer_list = sorted(
            peer_list, key=lambda peer: (not peer["name"], _natural_sort_key(peer["name"]), peer["nodeId"])
        )
    node_status = status(reader.context)
    # Peers can announce an account to the tracker (the discovery server). `meanings_in` reads it from their record.
    records = (node_status["host"].get("tracker") or {}).get("peers", ())
    accounts = {f"0x{record['node_id']}": one.address for record in records for one in meanings_in(record)}
    return PageContent("network.html", "Network", {"status": node_status, "peers": peer_list, "accounts": accounts})


def _natural_sort_key(name: str) -> str:
    """Return a sort key by which node-2 comes before node-10."""
    return re.sub("[0-9]+", lambda number: number[0].zfill(20), name.casefold())
