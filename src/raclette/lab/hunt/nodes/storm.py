"""Fault period (storm) of a run of whole nodes, and a generator for each kind of fault."""

from collections.abc import Callable, Mapping
from typing import Literal

from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.faults import (
    Churn,
    Crash,
    CutLink,
    DriftClock,
    Fault,
    FullDisk,
    Impair,
    Partition,
    Pause,
    SkewClock,
    SlowDisk,
    SlowLink,
)

MODES: tuple[Literal["clean", "lose", "tear"], ...] = ("clean", "lose", "tear")
# Clock errors stay below what protocols allow a block to be ahead (15 s).
SKEW_MAX_S = 6


class Storm:
    """Source of random times and nodes for the faults of one run."""

    def __init__(self, random: Random, nodes: int, end: int, *, may_wipe: bool, longest: int = 0) -> None:
        """Limit each fault to `longest` ns (0: until the storm's end)."""
        self.random, self.nodes, self.end, self.may_wipe = random, nodes, end, may_wipe
        self.longest = longest or end

    def window(self) -> tuple[int, int]:
        """Draw (at, lasting) within the storm."""
        at = SECOND // 4 + self.random.below(self.end - SECOND)
        return at, 50 * MILLISECOND + self.random.below(min(self.longest, self.end - at) - 50 * MILLISECOND)

    def node(self) -> int:
        """Draw a node."""
        return self.random.below(self.nodes)

    def pair(self) -> list[int]:
        """Draw two different nodes."""
        return self.random.sample(range(self.nodes), 2)

    def groups(self) -> tuple[tuple[int, ...], ...]:
        """Draw a split of all nodes into two groups."""
        order = self.random.sample(range(self.nodes), self.nodes)
        cut = 1 + self.random.below(self.nodes - 1)
        return tuple(sorted(order[:cut])), tuple(sorted(order[cut:]))


def _crash(storm: Storm) -> Fault:
    at, lasting = storm.window()
    mode = storm.random.choice(MODES)
    return Crash(at, storm.node(), mode, lasting, wipe=storm.may_wipe and storm.random.chance(1, 4))


def _churn(storm: Storm) -> Fault:
    at, lasting = storm.window()
    return Churn(at, lasting, 200 * MILLISECOND + storm.random.below(SECOND), (storm.node(),))


def _partition(storm: Storm) -> Fault:
    at, lasting = storm.window()
    return Partition(at, storm.groups(), lasting, one_way=storm.random.chance(1, 3))


def _impair(storm: Storm) -> Fault:
    random = storm.random
    nodes = (storm.node(),) if random.chance(1, 3) else ()
    loss, duplicates, disorder = random.below(300_000), random.below(100_000), random.below(200_000)
    return Impair(*storm.window(), loss, duplicates, disorder, nodes=nodes)


def _cut_link(storm: Storm) -> Fault:
    at, lasting = storm.window()
    a, b = storm.pair()
    return CutLink(at, a, b, lasting)


def _slow_link(storm: Storm) -> Fault:
    at, lasting = storm.window()
    a, b = storm.pair()
    return SlowLink(at, a, b, lasting, 50 * MILLISECOND + storm.random.below(SECOND))


def _pause(storm: Storm) -> Fault:
    at, lasting = storm.window()
    return Pause(at, storm.node(), lasting)


def _skew_clock(storm: Storm) -> Fault:
    at, lasting = storm.window()
    return SkewClock(at, storm.node(), lasting, storm.random.between(-SKEW_MAX_S, SKEW_MAX_S) * SECOND)


def _drift_clock(storm: Storm) -> Fault:
    at, lasting = storm.window()
    return DriftClock(at, storm.node(), lasting, storm.random.between(-200_000, 200_000))


def _slow_disk(storm: Storm) -> Fault:
    at, lasting = storm.window()
    return SlowDisk(at, storm.node(), lasting, storm.random.choice((5, 50, 200)) * MILLISECOND)


def _full_disk(storm: Storm) -> Fault:
    at, lasting = storm.window()
    return FullDisk(at, storm.node(), lasting)


# Every kind of fault that can be drawn. A crash is as common as three others: it is what systems get wrong.
MAKERS: Mapping[str, Callable[[Storm], Fault]] = {
    "crash": _crash,
    "churn": _churn,
    "partition": _partition,
    "impair": _impair,
    "cut-link": _cut_link,
    "slow-link": _slow_link,
    "pause": _pause,
    "skew-clock": _skew_clock,
    "drift-clock": _drift_clock,
    "slow-disk": _slow_disk,
    "full-disk": _full_disk,
}
