"""Tests of the examples on the generated pages on scenario files and metrics."""

from contextlib import nullcontext

import pytest
from references.scenario_keys import page
from references.simulation_metrics import EXAMPLE

from raclette.lab.scenario import ScenarioError, scenario_from


@pytest.mark.slow
def test_metrics_page_example_runs() -> None:
    names = {}
    exec(EXAMPLE, names)
    assert [row["seed"] for row in names["rows"]] == [1, 2, 3]
    assert all(row["latency-p50"] > 0 for row in names["rows"])


@pytest.mark.parametrize(
    ("kind", "keys", "must_end"),
    [("partition", {"groups": [1, "rest"]}, True), ("impair", {}, True), ("crash", {"node": 0}, False)],
)
def test_page_lists_for_where_a_fault_rejects_zero_duration(kind, keys, must_end) -> None:
    row = next(line for line in page().splitlines() if line.startswith(f"| `{kind}` |"))
    assert row.split(" | ")[2].startswith("`for`") == must_end
    with pytest.raises(ScenarioError, match=r"faults\[0\]\.for") if must_end else nullcontext():
        scenario_from({"faults": [{"kind": kind, "at": "1s", "for": 0, **keys}]})
