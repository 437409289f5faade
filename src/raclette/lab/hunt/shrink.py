"""Shrinking of a failing schedule, such that the same checker still fires.

It alternates delta debugging over the schedule's parts (Zeller and Hildebrandt, "Simplifying and Isolating
Failure-Inducing Input", IEEE TSE 2002) with single simplifications (fewer nodes, shorter times, smaller numbers).

A *schedule* is the data that determines one run of the hunt, and its *parts* are the removable pieces, such as faults.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import compress
from typing import Any

from raclette.lab.hunt.tactic import Schedule
from raclette.primitives.errors import ConfigError

Fails = Callable[[Schedule], bool]


@dataclass
class Shrunk:
    """The smallest `schedule` found in `tries` runs; `finished` is False after a timeout."""

    schedule: Schedule
    tries: int
    finished: bool


class _OutOfTime(Exception):
    pass


class Shrinker:
    """Schedule minimiser. `fails` tests whether a schedule still fails; `time_left` whether to continue."""

    def __init__(self, fails: Fails, time_left: Callable[[], bool]) -> None:
        self._fails, self._time_left = fails, time_left
        self.tries = 0

    def shrink(self, schedule: Schedule) -> Shrunk:
        """Return the smallest failing schedule found. `schedule` itself must fail."""
        self.best = schedule
        try:
            # `|` does not short-circuit, so both passes run each time.
            while self._drop_parts() | self._simplify():
                pass
        except _OutOfTime:
            return Shrunk(self.best, self.tries, finished=False)
        return Shrunk(self.best, self.tries, finished=True)

    def _keep_if_failing(self, candidate: Schedule) -> bool:
        """Run the candidate; if it still fails, make it the `best` and return True."""
        if not self._time_left():
            raise _OutOfTime
        try:
            candidate.check("schedule")  # validates it; the argument is only the key path for error messages
        except ConfigError:
            return False  # its replay file could not be read, for example because a step names a removed node
        self.tries += 1
        if not self._fails(candidate):
            return False
        self.best = candidate
        return True

    def _drop_parts(self) -> bool:
        """Remove ever smaller groups of parts (ddmin); return whether any was removed."""
        before = len(self.best.parts)
        group_count = 2
        while parts := list(self.best.parts):
            group_count = min(group_count, len(parts))
            if self._drop_one_group(parts, group_count):
                group_count = max(2, group_count - 1)
            elif group_count >= len(parts):
                break
            else:
                group_count *= 2
        return len(self.best.parts) < before

    def _drop_one_group(self, parts: list[Any], group_count: int) -> bool:
        for group in range(group_count):
            start, end = group * len(parts) // group_count, (group + 1) * len(parts) // group_count
            candidate = self.best.with_parts(_without_slice(parts, start, end))
            if len(candidate.parts) < len(parts) and self._keep_if_failing(candidate):
                return True
        return False

    def _simplify(self) -> bool:
        """Apply every simplification that keeps the failure; return whether there was any."""
        changed = False
        helped = True
        while helped:
            helped = False
            for candidate in self.best.simpler():
                if self._keep_if_failing(candidate):
                    helped = changed = True
                    break
        return changed


def drop_unplayed(schedule: Schedule, played: Sequence[bool], fails: Fails) -> Schedule:
    """Return a failing schedule without the parts that did not happen; `played` has a flag for each part.

    Such a part stays if the failure needs it. For example, a step that cannot forge its message still replaces what the
    Byzantine node would have sent.
    """
    if all(played):
        return schedule
    if fails(candidate := schedule.with_parts(list(compress(schedule.parts, played)))):
        return candidate
    for index in reversed(range(len(played))):
        if not played[index] and fails(
            candidate := schedule.with_parts(_without_slice(schedule.parts, index, index + 1))
        ):
            schedule = candidate
    return schedule


def _without_slice(parts: Sequence[Any], start: int, end: int) -> list[Any]:
    return [*parts[:start], *parts[end:]]
