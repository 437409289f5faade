"""Stored findings: the schedules with which tests show a planted bug or a rare event, one file a test in replays/.

A test gives the fixture `finding` a function that asserts what a schedule must show, and the candidates to search:

    finding(catches("P1"), drawn("pbft"))

An ordinary run checks the test's file and draws nothing. `pytest PATH --findings renew` searches the candidates if the
file is missing or fails, and writes it. `--findings search` ignores the files: it tests that the hunt still draws such
schedules. A test that needs a seed, because it tests the draw or the hunt itself, calls `search`.

Functions import the hunt themselves, since every test run imports this module.
"""

import json
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from raclette.primitives.errors import ConfigError

if TYPE_CHECKING:
    from raclette.lab.hunt.finding import Replay
    from raclette.lab.hunt.outcome import Outcome

FOLDER = Path(__file__).with_name("replays")
SEEDS = range(2_000)
RENEW = "If the test is new or the change is meant to alter this run, use `--findings renew` or `make findings`."

Check = Callable[["Replay"], None]
Finding = Callable[[Check, Iterable["Replay"]], "Replay"]


def drawn(protocol: str, seeds: Iterable[int] = SEEDS, tactics: Sequence[str] = ()) -> Iterator[Replay]:
    """Yield the schedules that a hunt runs for these seeds, with all tactics by default."""
    from raclette.lab.hunt.finding import Replay
    from raclette.lab.hunt.tactics import tactic_of

    for seed in seeds:
        tactic = tactic_of(protocol, seed, tactics)
        yield Replay(tactic, tactic.draw(protocol, seed))


def load(file: Path) -> Replay:
    """Read a replay file of any protocol. Raises OSError or ConfigError."""
    from raclette.lab.hunt.finding import read_replay

    return read_replay(file, json.loads(file.read_text())["protocol"])


def run(replay: Replay, mutant: str = "", without: Sequence[str] = ()) -> Outcome:
    """Run the schedule with this planted bug, and `without` these invariants."""
    from raclette.lab.hunt.trial import run_schedule

    return run_schedule(replay.tactic, replay.schedule, mutant, without=without)


def catches(mutant: str) -> Check:
    """Return the check that a schedule fails only with the planted bug, first by an invariant that the bug names."""
    from raclette.lab.mutants import find_mutant

    def check(replay: Replay) -> None:
        outcome = run(replay, mutant)
        assert outcome.failed, f"{mutant} is not caught"
        assert outcome.checkers[0] in find_mutant(replay.schedule.protocol, mutant).invariants, outcome.checkers
        _assert_passes(replay)

    return check


def caught_by(replay: Replay, bug: AbstractContextManager[object]) -> tuple[str, ...]:
    """Assert that the schedule fails only inside the context `bug`; return the checkers that fire there."""
    with bug:
        outcome = run(replay)
    assert outcome.failed, "the bug is not caught"
    _assert_passes(replay)
    return outcome.checkers


def _assert_passes(replay: Replay) -> None:
    outcome = run(replay)
    assert not outcome.failed, f"the schedule fails without the bug: {outcome.breaches}"


def search[T](check: Callable[[T], None], candidates: Iterable[T]) -> T:
    """Return the first candidate that passes `check`, or fail the test. Put a seed that is known to pass first."""
    failures = []
    for candidate in candidates:
        try:
            check(candidate)
        except AssertionError as error:
            failures.append(str(error))
        else:
            return candidate
    pytest.fail("\nThe first: ".join([f"none of {len(failures)} candidates passes the check.", *failures[:1]]))


def find(file: Path, mode: str, check: Check, candidates: Iterable[Replay]) -> Replay:
    """Return a schedule that passes `check`, or fail the test. `mode` is the value of `--findings`."""
    unusable = (AssertionError, ConfigError, FileNotFoundError)
    if mode == "search":
        return search(check, candidates)
    if mode == "renew":
        with suppress(*unusable):
            return find(file, "replay", check, ())
        found = search(check, candidates)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(found.to_text())
    try:
        check(replay := load(file))
    except unusable as error:
        error.add_note(f"The replay file is {file}. {RENEW}")
        raise
    return replay


@pytest.fixture
def findings_mode(request: pytest.FixtureRequest) -> str:
    """The value of `--findings`. A renewal or search runs only the tests that use this fixture."""
    return request.config.getoption("--findings")


@pytest.fixture
def finding(request: pytest.FixtureRequest, findings_mode: str) -> Finding:
    """Return `find` for this test's file, replays/MODULE/TEST-PARAMETERS.json. Call it once in a test."""
    name = "-".join(re.findall(r"[\w.-]+", request.node.name))
    return partial(find, FOLDER / request.path.stem / f"{name}.json", findings_mode)
