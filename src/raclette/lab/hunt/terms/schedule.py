"""Schedule (test plan) of the hunt's tactic `terms`, which changes the validators of consensus engines under faults.

A *term* is the period of one validator set, and a *record* describes such a set. A term's last block is the *border*;
*fillers* are empty blocks above it that only help to finalise it (spec/terms.md). A *place* is the index of a replica.
Times are virtual milliseconds. `seats` give each node's voting weight, 0 for a non-validator.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from raclette.lab.hunt import codec
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.tactic import format_pairs
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.protocols.terms.lab.adversary import FORGERIES, MARKINGS
from raclette.protocols.terms.record import LIFETIME_S

# Kinds of message that validator changes add to a protocol. A handover carries a border with its certificate.
KINDS = ("approvals", "handover")
# Moments that trigger a `BorderFault`: a replica sends complete approvals, or adopts the border to finalise it.
APPROVED, ENDS = MOMENTS = ("approved", "ends")
CRASH, ISOLATE = "crash", "isolate"
FIRST = -1  # as a place: the first honest replica that reaches the moment


@dataclass(frozen=True, slots=True)
class Change:
    """Proposal of the next record, which the validators among `approvers` approve one after another, `gap` ms apart.

    Byzantine approvers show their approval only to the places in `shown`. With `absent`, the record has one more
    validator, which does not run; with `foreign`, it is for another chain. The approvers among `withdrawers`
    withdraw `regret` ms after their approval; as much later, a non-validator replays all approvals so far.
    """

    at: int
    seats: tuple[int, ...]
    approvers: tuple[int, ...]
    parameters: Mapping[str, Any] = field(default_factory=dict)
    shown: tuple[int, ...] = ()
    gap: int = 0
    lifetime_s: int = LIFETIME_S  # until each approval expires
    absent: bool = False
    foreign: bool = False
    withdrawers: tuple[int, ...] = ()
    regret: int = 0


@dataclass(frozen=True, slots=True)
class BorderFault:
    """Fault of `place` (`FIRST`: the first honest one) when it reaches a `moment` of the border that ends `term`.

    The fault lasts `lasting` ms. ISOLATE cuts the replica off. CRASH stops it after `within` more effects (outputs) of
    its engine, and only the first `kept` unsynced writes survive.
    """

    term: int
    moment: str
    fault: str
    place: int
    lasting: int
    within: int = 1
    kept: int = 0


@dataclass(frozen=True, slots=True)
class BorderLoss:
    """The places in `deaf` lose the messages of these `kinds` that are about a border, but not those about fillers."""

    at: int
    lasting: int
    kinds: tuple[str, ...]
    deaf: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Forgery:
    """One of `FORGERIES`, which a non-validator sends to all, `after` ms after the border of `term` became final."""

    term: int
    forgery: str
    after: int = 0


@dataclass(frozen=True, slots=True)
class Marking:
    """A period in which the Byzantine replica at `place` sets the border and filler marks of its headers falsely.

    `marking` is one of `MARKINGS`.
    """

    at: int
    lasting: int
    place: int
    marking: str


TermStep = Change | BorderFault | BorderLoss | Forgery | Marking
# The names of the steps in replay files.
TERM_STEPS: Mapping[str, type[TermStep]] = {
    "change": Change,
    "at-border": BorderFault,
    "border-loss": BorderLoss,
    "forgery": Forgery,
    "marking": Marking,
}
# The accepted values of the steps' fields that hold a name.
_CHOICES = {"moment": MOMENTS, "fault": (CRASH, ISOLATE), "forgery": tuple(FORGERIES), "marking": MARKINGS}


@dataclass(frozen=True)
class TermSchedule(EngineSchedule):
    """A schedule of engines with validator changes. `nodes` counts the nodes of all terms.

    `founders` are the seats of genesis. After the faults have ended, all honest validators approve the `last` seats.
    `parts`, `with_parts` and `simpler` let the hunt shrink a failing schedule.
    """

    founders: tuple[int, ...] = ()
    last: tuple[int, ...] = ()
    # The metadata gives the JSON codec the step classes by name.
    changes: tuple[TermStep, ...] = field(default=(), metadata={codec.FAMILY: TERM_STEPS})

    @property
    def parts(self) -> Sequence[Any]:
        return (*self.changes, *super().parts)

    def with_parts(self, kept: Sequence[Any]) -> TermSchedule:
        rest: Any = super().with_parts([part for part in kept if not isinstance(part, TermStep)])
        return replace(
            self, steps=rest.steps, twins=rest.twins, changes=tuple(p for p in kept if isinstance(p, TermStep))
        )

    def simpler(self) -> Iterator[TermSchedule]:
        # Keep the number of nodes, since each tuple of seats has one entry per node.
        return (one for one in super().simpler() if isinstance(one, TermSchedule) and one.nodes == self.nodes)

    def describe(self) -> list[str]:
        kinds = {cls: name for name, cls in TERM_STEPS.items()}
        changes = (f"{kinds[type(step)]} {format_pairs(codec.write(step))}" for step in self.changes)
        return [*super().describe(), f"founders {list(self.founders)}", *changes, f"last change {list(self.last)}"]

    def check(self, path: str) -> None:
        super().check(path)
        seats_by_key = {"founders": self.founders, "last": self.last}
        for number, step in enumerate(self.changes):
            for key, accepted in _CHOICES.items():
                if (name := getattr(step, key, accepted[0])) not in accepted:  # a step without the field passes
                    raise ConfigError(f"{path}.changes.{number}.{key}: {name!r}; {accepted_are(name, accepted)}")
            places = (*step.approvers, *step.shown) if isinstance(step, Change) else (getattr(step, "place", 0),)
            if not all(FIRST <= place < self.places for place in places):
                raise ConfigError(
                    f"{path}.changes.{number}: unknown replica; use replica numbers from 0 to {self.places - 1}"
                )
            if isinstance(step, Change):
                seats_by_key[f"changes.{number}.seats"] = step.seats
        for key, seats in seats_by_key.items():
            if len(seats) != self.nodes or min(seats) < 0 or not any(seats):
                accepted_seats = f"a weight of 0 or more for each of the {self.nodes} nodes, at least one above 0"
                raise ConfigError(f"{path}.{key}: {list(seats)}; give {accepted_seats}")
