"""eth_subscribe: notifications over WebSocket. Source: geth's pub/sub API."""

from typing import Any

from raclette.rpc.errors import METHOD_NOT_FOUND, RpcError
from raclette.rpc.parameter_types import TEXT, Kind
from raclette.rpc.table import Context, MethodTable, Parameter, Reads, Subscriber


def _subscriber(context: Context) -> Subscriber:
    if context.subscriber is None:
        raise RpcError(METHOD_NOT_FOUND, "notifications not supported")
    return context.subscriber


def subscribe(context: Context, kind: str, options: Any) -> str:
    """Start notifications (WebSocket only). A connection that reads too slowly is closed.

    - `newHeads`: each new canonical header, oldest first; after a reorganisation those of the new branch.
    - `newPendingTransactions`: each transaction that enters this node's mempool.
    - `logs`: matching logs, and again with `removed` true if their block is reorganised away.
    - `syncing`: false, or `eth_syncing`'s result under `status`; at once, and when sync starts or ends.
    """
    return _subscriber(context).subscribe(kind, options)


def unsubscribe(context: Context, subscription: str) -> bool:
    """End a subscription; return true if it existed."""
    return _subscriber(context).unsubscribe(subscription)


# Validated by the subscription, since it depends on the kind.
OPTIONS = Kind("options", "Options that depend on the subscription.", lambda value: value, False)


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    table.add(
        "eth_subscribe",
        Reads.NODE,
        Parameter("kind", TEXT, about="`newHeads`, `newPendingTransactions`, `logs` or `syncing`."),
        Parameter(
            "options",
            OPTIONS,
            False,
            about="`true` for whole transactions; for `logs`, `address` and `topics` as in `eth_getLogs`.",
        ),
        returns="subscription id",
        example="0x9ce59a13059e417087c02d3236a0b1cc",
    )(subscribe)
    table.add(
        "eth_unsubscribe",
        Reads.NODE,
        Parameter("subscription", TEXT, example="0x9ce59a13059e417087c02d3236a0b1cc"),
        returns="boolean",
        example=True,
    )(unsubscribe)
