"""Display names for members in those tables of `raclette treasury` that have no column of addresses."""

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
    """Map the address in each row's `field` to a label that identifies the account.

    The label is the row's `name`, or the address if there is no name. A name is shown together with the address if it
    could mean another account. The ledger's query `whois` returns a name's present owner.
    """
    labels = {row[field]: row[field] for row in rows if row[field]}
    name_by_account = {row[field]: row["name"] for row in rows if row["name"]}
    owners = await query_each(client, "whois", [[name] for name in name_by_account.values()])
    names = names_at(client, wallet)
    for (account, name), owner in zip(name_by_account.items(), owners, strict=True):
        with refusing_malformed("the list of members", DecodeError):
            address = parse_address(account)
        is_owner = owner is not None and owner["address"] == account  # a lost key's name can move to a new key
        labels[account] = await names.label_registered(name, address) if is_owner else with_address(name, address)
    return labels
