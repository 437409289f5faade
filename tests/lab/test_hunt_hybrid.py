"""Tests of the hunt on hybrid: schedules rotate committees, stay within its assumptions and catch planted bugs."""

from unittest.mock import patch

import pytest
from findings import Finding, drawn, run

from raclette.lab.hunt import Replay
from raclette.lab.hunt.engines.draw import draw_swarm
from raclette.lab.hunt.engines.lies import Plan
from raclette.lab.hunt.engines.run_schedule import make_world
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Cut, StepRunner
from raclette.lab.hunt.tactics import TACTICS
from raclette.lab.hunt.trial import run_seed
from raclette.lab.mutants import find_mutant
from raclette.protocols.hybrid.lab.adapter import PARTED_MS_MAX
from raclette.protocols.hybrid.lab.claim import AssumptionMonitor
from raclette.protocols.hybrid.lab.strategies import longest_run
from raclette.protocols.hybrid.snail_archive import SnailArchive
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.world import EngineWorld

SEEDS = range(1, 40, 10)
# Mutants that need a planned schedule; without the mutant, that schedule must be clean and within the claim.
PLANNED = ("R23", "R24", "R25", "R27", "S3")


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [SEEDS[:2], pytest.param(SEEDS, marks=pytest.mark.long)])
def test_a_few_schedules_of_engines_are_clean_see_days_end_and_repeat(seeds: range) -> None:
    outcomes = [run_seed("hybrid", seed, tactics=["engines"]) for seed in seeds]
    assert [outcome.breaches for outcome in outcomes] == [()] * len(seeds)
    assert sum(outcome.happened.get("rotations", 0) for outcome in outcomes) >= len(seeds)
    assert run_seed("hybrid", seeds[0], tactics=["engines"]).digest == outcomes[0].digest


@pytest.mark.slow
def test_hybrid_full_node_schedule_is_clean() -> None:
    outcome = run_seed("hybrid", 0)
    assert outcome.tactic == "nodes"
    assert outcome.breaches == ()


def test_hybrid_partitions_are_shorter_than_stable_depth_and_patience() -> None:
    adapter = find_adapter("hybrid")
    for seed in range(40):
        schedule = TACTICS["engines"].draw("hybrid", seed)
        assert isinstance(schedule, EngineSchedule)
        longest = max((step.lasting for step in schedule.steps if isinstance(step, Cut)), default=0)
        unplanned = adapter.fit(draw_swarm(adapter, seed))
        assert all(step.lasting <= max(PARTED_MS_MAX) for step in unplanned.steps if isinstance(step, Cut))
        assert all(step.lasting for step in schedule.steps if isinstance(step, Cut))
        given = adapter.parameters(schedule.parameters, ())
        assert min(given["stable_depth"], given["patience"]) * 1_000 > longest


@pytest.mark.parametrize("tactic", ["calm", "steady"])
def test_hybrid_tactics_without_plans_give_each_node_a_share_of_the_hash_power(tactic: str) -> None:
    for seed in range(60):
        schedule = TACTICS[tactic].draw("hybrid", seed)
        assert isinstance(schedule, EngineSchedule)
        assert len(schedule.parameters["shares"]) == schedule.nodes


@pytest.mark.slow
def test_some_schedules_archive_snail_blocks_early_and_are_clean(finding: Finding) -> None:
    def check(replay: Replay) -> None:
        with patch.object(SnailArchive, "add", autospec=True, side_effect=SnailArchive.add) as add:
            assert run(replay).breaches == ()
        assert add.called

    finding(check, drawn("hybrid"))


def test_a_schedule_is_read_again_as_it_was_written() -> None:
    schedule = TACTICS["engines"].draw("hybrid", 3)
    assert TACTICS["engines"].read("hybrid", schedule.to_json(), "schedule") == schedule


@pytest.mark.slow
@pytest.mark.parametrize("id", PLANNED)
def test_planned_schedule_fails_only_with_the_mutant(id: str, finding: Finding) -> None:
    def check(replay: Replay) -> None:
        planted = run(replay, id)
        assert planted.failed
        assert planted.checkers[0] in find_mutant("hybrid", id).invariants
        clean = run(replay)
        assert clean.breaches == ()
        assert "out-of-claim" not in clean.happened

    finding(check, drawn("hybrid"))


def follow(strategy: str, shares: list[int], seconds: int, **changed: int) -> tuple[EngineWorld, AssumptionMonitor]:
    """Run four engines of which the first follows the strategy, and return their world and its claim."""
    given = {"committee_size": 4, "election_interval": 4, "stable_depth": 3, "patience": 2, "timeout_ms": 60_000}
    given |= {"freshness": 68, "future_limit_s": 15, **changed}
    parameters = {**given, "difficulty_rule": "fixed", "shares": shares}
    adapter = find_adapter("hybrid")
    world = make_world(EngineSchedule("hybrid", 1, 4, 0, parameters, liars=(0,)), adapter)
    StepRunner(world, adapter, [Plan(0, 0, 0, strategy)])
    world.start()
    world.run_for(1_000 * seconds)
    claim = world.checkers[0]
    assert isinstance(claim, AssumptionMonitor)
    return world, claim


@pytest.mark.slow
def test_claim_counts_the_seats_of_all_names_of_a_liar() -> None:
    world, claim = follow("many-names", [6, 1, 1, 1], 15)
    assert set(claim.head_of(world[1]).days[1].seats) - set(world.ids)
    assert claim.reason == "seats"


@pytest.mark.slow
def test_claim_excuses_a_run_of_snail_blocks_if_patience_is_below_that_of_a_new_genesis() -> None:
    world, claim = follow("overdue-run", [1, 100, 100, 100], 40, committee_size=12, stable_depth=8)
    assert claim.head_of(world[1]).ends[0].forced
    assert claim.reason == "run"


def test_longest_run_exceeds_the_default_patience_but_not_that_of_a_new_genesis() -> None:
    """A tenth of the hash power finds 15 blocks first with a chance of 2e-8, and 16 with 7e-9."""
    assert longest_run(20) == 15
    assert longest_run(4) == 3
