"""Fault period of a run of whole nodes, and a generator for each kind of fault.

The hunt draws a simulated run's faults from `FAULT_GENERATORS`. All end within the *fault period*, from time 0 to
`end`. A fault begins at `at` and has the duration `lasting`; times are virtual nanoseconds.
"""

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

# Which unsynced writes a crash loses: none, all, or all but a random first few.
CRASH_MODES: tuple[Literal["clean", "lose", "tear"], ...] = ("clean", "lose", "tear")
# Clock errors stay below what protocols allow a block to be ahead (15 s).
SKEW_MAX_S = 6


class FaultPeriod:
    """Source of random times and nodes for the faults of one run."""

    def __init__(self, random: Random, nodes: int, end: int, *, may_wipe: bool, longest: int = 0) -> None:
        """Limit each fault to `longest` ns (0: until the period's end). With `may_wipe` a crash may erase a disk."""
        self.random, self.nodes, self.end, self.may_wipe = random, nodes, end, may_wipe
        self.longest = longest or end

    def draw_window(self) -> tuple[int, int]:
        """Draw (at, lasting) within the period."""
        at = SECOND // 4 + self.random.below(self.end - SECOND)
        return at, 50 * MILLISECOND + self.random.below(min(self.longest, self.end - at) - 50 * MILLISECOND)

    def draw_node(self) -> int:
        """Draw a node."""
        return self.random.below(self.nodes)

    def draw_pair(self) -> list[int]:
        """Draw two different nodes."""
        return self.random.sample(range(self.nodes), 2)

    def draw_groups(self) -> tuple[tuple[int, ...], ...]:
        """Draw a split of all nodes into two groups."""
        shuffled = self.random.sample(range(self.nodes), self.nodes)
        cut = 1 + self.random.below(self.nodes - 1)
        return tuple(sorted(shuffled[:cut])), tuple(sorted(shuffled[cut:]))


def _crash(period: FaultPeriod) -> Fault:
    at, lasting = period.draw_window()
    mode = period.random.choice(CRASH_MODES)
    return Crash(at, period.draw_node(), mode, lasting, wipe=period.may_wipe and period.random.chance(1, 4))


def _churn(period: FaultPeriod) -> Fault:
    at, lasting = period.draw_window()
    return Churn(at, lasting, away_ns=200 * MILLISECOND + period.random.below(SECOND), nodes=(period.draw_node(),))


def _partition(period: FaultPeriod) -> Fault:
    at, lasting = period.draw_window()
    return Partition(at, period.draw_groups(), lasting, one_way=period.random.chance(1, 3))


def _impair(period: FaultPeriod) -> Fault:
    random = period.random
    nodes = (period.draw_node(),) if random.chance(1, 3) else ()
    loss_ppm, duplicate_ppm, reorder_ppm = random.below(300_000), random.below(100_000), random.below(200_000)
    return Impair(*period.draw_window(), loss_ppm, duplicate_ppm, reorder_ppm, nodes=nodes)


def _cut_link(period: FaultPeriod) -> Fault:
    at, lasting = period.draw_window()
    a, b = period.draw_pair()
    return CutLink(at, a, b, lasting)


def _slow_link(period: FaultPeriod) -> Fault:
    at, lasting = period.draw_window()
    a, b = period.draw_pair()
    return SlowLink(at, a, b, lasting, extra=50 * MILLISECOND + period.random.below(SECOND))


def _pause(period: FaultPeriod) -> Fault:
    at, lasting = period.draw_window()
    return Pause(at, period.draw_node(), lasting)


def _skew_clock(period: FaultPeriod) -> Fault:
    at, lasting = period.draw_window()
    return SkewClock(at, period.draw_node(), lasting, period.random.between(-SKEW_MAX_S, SKEW_MAX_S) * SECOND)


def _drift_clock(period: FaultPeriod) -> Fault:
    at, lasting = period.draw_window()
    return DriftClock(at, period.draw_node(), lasting, drift_ppm=period.random.between(-200_000, 200_000))


def _slow_disk(period: FaultPeriod) -> Fault:
    at, lasting = period.draw_window()
    return SlowDisk(at, period.draw_node(), lasting, fsync=period.random.choice((5, 50, 200)) * MILLISECOND)


def _full_disk(period: FaultPeriod) -> Fault:
    at, lasting = period.draw_window()
    return FullDisk(at, period.draw_node(), lasting)


# The generator of each kind of fault. Their order determines what a seed draws.
FAULT_GENERATORS: Mapping[str, Callable[[FaultPeriod], Fault]] = {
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
