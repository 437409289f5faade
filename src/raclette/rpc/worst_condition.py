"""The health condition that the node's web pages show. A condition is a named problem, such as `no-quorum`."""

from collections.abc import Mapping
from typing import Any

from raclette.node.health.condition_rules import IN_DOUBT
from raclette.node.health.lag_watch import CONDITIONS_OF_CLAIMS


def worst_condition(host: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the worst condition of a backend's `host_info()` in the format of `raclette_status`, or None.

    Conditions about lag are skipped, since peers' unverified claims can cause them, and the horizon tells a doubt.
    The result's `detail` can name peers and file paths.
    """
    conditions = host.get("conditions", ())  # worst first
    return next(
        (condition for condition in conditions if condition["name"] not in (*CONDITIONS_OF_CLAIMS, IN_DOUBT)), None
    )
