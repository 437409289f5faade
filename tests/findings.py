"""Stored findings: the seeds with which tests show a planted bug or a rare event, kept in findings.json.

A test gives the fixture `finding` a function that asserts what a seed must show. An ordinary run replays the stored
seed. `make findings` replaces the seeds that no longer pass; `make nightly` searches without the stored ones.
"""

import json
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

FILE = Path(__file__).with_suffix(".json")
SEEDS = range(2_000)
RENEW = "If the change is meant to alter what seeds do, run `make findings`."

Check = Callable[[int], None]
Finding = Callable[..., int]


def catches(protocol: str, mutant: str) -> Check:
    """Return the check that a seed fails only with the planted bug, and first by an invariant that the bug names."""
    from raclette.lab.hunt.trial import run_seed  # not above: every test run imports this module
    from raclette.lab.mutants import find_mutant

    def check(seed: int) -> None:
        outcome = run_seed(protocol, seed, mutant)
        assert outcome.failed, f"{mutant} is not caught"
        assert outcome.checkers[0] in find_mutant(protocol, mutant).invariants, outcome.checkers

    return check


def find(file: Path, name: str, mode: str, check: Check, seeds: Sequence[int] = SEEDS) -> int:
    """Return one of `seeds` that passes `check`, or fail the test. `mode` is the value of `--findings`."""
    stored = json.loads(file.read_text())
    known = [stored[name]] if name in stored and stored[name] in seeds else []
    if mode == "search":
        return _search(check, seeds)
    if mode == "renew":
        stored[name] = _search(check, [*known, *seeds])
        file.write_text(json.dumps(stored, indent=1, sort_keys=True) + "\n")
        return stored[name]
    if not known:
        pytest.fail(f"{file.name} has no seed for {name}: run `make findings`.")
    try:
        check(stored[name])
    except AssertionError as error:
        error.add_note(f"The stored seed {stored[name]} fails this check. {RENEW}")
        raise
    return stored[name]


def _search(check: Check, seeds: Sequence[int]) -> int:
    for seed in seeds:
        with suppress(AssertionError):
            check(seed)
            return seed
    pytest.fail(f"none of {len(seeds)} seeds passes the check")


@pytest.fixture
def findings_mode(request: pytest.FixtureRequest) -> str:
    """The value of `--findings`. A renewal or search runs only the tests that use this fixture."""
    return request.config.getoption("--findings")


@pytest.fixture
def finding(request: pytest.FixtureRequest, findings_mode: str) -> Finding:
    """Return `find` for this test, which takes the check and optionally the seeds to search."""
    return partial(find, FILE, f"{request.path.name}::{request.node.name}", findings_mode)
