"""Scheduled faults of a simulation's processes, links, disks and clocks; `contract` defines the interface."""

from collections.abc import Sequence

from raclette.sim.faults.clock import DriftClock, SkewClock, SkipTime
from raclette.sim.faults.contract import Fault
from raclette.sim.faults.disk import FullDisk, SlowDisk
from raclette.sim.faults.json_format import FAULTS, fault_from_json, fault_to_json
from raclette.sim.faults.network import CutLink, Impair, LoseFrames, Partition, SlowLink
from raclette.sim.faults.processes import (
    Churn,
    Crash,
    Join,
    Move,
    OldMachine,
    Pause,
    Restore,
    SignAgain,
    SlowProcessor,
    Standstill,
)
from raclette.sim.faults.spans import timeline_of
from raclette.sim.kernel import Kind
from raclette.sim.world import World


def plan_faults(world: World, faults: Sequence[Fault]) -> None:
    """Schedule the start of each fault, and its end unless its duration `lasting` is 0 (permanent)."""
    for number, (begin, end, fault) in enumerate(timeline_of(faults)):
        world.plan(begin, Kind.FAULT, 0, number, lambda f: f.begin(world), fault)
        if end is not None:
            world.plan(end, Kind.FAULT, 0, number, lambda f: f.end(world), fault)


def quiet_from(faults: Sequence[Fault]) -> int:
    """Return the virtual time at which the last fault ends."""
    return max((fault.at + fault.lasting for fault in faults), default=0)


__all__ = [
    "FAULTS",
    "Churn",
    "Crash",
    "CutLink",
    "DriftClock",
    "Fault",
    "FullDisk",
    "Impair",
    "Join",
    "LoseFrames",
    "Move",
    "OldMachine",
    "Partition",
    "Pause",
    "Restore",
    "SignAgain",
    "SkewClock",
    "SkipTime",
    "SlowDisk",
    "SlowLink",
    "SlowProcessor",
    "Standstill",
    "fault_from_json",
    "fault_to_json",
    "plan_faults",
    "quiet_from",
]
