"""The page about scenario files is what the code says."""

import os
from pathlib import Path

import pytest

from raclette.lab.scenario.metrics_page import EXAMPLE, metrics_page
from raclette.lab.scenario.reference import reference

DOCS = Path(__file__).parents[2] / "docs"


@pytest.mark.parametrize(("name", "text_of"), [("scenarios.md", reference), ("metrics.md", metrics_page)])
def test_generated_page_is_current(name, text_of) -> None:
    if os.environ.get("RACLETTE_WRITE_DOCS"):
        (DOCS / name).write_text(text_of())
    assert (DOCS / name).read_text() == text_of(), "run `make docs`"


def test_metrics_page_example_runs() -> None:
    names = {}
    exec(EXAMPLE, names)
    assert [row["seed"] for row in names["rows"]] == [1, 2, 3]
    assert all(row["latency-p50"] > 0 for row in names["rows"])
