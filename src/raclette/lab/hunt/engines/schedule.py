"""The inputs of one randomised test of consensus engines: the replicas, the Byzantine ones, and the faults.

The *hunt* draws a schedule from a seed, and runs it in a *world*, a simulated network. Its *steps* are faults and
transactions; most begin `at` a time and end `lasting` ms later. After `duration` the world is *healed*: network faults
and crashes end, and it must make progress. A failing schedule is shrunk, and saved as JSON for replay.

- A *liar* is a Byzantine replica. A `Lie` step forges its messages, a `Plan` delays or withholds them, and
  `Unsolicited` sends extra ones.
- A *twin* is a second instance of a liar with the same key, so that the two equivocate. An *observer* has no vote.
- A *place* is an instance's index. With `nodes=4, twins=(2,), observers=1`, places 0 to 3 are the replicas (the
  *members*), 4 is the twin of replica 2, and 5 is the observer.
- An *adapter* describes a protocol to the hunt. It may adjust a drawn schedule: see `fitted`.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Protocol, runtime_checkable

from raclette.lab.hunt import codec
from raclette.lab.hunt.engines.lies import Lie, Plan
from raclette.lab.hunt.engines.steps import (
    KIND_OF,
    STEPS,
    KindLoss,
    LinkFaults,
    MessageFault,
    PhaseCut,
    RoundCut,
    Step,
    Submit,
)
from raclette.lab.hunt.engines.unasked_messages import Unsolicited
from raclette.lab.hunt.parameters import varied
from raclette.lab.hunt.tactic import Schedule, format_pairs, with_one_removed
from raclette.primitives.errors import ConfigError
from raclette.sim.harness.replica import replica_name

# The most replicas, and the most observers, that a replay file may ask for.
NODES_MAX = 40


@dataclass(frozen=True)
class EngineSchedule(Schedule):
    """Inputs of a run of engines. `Schedule` supplies the JSON form; shrinking calls `with_parts` and `simpler`.

    `liars` are the numbers of Byzantine replicas; those in `twins` run twice, with second instances placed after the
    last replica. Three fields describe the healed world, in which progress is judged:

    - with `silent_end` the liars stop; otherwise their steps continue for as long as they last;
    - with `keeps_lying` all their lies and plans are in force again, and their unsolicited messages are repeated;
    - the members in `absent_end` stop, or do not restart.
    """

    protocol: str
    seed: int
    nodes: int
    duration: int  # virtual ms
    parameters: Mapping[str, Any] = field(default_factory=dict)
    liars: tuple[int, ...] = ()
    twins: tuple[int, ...] = ()
    observers: int = 0
    # Whether honest messages are encoded, decoded and verified, instead of being passed as objects.
    wire: bool = False
    silent_end: bool = False
    keeps_lying: bool = False
    absent_end: tuple[int, ...] = ()
    # The metadata gives the JSON codec the step classes by name.
    steps: tuple[Step, ...] = field(default=(), metadata={codec.FAMILY: STEPS})
    parts_field = "steps"  # the field whose items the inherited `with_one_simpler` replaces, one at a time

    @property
    def places(self) -> int:
        """Number of instances, including twins and observers."""
        return self.nodes + len(self.twins) + self.observers

    @property
    def lies(self) -> Mapping[int, str]:
        """A label for each Byzantine place, twins included. These are not the `Lie` steps."""
        twins = {self.nodes + number: f"twin of {replica_name(first)}" for number, first in enumerate(self.twins)}
        return dict.fromkeys(self.liars, "liar") | twins

    @property
    def faulty(self) -> frozenset[int]:
        """Members on which progress must not depend: liars, and those that are absent from the healed world."""
        return frozenset((*self.liars, *self.twins, *self.absent_end))

    @property
    def parts(self) -> Sequence[Any]:
        """The pieces that shrinking may leave out: the steps, then the entries of `twins`, which are ints."""
        return (*self.steps, *self.twins)

    def with_parts(self, kept: Sequence[Any]) -> EngineSchedule:
        """Return a copy with only these steps and twins.

        If a twin would move to another place, all twins are kept. `liars` does not change.
        """
        twins = tuple(part for part in kept if isinstance(part, int))
        if twins != self.twins[: len(twins)]:
            twins = self.twins
        steps = tuple(part for part in kept if not isinstance(part, int))
        return replace(self, steps=steps, twins=twins)

    def simpler(self) -> Iterator[EngineSchedule]:
        """Yield copies that are simpler in one way each, for shrinking to test whether they still fail."""
        if self.observers:
            yield replace(self, observers=0)
        if self.wire:
            yield replace(self, wire=False)
        idle_liars = [liar for liar in self.liars if liar not in self.twins and not self._misbehaves(liar)]
        for liar in idle_liars:
            yield replace(self, liars=tuple(other for other in self.liars if other != liar))
        if not self.silent_end and self.liars:
            yield replace(self, silent_end=True, keeps_lying=False)
        if self.keeps_lying:
            yield replace(self, keeps_lying=False)
        for kept in with_one_removed(self.absent_end):
            yield replace(self, absent_end=kept)
        # Four replicas are the fewest that tolerate a liar. Removing one would shift the places of twins and observers.
        if self.nodes > 4 and not self.twins and not self.observers and not self.absent_end:
            yield from self._with_nodes(self.nodes - 1)
        # End the faults just after the last step begins, or halve the time that follows it.
        last_step_at = max((step.at for step in self.steps), default=0)
        for duration in (last_step_at + 1, last_step_at + (self.duration - last_step_at) // 2):
            if 0 < duration < self.duration:
                yield replace(self, duration=duration)
        yield from self.with_one_simpler(simpler_steps)

    def _misbehaves(self, liar: int) -> bool:
        """Return whether a step needs this replica to be Byzantine: it lies, or restarts with a wiped disk."""
        return any(
            getattr(step, "place", None) == liar
            and (isinstance(step, Lie | Unsolicited | Plan) or getattr(step, "wipe", False))
            for step in self.steps
        )

    def _with_nodes(self, nodes: int) -> Iterator[EngineSchedule]:
        """Yield a copy with `nodes` replicas, one fewer, unless the last is a liar or a step names it individually."""
        removed = nodes  # the last replica's place
        if removed not in self.liars and not any(removed in _single_places(step) for step in self.steps):
            yield replace(self, nodes=nodes, steps=tuple(_without_place(step, removed) for step in self.steps))

    def name_of(self, place: int) -> str:
        replica_by_twin_place = dict(enumerate(self.twins, start=self.nodes))
        return replica_name(place, replica_by_twin_place.get(place))

    def describe(self) -> list[str]:
        lines = [
            f"{self.nodes} {self.protocol} engines for {self.duration} ms"
            + (f", liars {', '.join(f'r{n}' for n in self.liars)}" if self.liars else "")
            + (f" (twice running: {', '.join(f'r{n}' for n in self.twins)})" if self.twins else "")
            + (f", {self.observers} observers" if self.observers else ""),
            "parameters " + format_pairs(self.parameters, ", "),
        ]
        for step in sorted(self.steps, key=lambda step: step.at):
            values = codec.write(step, KIND_OF[type(step)])  # the step's JSON object, with its name as "kind"
            kind, at = values.pop("kind"), values.pop("at", 0)
            lines.append(f"{at:>7} ms  {kind:<9} {format_pairs(values)}")
        if self.keeps_lying:
            lines.append(f"{self.duration:>7} ms  the liars keep lying")
        if self.absent_end:
            lines.append(f"{self.duration:>7} ms  absent from now on: {', '.join(f'r{n}' for n in self.absent_end)}")
        return lines

    def check(self, path: str) -> None:
        """Raise ConfigError for a value out of range. `path` is the schedule's key in the JSON file, for messages."""
        if not 1 <= self.nodes <= NODES_MAX or not 0 <= self.observers <= NODES_MAX:
            raise ConfigError(f"{path}.nodes: {self.nodes}; accepted are 1 to {NODES_MAX}")
        for number in sorted(self.faulty):
            if not 0 <= number < self.nodes:
                key = "absent_end" if number in self.absent_end else "liars"
                raise ConfigError(f"{path}.{key}: there is no replica {number}; accepted are 0 to {self.nodes - 1}")
        if len(set(self.absent_end)) == self.nodes:
            raise ConfigError(f"{path}.absent_end: all {self.nodes} replicas are absent; at least one must stay")
        for number, step in enumerate(self.steps):
            named = [
                *_single_places(step),
                *(place for name in _PLACE_LIST_FIELDS for place in getattr(step, name, ())),
            ]
            if any(not isinstance(place, int) or not 0 <= place < self.places for place in named):
                raise ConfigError(f"{path}.steps.{number}: unknown replica; use numbers from 0 to {self.places - 1}")
            groups = getattr(step, "groups", None)  # of a partition: the side of each place
            if groups is not None and len(groups) < self.places:
                raise ConfigError(
                    f"{path}.steps.{number}.groups: too short; give a group for each of the {self.places} replicas"
                )


# Fields of steps that name one place, and those that name several. A step class has only some of them.
# List any new field that holds places here, or `check` and the removal of a replica will overlook it.
_PLACE_FIELDS = ("place", "sender", "receiver", "alone", "late")
_PLACE_LIST_FIELDS = ("to", "deaf", "fooled")


def _single_places(step: Step) -> list[int]:
    """Return the places that a step names individually."""
    return [getattr(step, name) for name in _PLACE_FIELDS if hasattr(step, name)]


def _without_place(step: Step, removed: int) -> Step:
    """Return the step without the last place, `removed`."""
    changes: dict[str, Any] = {
        name: tuple(place for place in getattr(step, name, ()) if place != removed) for name in _PLACE_LIST_FIELDS
    }
    changes["groups"] = getattr(step, "groups", ())[:removed]
    return replace(step, **{name: kept for name, kept in changes.items() if hasattr(step, name)})


def simpler_steps(step: Step) -> Iterator[Step]:
    """Yield smaller forms of one step."""
    # All steps but these have a duration, `lasting`.
    if not isinstance(step, Submit | MessageFault | RoundCut | PhaseCut | Unsolicited) and step.lasting > 1:
        yield replace(step, lasting=step.lasting // 2)
    # `deaf` are the places that lose messages, `fooled` those that get a lie; `low` and `high` bound a delay in ms.
    match step:
        case KindLoss(kinds=kinds, deaf=deaf) | PhaseCut(kinds=kinds, deaf=deaf):
            if len(kinds) > 1:
                for kind in kinds:
                    yield replace(step, kinds=tuple(other for other in kinds if other != kind))
            if len(deaf) > 1:
                for place in deaf:
                    yield replace(step, deaf=tuple(other for other in deaf if other != place))
        case Unsolicited(times=times) if times > 1:
            yield replace(step, times=1)
        case Lie(fooled=fooled) if len(fooled) > 1:
            for place in fooled:
                yield replace(step, fooled=tuple(other for other in fooled if other != place))
        case LinkFaults(loss=loss, duplicates=duplicates, low=low, high=high):
            if duplicates:
                yield replace(step, duplicates=0)
            if loss:
                yield replace(step, loss=loss // 2)
            if high > 10:  # shorter delays are not shrunk further
                yield replace(step, low=min(low, high // 2), high=high // 2)
        case Submit(to=to) if len(to) > 1:
            yield replace(step, to=to[: len(to) // 2])


@runtime_checkable
class Fitter(Protocol):
    """An adapter that adjusts drawn schedules to the limits of its protocol's guarantees."""

    def fit(self, schedule: EngineSchedule) -> EngineSchedule:
        """Return the schedule within those limits."""


@runtime_checkable
class Planner(Protocol):
    """An adapter with scripted schedules for faults that need several conditions at once. Unrelated to `Plan`."""

    def plan(self, schedule: EngineSchedule) -> EngineSchedule:
        """Return a scripted schedule for some seeds, and `schedule` (already fitted) for the others."""


def fitted(
    adapter: object, schedule: EngineSchedule, extend: Callable[[EngineSchedule], EngineSchedule]
) -> EngineSchedule:
    """Return the schedule to run in place of a randomly drawn one.

    The adapter first limits the schedule to what its protocol tolerates. It may then replace it by a scripted one,
    which is returned unchanged, since its steps stay within the protocol's guarantees only with its own parameters.
    Any other schedule may get unusual protocol parameters (`varied`), and then the caller's additions (`extend`).
    """
    limited = adapter.fit(schedule) if isinstance(adapter, Fitter) else schedule
    if isinstance(adapter, Planner) and (planned := adapter.plan(limited)) != limited:
        return planned
    parameters = varied(limited.protocol, limited.seed, limited.parameters, limited.nodes, limited.liars)
    return extend(replace(limited, parameters=parameters))


__all__ = ["EngineSchedule", "Fitter", "Planner", "fitted", "simpler_steps"]
