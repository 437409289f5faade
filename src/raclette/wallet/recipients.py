"""Lists the recipients that a user can choose for a payment.

They are the wallet's own accounts, and the accounts that other nodes have announced to the tracker (the discovery
server).
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

from raclette.primitives.account_names import meanings_in
from raclette.primitives.keys import checksum_address
from raclette.wallet.client import RpcClient, RpcError
from raclette.wallet.folder import Wallet


class Payee(NamedTuple):
    """A recipient. `address` is checksummed; `node_id` is the peer's (hex), empty for a wallet account."""

    name: str
    address: str
    node_id: str = ""
    public_key: bytes | None = None


def peers_in(host: Mapping[str, Any]) -> list[Payee]:
    """Return the tracker's peers that have an account. `host` is that field of `raclette_nodeInfo`."""
    peers: list[dict[str, Any]] = (host.get("tracker") or {}).get("peers", [])
    return [
        Payee(account.name, checksum_address(account.address), peer["node_id"], account.public_key)
        for peer in peers
        for account in meanings_in(peer)
    ]


async def peers_known(client: RpcClient) -> list[Payee]:
    """Fetch `peers_in` from the node; empty if the node refuses the call."""
    try:
        return peers_in((await client.call("raclette_nodeInfo"))["host"])
    except RpcError:
        return []


async def payable(client: RpcClient, wallet: Wallet) -> list[Payee]:
    """Return the wallet's accounts, then peers whose account is not in the wallet."""
    own = [Payee(account.name, checksum_address(account.address)) for account in wallet.accounts()]
    known = {person.address for person in own}
    return own + [person for person in await peers_known(client) if person.address not in known]


__all__ = ["Payee", "payable", "peers_in", "peers_known"]
