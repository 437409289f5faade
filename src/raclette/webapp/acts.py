"""`page_acts`: the wallet page's audit log of a community's administration.

An *act* is a successful transaction to one of two system accounts: the reserve, which holds the community's money that
is not in circulation, or the account that manages permissions. Examples are issuing money, inviting members, and the
steps of recovering a member's account. Its data is an ASCII command such as "issue AMOUNT". A payment to the reserve
without data is a withdrawal of money from circulation.
"""

from typing import Any

from raclette.chain.address_index import MET, START, Place
from raclette.ledgers.community.treasury.actions import RESERVE
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS
from raclette.primitives.keys import checksum_address
from raclette.rpc.index_queries import IndexHit, find
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context
from raclette.webapp.activity import missing_history_note

# Transactions that one call covers. The page is small because each transaction can name 200 accounts.
PAGE = 50


async def acts_of(context: Context, cursor: bytes | None) -> dict[str, Any]:
    """List the successful transactions to the reserve and the permissions, newest first.

    New members' `join` commands are left out, so a page can be empty although it has a `next` cursor.
    """
    end = Place.decode(cursor) if cursor else Place(context.view.head.number + 1, 0)
    hits = [
        hit
        for address in (RESERVE, PERMISSIONS_ADDRESS)
        for hit in await _latest_transactions_to(context, address, end)
    ]
    hits = sorted(hits, key=lambda hit: hit.place, reverse=True)[:PAGE]
    return {
        "acts": [_act_json(hit) for hit in hits if _is_act(hit)],
        "next": hex_data(hits[-1].place.encode()) if len(hits) == PAGE else None,
        "note": missing_history_note(context),
    }


async def _latest_transactions_to(context: Context, address: bytes, end: Place) -> list[IndexHit]:
    """Return the last PAGE transactions to `address` before `end`, a position in the chain, newest first."""
    hits = []
    async for hit in find(context, (MET,), address, START, end):
        # The address index (kind MET) also lists transactions that only mention the address.
        if hit.transaction.detail.to == address:
            hits.append(hit)
        if len(hits) == PAGE:
            break
    return hits


def _is_act(hit: IndexHit) -> bool:
    detail = hit.transaction.detail
    return hit.receipt.succeeded and bool(detail.data or detail.value) and not detail.data.startswith(b"join ")


def _act_json(hit: IndexHit) -> dict[str, Any]:
    detail = hit.transaction.detail
    return {
        "author": checksum_address(hit.transaction.sender),
        "words": detail.data.decode("ascii", "replace").split() or ["withdrawal", str(detail.value)],
        "time": hit.block.header.timestamp,
    }
