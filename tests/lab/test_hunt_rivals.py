"""Tests of tactic `rivals`, which steers runs into rare conflicts, and of situation and branch coverage."""

import sys
from pathlib import Path

import pytest

from raclette.lab.hunt import run_schedule
from raclette.lab.hunt.branches import Branches, branches_of
from raclette.lab.hunt.coverage import Coverage
from raclette.lab.hunt.engines.conflicting_locks import draw_rivals
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Step, Submit
from raclette.lab.hunt.engines.targeted_isolation import Isolation
from raclette.lab.hunt.outcome import Outcome
from raclette.lab.hunt.tactics import TACTICS
from raclette.protocols.senate import rounds
from raclette.protocols.senate.messages import Lock, Timeout
from raclette.sim.harness.adapter import find_adapter

RIVALS = TACTICS["rivals"]
EVERYBODY = (0, 1, 2, 3)
TWO_LOCKS = "commit: for two blocks at one height"
PBFT = {"view_timeout_ms": 400, "view_timeout_cap_ms": 1_600, "checkpoint_interval": 4, "window": 8, "pipeline": 1}


def pbft(*steps: Step) -> Outcome:
    load = tuple(Submit(20 * number, number, EVERYBODY) for number in range(2))
    return run_schedule(RIVALS, EngineSchedule("pbft", 5, 4, 2_000, PBFT, steps=(*load, *steps)))


def test_isolation_removes_sole_certificate_holder_and_others_decide() -> None:
    outcome = pbft(Isolation(("prepare",), alone=2, late=2, lasting=1_200, patience=900, shun=True))
    assert outcome.checkers == ()
    assert outcome.happened["ambushes"] == 1
    assert "commit: by one replica alone, and others go on with another block" in outcome.reached
    assert TWO_LOCKS in outcome.reached


def test_isolation_is_dropped_if_its_trigger_never_occurs() -> None:
    outcome = pbft(Isolation(("new-view",), alone=2, late=2, lasting=0, patience=100))
    assert outcome.checkers == ()
    assert "ambushes" not in outcome.happened


def old_and_new() -> Outcome:
    """Replica 0 alone is locked on a block, then replica 2 on another one; they meet before anything is settled."""
    parameters = {"seats": 1_024, "malicious": 330, "round_timeout_ms": 1_000, "round_timeout_cap_ms": 1_000}
    steps = (
        Isolation(("prepare",), alone=0, late=3, lasting=0, patience=2_000, shun=True, down="others"),
        Isolation(("prepare",), alone=2, late=2, lasting=0, patience=6_000, shun=True, down="others"),
        Submit(216, 0, (0, 1)),
    )
    return run_schedule(
        RIVALS, EngineSchedule("senate", 0, 4, 5_335, {**parameters, "entry_window_ms": 500}, steps=steps)
    )


@pytest.mark.slow
def test_senators_lock_two_blocks_at_one_height() -> None:
    outcome = old_and_new()
    assert outcome.checkers == ()
    assert TWO_LOCKS in outcome.reached


def test_a_senate_that_follows_the_older_of_two_locks_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    def oldest(timeouts: list[Timeout]) -> Lock | None:
        locks = [timeout.lock for timeout in timeouts if timeout.lock is not None]
        return min(locks, key=lambda lock: lock.round) if locks else None

    monkeypatch.setattr(rounds, "highest_lock", oldest)
    assert old_and_new().checkers == ("view-base",)


@pytest.mark.parametrize("protocol", ["pbft", "simplex", "senate", "ballot", "hybrid"])
def test_isolations_use_message_kinds_of_the_protocol(protocol: str) -> None:
    adapter = find_adapter(protocol)
    for seed in range(100):
        schedule = draw_rivals(adapter, seed)
        isolations = [step for step in schedule.steps if isinstance(step, Isolation)]
        assert isolations
        assert all(set(step.kinds) <= set(adapter.kinds) for step in isolations)
        assert len(schedule.liars) <= adapter.liars_max(schedule.nodes)
        assert {step.alone for step in isolations}.isdisjoint(schedule.liars)


SOURCE = """
def sign(number):
    if number > 0 and number != 7:
        return "+"
    return "-" if number else "0"
"""


def test_branch_coverage_records_condition_outcomes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "signs_of_numbers.py").write_text(SOURCE, encoding="utf-8")
    monkeypatch.syspath_prepend(tmp_path)
    import signs_of_numbers  # type: ignore[import-not-found]

    plain = signs_of_numbers.sign.__code__
    branches = Branches([signs_of_numbers])
    with branches.watched():
        assert [signs_of_numbers.sign(number) for number in (3, 0)] == ["+", "0"]
    del sys.modules["signs_of_numbers"]
    assert signs_of_numbers.sign.__code__ is plain
    missed = {name.partition(": ")[2] for name in branches.names} - {
        name.partition(": ")[2] for name in branches.passed
    }
    assert missed == {"number != 7: no", "number: yes"}


def test_watching_changes_nothing_in_a_run() -> None:
    plain = run_schedule(RIVALS, RIVALS.draw("pbft", 3))
    with (branches := branches_of("pbft")).watched():
        watched = run_schedule(RIVALS, RIVALS.draw("pbft", 3))
    assert watched == plain
    assert "pbft.ordering.Ordering.propose: core.is_primary: yes" in branches.passed


def test_a_hunt_tells_what_it_never_reached() -> None:
    coverage = Coverage("pbft")
    known = len(coverage.situations)
    coverage.add(Outcome(1, "rivals", reached=frozenset((TWO_LOCKS, "of no protocol"))))
    told = coverage.to_json()["situations"]
    assert (told["known"], told["reached"]) == (known, 1)
    assert TWO_LOCKS not in told["never"]
    assert len(told["never"]) == known - 1
