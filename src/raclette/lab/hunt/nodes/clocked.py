"""Runs of whole nodes, fitted to what a clocked protocol assumes: messages fit into a slot, and clocks agree again."""

from dataclasses import replace

from raclette.lab.hunt.engines.slots import slots_of
from raclette.lab.hunt.nodes.storm import SKEW_MAX_S
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.config import SimConfig
from raclette.sim.faults import Fault, SkewClock

# Network models from the slowest to the fastest, each with the delay (ms) that a slot must allow for.
_HOP_MS = {"internet-2019": 330, "wan": 30, "lan": 0}
UNITS_TO_SETTLE = 60


def fitted_to_slots(config: SimConfig) -> SimConfig:
    """Return the run with a network, clock skews and a time to settle that suit the protocol's slots, if it has any."""
    slots = slots_of(config.protocol)
    if slots is None:
        return config
    hop_ms = min(slots.hop_ms_max, _HOP_MS[str(config.network)])
    return replace(
        config,
        network=next(name for name, needed in _HOP_MS.items() if needed <= hop_ms),
        faults=tuple(map(_limit_skew, config.faults)),
        settle=max(config.settle, UNITS_TO_SETTLE * slots.unit_ms * MILLISECOND),
    )


def _limit_skew(fault: Fault) -> Fault:
    """Limit a skew to seconds: a replica that has voted in a slot an hour ahead cannot vote for an hour."""
    if not isinstance(fault, SkewClock):
        return fault
    return replace(fault, skew=max(-SKEW_MAX_S * SECOND, min(fault.skew, SKEW_MAX_S * SECOND)))
