"""Main loop of the hunt: run seeds in parallel up to a limit, then shrink and save the failing ones.

The hunt is randomised fault testing of a protocol. Each seed selects a *tactic* (a kind of test), which generates a
*schedule* (the nodes, load and faults of one run) and runs it deterministically. `hunt` has two stages:

1. Workers run seeds. Each `Outcome` lists the run's *breaches*: violated invariants, named after their *checker*.
   `EXCEPTION`, `TIMEOUT` and `DIED` stand in for a checker if the run raised, hung or killed its worker.
2. The lowest failing seeds become `Finding`s. This process *shrinks* a few of them: it reruns ever smaller schedules,
   and keeps those that fail in the same way.

A *mutant* is a planted bug that the hunt should catch, and a *ledger* the application on the chain. The tactics in
`NARRATED` also return a *story*, a round-by-round summary of the run.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import count
from pathlib import Path
from typing import Any

from raclette.lab.hunt.coverage import Coverage
from raclette.lab.hunt.finding import REPLAY, Replay, write_finding
from raclette.lab.hunt.invariant_names import check_invariants, invariant_names
from raclette.lab.hunt.ledger_seeds import SEEDS_PER_LEDGER, first_seed_of, ledger_of_seed
from raclette.lab.hunt.omitted import without_options
from raclette.lab.hunt.outcome import DIED, NARRATED, SIMPLEST_FIRST, TIMEOUT, Breach, Outcome
from raclette.lab.hunt.pool import run_seeds
from raclette.lab.hunt.shrink import Shrinker, drop_unplayed
from raclette.lab.hunt.tactic import Schedule
from raclette.lab.hunt.tactics import TACTICS, check_tactics
from raclette.lab.hunt.trial import draw_schedule, run_schedule
from raclette.lab.mutants import find_mutant
from raclette.primitives.errors import ConfigError
from raclette.protocols import find_protocol
from raclette.system.shell import quote
from raclette.system.usage import usable_cores

# Number of different checkers whose simplest failing seed is shrunk and written to files.
FINDINGS_MAX = 3
SHRINK_SECONDS = 30.0  # default wall-clock limit for shrinking one finding
# Failing seeds that a report lists one by one.
LISTED_MAX = 100
SAME_REFUSALS_MAX = 10


@dataclass(frozen=True)
class HuntConfig:
    """Settings of a hunt.

    It runs `seeds` seeds from `first`, or for `seconds` of wall-clock time, whichever ends first (0: no such limit).
    With a `mutant` it ends at the first failing seed. If `dissect` is set, findings are shrunk and written to `out`
    (default: hunt-PROTOCOL-SEED). `tactics` restricts the tactics (empty: all); `without` names omitted invariants.
    With a `ledger`, or a mutant that names one, `first` counts from the beginning of that ledger's seeds.
    """

    protocol: str
    seeds: int = 0
    seconds: float = 0.0
    first: int = 0
    mutant: str = ""
    jobs: int = 0  # worker processes; 0 means one per core
    out: Path | None = None
    dissect: bool = True
    shrink_seconds: float = SHRINK_SECONDS
    tactics: tuple[str, ...] = ()
    without: tuple[str, ...] = ()
    ledger: str = ""

    def with_ledger_seeds(self) -> HuntConfig:
        """Return the settings with `first` among the seeds of their ledger, if they have one. Raises ConfigError.

        Each built-in ledger has a range of seeds whose runs all use it (`ledger_seeds`).
        """
        ledger = self.ledger or (self.mutant and find_mutant(self.protocol, self.mutant).ledger)
        return replace(self, first=first_seed_of(ledger) + self.first % SEEDS_PER_LEDGER) if ledger else self

    def folder(self, seed: int, number: int) -> Path:
        """Return the folder of the `number`-th finding (from 0)."""
        if self.out is None:
            return Path(f"hunt-{self.protocol}-{seed}")
        return self.out.with_name(f"{self.out.name}-{number + 1}") if number else self.out

    def validate(self) -> None:
        """Raise ConfigError for an invalid setting."""
        find_protocol(self.protocol)
        if self.mutant:
            find_mutant(self.protocol, self.mutant)
        check_tactics(self.protocol, self.tactics)
        if self.without:  # listing the names imports every protocol
            check_invariants(self.without, invariant_names(self.protocol))
        if self.seeds < 0 or self.seconds < 0 or not (self.seeds or self.seconds):
            raise ConfigError(
                "seeds, minutes: at least one of these limits must be above 0, and neither may be negative"
            )
        if self.first < 0:
            raise ConfigError(f"first: {self.first} is negative; the first seed must be 0 or more")
        if self.jobs < 0:
            raise ConfigError(f"jobs: {self.jobs} is negative; give a number of processes, or 0 for one per core")


@dataclass
class Finding:
    """A failing seed and its first `breach`.

    `folder` holds its files if it was shrunk, `shrunk` describes the shrunk schedule, and `unwritten` is the error that
    prevented writing the folder.
    """

    seed: int
    tactic: str
    breach: Breach
    # The command line that repeats the seed's run.
    replay: str
    folder: str = ""
    unwritten: str = ""
    shrunk: list[str] = field(default_factory=list)
    # The number of runs that shrinking took.
    tries: int = 0
    # A round-by-round summary of the shrunk run, if its tactic provides one.
    story: tuple[str, ...] = ()
    shrink_timed_out: bool = False
    # The same breach in the shrunk run, whose nodes and heights may differ.
    shrunk_breach: Breach | None = None
    explanation: tuple[str, ...] = ()  # of the shrunk run: see `Outcome`

    def to_json(self) -> dict[str, Any]:
        return {
            "seed": self.seed,
            "tactic": self.tactic,
            "invariant": self.breach.checker,
            "breach": self.breach.to_json(),
            "replay": self.replay,
            "folder": self.folder,
            "shrunk": self.shrunk,
            "shrink_tries": self.tries,
            "shrink_timed_out": self.shrink_timed_out,
            "story": list(self.story),
            "explanation": list(self.explanation),
        }


@dataclass
class HuntReport:
    """Result of a hunt. `seconds` excludes shrinking."""

    config: HuntConfig
    coverage: Coverage  # counts the seeds, and the events that their runs produced
    findings: list[Finding]  # the lowest `LISTED_MAX` failing seeds, ascending
    failures: int  # the number of all failing seeds
    seconds: float
    interrupted: bool = False

    @property
    def caught(self) -> bool:
        """Whether any seed failed."""
        return self.failures > 0

    def to_json(self) -> dict[str, Any]:
        """Return the report as JSON; `invariant`, `seed` and `replay` belong to the lowest failing seed."""
        first = self.findings[0] if self.findings else None
        tried = self.coverage.seeds
        if self.config.mutant and first is not None:
            tried = first.seed - self.config.first + 1  # omits later seeds that happened to run in parallel
        return {
            "protocol": self.config.protocol,
            "mutant": self.config.mutant or None,
            "tactics": list(self.config.tactics),
            "without": list(self.config.without),
            "caught": self.caught,
            "invariant": first.breach.checker if first else None,
            "seed": first.seed if first else None,
            "replay": first.replay if first else None,
            "seeds_tried": tried,
            "seconds": round(self.seconds, 2),
            "seeds_per_s": round(self.coverage.seeds / max(self.seconds, 1e-9), 2),
            "failures": self.failures,
            "interrupted": self.interrupted,
            "weak": self.coverage.missing,  # required events that no run produced
            "coverage": self.coverage.to_json(),
            "findings": [finding.to_json() for finding in self.findings],
        }


def replay_command(
    protocol: str, seed: int, mutant: str = "", *, tactics: Sequence[str] = (), without: Sequence[str] = ()
) -> str:
    """Return the command that runs this seed again."""
    options = (f" --mutant {mutant}" if mutant else "") + "".join(f" --tactic {name}" for name in tactics)
    return f"raclette hunt {protocol} --replay {seed}{options}{without_options(without)}"


def hunt(config: HuntConfig, progress: Callable[[Outcome, Coverage], None] | None = None) -> HuntReport:
    """Run a hunt, calling `progress` after each seed. Raises ConfigError."""
    config.validate()
    config = config.with_ledger_seeds()
    jobs = config.jobs or usable_cores()
    # A hunt that is restricted to some tactics or one ledger is not required to produce every event.
    coverage = Coverage(config.protocol, has_all_tactics=not (config.tactics or ledger_of_seed(config.first)))
    failures: list[Outcome] = []
    started = time.monotonic()
    interrupted = False
    try:
        for outcome in _outcomes(config, jobs, started, failures):
            coverage.add(outcome)
            if outcome.failed:
                failures.append(outcome)
            if progress is not None:
                progress(outcome, coverage)
    except KeyboardInterrupt:
        interrupted = True  # the findings so far are still reported
    seconds = time.monotonic() - started
    failures.sort(key=lambda outcome: outcome.seed)
    findings = [_finding_of(config, outcome) for outcome in failures[:LISTED_MAX]]
    try:
        if config.dissect and not interrupted:
            _shrink_and_save_findings(config, findings)
    except KeyboardInterrupt:
        interrupted = True  # the remaining findings are reported without shrinking
    return HuntReport(config, coverage, findings, len(failures), seconds, interrupted)


def _outcomes(config: HuntConfig, jobs: int, started: float, failures: list[Outcome]) -> Iterator[Outcome]:
    """Yield outcomes. With a mutant, seeds below the first failure still finish, so the result is reproducible."""

    def seeds() -> Iterator[int]:
        for seed in count(config.first):
            is_past_last = config.seeds and seed >= config.first + config.seeds
            is_out_of_time = config.seconds and time.monotonic() - started >= config.seconds
            # The caller appends to `failures` while this generator runs.
            if is_past_last or is_out_of_time or (config.mutant and failures) or _cannot_start(failures):
                return
            yield seed

    return run_seeds(config.protocol, config.mutant, seeds(), jobs, tactics=config.tactics, without=config.without)


def _cannot_start(failures: Sequence[Outcome]) -> bool:
    """Return whether the last failures are all the same ConfigError, which more seeds would only repeat."""
    details = [outcome.breaches[0].detail for outcome in failures[-SAME_REFUSALS_MAX:]]
    return len(details) == SAME_REFUSALS_MAX and len(set(details)) == 1 and details[0].startswith(ConfigError.__name__)


def _finding_of(config: HuntConfig, outcome: Outcome) -> Finding:
    command = replay_command(
        config.protocol, outcome.seed, config.mutant, tactics=config.tactics, without=config.without
    )
    return Finding(outcome.seed, outcome.tactic, outcome.breaches[0], command)


def simplicity(finding: Finding) -> tuple[int, int]:
    """Return the sort key that puts runs of bare engines before those of whole nodes, and then low seeds first."""
    is_listed = finding.tactic in SIMPLEST_FIRST
    return SIMPLEST_FIRST.index(finding.tactic) if is_listed else len(SIMPLEST_FIRST), finding.seed


def _shrink_and_save_findings(config: HuntConfig, findings: list[Finding]) -> None:
    """Shrink and write the simplest finding of up to `FINDINGS_MAX` checkers."""
    checkers: list[str] = []
    for finding in sorted(findings, key=simplicity):
        checker = finding.breach.checker
        if checker not in checkers and len(checkers) < FINDINGS_MAX:
            checkers.append(checker)
            if checker not in (TIMEOUT, DIED):  # a run that hung or killed its worker process is not repeated here
                shrink_and_save(finding, config.folder(finding.seed, len(checkers) - 1), config)


def shrink_and_save(finding: Finding, folder: Path, config: HuntConfig) -> None:
    """Shrink a finding's schedule within the time limit, write its replay, transcript and diagram, and update it."""
    tactic = TACTICS[finding.tactic]
    schedule = draw_schedule(tactic, config.protocol, finding.seed, config.mutant, config.without)  # the failing one
    checker = finding.breach.checker

    def run(candidate: Schedule) -> Outcome:
        return run_schedule(tactic, candidate, config.mutant, without=config.without)

    def same_breach(candidate: Schedule) -> Breach | None:
        # `where` is an exception's line in the user's own code, else empty. Another line means another bug.
        same = (
            other
            for other in run(candidate).breaches
            if (other.checker, other.where) == (checker, finding.breach.where)
        )
        return next(same, None)

    def fails(candidate: Schedule) -> bool:
        return same_breach(candidate) is not None

    deadline = time.monotonic() + config.shrink_seconds
    shrinker = Shrinker(fails, lambda: time.monotonic() < deadline)  # both passes share the deadline
    shrunk = shrinker.shrink(schedule)
    # Where the tactic can, replace the choices made during the run by explicit steps, and shrink those too.
    if tactic.spell_out is not None and fails(explicit := tactic.spell_out(shrunk.schedule)):
        shrunk = shrinker.shrink(explicit)
    finding.shrink_timed_out = not shrunk.finished
    if finding.shrink_timed_out and tactic.name in NARRATED:
        # Shrinking did not finish, so at least remove the steps that did not take effect.
        shrunk.schedule = drop_unplayed(shrunk.schedule, run(shrunk.schedule).played, fails)
    finding.tries, finding.shrunk = shrunk.tries, shrunk.schedule.describe()
    finding.shrunk_breach = same_breach(shrunk.schedule)
    heading = [
        f"{config.protocol}, seed {finding.seed}: {finding.shrunk_breach or finding.breach}",
        f"as drawn:  {finding.replay}",
        f"shrunk:    raclette hunt {config.protocol} --replay {quote(str(folder / REPLAY))}",
        f"in {shrunk.tries} runs" + ("" if shrunk.finished else ", until shrinking reached its time limit"),
    ]
    replay = Replay(tactic, shrunk.schedule, config.mutant, (checker,), config.without, config.tactics)
    try:
        written = write_finding(folder, replay, heading)
    except OSError as error:
        finding.unwritten = f"{folder}: {error.strerror or error}"
    else:
        finding.folder, finding.story, finding.explanation = str(folder), written.story, written.explanation
