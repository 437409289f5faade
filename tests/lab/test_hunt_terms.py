"""Tests of the tactic `terms`: its place among the seeds, its schedules, and findings that shrink and replay."""

import json
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest
from findings import search

from raclette.lab.hunt import TACTICS, HuntConfig, hunt, read_replay, run_schedule, run_seed, tactic_of
from raclette.lab.hunt.checking import check_schedule
from raclette.lab.hunt.engines.steps import Crash
from raclette.lab.hunt.finding import DIAGRAM, REPLAY
from raclette.lab.hunt.shrink import Shrinker
from raclette.lab.hunt.tactics import TURNS
from raclette.lab.hunt.terms.schedule import Change, Forgery, TermSchedule
from raclette.primitives.errors import ConfigError
from raclette.protocols import PROTOCOLS, Protocol
from raclette.protocols.kit import example
from raclette.protocols.terms.lab.adversary import FORGERIES
from raclette.sim.harness.seats import faults_of

TERMS = TACTICS["terms"]
ALL = tuple(range(8))


def replacement(protocol: str) -> TermSchedule:
    """Return a schedule in which four validators hand over to four others, while a peer sends every forgery."""
    old, new = (1, 1, 1, 1, 0, 0, 0, 0), (0, 0, 0, 0, 2, 1, 1, 1)
    changes = (Change(10, new, ALL), *(Forgery(0, name, 30 * (name == "retired-keys")) for name in FORGERIES))
    parameters = TERMS.draw(protocol, 0).parameters
    return TermSchedule(protocol, 0, 8, 1_500, parameters, founders=old, last=(1, *[0] * 7), changes=changes)


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti", "example"])
def test_all_founders_are_replaced_despite_forgeries(protocol: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(PROTOCOLS, "example", Protocol("example", own=example))
    outcome = run_schedule(TERMS, replacement(protocol))
    assert outcome.breaches == ()
    assert (outcome.happened["changes-under-faults"], outcome.happened["validator-changes"]) == (1, 2)
    assert {"forgery:few-approvals", "forgery:other-border", "forgery:replay"} <= set(outcome.happened)


def test_protocol_without_terms_runs_engines_in_their_turns() -> None:
    assert [tactic_of(protocol, TURNS.index("terms")).name for protocol in ("pbft", "nakamoto")] == ["terms", "engines"]
    with pytest.raises(ConfigError, match="tactic 'terms' does not apply to nakamoto"):
        tactic_of("nakamoto", 0, ["terms"])


@pytest.mark.slow
def test_schedules_cover_all_sizes_stay_within_the_tolerance_and_survive_json() -> None:
    sizes, steps = Counter(), Counter()
    for seed in range(100):
        schedule = TERMS.draw("pbft", seed)
        for seats in (schedule.founders, *(step.seats for step in schedule.changes if isinstance(step, Change))):
            assert sum(seats[liar] for liar in schedule.liars) <= faults_of(sum(seats))
            sizes[sum(map(bool, seats))] += 1
        values = json.loads(json.dumps(schedule.to_json()))
        steps.update(step["kind"] for step in values["changes"])
        assert check_schedule(TERMS.read("pbft", values, "here"), "here") == schedule
    assert set(sizes) == set(range(1, 8))
    assert set(steps) == {"change", "at-border", "border-loss", "forgery", "marking"}


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"founders": (1, 1)}, r"here.founders: \[1, 1\]; give a weight of 0 or more for each of the 8 nodes"),
        ({"changes": (Forgery(0, "replai"),)}, "here.changes.0.forgery: 'replai'"),
        ({"changes": (Change(0, (1,) * 8, (8,)),)}, "here.changes.0: unknown replica; use replica numbers from 0 to 7"),
    ],
)
def test_edited_schedule_is_refused_with_the_wrong_key(fields: dict, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        TERMS.read("pbft", replace(replacement("pbft"), **fields).to_json(), "here")


@pytest.mark.slow
def test_invariants_of_the_protocol_apply_in_later_terms() -> None:
    """A single founder needs no quorum, so only the next term can show a quorum that is too small."""
    schedule = replace(replacement("pbft"), founders=(1, *[0] * 7), changes=(Change(10, (0, *[1] * 4, 0, 0, 0), ALL),))
    # The invariant `approvals` would see the wrong quorum first.
    schedule = replace(schedule, last=(0, 1, 1, 1, 0, 0, 0, 0))
    breach = run_schedule(TERMS, schedule, "P1", without=["approvals"]).breaches[0]
    assert (breach.checker, breach.detail[:7]) == ("certificates", "term 1:")


@pytest.mark.slow
@pytest.mark.parametrize(("tactic", "checker"), [("terms", "borders-of-terms"), ("node-terms", "terms")])
def test_ordinary_hunt_finds_and_replays_a_bug_of_terms(tactic: str, checker: str, tmp_path: Path) -> None:
    def check(seed: int) -> None:
        report = hunt(HuntConfig("pbft", seeds=1, first=seed, mutant="V1b", jobs=1, out=tmp_path, shrink_seconds=0))
        assert [(one.seed, one.tactic, one.breach.checker) for one in report.findings] == [(seed, tactic, checker)]

    seed = search(check, [seed for seed in range(10 * len(TURNS)) if TURNS[seed % len(TURNS)] == tactic][:50])
    replay = read_replay(tmp_path / REPLAY, "pbft")
    assert run_schedule(replay.tactic, replay.schedule, "V1b").checkers[0] == checker
    assert (tmp_path / DIAGRAM).is_file()
    passed = run_seed("pbft", seed)
    assert (passed.tactic, passed.failed) == (TURNS[seed % len(TURNS)], False)
    assert passed.happened["validator-changes"]


@pytest.mark.slow
def test_shrinking_keeps_only_the_change_and_the_forgery_that_matter() -> None:
    def fails(schedule: TermSchedule) -> bool:
        return "approvals" in run_schedule(TERMS, schedule, "V14").checkers

    shrunk = Shrinker(fails, lambda: True).shrink(replacement("pbft")).schedule
    assert shrunk.changes == (replacement("pbft").changes[0], Forgery(0, "few-approvals"))


@pytest.mark.slow
def test_border_that_is_final_by_a_filler_which_all_replicas_have_lost_is_no_finding() -> None:
    replay = read_replay(Path(__file__).with_name("lost_filler.json"), "simplex")
    outcome = run_schedule(replay.tactic, replay.schedule)
    assert outcome.breaches == ()
    assert outcome.happened["borders-with-fillers"]


@pytest.mark.slow
def test_hunt_of_chosen_tactics_is_not_weak_for_the_events_of_others() -> None:
    report = hunt(HuntConfig("pbft", seeds=1, jobs=1, tactics=("terms",)))
    report.coverage.seeds = 1_000
    assert report.to_json()["weak"] == []


@pytest.mark.slow
def test_drawn_sleeper_is_down_until_the_healing() -> None:
    drawn = (TERMS.draw("pbft", seed) for seed in range(99))
    sleep = next(step for each in drawn for step in each.steps if isinstance(step, Crash) and step.at == 1)
    log = []
    run_schedule(TERMS, replace(replacement("pbft"), steps=(replace(sleep, place=3),)), sink=log.append)
    assert min(entry.time for entry in log if entry.node == 3 and entry.time > 2e6) >= 1_500e6
