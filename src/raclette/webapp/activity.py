"""The wallet page's RPC methods `page_activity` and `page_names`, and helpers that its other methods share.

The page caches an account's transactions, and asks only for those after a block that it knows. They come from the
address index, which lists the transactions that an account has sent (SENT) or that involve it otherwise (MET), each at
a `Place` (block number, transaction index).

The node's *horizon* says which blocks it has and whether it lags behind the network. A *recovery* moves a community
member to a new account, the `successor` of the retired one.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from raclette.chain.address_index import MET, SENT, Place
from raclette.chain.header import Header
from raclette.chain.transaction import EthereumTransaction
from raclette.ledgers import capabilities_of
from raclette.ledgers.traits import TREASURY
from raclette.primitives.errors import Pruned
from raclette.primitives.keys import checksum_address
from raclette.primitives.sealed_memos import is_sealed
from raclette.rpc.account_history import entries_of, missing_past_of
from raclette.rpc.errors import server_error
from raclette.rpc.index_queries import IndexHit, find
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context
from raclette.rpc.worst_condition import worst_condition

# Maximum transactions, or names, in one answer.
PAGE = 100
# A transaction's data is cut to this length unless it is an encrypted memo. The longest other data that the page reads
# is a public key with a name.
_DATA_BYTES = 65
# Maximum successors that are followed to find a member's name.
_RECOVERIES_MAX = 8
_SIGNS = {"in": 1, "out": -1, "self": 0}


def is_ready(context: Context, host: Mapping[str, Any]) -> bool:
    """Return whether the node has caught up with its chain. `host` is the backend's `host_info()`."""
    is_behind = (host.get("horizon") or {}).get("behind")
    return bool(host.get("ready", True)) and not is_behind and context.view.syncing() is None


def condition_of(host: Mapping[str, Any]) -> str | None:
    """Return the name of the node's worst health problem other than lag, without details: this port is public."""
    return str(worst["name"]) if (worst := worst_condition(host)) else None


def missing_history_note(context: Context) -> str:
    """Return why the node's histories may lack early transactions, or "".

    The warning about the horizon is left out, since the pages have their own text for it.
    """
    return " ".join(entry["note"] for entry in missing_past_of(context))


def header_at(context: Context, number: int) -> Header | None:
    """Return the chain's header at a height; None if it is pruned or beyond the head."""
    with suppress(Pruned):
        return context.view.canonical(number) if number <= context.view.head.number else None
    return None


def query_head(context: Context, path: str, *arguments: Any) -> Any:
    """Query the ledger at the head. Raises Misuse if it has no such query, and RpcError without the state."""
    view = context.view
    if (state := view.state(view.head.hash)) is None:
        raise server_error("the head's state is not available; try again")
    return view.ledger.query(path, arguments, state)


def has_treasury(context: Context) -> bool:
    """Return whether the chain has its own currency."""
    return TREASURY in capabilities_of(context.view.ledger)


def _current_member_name(context: Context, address: bytes) -> str | None:
    member = query_head(context, "member", address)
    for _ in range(_RECOVERIES_MAX):
        if member["successor"] is None:
            break
        member = query_head(context, "member", member["successor"])
    name: str | None = member["name"]
    return name


def names_of(context: Context, addresses: list[bytes]) -> list[str | None]:
    """Return the registered name of each account, or null. A retired account has its successor's."""
    if has_treasury(context):
        return [_current_member_name(context, address) for address in addresses]
    return [(query_head(context, "account", address) or {}).get("name") for address in addresses]


async def activity_of(
    context: Context, address: bytes, cursor: bytes | None, after: int, seen: bytes | None
) -> dict[str, Any] | None:
    """List the account's transactions above block `after`, newest first.

    `seen` is the hash that the page has cached for block `after`, if any. If the chain does not have that block, the
    result is null. A row's `amount` is the change of the balance without the fee. On the first page, `balance` is the
    balance after the newest row. To get the following page, pass the result's `next` as `cursor`.
    """
    view, anchor = context.view, header_at(context, after)
    if seen is not None and (anchor is None or anchor.hash != seen):
        return None
    rows: list[dict[str, Any]] = []
    page = {
        "rows": rows,
        "ready": is_ready(context, context.backend.host_info()),
        "balance": str(query_head(context, "balance", address)),
        "first": max(view.first, view.genesis.number),  # the oldest block that is not pruned
        "finalized": {"number": view.finalized.number},
        "safe": view.safe.number,
        "safeHash": hex_data(view.safe.hash),
        "note": missing_history_note(context),
    }
    end = Place.decode(cursor) if cursor else Place(view.head.number + 1, 0)
    async for hit in find(context, (SENT, MET), address, Place(min(after, view.head.number) + 1, 0), end):
        rows.append(_row(context, hit, address))
        if len(rows) == PAGE:
            return {**page, "next": hex_data(hit.place.encode())}
    return {**page, "next": None}


def _row(context: Context, hit: IndexHit, address: bytes) -> dict[str, Any]:
    detail: EthereumTransaction = hit.transaction.detail
    amount = fee = 0
    for entry in entries_of(context, hit, address):
        if entry["kind"] == "fee":
            fee += int(entry["amount"])
        elif entry["kind"] in ("payment", "internal"):
            amount += _SIGNS[entry["direction"]] * int(entry["amount"])
    return {
        "hash": hex_data(hit.transaction.hash),
        "from": checksum_address(hit.transaction.sender),
        "to": detail.to and checksum_address(detail.to),
        "nonce": detail.nonce,
        "input": hex_data(detail.data if is_sealed(detail.data) else detail.data[:_DATA_BYTES]),
        "value": str(detail.value),
        "delegates": bool(detail.authorizations),  # EIP-7702
        "amount": str(amount),
        "fee": str(fee),
        "time": hit.block.header.timestamp,
        "block": hit.block.number,
        "succeeded": hit.receipt.succeeded,
    }
