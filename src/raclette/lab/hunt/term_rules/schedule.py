"""Schedules of the tactic `term-rules`, and their execution.

A *schedule* is the data that determines one randomised test of the hunt. Here it is a list of *trials*, each of which
compares a single engine with the rules for validator changes (spec/terms.md). A *term* is the period of one validator
set. The hunt shrinks a failing schedule by dropping trials (`parts_field`) and by `simpler`.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.lab.hunt.tactic import Schedule, Sink
from raclette.lab.hunt.term_rules.approvals import ApprovalTrial
from raclette.lab.hunt.term_rules.borders import BorderTrial
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random, mix64
from raclette.primitives.spelling import accepted_are
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.checker import Violation

_STREAM = 1 << 32  # the first of this tactic's random sequences of a seed
TRIALS: Mapping[str, type[ApprovalTrial | BorderTrial]] = {"approvals": ApprovalTrial, "borders": BorderTrial}


@dataclass(frozen=True, slots=True)
class Trial:
    """One of `TRIALS` with a new node. `stream` selects its random numbers.

    `steps` counts inputs in the trial "approvals", and terms in the trial "borders".
    """

    name: str
    stream: int
    steps: int


@dataclass(frozen=True)
class RuleSchedule(Schedule):
    """Trials that do not depend on each other."""

    protocol: str
    seed: int
    trials: tuple[Trial, ...] = ()
    parts_field = "trials"

    def simpler(self) -> Iterator[RuleSchedule]:
        return self.with_one_simpler(lambda trial: [replace(trial, steps=trial.steps - 1)] if trial.steps > 1 else [])

    def describe(self) -> list[str]:
        return [f"trial {trial.name}: {trial.steps} steps of stream {trial.stream}" for trial in self.trials]

    def check(self, path: str) -> None:
        for number, trial in enumerate(self.trials):
            if trial.name not in TRIALS:
                raise ConfigError(f"{path}.trials.{number}.name: {trial.name!r}; {accepted_are(trial.name, TRIALS)}")


def draw_rules(protocol: str, seed: int) -> RuleSchedule:
    """Return the schedule of this seed."""
    plan = [("approvals", 40)] * 3 + [("borders", 3)] * 2  # (name, steps)
    return RuleSchedule(protocol, seed, tuple(Trial(name, stream, steps) for stream, (name, steps) in enumerate(plan)))


def play_rules(schedule: RuleSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run the trials until one fails. Exceptions other than Violation propagate."""
    adapter, tally, digest = find_adapter(schedule.protocol), Counter[str](), mix64(schedule.seed)
    for name, stream, steps in ((trial.name, trial.stream, trial.steps) for trial in schedule.trials):
        trial = TRIALS[name](adapter, Random(schedule.seed, _STREAM + stream))
        try:
            trial.run(steps)
        except Violation as violation:
            return Outcome(schedule.seed, tactic, (Breach(violation.checker, violation.detail),), dict(tally))
        tally.update({f"trial:{name}": 1, "events": trial.bench.events})
        # The digest is a fingerprint, by which repetitions of a run can be compared.
        digest = mix64(digest ^ (trial.bench.now + trial.bench.events))
    return Outcome(schedule.seed, tactic, (), dict(tally), f"{digest:016x}")
