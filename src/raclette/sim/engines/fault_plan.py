"""Fault plan at engine fidelity, fixed before the run so that a frame's outcome is known when it is sent.

It supports `Crash`, `Partition`, `CutLink` and `Impair`. A frame is lost if its direction is blocked when its last bit
leaves or arrives, if its sender crashes before the last bit has left, or if its receiver is down on arrival.

Unlike at full fidelity, a crash never loses a persisted record, and a partition loses frames that TCP would resend.

*Engine fidelity* simulates only consensus engines, and *full fidelity* whole nodes. A *frame* is one message on one
direction of a link. Times are virtual ns.
"""

from collections.abc import Iterator, Sequence
from functools import reduce
from itertools import pairwise
from typing import NamedTuple

from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MILLISECOND
from raclette.sim.faults import Crash, Fault
from raclette.sim.faults.spans import Blocked, Down, timeline_of
from raclette.sim.network import Impairment, LinkFaults, combine_faults

# The end time of a permanent fault.
NEVER = 1 << 62
# The longest extra delay of a reordered or duplicated frame, unless its fault sets another.
LATE_NS = 50 * MILLISECOND
MILLION = 1_000_000


class BlockedLinks(NamedTuple):
    """These directions (sender, receiver) let nothing through from `begin` (incl.) to `end` (excl.)."""

    begin: int
    end: int
    pairs: tuple[tuple[int, int], ...]


class LinkNoise(NamedTuple):
    """From `begin` to `end` each frame is lost, repeated or late with these chances, in parts per million."""

    begin: int
    end: int
    loss_ppm: int
    duplicate_ppm: int
    reorder_ppm: int
    late_ns: int = LATE_NS


class Downtime(NamedTuple):
    """`node` does not run from `begin` to `end`; with `wipe` it comes back with an empty disk."""

    node: int
    begin: int
    end: int
    wipe: bool


class FaultPlan(NamedTuple):
    """All faults of a run. The periods of `noise` do not overlap, nor do those of one node in `down`."""

    shut: tuple[BlockedLinks, ...] = ()
    noise: tuple[LinkNoise, ...] = ()
    down: tuple[Downtime, ...] = ()

    @property
    def is_quiet(self) -> bool:
        """Whether the plan has no faults."""
        return not (self.shut or self.noise or self.down)


def make_plan(faults: Sequence[Fault], nodes: int, loss_ppm: int = 0, duplicate_ppm: int = 0) -> FaultPlan:
    """Build a plan; `loss_ppm` and `duplicate_ppm` last the whole run. Raises ConfigError for unsupported faults."""
    for name, ppm in (("loss_ppm", loss_ppm), ("duplicate_ppm", duplicate_ppm)):
        if not 0 <= ppm <= MILLION:
            raise ConfigError(f"{name}: {ppm}; accepted are 0 to {MILLION}")
    blocked: list[BlockedLinks] = []
    impairments = [(0, NEVER, LinkFaults(loss_ppm, duplicate_ppm))] if loss_ppm or duplicate_ppm else []
    down: list[Downtime] = []
    for number, span in enumerate(timeline_of(faults)):
        end = NEVER if span.end is None else span.end
        for node in span.fault.involved:
            if not 0 <= node < nodes:
                raise ConfigError(f"faults.{number}: there is no node {node}; accepted are 0 to {nodes - 1}")
        match span.effect:
            case Down(node, wipe) if isinstance(span.fault, Crash):  # the others need a whole node's database
                down.append(Downtime(node, span.begin, end, wipe))
            case Blocked(pairs):
                blocked.append(BlockedLinks(span.begin, end, pairs))
            case Impairment(rates) if not span.fault.involved:
                impairments.append((span.begin, end, rates))
            case Impairment():
                raise ConfigError(
                    f'faults.{number}: a run with fidelity = "engine" can apply an Impair fault (lost, duplicated or '
                    "reordered messages) only to all connections at once; do not limit this fault to certain nodes, "
                    'or set fidelity = "full"'
                )
            case _:
                raise ConfigError(
                    f'faults.{number}: a run with fidelity = "engine" cannot simulate the fault '
                    f'{type(span.fault).__name__}; use Crash, Partition, CutLink or Impair, or set fidelity = "full"'
                )
    return FaultPlan(tuple(blocked), tuple(_combined(impairments)), tuple(_merged(down)))


def _combined(impairments: Sequence[tuple[int, int, LinkFaults]]) -> Iterator[LinkNoise]:
    """Turn (begin, end, rates) into periods that do not overlap, in which a frame must pass each impairment."""
    upcoming = sorted(impairments, key=lambda impairment: impairment[0], reverse=True)
    active: list[tuple[int, LinkFaults]] = []
    for begin, end in pairwise(sorted({time for impairment in impairments for time in impairment[:2]})):
        while upcoming and upcoming[-1][0] == begin:
            active.append(upcoming.pop()[1:])
        if active := [(until, rates) for until, rates in active if until > begin]:
            total = reduce(combine_faults, (rates for _, rates in active))
            yield LinkNoise(begin, end, total.loss_ppm, total.duplicate_ppm, total.reorder_ppm, total.reorder_ns)


def _merged(down: Sequence[Downtime]) -> list[Downtime]:
    """Join a node's downtimes that overlap or touch: it restarts when the last ends, wiped if any of them wipes."""
    merged: list[Downtime] = []
    for downtime in sorted(down):
        if merged and (last := merged[-1]).node == downtime.node and downtime.begin <= last.end:
            merged[-1] = last._replace(end=max(last.end, downtime.end), wipe=last.wipe or downtime.wipe)
        else:
            merged.append(downtime)
    return merged
