"""Hides private details of the node's horizon from the RPC methods on the wallet page's public port.

The *horizon* says which blocks the node has, and whether it is up to date. If the node cannot be sure of that, the
field `doubt` has the reason. That text can name peers, addresses and paths, so it is replaced with a fixed one.
"""

from collections.abc import Mapping
from dataclasses import fields, replace
from functools import wraps
from typing import Any

from raclette.node.horizon import Horizon
from raclette.rpc.table import Context, Method

_PUBLIC_DOUBT = "it cannot be sure to get the latest blocks"


class _PublicContext(Context):
    def horizon(self, host: Mapping[str, Any] | None = None) -> Horizon:
        """Return the horizon, with a fixed text for any doubt."""
        private = super().horizon(host)
        return private._replace(doubt=private.doubt and _PUBLIC_DOUBT)


def with_public_horizon(method: Method) -> Method:
    """Wrap the method's handler, so that its `context.horizon()` has only the fixed text as `doubt`."""

    @wraps(method.handler)
    def handler(context: Context, *arguments: Any) -> Any:
        public = _PublicContext(*(getattr(context, field.name) for field in fields(Context)))
        return method.handler(public, *arguments)

    return replace(method, handler=handler)
