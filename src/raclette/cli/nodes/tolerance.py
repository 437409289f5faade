"""Text and JSON for the number of nodes of a new chain that may be offline."""

from typing import Any

from raclette.protocols.outage import Tolerance


def tolerance_sentence(tolerance: Tolerance) -> str:
    """Return the tolerance as a sentence."""
    return f"Nodes that may be offline without halting the chain: {tolerance.offline} of {tolerance.nodes}."


def tolerance_json(tolerance: Tolerance | None) -> dict[str, Any]:
    """Return the JSON keys; null if the protocol declares no tolerance or there is no warning."""
    if tolerance is None:
        return {"may_be_offline": None, "outage_warning": None}
    return {"may_be_offline": tolerance.offline, "outage_warning": tolerance.warning}
