"""Schedules of the tactic `forks`: the faults (*steps*) of a simulated run that tries to make a BFT protocol fork.

The idea is to let one replica finalise a block (the *decision*), cut it off, and see whether the others can be led to
finalise a conflicting one. This module only describes and validates such runs. A schedule is drawn from a seed or read
from JSON. Rounds count from 1, also where the protocol takes them from the clock.

- A *place* is a replica's index, and its *seats* (`weights`) are its voting weight.
- A *word* is a signed message of a round; other messages may carry it as proof.
- A *phase* is a kind of message, such as "prevote".
- The *liar* is the Byzantine replica. By default it supports every side: for each honest word except proposals, it
  signs the same content with its own key and sends this *copy*. `Propose`, `Say` and `Silence` change what it sends.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from raclette.lab.hunt import codec
from raclette.lab.hunt.engines.run_schedule import replica_id
from raclette.lab.hunt.tactic import Schedule, with_one_removed
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.protocols import find_protocol
from raclette.protocols.committee import Committee
from raclette.protocols.kit import Parameters, Word
from raclette.protocols.kit.words import encoded_field_names
from raclette.protocols.parameters import parse_parameters
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.fallback_adapter import profile_of
from raclette.sim.harness.replica import replica_name

NODES, NODES_MAX, ROUNDS_MAX = 4, 16, 64
NO_LIAR = -1
# Values of `Delay.until` and `Restart.round` that are no round.
FOREVER, DECISION = 0, -1


def format_replicas(places: tuple[int, ...]) -> str:
    """List replicas by name."""
    return ", ".join(f"r{place}" for place in places)


def parameters_of(protocol: str, nodes: int, weights: Sequence[int]) -> dict[str, Any]:
    """Return the protocol's parameters for so many replicas, with these seats or one each."""
    parameters = find_adapter(protocol).parameters({}, [replica_id(number) for number in range(nodes)])
    return parameters | ({"weights": list(weights)} if weights else {})


def committee_of(protocol: str, nodes: int, weights: Sequence[int]) -> Committee:
    """Return the committee of these replicas. Raises ConfigError if the protocol refuses it."""
    model = find_protocol(protocol).parameters
    if not issubclass(model, Parameters):
        raise ConfigError(
            f"{protocol} is not built on the kit; the tactic `forks` works only with kit protocols (those written "
            "with Raclette's library for voting protocols), so choose another tactic"
        )
    return parse_parameters(model, parameters_of(protocol, nodes, weights)).committee(chain_id=0)


@dataclass(frozen=True, slots=True)
class Delay:
    """A delay of one phase of a round, and of all messages that carry its words, on the way to the `places`.

    They arrive `ms` milliseconds into the round `until`, which may also be DECISION or FOREVER. Empty `senders` means
    all senders. If one of the places sets a timer named `timer` in the round, the delay ends just after it is due.
    For example, `Delay(2, "prevote", (0,), until=3)` keeps the prevotes of round 2 from replica 0 until round 3.
    """

    round: int
    phase: str
    places: tuple[int, ...]
    until: int = FOREVER
    ms: int = 0
    senders: tuple[int, ...] = ()
    timer: str = ""

    def __str__(self) -> str:
        when = {FOREVER: "", DECISION: " until the decision"}.get(self.until, f" until round {self.until}")
        when = f" until just after the timer {self.timer}" if self.timer else when
        whose = f" from {format_replicas(self.senders)}" if self.senders else ""
        return f"round {self.round}: {self.phase}{whose} does not reach {format_replicas(self.places)}{when}"


@dataclass(frozen=True, slots=True)
class Restart:
    """A restart of the `places` once they have sent this phase of a round.

    If `round` is DECISION, they restart at the decision and in each later round instead.
    """

    round: int
    phase: str
    places: tuple[int, ...]

    def __str__(self) -> str:
        when = (
            "from the decision on, in each round"
            if self.round == DECISION
            else f"round {self.round}, after {self.phase}"
        )
        return f"{when}: restart of {format_replicas(self.places)}"


@dataclass(frozen=True, slots=True)
class Propose:
    """The liar sends the `places` a proposal if it leads the round, and in any case messages of the phases in `also`.

    It draws their fields from the seed `choice` during the run; the report of a failure has the resulting `Say` steps
    instead. Messages of the phase named by `false` get one false value, drawn from the seed `falsehood`.
    """

    round: int
    choice: int
    places: tuple[int, ...]
    also: tuple[str, ...] = ()
    false: str = ""
    falsehood: int = 0

    def __str__(self) -> str:
        also = f"; it sends them {', '.join(self.also)} in any case" if self.also else ""
        also += f"; each {self.false} has a false value" if self.false else ""
        return f"round {self.round}: if the liar leads, it proposes to {format_replicas(self.places)}{also}"


@dataclass(frozen=True, slots=True)
class Say:
    """Early in the round, the liar sends the `places` a message with these fields, and no copies of that phase."""

    round: int
    phase: str
    places: tuple[int, ...]
    fields: Mapping[str, Any] = field(default_factory=dict)

    def __str__(self) -> str:
        return (
            f"round {self.round}: the liar sends {format_replicas(self.places)} "
            f"a {self.phase} {json.dumps(self.fields)}"
        )


@dataclass(frozen=True, slots=True)
class Silence:
    """The liar sends the `places` no copies for `rounds` rounds from `round` on: of one `phase`, or if empty of any."""

    round: int
    places: tuple[int, ...]
    phase: str = ""
    rounds: int = 1

    def covers(self, round: int, phase: str, place: int) -> bool:
        """Return whether the step withholds this copy from this replica."""
        return self.round <= round < self.round + self.rounds and self.phase in ("", phase) and place in self.places

    def __str__(self) -> str:
        when = f"round {self.round}" if self.rounds == 1 else f"rounds {self.round} to {self.round + self.rounds - 1}"
        return f"{when}: the liar sends {format_replicas(self.places)} no copy of any {self.phase or 'message'}"


Step = Delay | Restart | Propose | Say | Silence
STEPS: Mapping[str, type[Step]] = {
    "delay": Delay,
    "restart": Restart,
    "propose": Propose,
    "say": Say,
    "silence": Silence,
}


def phases_of(step: Step) -> tuple[str, ...]:
    """Return the phases that a step names; of a `Propose`, only those in `also`."""
    if isinstance(step, Silence) and not step.phase:
        return ()
    return step.also if isinstance(step, Propose) else (step.phase,)


@dataclass(frozen=True)
class ForkSchedule(Schedule):
    """Inputs of a run, whose faults end (the network *heals*) after `rounds`.

    The *decision* is the first block that becomes final from the round `decides` on. Its replica is cut off, and no
    vote for its branch arrives any more; with `hides`, no message that reports such votes either. Delays of later
    rounds have no effect, unless they name senders. A `brief` run saves time: if it was long, it does not check
    progress after healing.

    The base class reads JSON, and then calls `check` with the `path` to name in errors. A failing schedule is shrunk by
    dropping steps and by trying the variants from `simpler`.
    """

    protocol: str
    seed: int
    rounds: int
    decides: int = 1
    liar: int = NO_LIAR  # its place
    hides: bool = False
    # The metadata gives the JSON codec the step classes by name.
    steps: tuple[Step, ...] = field(default=(), metadata={codec.FAMILY: STEPS})
    nodes: int = NODES
    weights: tuple[int, ...] = ()  # seats by place; empty for one each
    # Free text that heads the description.
    about: str = ""
    brief: bool = False
    parts_field = "steps"  # tells the base class which field's items shrinking may drop

    @property
    def places(self) -> int:
        return self.nodes  # a count, unlike the `places` of a step

    @property
    def lies(self) -> Mapping[int, str]:
        return {} if self.liar == NO_LIAR else {self.liar: "liar"}

    def simpler(self) -> Iterator[ForkSchedule]:
        if self.lies:
            faults = tuple(step for step in self.steps if isinstance(step, Delay | Restart))
            yield replace(self, liar=NO_LIAR, steps=faults)
        if self.hides:
            yield replace(self, hides=False)
        if self.decides > 1:
            yield replace(self, decides=self.decides - 1)
        if self.rounds > 1:
            yield replace(self, rounds=self.rounds - 1)
        # Remove one place from one step, but never its last.
        yield from self.with_one_simpler(
            lambda step: (replace(step, places=fewer) for fewer in with_one_removed(step.places) if fewer)
        )

    def name_of(self, place: int) -> str:
        return replica_name(place)

    def describe(self) -> list[str]:
        liar = f"; the liar r{self.liar} signs whatever an honest replica signs" if self.lies else ""
        seats = f" with {', '.join(map(str, self.weights))} seats" if self.weights else ""
        return [
            *([self.about] if self.about else []),
            f"{self.nodes} {self.protocol} engines{seats} for {self.rounds} rounds{liar}",
            f"the first replica that finalises a block from round {self.decides} on is cut off, and later votes "
            f"{'and quorums ' * self.hides}for that block are lost",
            *map(str, sorted(self.steps, key=lambda step: step.round)),
        ]

    def check(self, path: str) -> None:
        if not 1 <= self.rounds <= ROUNDS_MAX:
            raise ConfigError(f"{path}.rounds: {self.rounds}; accepted are 1 to {ROUNDS_MAX}")
        if not 2 <= self.nodes <= NODES_MAX:
            raise ConfigError(f"{path}.nodes: {self.nodes}; accepted are 2 to {NODES_MAX}")
        if not NO_LIAR <= self.liar < self.nodes:
            raise ConfigError(
                f"{path}.liar: {self.liar}; accepted are 0 to {self.nodes - 1}, and {NO_LIAR} for none (the key gives "
                "the number of the Byzantine replica)"
            )
        committee_of(self.protocol, self.nodes, self.weights)  # raises ConfigError for an invalid committee
        for number, step in enumerate(self.steps):
            self._check_step(step, f"{path}.steps.{number}")

    def _check_step(self, step: Step, path: str) -> None:
        messages = profile_of(find_protocol(self.protocol)).messages  # message classes by phase
        if not {*step.places, *(step.senders if isinstance(step, Delay) else ())} <= set(range(self.nodes)):
            raise ConfigError(
                f"{path}: the step names an unknown replica; use replica numbers from 0 to {self.nodes - 1}"
            )
        if isinstance(step, Restart) and step.round == DECISION:
            return  # such a restart ignores its phase
        # The liar can send any of the declared `messages`. Other steps must name a kind that is a step of a round.
        phases = list(messages) if isinstance(step, Propose | Say) else [*find_adapter(self.protocol).phases]
        for phase in phases_of(step):
            if phase not in phases:
                raise ConfigError(f"{path}.phase: {phase!r} is unknown; {accepted_are(phase, phases)}")
        if isinstance(step, Silence):
            if not self.lies:
                raise ConfigError(
                    f"{path}: only a liar (a Byzantine replica) can be silenced, and this schedule has no liar; set "
                    "the key `liar` to a replica's number"
                )
            for key, value in (("round", step.round), ("rounds", step.rounds)):
                if value < 1:
                    raise ConfigError(f"{path}.{key}: {value}; accepted are 1 and more")
            if not set(step.places) - {self.liar}:
                raise ConfigError(
                    f"{path}.places: {list(step.places)} names no honest replica; list the replicas that get no copies "
                    "of messages from the liar (the Byzantine replica)"
                )
        if isinstance(step, Say):
            if not self.lies:
                raise ConfigError(
                    f"{path}: this step sends a message from the liar (the Byzantine replica), but the schedule has no "
                    "liar; set the key `liar` to a replica's number"
                )
            # A `Say` must give exactly the message's fields, except that a word's round defaults to that of the step.
            optional = {"round"} if issubclass(messages[step.phase], Word) else set()
            fields = [name for name in encoded_field_names(messages[step.phase]) if name not in optional]
            if set(step.fields) - optional != set(fields):
                given, accepted = (", ".join(keys) or "none" for keys in (step.fields, fields))
                raise ConfigError(
                    f"{path}.fields: the step gives the fields {given}, but a {step.phase} needs {accepted}"
                )
