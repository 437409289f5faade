"""`raclette_resolve`: lookup of an account by name.

The *directory* is the ledger's table of registered names. The *tracker* is the server through which nodes find peers;
it lists each peer under the name that the peer has chosen.
"""

from typing import Any

from raclette.primitives.account_names import claimants_in
from raclette.primitives.errors import Misuse
from raclette.primitives.spelling import name_key
from raclette.rpc.parameter_types import BOOLEAN, TEXT
from raclette.rpc.table import Context, MethodTable, Parameter, Reads


async def resolve(context: Context, name: str, peers_only: bool = False) -> dict[str, Any] | None:
    """Resolve a name in the chain's directory, else among the tracker's peers, ignoring case; null if unknown.

    `publicKey` is null if unknown; `source` is "directory" or "tracker". Directory names are agreed by consensus and
    permanent. Tracker names are self-declared: pay them only if you trust the tracker. If further peers claim the
    name, present or not, `namesakes` lists up to 16 of them with `name`, `address` and `publicKey`.
    """
    # Try the exact spelling before the normalised one, since a custom ledger's names may have capital letters.
    entry = None if peers_only else _whois(context, name) or _whois(context, name_key(name))
    if entry is not None:
        return {"address": entry["address"], "publicKey": entry["public_key"], "source": "directory"}
    peers = claimants_in(await context.backend.find_peer(name))
    if not peers:
        return None
    result = {"address": peers[0]["account"], "publicKey": peers[0]["account_key"], "source": "tracker"}
    namesakes = [{"name": one["name"], "address": one["account"], "publicKey": one["account_key"]} for one in peers[1:]]
    return result | ({"namesakes": namesakes} if namesakes else {})


def _whois(context: Context, name: str) -> Any:
    """Return the directory's entry for the name at the head, or None."""
    view = context.view
    state = view.state(view.head.hash)
    try:
        return None if state is None else view.ledger.query("whois", [name], state)
    except Misuse:
        return None  # a ledger without a directory


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    table.add(
        "raclette_resolve",
        Reads.NODE,
        Parameter("name", TEXT, about="An account's or a peer's name.", example="sample-1"),
        Parameter(
            "peersOnly",
            BOOLEAN,
            False,
            about="Skip the directory, to find a peer with a registered name.",
            example=False,
        ),
        returns="object or null",
        example={"address": "0x" + "ab" * 20, "publicKey": "0x02" + "cd" * 32, "source": "directory"},
    )(resolve)
