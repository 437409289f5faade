"""The timeout and the tenure with which a day's committee runs the inner protocol (HYB-30 in spec/hybrid.md)."""

from raclette.protocols import find_protocol
from raclette.protocols.declaration import Values

# Each day begins with the member that has most seats, so it must hold several tenures, or that member alone leads.
TENURES_PER_DAY_MIN = 4
TIMEOUT_CAP_MS = 30_000


def inner_timing(parameters: Values, members: int) -> dict[str, int]:
    """Return the inner protocol's parameters for timeout and tenure, given all of `hybrid`'s own."""
    inner, timeout_ms, configured_ms = (
        find_protocol(parameters["inner"]),
        parameters["timeout_ms"],
        parameters["tenure_ms"],
    )
    # Each inner protocol has its own name for the leader timeout, which grows from `…_ms` up to `…_cap_ms`.
    name = inner.leader_timeout[0].removesuffix("_ms")
    timing = {f"{name}_ms": timeout_ms, f"{name}_cap_ms": max(TIMEOUT_CAP_MS, timeout_ms)}
    if "tenure_ms" not in inner.parameters.model_fields:
        return timing
    timing["tenure_ms"] = configured_ms
    # The inner protocol lengthens the configured tenure among many members.
    if tenure_ms := inner.declared.tenure_ms(timing, members):
        day_blocks = parameters["election_interval"] or parameters["committee_size"]
        longest_ms = 1_000 * parameters["block_interval_s"] * day_blocks // TENURES_PER_DAY_MIN
        timing["tenure_ms"] = max(1, min(configured_ms, configured_ms * longest_ms // tenure_ms))
    return timing


def declared_tenure_ms(parameters: Values, members: int) -> int | None:
    """Return how long the inner protocol's leader stays in office (`Declaration.tenure_ms`)."""
    return find_protocol(parameters["inner"]).declared.tenure_ms(inner_timing(parameters, members), members)
