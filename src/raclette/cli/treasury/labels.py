"""Labels of members in the treasury's tables that have no column of addresses."""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.cli.names import names_at
from raclette.primitives.errors import DecodeError
from raclette.primitives.keys import parse_address
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.names import with_address
from raclette.wallet.rpc_errors import refusing_malformed
from raclette.wallet.treasury import query_each


async def member_labels(
    client: RpcClient, wallet: Wallet, rows: Sequence[Mapping[str, Any]], field: str
) -> dict[str, str]:
    """Return a label for the address in each row's `field`, from the row's `name`."""
    labels = {row[field]: row[field] for row in rows if row[field]}
    named = {row[field]: row["name"] for row in rows if row["name"]}
    owners = await query_each(client, "whois", [[name] for name in named.values()])
    names = names_at(client, wallet)
    for (account, name), owner in zip(named.items(), owners, strict=True):
        with refusing_malformed("the list of members", DecodeError):
            address = parse_address(account)
        is_owner = owner is not None and owner["address"] == account  # a recovery moves the name to the new key
        labels[account] = await names.label_registered(name, address) if is_owner else with_address(name, address)
    return labels
