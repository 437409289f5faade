"""The health condition that pages show."""

from typing import Any

from raclette.node.health.lag_watch import CONDITIONS_OF_CLAIMS
from raclette.rpc.table import Context


def worst_condition(context: Context) -> dict[str, Any] | None:
    """Return the node's worst condition besides lag, as in `raclette_status`. Its `detail` can name peers and paths."""
    conditions = context.backend.host_info().get("conditions", ())
    return next((one for one in conditions if one["name"] not in CONDITIONS_OF_CLAIMS), None)
