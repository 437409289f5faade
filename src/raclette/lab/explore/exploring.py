"""Driver of an exploration: deepens the search within its limits, replays findings, and saves them like the hunt.

An *exploration* model-checks a protocol on a small network. There are too many schedules to try all, so it begins
with the fault-free one (*level* 0). Level n has those with n *deviations*: a delay counts as one, and a fault as two.

1. `_deepen` lets a `Search` explore one level after another in this process.
2. A large level goes to `_try_parts` first, which splits it into one *part* for each *place* (replica's index) at which
   the last deviation happens. Parts run in parallel, but return only hashes of their states. So if a further level
   is wanted, this process then explores the same level again, to get the states themselves.
3. A violation that the search reports (`Finding`) counts only if it recurs when its schedule (`Plan`) is replayed. The
   replay, through `TACTICS[TACTIC]`, and the saved files are those of the *hunt*, Raclette's randomised fault testing.

A *mutant* is a known bug that is patched into the protocol (`planted`) to test whether the search catches it.
"""

import time
from collections.abc import Callable, Iterable
from contextlib import closing
from copy import copy
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from raclette.lab.explore.plan import TACTIC, Plan, make_plan
from raclette.lab.explore.search import FOUND_MAX, Finding, Part, Search, calm_rounds_limit
from raclette.lab.explore.single_replica import ReplicaHost
from raclette.lab.explore.transitions import Machine
from raclette.lab.hunt.finding import REPLAY, Replay, write_finding
from raclette.lab.hunt.invariant_names import OF_ENGINES, check_invariants
from raclette.lab.hunt.omitted import without_options
from raclette.lab.hunt.outcome import DIED, Breach, Outcome
from raclette.lab.hunt.tactics import TACTICS
from raclette.lab.hunt.trial import planted, run_schedule
from raclette.lab.mutants import find_mutant
from raclette.lab.workers import Died, each
from raclette.primitives.errors import ConfigError
from raclette.protocols import declaration_of, find_protocol
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.checker import omitting
from raclette.sim.measured_code import measured_code
from raclette.system.shell import quote
from raclette.system.usage import peak_memory, physical_memory, usable_cores

# The size of the networks whose schedules are explored.
NODES = 4
# Share of the physical memory that an exploration may use.
MEMORY_SHARE = 0.5
DEVIATIONS_MAX = 20
# If a level has at least this many states (`Search.width`), the next level is split into parts.
WIDE = 200


@dataclass(frozen=True)
class ExploreConfig:
    """Settings of an exploration; 0 means no limit for `deviations` and `seconds`, and all cores for `jobs`.

    Findings are written to `out` (default: explore-PROTOCOL) if `keep` is set. `without` names invariants to skip.
    """

    protocol: str
    deviations: int = 0
    seconds: float = 0.0
    mutant: str = ""
    jobs: int = 0
    out: Path | None = None
    keep: bool = True
    without: tuple[str, ...] = ()

    def validate(self) -> None:
        """Check the settings. Raises ConfigError."""
        find_protocol(self.protocol)
        if self.mutant:
            find_mutant(self.protocol, self.mutant)
        check_invariants(self.without, OF_ENGINES)  # the names must be known
        if not 0 <= self.deviations <= DEVIATIONS_MAX:
            raise ConfigError(f"deviations: {self.deviations}; accepted are 0 to {DEVIATIONS_MAX}")
        if self.jobs < 0:
            raise ConfigError(f"jobs: {self.jobs} is negative; give the number of processes, or 0 for one per core")


@dataclass
class ExploreReport:
    """Result of an exploration. `states[n]` counts the states within n deviations, for each completed level.

    `ended` is why the next level stopped ("time", "memory", "worker-died", "interrupted" or ""); `seen` includes
    the states of that unfinished level.
    """

    config: ExploreConfig
    states: list[int] = field(default_factory=list)
    seen: int = 0
    seconds: float = 0.0
    ended: str = ""
    breach: Breach | None = None  # the confirmed violation
    plan: Plan | None = None  # the schedule that shows it
    folder: str = ""  # where the finding was saved
    unwritten: str = ""  # the error, if saving failed
    # Violations that did not recur when their schedule was replayed.
    unconfirmed: list[str] = field(default_factory=list)

    @property
    def caught(self) -> bool:
        """Whether a violation was found."""
        return self.breach is not None

    @property
    def inconclusive(self) -> str:
        """Why the lack of a finding is not a pass; empty if it is one, or if a violation was found."""
        completed_level = len(self.states) - 1  # -1 if not even the fault-free run is complete
        target_level = self.config.deviations or 1  # an exploration without a target must complete level 1
        if self.caught:
            return ""
        if self.unconfirmed:
            return (
                "violations did not recur in their replay; the engine may keep state in class attributes or globals, "
                "or use clocks or randomness"
            )
        if self.ended == DIED:
            return "a worker process died, perhaps out of memory; try fewer --jobs"
        if completed_level < target_level:
            advice = "; allow more time with --minutes" if self.ended == "time" else ""
            return f"the schedules with {max(completed_level, 0) + 1} deviations were not all tried{advice}"
        return ""

    def to_json(self) -> dict[str, Any]:
        """Return the report as JSON."""
        return {
            "protocol": self.config.protocol,
            "mutant": self.config.mutant or None,
            "without": list(self.config.without),
            "caught": self.caught,
            "invariant": self.breach.checker if self.breach else None,
            "breach": self.breach.to_json() if self.breach else None,
            "deviations": len(self.states) - 1,
            "states": self.states,
            "states_seen": self.seen,
            "seconds": round(self.seconds, 2),
            "ended_by": self.ended or None,
            "schedule": self.plan.to_json() if self.plan else None,
            "folder": self.folder,
            "unconfirmed": self.unconfirmed,
            "inconclusive": self.inconclusive or None,
        }


class Limits:
    """Time and memory limits. `ended` becomes `ExploreReport.ended`; `reached` and the driver both set it."""

    def __init__(self, seconds: float, jobs: int) -> None:
        self.deadline = time.monotonic() + seconds if seconds else 0.0  # 0.0 means none
        self.memory_bytes = int(MEMORY_SHARE * physical_memory() / jobs)  # bytes for each process
        self.ended = ""

    def for_part(self, place: int, jobs: int) -> Limits:
        """Return limits with one part's share of the remaining time, when `jobs` parts run at once."""
        limits = copy(self)
        if self.deadline:
            parts_left = NODES - place  # including this one, since parts start in the order of places
            batches_left = (parts_left + jobs - 1) // jobs
            limits.deadline = time.monotonic() + max(0.0, self.deadline - time.monotonic()) / batches_left
        return limits

    def reached(self) -> bool:
        """Record in `ended` a limit that is reached now; return whether there is any reason to stop."""
        if self.deadline and time.monotonic() >= self.deadline:
            self.ended = "time"
        elif peak_memory() >= self.memory_bytes:
            self.ended = "memory"
        return bool(self.ended)


def explore(config: ExploreConfig, progress: Callable[[Search], None] | None = None) -> ExploreReport:
    """Run an exploration, calling `progress` periodically. Raises ConfigError."""
    config.validate()
    report = ExploreReport(config)
    # `measured_code` identifies the protocol's code. `processes` returns the wanted number of processes, or 1 if
    # workers could not run the same code as this process.
    jobs = measured_code([config.protocol]).processes(config.jobs or usable_cores())
    started = time.monotonic()
    limits = Limits(config.seconds, jobs)

    def should_stop() -> bool:
        """Report progress and check the limits. `search`, which is created below, polls this."""
        if progress is not None:
            progress(search)
        return limits.reached()

    # Within this block the mutant, if any, is patched in, and the invariants in `without` are not checked.
    with planted(config.protocol, config.mutant), omitting(config.without):
        search = _make_search(config.protocol, should_stop)
        try:
            _deepen(search, report, jobs, limits)
        except KeyboardInterrupt:
            limits.ended = "interrupted"
    report.ended = limits.ended
    report.seen = max(report.seen, len(search.seen))  # `_try_parts` may have counted states that `search` lacks
    report.seconds = time.monotonic() - started
    # The bug is no longer planted here. A schedule that still fails does not count as catching it.
    if (
        config.mutant
        and report.plan is not None
        and run_schedule(TACTICS[TACTIC], report.plan, without=config.without).failed
    ):
        report.unconfirmed.append(f"without {config.mutant} too: {report.breach}")
        report.breach = report.plan = None
    if report.plan is not None and config.keep:
        _save_finding(report, report.plan)
    return report


def _make_search(protocol: str, should_stop: Callable[[], bool]) -> Search:
    """Return a search that has not begun, with the parameters that the protocol declares for explorations."""
    # `ReplicaHost` runs single engines, and `Machine` joins them into a network. Liveness fails if finality takes more
    # fault-free rounds than `calm_rounds_limit`, which may be higher for a protocol that runs in time slots.
    host = ReplicaHost(find_adapter(protocol), NODES, declaration_of(protocol).explore)
    return Search(Machine(host), should_stop, calm_rounds_limit(host.slots))


def _deepen(search: Search, report: ExploreReport, jobs: int, limits: Limits) -> None:
    """Add one deviation at a time until a violation is found or a limit is reached."""
    # `begin` and `deepen` are generators: a level is explored while its findings are consumed.
    target_level, findings = report.config.deviations, search.begin()
    while True:
        if _replay_until_decided(findings, report) or not search.is_level_complete:
            return
        if len(report.states) == search.level:  # the list lacks this level, unless `_try_parts` has counted it
            report.states.append(len(search.seen))
        if target_level and search.level == target_level:
            return
        next_is_last = search.level + 1 == target_level
        if search.width >= WIDE:
            level_passed = _try_parts(search, report, jobs, limits)
            if not level_passed or next_is_last:
                return
        findings = search.deepen()


def _try_parts(search: Search, report: ExploreReport, jobs: int, limits: Limits) -> bool:
    """Explore the next level in parts, and count its states; return whether it completed without a violation."""
    global _search
    _search = search
    task = Task(report.config.protocol, report.config.mutant, search.level, limits, jobs, report.config.without)
    seen, is_complete = set(search.seen), True
    # `each` yields (input, result). It uses worker processes, or this process if there is only one job.
    with closing(each(try_part, [(task, place) for place in range(NODES)], min(jobs, NODES))) as parts:
        for parts_done, (_, part) in enumerate(parts, 1):
            if isinstance(part, Died):
                limits.ended = DIED
                return False
            if _replay_until_decided(part.found, report):
                return False
            seen.update(part.states)
            report.seen = len(seen)
            is_complete = is_complete and part.whole  # `whole`: the part ran to its end
            search.share = parts_done / NODES  # the fraction of the level that is done
            search.should_stop()  # called to report progress; the parts check their own limits
    if is_complete:
        report.states.append(len(seen))
    elif not limits.reached():
        # A part stopped early without saying why, so assume that it used up its share of the time, if that is limited.
        limits.ended = "time" if limits.deadline else "memory"
    return is_complete


class Task(NamedTuple):
    """A worker's input for exploring one part."""

    protocol: str
    mutant: str
    level: int  # the last one that the parent's search has completed
    limits: Limits
    jobs: int
    without: tuple[str, ...] = ()


# The search that parts start from. `_try_parts` sets it before workers start, so that forked ones inherit its states.
# It is None in a worker that was not forked. A part leaves the search with the states that it had before.
_search: Search | None = None


def try_part(item: tuple[Task, int]) -> Part:
    """Explore the level after `task.level`, with the last deviation at one replica."""
    global _search
    task, place = item
    if _search is not None:
        return _explore_part(_search, task, place)
    # This worker has inherited no search, so it repeats the levels up to `task.level`.
    with planted(task.protocol, task.mutant), omitting(task.without):
        _search = _make_search(task.protocol, task.limits.reached)
        list(_search.begin())
        for _ in range(task.level):
            list(_search.deepen())
        part = _explore_part(_search, task, place)
        _search = None  # this worker's next part must come here again, to run with the mutant planted
    return part


def _explore_part(search: Search, task: Task, place: int) -> Part:
    """Explore a part under its own limits; only the parent process reports progress."""

    def recurs(found: Finding) -> bool:
        _, outcome = _replay(found, task.protocol, task.without)
        return outcome.failed

    original_should_stop = search.should_stop
    search.should_stop = task.limits.for_part(place, task.jobs).reached
    try:
        with omitting(task.without):
            return search.try_part(place, recurs)
    finally:
        search.should_stop = original_should_stop


def _replay_until_decided(findings: Iterable[Finding], report: ExploreReport) -> bool:
    """Replay findings; return True as soon as one recurs, or once FOUND_MAX have failed to recur."""
    return any(_confirm(finding, report) or len(report.unconfirmed) >= FOUND_MAX for finding in findings)


def _confirm(found: Finding, report: ExploreReport) -> bool:
    """Replay a finding, record the result in `report`, and return whether the violation recurred."""
    plan, outcome = _replay(found, report.config.protocol, report.config.without)
    if not outcome.failed:
        report.unconfirmed.append(str(found.breach))
        return False
    report.breach, report.plan = outcome.breaches[0], plan
    return True


def _replay(found: Finding, protocol: str, without: tuple[str, ...]) -> tuple[Plan, Outcome]:
    """Replay a finding's schedule, with any planted bug still active."""
    plan = make_plan(protocol, NODES, declaration_of(protocol).explore, found.timed_moves)
    return plan, run_schedule(TACTICS[TACTIC], plan, without=without)


def _save_finding(report: ExploreReport, plan: Plan) -> None:
    config = report.config
    folder = config.out or Path(f"explore-{config.protocol}")
    heading = [
        f"{config.protocol}, {plan.weight} deviations from the calm schedule: {report.breach}",
        f"again:  raclette lab explore {config.protocol} --replay {quote(str(folder / REPLAY))}"
        + without_options(config.without),
    ]
    checkers = (report.breach.checker,) if report.breach else ()
    try:
        write_finding(folder, Replay(TACTICS[TACTIC], plan, config.mutant, checkers, config.without), heading)
    except OSError as error:
        report.unwritten = f"{folder}: {error.strerror or error}"
    else:
        report.folder = str(folder)


__all__ = ["ExploreConfig", "ExploreReport", "explore"]
