"""Tests that the compiled proof-of-work model produces the same run as real engines."""

import os
import subprocess
import sys
from typing import Any

import pytest

pytest.importorskip("numpy")

from further_seeds import further

from raclette.cli.benchmarks.simulator import measure
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import draw64, mix64
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim import fast, fixed_point, relay
from raclette.sim.fast.arithmetic import (
    ROUNDING_MAX,
    U64,
    exact_delay,
    product3,
    surprisal,
    tables,
    unit_exponential,
    unit_exponential_least,
)
from raclette.sim.fast.relay import DRAWS_AHEAD, FastDraws
from raclette.sim.pow import PowRun, make_wiring, run_pow
from raclette.sim.relay import Draws
from raclette.sim.relay_network import NEVER, Cut, Delay


def facts(run: PowRun) -> dict[str, Any]:
    return {
        "digest": run.digest,
        "parents": run.parents,
        "miners": run.miners,
        "sealed_at": run.sealed_at,
        "heads": run.heads,
        "events": run.events,
        "skipped": run.skipped,
        "lost": run.lost,
        "delays": [run.delays(block) for block in range(1, run.blocks + 1)],
    }


CUT = (Cut(0, 1, 2 * SECOND, 90 * SECOND),)
WORLDS: dict[str, dict[str, Any]] = {
    "calm": {"nodes": 60, "interval_ms": 600_000, "blocks": 10},
    "hours without a block": {"nodes": 20, "interval_ms": 5_000_000, "blocks": 12},
    "many branches": {"nodes": 60, "interval_ms": 1_500, "blocks": 60},
    "children before parents": {"nodes": 30, "interval_ms": 2_000, "blocks": 60, "loss_ppm": 90_000}
    | {"retry": 12 * SECOND, "serial": True},
    "losses and cuts": {"nodes": 30, "interval_ms": 4_000, "blocks": 30, "topology": "full", "cuts": CUT}
    | {"loss_ppm": 40_000, "duplicate_ppm": 50_000, "retry": 9 * SECOND},
}


@pytest.mark.slow
@pytest.mark.parametrize("world", WORLDS)
@pytest.mark.parametrize("seed", [2, *further(1)])
def test_the_model_makes_the_run_of_the_engines(world: str, seed: int) -> None:
    model, engine = (run_pow(**WORLDS[world], seed=seed, fidelity=kind) for kind in ("model", "engine"))
    assert facts(model) == facts(engine)
    assert (model.fidelity, engine.fidelity) == ("model", "engine")
    if world == "many branches":
        assert len(model.stale) > 10
    reference = run_pow(**WORLDS[world], seed=seed, fidelity="engine", kernel="reference")
    assert facts(reference) == facts(model)


def test_children_that_come_before_their_parents_wait_for_them() -> None:
    """Otherwise the comparison above would prove nothing about it."""
    run = run_pow(**WORLDS["children before parents"], seed=1)
    early = 0
    for block in range(1, run.blocks + 1):
        times = zip(run.arrivals(block), run.arrivals(run.parents[block]), strict=True)
        early += run.parents[block] > 0 and any(child < parent for child, parent in times)
    assert early > 0
    assert run.heads.count(run.head) > 15


def test_a_network_by_description_gives_figures_by_region_and_quantile() -> None:
    run = run_pow(nodes=100, blocks=20, interval_ms=600_000, seed=3)
    low, middle, high = run.quantiles_ms(10, 50, 90)
    assert 500 < low < middle < high < 20_000
    assert set(run.region_medians_ms()) <= set(run.regions)
    assert run.main_chain[0] == 0
    assert len(run.main_chain) + len(run.stale) == run.blocks + 1
    hop = run_pow(nodes=30, blocks=5, delay_ms=100, topology="full", processing=0, seed=3)
    assert hop.quantile_ms(50) == 300  # announced, asked for, sent
    assert set(hop.region_medians_ms()) == {"place 0"}


def test_the_share_of_hash_power_is_the_share_of_blocks() -> None:
    run = run_pow(nodes=10, blocks=600, interval_ms=60_000, power=[7, *[1] * 9], delay_ms=1, topology="full", seed=4)
    assert 0.36 < run.miners[1:].count(0) / 600 < 0.52  # 7 of 16


@pytest.mark.slow
def test_the_integer_functions_are_those_of_the_reference() -> None:
    table = tables()
    edges = [0, 1, 2**48 - 1, 2**52, 2**63 - 1, 2**63, 2**64 - 2, 2**64 - 1]
    for draw in edges + [mix64(i) >> i % 60 for i in range(3_000)]:
        assert surprisal(U64(draw), table) == fixed_point.surprisal(draw)
        for mean in (6, 12, 124, 325):
            delay = Delay(mean)
            law = table[0, :3].copy()
            law[:] = delay.scale, mean, 5
            assert exact_delay(law, U64(draw), table) == delay.exact(draw)
    for i in range(2_000):
        a, b, c, shift = mix64(i) >> 1, mix64(-i & 0xFFFF) >> 3 + i % 50, mix64(i + 7) >> 9 + i % 40, i % 128
        assert product3(a, b, c, shift) == min(a * b * c >> shift, NEVER)


def test_a_search_never_ends_before_its_cheap_bound_and_a_short_one_hardly_after() -> None:
    table = tables()
    tops = [2**64 - 1 - (mix64(i) >> i % 64) for i in range(4_000)] + [2**64 - 1 - gap for gap in range(300)]
    short = 0
    for draw in [0, 1, 2**63 - 1, 2**63, *[mix64(i) for i in range(2_000)], *tops]:
        least, length = unit_exponential_least(U64(draw)), unit_exponential(U64(draw), table)
        assert 0 <= least <= length == relay.unit_exponential(draw)
        if least < fixed_point.ONE >> 10:
            short += 1
            assert length - least <= (least * least >> fixed_point.FRACTION_BITS) + 2 * ROUNDING_MAX
    assert short > 2_000


def test_prefetched_draws_equal_plain_draws() -> None:
    plain, ahead = Draws(3, 11), FastDraws(3, 11)
    for round_ in range(2 * DRAWS_AHEAD + 3):
        for node in (2, 0, 1)[: 1 + round_ % 3]:
            assert ahead.next(node) == plain.next(node)
    assert abs(sum(plain.next(0) for _ in range(4_000)) / 4_000 / fixed_point.ONE - 1) < 0.06
    assert draw64(1, 2, 3) != draw64(1, 2, 4)


SMALL_RUN = """
from raclette.sim.pow import run_pow
run = run_pow(nodes=40, blocks=8, interval_ms=9_000, seed=5, kernel="reference")
print(run.digest, run.kernel, run.fidelity)
"""


@pytest.mark.slow
def test_a_process_with_another_hash_seed_and_kernel_has_the_same_digest() -> None:
    run = run_pow(nodes=40, blocks=8, interval_ms=9_000, seed=5)
    env = os.environ | {"PYTHONHASHSEED": "4711"}
    there = subprocess.run([sys.executable, "-c", SMALL_RUN], env=env, capture_output=True, text=True, check=True)
    assert (run.kernel, run.fidelity) == ("fast", "model")
    assert there.stdout.split() == [run.digest, "reference", "engine"]


def test_a_kernel_that_does_not_work_here_is_refused_with_the_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fast, "find_spec", lambda name: None)
    assert fast.choose_kernel("auto") == "reference"
    with pytest.raises(ConfigError, match="numpy is not installed"):
        fast.choose_kernel("fast")
    with pytest.raises(ConfigError, match="the fast kernel only"):
        run_pow(nodes=5, blocks=1, fidelity="model")


SMALL: dict[str, Any] = {"nodes": 5, "blocks": 2, "topology": "full"}
KINDS: tuple[dict[str, Any], ...] = ({"kernel": "reference"}, {}, {"fidelity": "model"})


@pytest.mark.parametrize(
    ("key", "changes"),
    [
        ("kernel", {"kernel": "quantum"}),
        ("fidelity", {"fidelity": "vague"}),
        ("nodes", {"nodes": 1 << 20}),
        ("blocks", {"blocks": 0}),
        ("interval_ms", {"interval_ms": 0}),
        ("power", {"power": [1, 2]}),
        ("loss_ppm", {"loss_ppm": 950_000}),
        ("cuts", {"cuts": (Cut(0, 0, 0, SECOND),)}),
        ("latency", {"delay_ms": 0}),
        ("block_bytes", {"block_bytes": -1}),
    ],
)
def test_an_impossible_run_is_refused_with_its_key(key: str, changes: dict[str, Any]) -> None:
    with pytest.raises(ConfigError, match=key):
        run_pow(**(SMALL | changes))


def test_a_cut_must_be_a_link() -> None:
    wiring = make_wiring(12, topology="regular", degree=2, delay_ms=5)
    strangers = next(node for node in range(1, 12) if node not in wiring.graph[0])
    with pytest.raises(ConfigError, match="does not name two connected nodes"):
        make_wiring(12, topology="regular", degree=2, delay_ms=5, cuts=(Cut(0, strangers, 0, MILLISECOND),))


@pytest.mark.slow
def test_the_benchmark_reports_the_same_run_on_every_kernel() -> None:
    arrived: list[int] = []
    found = [measure(30, 3, loop_events=3_000, heard=arrived.append, **kinds) for kinds in KINDS]
    assert len({result["digest"] for result in found}) == 1
    assert len({(result["events"], result["p50_ms"], result["stale_percent"]) for result in found}) == 1
    assert [result["kernel"] for result in found] == ["reference", "fast", "fast"]
    assert all(result["ratio"] > 0 and result["reference_over_heapq"] > 0 for result in found)
    assert arrived[-1] == 30 * 3


def test_a_benchmark_of_more_engines_than_fit_names_the_model() -> None:
    with pytest.raises(ConfigError, match="up to 1,048,575 with fidelity model"):
        measure(100_001, 1)
