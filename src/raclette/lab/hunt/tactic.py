"""Interfaces `Tactic` and `Schedule`: how schedules are drawn from seeds, run, shrunk and stored.

A schedule is data that fully determines a run. Shrinking uses only `parts`, the removable pieces (faults, lies,
Byzantine nodes, transactions), and `simpler`, which reduces the rest (fewer nodes, shorter times, rounder numbers).

A tactic is one way in which the hunt, Raclette's randomised testing, generates (*draws*) and runs (*plays*) schedules.
A *place* is the index of a node in a run.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, ClassVar, Self

from raclette.lab.hunt import codec
from raclette.lab.hunt.outcome import Outcome
from raclette.primitives.errors import ConfigError
from raclette.sim.log import Entry, node_name

# Receiver of a run's log entries.
Sink = Callable[[Entry], None]


def with_one_replaced[T](items: tuple[T, ...], forms: Callable[[T], Iterable[T]]) -> Iterator[tuple[T, ...]]:
    """Yield a copy of `items` for each item and each of the `forms` of that item."""
    for index, item in enumerate(items):
        for form in forms(item):
            yield (*items[:index], form, *items[index + 1 :])


def with_one_removed[T](items: tuple[T, ...]) -> Iterator[tuple[T, ...]]:
    """Yield `items` without each item in turn."""
    return ((*items[:index], *items[index + 1 :]) for index in range(len(items)))


def with_one_key_removed[T](values: Mapping[str, T]) -> Iterator[dict[str, T]]:
    """Yield `values` without each key in turn."""
    return ({key: value for key, value in values.items() if key != removed} for removed in values)


def format_pairs(values: Mapping[str, Any], separator: str = " ") -> str:
    """Format a mapping as `key=value` pairs."""
    return separator.join(f"{key}={value}" for key, value in values.items())


class Schedule(ABC):
    """Everything that one run depends on. Subclasses are frozen dataclasses that have a `protocol` and a `seed`."""

    # The field that holds the tuple of `parts`; empty if there is none.
    parts_field: ClassVar[str] = ""
    # False if the run does not depend on the protocol; the JSON form then omits it.
    uses_protocol: ClassVar[bool] = True

    if TYPE_CHECKING:

        @property
        def protocol(self) -> str: ...

        @property
        def seed(self) -> int: ...

    @property
    def places(self) -> int:
        """Return the number of nodes, each of which is a line in the run's diagram."""
        return 1

    @property
    def lies(self) -> Mapping[int, str]:
        """Return the places of Byzantine nodes, each with the name of its behaviour."""
        return {}

    @property
    def parts(self) -> Sequence[Any]:
        """Return the pieces that shrinking may leave out."""
        return getattr(self, self.parts_field, ())

    def with_parts(self, kept: Sequence[Any]) -> Self:
        """Return a copy with only these of its `parts`."""
        return self._with_items(kept) if self.parts_field else self

    def simpler(self) -> Iterator[Self]:
        """Yield schedules that are smaller in one way each, the largest change first."""
        yield from ()

    def with_one_simpler(self, simplify: Callable[[Any], Iterable[Any]]) -> Iterator[Self]:
        """Yield a copy for each item of `parts_field` and each of the forms that `simplify` gives for that item."""
        return map(self._with_items, with_one_replaced(getattr(self, self.parts_field), simplify))

    def _with_items(self, items: Sequence[Any]) -> Self:
        schedule: Any = self
        return replace(schedule, **{self.parts_field: tuple(items)})  # type: ignore[no-any-return]

    def name_of(self, place: int) -> str:
        """Return what the summary, the transcript and the diagram call this place."""
        return node_name(place)

    @abstractmethod
    def describe(self) -> list[str]:
        """Describe the run and its faults, in lines of text."""

    def to_json(self) -> dict[str, Any]:
        """Return the JSON object that `from_json` accepts."""
        return {key: value for key, value in codec.write(self).items() if self.uses_protocol or key != "protocol"}

    @classmethod
    def from_json(cls, protocol: str, values: Mapping[str, Any], path: str) -> Self:
        """Read and check a schedule of `protocol`. Raise ConfigError that names the wrong key under `path`."""
        schedule = codec.read(cls, {"protocol": protocol, **values} if isinstance(values, Mapping) else values, path)
        if schedule.protocol != protocol:
            raise ConfigError(f"{path}.protocol: {schedule.protocol!r} must be {protocol!r}, the protocol of this hunt")
        schedule.check(path)
        return schedule

    def check(self, path: str) -> None:  # noqa: B027  # optional
        """Raise ConfigError if a value that was read from JSON is out of range."""


@dataclass(frozen=True)
class Tactic:
    """One way to hunt.

    `draw(protocol, seed)` depends only on its arguments, the protocol's code and the omitted invariants.
    `play(schedule, name, sink)` runs a schedule, and puts the tactic's name into the outcome.
    `read(protocol, values, path)` reads a schedule from JSON and raises ConfigError.
    `applies(protocol)` says whether the tactic can hunt that protocol. `spell_out(schedule)` replaces what
    a failing schedule draws during its run by steps that a reader can follow.
    """

    name: str
    draw: Callable[[str, int], Schedule]
    play: Callable[[Any, str, Sink | None], Outcome]
    read: Callable[[str, Mapping[str, Any], str], Schedule]
    applies: Callable[[str], bool] = lambda protocol: True
    spell_out: Callable[[Any], Schedule] | None = None

    def run(self, schedule: Any, sink: Sink | None = None) -> Outcome:
        """Run a schedule to its end; `sink` receives the log. Exceptions of the code under test may propagate."""
        outcome = self.play(schedule, self.name, sink)
        # A breach is a violated invariant. Name its node as this schedule does.
        return replace(outcome, breaches=tuple(breach.named(schedule.name_of) for breach in outcome.breaches))
