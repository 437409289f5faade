"""The health condition that pages show."""

from typing import Any

from raclette.node.health.conditions import JOINING
from raclette.rpc.table import Context

# One peer's false claim can cause these. Pages take lag from the horizon instead.
_OF_LAG = ("behind", "too-far-behind", JOINING)


def worst_condition(context: Context) -> dict[str, Any] | None:
    """Return the node's worst condition besides lag, as in `raclette_status`. Its `detail` can name peers and paths."""
    conditions = context.backend.host_info().get("conditions", ())
    return next((condition for condition in conditions if condition["name"] not in _OF_LAG), None)
