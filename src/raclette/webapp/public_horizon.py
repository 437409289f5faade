"""The node's horizon on the page's port, which is public: the reason of a doubt can name peers, addresses and paths."""

from collections.abc import Mapping
from dataclasses import fields, replace
from functools import wraps
from typing import Any

from raclette.node.horizon import Horizon
from raclette.rpc.table import Context, Method

_DOUBT = "it cannot be sure to get the latest blocks"


class _PublicContext(Context):
    def horizon(self, host: Mapping[str, Any] | None = None) -> Horizon:
        """Return the horizon, with a fixed text for any doubt."""
        found = super().horizon(host)
        return found._replace(doubt=found.doubt and _DOUBT)


def with_public_horizon(method: Method) -> Method:
    """Return the method with a handler that cannot learn the reason of a doubt."""

    @wraps(method.handler)
    def handler(context: Context, *arguments: Any) -> Any:
        public = _PublicContext(*(getattr(context, field.name) for field in fields(Context)))
        return method.handler(public, *arguments)

    return replace(method, handler=handler)
