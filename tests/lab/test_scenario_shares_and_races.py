"""Tests of Pareto-distributed shares, and of double-spend attempts still open at the end of a run."""

import pytest

from raclette.lab.scenario import run_seed, scenario_from
from raclette.lab.scenario.model import Distribution
from raclette.lab.scenario.nodes import STREAM_POWER, divide, power_notes
from raclette.primitives.randomness import Random
from raclette.sim import fixed_point
from raclette.sim.attacks import InstantWorld, PrivateChain, run_attack


def amounts(how: Distribution, owners: int, seed: int = 1) -> tuple[int, ...]:
    return divide(how, owners, {}, Random(seed, STREAM_POWER), "hash-power")


@pytest.mark.parametrize("owners", [5, 10, 100, 1_000])
@pytest.mark.parametrize("shape", [1.001, 1.16, 3.0, 20.0])
def test_pareto_quantiles_follow_the_lorenz_curve(owners: int, shape: float) -> None:
    found = sorted(amounts(Distribution(kind="pareto", shape=shape), owners), reverse=True)
    assert sum(found[: owners // 5]) / sum(found) == pytest.approx(0.2 ** (1 - 1 / shape), rel=1e-6)
    assert found[-1] > 0


def test_pareto_quantiles_are_dealt_by_the_seed() -> None:
    one, other = (amounts(Distribution(kind="pareto"), 20, seed) for seed in (1, 2))
    assert one != other
    assert sorted(one) == sorted(other)


@pytest.mark.parametrize(
    "how", [Distribution(kind="pareto", sampling="random"), Distribution(kind="pareto", shape=1.0)]
)
def test_pareto_amounts_are_drawn_on_request_and_without_a_mean(how: Distribution) -> None:
    random, shape = Random(1, STREAM_POWER), round(how.shape * 1_000)
    assert amounts(how, 5) == tuple(fixed_point.pareto(10**6, shape, 1_000, random.next64()) for _ in range(5))


def test_power_notes_name_the_setting_only_where_the_default_applies() -> None:
    def notes(power: object) -> list[str]:
        return power_notes(scenario_from({"protocol": "nakamoto", "hash-power": power}))

    (note,) = notes("pareto")
    assert 'hash-power.sampling = "random"' in note
    assert not notes("zipf")
    assert not notes({"kind": "pareto", "sampling": "quantiles"})
    assert not notes({"kind": "pareto", "shape": 0.5})


def test_instant_run_plays_the_last_attempt_to_its_end() -> None:
    attacker = {"strategy": "private-chain", "share": 0.1, "premined": False, "blocks": 1}
    run = run_seed(scenario_from({"protocol": "nakamoto", "fidelity": "instant", "attacker": attacker}), 1, record=True)
    group = run.report["attack"]["groups"]["attacker"]
    assert (group["attempts"], group["failures"], group["censored"]) == (1, 1, 0)
    assert run.report["events"] == len(run.record.blocks) - 1 >= 20
    assert run_attack(PrivateChain(premined=False), 0.1, 0, 1).blocks == run.report["events"]


def test_attempt_that_outlasts_the_limit_is_censored() -> None:
    world = InstantWorld(PrivateChain(premined=False), 0.1, 0)
    world.run(1)
    world.finish_attempt(limit=3)
    report = world.report(1, 0.1, 0)
    assert (report.blocks, report.attempts, report.successes, report.failures, report.censored) == (4, 1, 0, 0, 1)
