"""`raclette_resolve`: lookup of an account by name."""

from typing import Any

from raclette.primitives.errors import Misuse
from raclette.rpc.parameter_types import TEXT
from raclette.rpc.table import Context, MethodTable, Parameter, Reads


async def resolve(context: Context, name: str) -> dict[str, Any] | None:
    """Resolve a name in the chain's directory, else among the tracker's peers; null if it has no account.

    `publicKey` is null if unknown; `source` is "directory" or "tracker". Directory names are agreed by consensus and
    permanent. Tracker names are self-declared: pay them only if you trust the tracker.
    """
    view = context.view
    state = view.state(view.head.hash)
    try:
        known = None if state is None else view.ledger.query("whois", [name], state)
    except Misuse:
        known = None  # a ledger without a directory
    if known is not None:
        return {"address": known["address"], "publicKey": known["public_key"], "source": "directory"}
    peer = await context.backend.find_peer(name)
    if peer is None or peer["account"] is None:
        return None
    return {"address": peer["account"], "publicKey": peer["account_key"], "source": "tracker"}


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    table.add(
        "raclette_resolve",
        Reads.NODE,
        Parameter("name", TEXT, about="An account's or a peer's name.", example="sample-1"),
        returns="object or null",
        example={"address": "0x" + "ab" * 20, "publicKey": "0x02" + "cd" * 32, "source": "directory"},
    )(resolve)
