"""Schedules of the tactic `forks`. Rounds count from 1, also where the protocol takes them from the clock."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import TypeAlias

from raclette.lab.hunt import codec
from raclette.lab.hunt.tactic import Schedule, with_one_removed
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.sim.harness.adapter import find_adapter

NODES, ROUNDS_MAX = 4, 64
NO_LIAR = -1
# Values of `Delay.until` and `Restart.round` that are no round.
FOREVER, DECISION = 0, -1


def names(places: tuple[int, ...]) -> str:
    """List replicas by name."""
    return ", ".join(f"r{place}" for place in places)


@dataclass(frozen=True, slots=True)
class Delay:
    """One phase of a round, and all that carries its quorum, reaches the `places` only `ms` into the round `until`."""

    round: int
    phase: str
    places: tuple[int, ...]
    until: int = FOREVER
    ms: int = 0

    def __str__(self) -> str:
        when = {FOREVER: "", DECISION: " until the decision"}.get(self.until, f" until round {self.until}")
        return f"round {self.round}: {self.phase} does not reach {names(self.places)}{when}"


@dataclass(frozen=True, slots=True)
class Restart:
    """The `places` restart once they have sent this phase of a round, or at the decision and in each later round."""

    round: int
    phase: str
    places: tuple[int, ...]

    def __str__(self) -> str:
        when = (
            "from the decision on, in each round"
            if self.round == DECISION
            else f"round {self.round}, after {self.phase}"
        )
        return f"{when}: restart of {names(self.places)}"


@dataclass(frozen=True, slots=True)
class Propose:
    """If the liar leads the round, it sends the `places` a proposal, whose parent and proofs it draws from `choice`."""

    round: int
    choice: int
    places: tuple[int, ...]

    def __str__(self) -> str:
        return f"round {self.round}: if the liar leads, it proposes to {names(self.places)}"


Step: TypeAlias = Delay | Restart | Propose
STEPS: Mapping[str, type[Step]] = {"delay": Delay, "restart": Restart, "propose": Propose}


@dataclass(frozen=True)
class ForkSchedule(Schedule):
    """Inputs of a run, which heals after `rounds`.

    The *decision* is the first block that becomes final from the round `decides` on. Its replica is cut off, and no
    vote for its branch arrives any more; with `hides`, no quorum of such votes either. Later delays have no effect.
    """

    protocol: str
    seed: int
    rounds: int
    decides: int = 1
    liar: int = NO_LIAR
    hides: bool = False
    steps: tuple[Step, ...] = field(default=(), metadata={codec.FAMILY: STEPS})
    parts_field = "steps"

    @property
    def places(self) -> int:
        return NODES

    @property
    def lies(self) -> Mapping[int, str]:
        return {} if self.liar == NO_LIAR else {self.liar: "liar"}

    def simpler(self) -> Iterator["ForkSchedule"]:
        if self.lies:
            yield replace(self, liar=NO_LIAR)
        if self.hides:
            yield replace(self, hides=False)
        if self.decides > 1:
            yield replace(self, decides=self.decides - 1)
        if self.rounds > 1:
            yield replace(self, rounds=self.rounds - 1)
        yield from self.with_one_simpler(
            lambda step: (replace(step, places=fewer) for fewer in with_one_removed(step.places) if fewer)
        )

    def describe(self) -> list[str]:
        liar = f"; the liar r{self.liar} signs whatever an honest replica signs" if self.lies else ""
        return [
            f"{NODES} {self.protocol} engines for {self.rounds} rounds{liar}",
            f"the first replica that finalises a block from round {self.decides} on is cut off, and later votes "
            f"{'and quorums ' * self.hides}for that block are lost",
            *map(str, sorted(self.steps, key=lambda step: step.round)),
        ]

    def check(self, path: str) -> None:
        if not 1 <= self.rounds <= ROUNDS_MAX:
            raise ConfigError(f"{path}.rounds: {self.rounds}; accepted are 1 to {ROUNDS_MAX}")
        if not NO_LIAR <= self.liar < NODES:
            raise ConfigError(f"{path}.liar: {self.liar}; accepted are 0 to {NODES - 1}, and {NO_LIAR} for none")
        phases = find_adapter(self.protocol).phases
        for number, step in enumerate(self.steps):
            if not set(step.places) <= set(range(NODES)):
                raise ConfigError(f"{path}.steps.{number}: places are 0 to {NODES - 1}")
            if not isinstance(step, Propose) and step.round != DECISION and step.phase not in phases:
                known = accepted_are(step.phase, phases)
                raise ConfigError(f"{path}.steps.{number}.phase: {step.phase!r} is unknown; {known}")
