"""The health condition that the node's web pages show. A condition is a named problem, such as `no-quorum`."""

from typing import Any

from raclette.node.health.lag_watch import CONDITIONS_OF_CLAIMS
from raclette.rpc.table import Context


def worst_condition(context: Context) -> dict[str, Any] | None:
    """Return the node's worst condition in the format of `raclette_status`, or None if it has none.

    Conditions about lag are skipped, since peers' unverified claims can cause them. The result's `detail` can name
    peers and file paths.
    """
    conditions = context.backend.host_info().get("conditions", ())  # worst first
    return next((condition for condition in conditions if condition["name"] not in CONDITIONS_OF_CLAIMS), None)
