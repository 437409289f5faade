"""Tests of the latency measurement on slow networks, and of its table and page."""

import json
from pathlib import Path

import pytest

from raclette.lab.compare.progress import PAYMENTS, Case, Latency, cases_of, measure, offline_max
from raclette.lab.compare.progress_page import markdown, rows_of, write_page
from raclette.primitives.errors import ConfigError
from raclette.protocols import PROTOCOLS


def test_progress_latency_of_pbft_is_three_hops_after_its_own() -> None:
    latency = measure(Case("pbft", 4, 0, 200))
    assert latency.median_ms == pytest.approx(800, abs=5)
    assert latency.longest_ms == pytest.approx(800, abs=5)


def test_progress_pays_a_view_change_for_an_offline_primary_once() -> None:
    latency = measure(Case("pbft", 4, 1, 5))
    assert latency.median_ms < 25
    assert latency.longest_ms > 1_000


def test_progress_reports_payments_that_never_become_final() -> None:
    latency = measure(Case("pbft", 4, 2, 5))
    assert (latency.median_ms, latency.longest_ms) == (None, None)
    assert latency.why == f"0 of {PAYMENTS} payments became final within the run's time limit"
    assert rows_of([latency])[0][-1] == "over 2 min 12 s"


@pytest.mark.slow
def test_progress_gives_miners_the_time_of_their_interval() -> None:
    assert measure(Case("nakamoto", 4, 0, 50, {"block_interval_s": 30})).median_ms > 120_000


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_progress_measures_every_protocol(protocol: str) -> None:
    assert measure(Case(protocol, 4, 0, 5)).median_ms


def test_progress_cases_go_up_to_the_claimed_bound() -> None:
    assert [offline_max("simplex", nodes) for nodes in (2, 3, 4, 7, 31)] == [0, 1, 1, 2, 10]
    cases = list(cases_of(["simplex"], (4, 7), (5, 50)))
    assert [(case.nodes, case.offline, case.hop_ms) for case in cases] == [
        (4, 0, 5), (4, 0, 50), (4, 1, 5), (4, 1, 50), (7, 0, 5), (7, 0, 50), (7, 2, 5), (7, 2, 50),
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("protocol", "parameters", "offline"),
    [
        ("ballot", {"quorum": "99/100"}, [0]),
        ("ballot", {"quorum": "3/4"}, [0, 1]),
        ("pbft", {"weights": [2, 1, 1, 1, 1, 1, 1]}, [0, 1]),
        ("pbft", {"weights": [1, 1, 1, 1]}, [0]),
    ],
)
def test_progress_chooses_offline_members_by_the_parameters_of_the_run(
    protocol: str, parameters: dict[str, object], offline: list[int]
) -> None:
    assert [case.offline for case in cases_of([protocol], (7,), (5,), {protocol: parameters})] == offline


def test_progress_refuses_an_unknown_protocol() -> None:
    with pytest.raises(ConfigError, match="did you mean"):
        list(cases_of(["pbtf"]))


FOUND = [Latency("pbft", 4, 0, 5, 15.0, 15.0), Latency("pbft", 4, 0, 1_000, 3_000.0, 6_000.0), Latency("pbft", 4, 1, 5)]


def test_progress_table_has_a_row_for_each_committee() -> None:
    assert rows_of(FOUND) == [("pbft", "4", "0", "15 ms", "3 s / 6 s"), ("pbft", "4", "1", "failed", "")]
    assert "| `pbft` | 4 | 0 | 15 ms | 3 s / 6 s |\n" in markdown(FOUND)
    assert markdown(FOUND).endswith("| offline | 5 ms |\n|---|---:|---:|---:|\n| `pbft` | 4 | 1 | failed |")


@pytest.mark.slow
def test_progress_page_names_runs_without_progress(tmp_path: Path) -> None:
    page = write_page(FOUND, tmp_path).read_text()
    assert "1 of 3 runs failed, or ended before every payment was final." in page
    assert [one["median_ms"] for one in json.loads((tmp_path / "progress.json").read_text())["latencies"]] == [
        15.0,
        3_000.0,
        None,
    ]
