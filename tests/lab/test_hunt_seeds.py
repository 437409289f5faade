"""Tests of how seeds become schedules: reproducibly, covering all faults, and within each protocol's fault bound."""

import json
from collections.abc import Callable
from functools import cache
from pathlib import Path

import pytest
from elsewhere import elsewhere
from findings import Finding, drawn, load, run

import raclette
from raclette.lab.hunt import TACTICS as ALL
from raclette.lab.hunt import run_seed, tactic_of
from raclette.lab.hunt.coverage import COVERAGE_SEEDS_MIN, Coverage
from raclette.lab.hunt.engines.draw import FEATURES, draw_swarm, draw_twins
from raclette.lab.hunt.engines.phases import draw_phases
from raclette.lab.hunt.engines.steps import RoundCut
from raclette.lab.hunt.finding import REPLAY, Replay, read_replay
from raclette.lab.hunt.ledger_seeds import first_seed_of
from raclette.lab.hunt.nodes.draw import draw_config, fitting_liars
from raclette.lab.hunt.operations.draw import draw_operations
from raclette.lab.hunt.operations.routines import draw_routines
from raclette.lab.hunt.shares import LEDGER_TURNS, SHARES
from raclette.lab.hunt.tactics import TURNS
from raclette.ledgers import BUILT_IN
from raclette.primitives.units import SECOND
from raclette.protocols.timeouts import SLOW_MAX
from raclette.sim.faults import FAULTS
from raclette.sim.harness.adapter import find_adapter

PROTOCOLS = ("pbft", "nakamoto")
# Growing a long chain takes as long as most other seeds together: test_hunt_long_chain.py does it.
TACTICS = sorted(set(TURNS) - {"long-chain"})
SEEDS = [seed for seed in range(COVERAGE_SEEDS_MIN + 1) if TURNS[seed % len(TURNS)] in TACTICS]
# The first seed of each tactic.
FIRSTS = [TURNS.index(tactic) for tactic in TACTICS]
REGRESSIONS = Path(__file__).with_name("regressions")
outcome_of = cache(run_seed)


def told(protocol: str) -> str:
    """What happened in one seed of each tactic."""
    outcomes = [outcome_of(protocol, seed) for seed in FIRSTS]
    return "\n".join(f"{one.tactic} {one.digest} {one.checkers} {sorted(one.happened.items())}" for one in outcomes)


def told_of_pbft() -> str:
    return told("pbft")


def told_of_nakamoto() -> str:
    return told("nakamoto")


def coverage_of(protocol: str, seeds: list[int]) -> Coverage:
    """Return the coverage of seeds that must pass."""
    coverage = Coverage(protocol)
    for seed in seeds:
        outcome = outcome_of(protocol, seed)
        assert outcome.breaches == (), outcome
        coverage.add(outcome)
    return coverage


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "there"), [("pbft", told_of_pbft), ("nakamoto", told_of_nakamoto)])
def test_seeds_pass_reach_required_coverage_and_repeat_with_another_hash_seed(
    protocol: str, there: Callable[[], str]
) -> None:
    """One test, since both need the outcomes. What some of a hunt's seeds cover, all of them cover."""
    seeds = [*FIRSTS]
    assert set(coverage_of(protocol, seeds).tactics) == {name for name in TACTICS if ALL[name].applies(protocol)}
    for seed in [3, *SEEDS]:
        seeds.append(seed)
        coverage = coverage_of(protocol, seeds)
        coverage.seeds = COVERAGE_SEEDS_MIN
        if not coverage.missing:
            break
    assert coverage.missing == []
    assert elsewhere(there) == there()


@pytest.mark.long
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_all_seeds_of_a_short_hunt_pass_and_reach_required_coverage(protocol: str) -> None:
    coverage = coverage_of(protocol, SEEDS)
    assert (coverage.seeds, coverage.missing) == (COVERAGE_SEEDS_MIN, [])


@pytest.mark.parametrize(
    "name",
    [
        "slow-clock",
        "ghost-branches",
        "failed-border",
        "two-records-due",
        "views-before-the-disk",
        "approvals-replaced-in-one-event",
    ],
)
def test_what_the_rules_allow_is_no_finding(name: str) -> None:
    """A clock that is behind takes blocks beyond its bound (NAK-33). Under `ghost` two branches on which some blocks
    are known to one side only end when one outgrows the other, for which there must be something to mine.
    A record whose border has failed waits for a minute (TERM-20), and a primary proposes only one of two.
    A single validator decides many views while its first block waits for the disk. A node repeats stored
    approvals, and then stores better ones."""
    assert run(load(REGRESSIONS / f"{name}.json")).breaches == ()


def test_coverage_lists_missing_events_only_after_many_seeds() -> None:
    empty = Coverage("pbft")
    empty.seeds = 1_000
    assert {"view-changes", "evidence", "crashes"} <= set(empty.missing)
    empty.seeds = 3
    assert empty.missing == []


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_schedule_follows_from_its_seed_alone(protocol: str) -> None:
    drawn = [tactic_of(protocol, seed).draw(protocol, seed) for seed in range(60)]
    again = [tactic_of(protocol, seed).draw(protocol, seed) for seed in range(60)]
    assert drawn == again
    assert len({repr(schedule) for schedule in drawn}) == 60


@pytest.mark.slow
@pytest.mark.parametrize("protocol", raclette.PROTOCOLS)
def test_replay_file_of_every_tactic_is_read_back(protocol: str, tmp_path: Path) -> None:
    file = tmp_path / REPLAY
    for seed in range(3 * len(SHARES)):
        tactic = tactic_of(protocol, seed % len(SHARES))
        written = json.dumps(Replay(tactic, tactic.draw(protocol, seed)).to_json(), sort_keys=True)
        file.write_text(written)
        assert json.dumps(read_replay(file, protocol).to_json(), sort_keys=True) == written, (tactic.name, seed)


@pytest.mark.slow
def test_every_kind_of_fault_and_of_liar_that_there_is_gets_drawn() -> None:
    of_operations = {"join", "lose-frames", "skip-time"}
    assert of_operations <= {fault.kind for seed in range(40) for fault in draw_operations("pbft", seed).config.faults}
    of_routines = {"restore", "old-machine", "sign-again", "move"}
    assert of_routines <= {fault.kind for seed in range(400) for fault in draw_routines("pbft", seed).config.faults}
    for protocol in PROTOCOLS:
        drawn = [draw_config(protocol, seed).config for seed in range(800)]
        assert {fault.kind for config in drawn for fault in config.faults} == set(FAULTS) - of_operations - of_routines
        lies = {spec.name for config in drawn for spec in config.liars.values()}
        assert lies == {kind.name for kind in fitting_liars(protocol)}


@pytest.mark.slow
def test_now_and_then_a_node_comes_back_slow_while_clients_go_on() -> None:
    """Long enough for it to be level again, or to be found left behind."""
    for protocol in PROTOCOLS:
        runs = [draw_config(protocol, seed).config for seed in range(300)]
        returns = [run for run in runs if [fault.kind for fault in run.faults][1:] == ["slow-processor"]]
        away = [run.faults[0] for run in returns if run.workload.end(run.seed) >= run.duration]
        assert any(fault.lasting >= 10 * SECOND for fault in away), protocol
        assert sum(1 for run in runs if run.slowness) > 30


@pytest.mark.slow
def test_liars_stay_within_the_fault_bound_of_the_protocol() -> None:
    for protocol in PROTOCOLS:
        for seed in range(200):
            config = draw_config(protocol, seed).config
            config.validate()
            assert len(config.liars) <= (config.nodes - 1) // 3
            for schedule in (draw_swarm(find_adapter(protocol), seed), draw_phases(find_adapter(protocol), seed)):
                assert len(schedule.liars) <= (schedule.nodes - 1) // 3


def test_swarms_leave_features_out_so_that_others_show() -> None:
    """Groce et al. 2012: no feature is in every schedule, and none is in hardly any."""
    kinds = [frozenset(type(step).__name__ for step in draw_swarm(find_adapter("pbft"), s).steps) for s in range(200)]
    for kind in ("Cut", "KindLoss", "LinkFaults", "Crash", "Skew", "Lie", "MessageFault"):
        assert 20 < sum(kind in found for found in kinds) < 180, kind
    assert len(set(kinds)) > 40
    assert len(FEATURES) == len(set(FEATURES))


def test_twins_scenarios_are_partitions_per_round_around_replicas_that_run_twice() -> None:
    schedules = [draw_twins(find_adapter("pbft"), seed) for seed in range(60)]
    assert all(schedule.twins for schedule in schedules)
    cuts = [step for schedule in schedules for step in schedule.steps if isinstance(step, RoundCut)]
    assert {cut.round for cut in cuts} == set(range(6))
    assert len({cut.groups for cut in cuts}) > 60


@pytest.mark.slow
def test_hunt_waits_for_the_timeout_of_a_replica_that_left_a_view_alone(finding: Finding) -> None:
    """It follows the others' announcements without a timer, so 16 blocks undo one doubling (PBFT-56)."""

    def check(replay: Replay) -> None:
        assert run(replay, "P14").checkers == ("bounded-views",)
        outcome = run(replay)
        assert outcome.breaches == ()
        assert outcome.happened.get("blocks", 0) > SLOW_MAX

    finding(check, drawn("pbft", tactics=["engines"]))


def test_turns_give_each_tactic_its_share_of_the_work() -> None:
    assert [sum(column) for column in zip(*SHARES.values(), strict=True)][1:] == [100, 100, 100]
    built_in = tuple(name for name, share in SHARES.items() if share.built_in)
    assert TURNS[: len(built_in)] == built_in
    assert {*SHARES, "explored"} == set(ALL)
    work = sum(SHARES[name].events for name in TURNS)
    for name, share in SHARES.items():
        assert round(100 * TURNS.count(name) * share.events / work) == share.built_in


@pytest.mark.slow
def test_hunt_of_a_ledger_has_each_tactic_and_trial_that_an_ordinary_hunt_runs_it_with():
    def uses(first, count):
        found = set()
        for replay in drawn("pbft", range(first, first + count)):
            schedule = replay.schedule
            found.add((getattr(getattr(schedule, "config", schedule), "ledger", None), replay.tactic.name))
            if replay.tactic.name == "ledger":
                found.update(("any", trial.name) for trial in schedule.trials if trial.name != "election")
        return found

    ordinary = uses(0, 2 * len(TURNS))
    assert {("poll", "routines"), ("evm", "one-node"), ("any", "permissions")} <= ordinary
    for ledger in BUILT_IN:
        wanted = {use for use in ordinary if use[0] in (ledger, "any")}
        assert wanted <= uses(first_seed_of(ledger), len(LEDGER_TURNS)), ledger
