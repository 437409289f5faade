"""Tests of the comparison's censoring, warm-up, intervals, rankings and generated docs."""

import csv
import json
import shutil
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from raclette.lab.compare import Comparison, Row, summarise
from raclette.lab.compare.docs_page import PAGE, renew
from raclette.lab.compare.page import answer, figures, trouble, write_numbers
from raclette.lab.compare.plan import CASES, Job
from raclette.lab.compare.run import PERCENTS, latency_quantiles, run_job
from raclette.lab.compare.timeouts import timeout_of
from raclette.lab.figures import to_csv
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import PROTOCOLS
from raclette.sim.censored_waits import Waits

ROOT = Path(__file__).parents[2]
ROW = Row("pbft", "calm", 1, "certificate", "", "", 10, 10, 10, 90, 95, 2, 0.1, 5, 50, 5, 50, 0, 0, True, "", "")


def runs(protocol: str, *medians: float | None, **changes: Any) -> list[Row]:
    return [replace(ROW, protocol=protocol, seed=n, latency_p50_ms=ms, **changes) for n, ms in enumerate(medians)]


@pytest.mark.parametrize(
    ("pbft", "simplex", "expected"),
    [
        ((88,), (90,), "undecided with one seed; 88 ms for pbft and 90 ms for simplex."),
        (
            (84, 88, 92),
            (86, 90, 94),
            "undecided, pbft and simplex are about as fast in these runs; 88 ms [78 ms, 98 ms]",
        ),
        ((10, 20), (20, 90), "undecided between pbft and simplex, which needs more seeds"),
        ((88, 88), (88, 88), "undecided, pbft and simplex are about as fast"),
        ((99, 100, 101), (49, 50, 51), "simplex is the fastest, 50 ms [48 ms, 52 ms]; next is pbft, 100 ms"),
        ((10, None), (90, 90), "unknown for pbft, where transactions were not final in the end."),
    ],
)
def test_ranking_claims_only_what_seeds_support(pbft: tuple[float], simplex: tuple[float], expected: str) -> None:
    said = " ".join(answer(summarise(runs("pbft", *pbft) + runs("simplex", *simplex))))
    assert f"submission to finality: {expected}" in said


def test_pause_of_a_dead_chain_is_a_lower_bound_and_does_not_win() -> None:
    dead = runs("pbft", None, None, case="crash", final=3, pause_s=1.0)
    found = summarise(dead + runs("simplex", 90, 90, case="crash", pause_s=1.6, timeout_ms=1_500))
    said = " ".join(answer(found))
    assert "down: 1.6 s (timeout 1.5 s) for simplex." in said
    assert "down: unknown for pbft" in said
    assert trouble(found)[0][4] == "at least 1 s"
    assert found[0].to_json()["latency_p50_ms"] is None
    pause = next(figure for figure in figures(found, 2) if figure.name == "pause")
    assert "pbft" not in to_csv(pause)
    assert "pbft (crash)" in pause.footnotes[0]


def test_unfinished_transactions_are_censored() -> None:
    spans = [(0, MILLISECOND), (0, 2 * MILLISECOND), (0, 3 * MILLISECOND), (0, -1)]
    assert latency_quantiles(Waits.of(spans, SECOND), (0, 50, 75, 100)) == [1, 3, None, None]
    assert latency_quantiles(Waits.of(spans[:3], SECOND), (100,)) == [3]
    assert latency_quantiles(Waits([]), (50, 100)) == [None, None]


def test_figures_have_intervals_only_with_several_seeds() -> None:
    quantiles = tuple(float(percent + 1) for percent in PERCENTS)
    drawn = figures(summarise(runs("pbft", 84, 88, 92, latency_quantiles_ms=quantiles)), 3)
    tables = {figure.name: list(csv.DictReader(to_csv(figure).splitlines())) for figure in drawn}
    assert len(tables) == 5
    assert all(rows[0]["low"] and rows[0]["high"] for rows in tables.values())
    assert float(tables["latency"][0]["high"]) == pytest.approx(88 + 4.303 * 4 / 3**0.5, abs=0.01)
    single = summarise(runs("pbft", 88))
    assert "low" not in to_csv(figures(single, 1)[0]).splitlines()[0]
    assert single[0].to_json()["latency_p50_ms"] == {"value": 88, "low": None, "high": None}


@pytest.mark.slow
def test_warm_up_is_excluded_from_latency_but_not_from_the_pause() -> None:
    comparison = Comparison(("pbft",), nodes=4, seconds=3, rate=2, parameters={"pbft": {"view_timeout_ms": 400}})
    whole, warm = (run_job(replace(comparison, warm_up=s), Job("pbft", "liar", 1)) for s in (0, 1))
    assert (whole.measured, warm.measured, warm.submitted, warm.timeout_ms) == (6, 4, 6, 400)
    assert warm.pause_s == whole.pause_s > 0.4
    assert set(warm.latency_quantiles_ms) < set(whole.latency_quantiles_ms)
    assert warm.throughput == whole.throughput == comparison.rate
    assert None is not warm.messages_per_block != whole.messages_per_block
    assert warm.latency_quantiles_ms[PERCENTS.index(50)] == warm.latency_p50_ms


def test_timeouts_follow_the_parameters() -> None:
    assert {name: timeout_of(name, {})[0] for name in PROTOCOLS} == {
        "nakamoto": None, "ballot": None, "pbft": 2_000, "hybrid": 2_000, "hotstuff": 1_200, "simplex": 1_500,
        "mysticeti": 250, "senate": 2_450,
    }  # fmt: skip
    assert timeout_of("simplex", {"delta_ms": 100}) == (300, "3 x delta_ms")


def test_manual_renews_only_the_measured_parts(tmp_path: Path) -> None:
    (tmp_path / "docs/img").mkdir(parents=True)
    (tmp_path / PAGE).parent.mkdir()
    shutil.copy(ROOT / PAGE, tmp_path / PAGE)
    rows = [row for case in CASES for row in runs("nakamoto", 7_000, case=case)]
    write_numbers(Comparison(("nakamoto",), seeds=1), rows, tmp_path / "compared")
    renew(tmp_path, tmp_path / "compared")
    for name, networks in (("chosen", 5), ("full", 7)):
        (tmp_path / name).mkdir()
        found = {"advice": ["First.", "Fifty round the world: slow."], "best": [[name, "a", "b"]] * networks}
        (tmp_path / name / "choice.json").write_text(json.dumps(found))
        (tmp_path / name / "choice.svg").write_text(name)
        renew(tmp_path, tmp_path / name)
    page = (tmp_path / PAGE).read_text()
    assert "| `nakamoto` | certificate | 7 s |" in page
    assert "| full | a | b |\n\n- First.\n\nSimulated with" in page
    assert "| chosen |" not in page
    assert (tmp_path / "docs/img/choice.svg").read_text() == "chosen"
    with pytest.raises(ConfigError, match="expected a folder of"):
        renew(tmp_path, tmp_path / "docs")
