"""The timeline of a run's faults: when each is in force, and what it does to nodes and links.

Every host, the run's record and the judge of liveness read a fault's meaning here. A host only carries out the
effects. Times are ns from the start of the run, and nodes are named by their index.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from raclette.sim.faults.clock import SkipTime
from raclette.sim.faults.contract import Fault
from raclette.sim.faults.disk import FullDisk
from raclette.sim.faults.network import CutLink, Impair, LoseFrames, Partition, SlowLink
from raclette.sim.faults.processes import Churn, Crash, Join, Move, Pause, Restore, SignAgain, Standstill
from raclette.sim.network import Impairment


class Down(NamedTuple):
    """`node` does not run. With `wipe` it returns with an empty disk."""

    node: int
    wipe: bool = False


class Paused(NamedTuple):
    """`node` handles no event, but keeps its memory and its links."""

    node: int


class Deaf(NamedTuple):
    """`node` runs and sends, but receives nothing."""

    node: int


class Blocked(NamedTuple):
    """No frame passes in these directions (sender, receiver)."""

    pairs: tuple[tuple[int, int], ...]


class Delayed(NamedTuple):
    """Frames from `sender` to `receiver` take `extra_ns` longer."""

    sender: int
    receiver: int
    extra_ns: int


type Effect = Down | Paused | Deaf | Blocked | Delayed | Impairment


class Span(NamedTuple):
    """A fault that is in force from `begin` until just before `end`, or for good if `end` is None."""

    begin: int
    end: int | None
    fault: Fault

    @property
    def effect(self) -> Effect | None:
        """What holds throughout the span; None if no single effect describes it, as for a wrong clock or churn."""
        match fault := self.fault:
            case Crash():
                return Down(fault.node, fault.wipe)
            case Join() | Restore() | SignAgain() | Move() | FullDisk():
                return Down(fault.node)
            case Pause() | Standstill():
                return Paused(fault.node)
            case LoseFrames():
                return Deaf(fault.node)
            case Partition():
                return Blocked(tuple(fault.pairs()))
            case CutLink():
                return Blocked(((fault.a, fault.b), (fault.b, fault.a)))
            case SlowLink():
                return Delayed(fault.a, fault.b, fault.extra)
            case Impair():
                return fault.impairment
        return None

    def effects_at(self, time: int, node_count: int) -> tuple[Effect, ...]:
        """Return what holds at a time within the span, in a network of `node_count` nodes."""
        match fault := self.fault:
            case Churn():
                node, _, _ = fault.turn((time - self.begin) // max(1, fault.away_ns), node_count)
                return (Down(node),)
            case SkipTime():
                return tuple(map(Down, fault.nodes or range(node_count)))
        return () if self.effect is None else (self.effect,)

    def lasts_until(self, time: int) -> bool:
        """Return whether the fault does not end before `time`."""
        return self.end is None or self.end >= time


def timeline_of(faults: Sequence[Fault]) -> list[Span]:
    """Return the span of each fault, in the faults' order."""
    return [Span(fault.at, fault.at + fault.lasting if fault.lasting else None, fault) for fault in faults]


def cut_at(spans: Iterable[Span], run_end: int) -> list[Span]:
    """Return what happened in a run that ended at `run_end`: no later span, and no end for one that was in force."""
    begun = (span for span in spans if span.begin <= run_end)
    return [span._replace(end=None) if span.lasts_until(run_end + 1) else span for span in begun]
