"""Tests that each scenario of README, the tutorials and the course shows what its text claims, at several seeds."""

import re
from pathlib import Path
from types import SimpleNamespace

import pytest
from further_seeds import further

from raclette.lab.scenario import open_scenario, read_scenario, run_seed
from raclette.lab.scenario.library import scenario_names
from raclette.node.node import Node
from raclette.protocols import declaration_of

ROOT = Path(__file__).parents[1]
PAGES = [ROOT / "README.md", ROOT / "docs/study/course.md", *ROOT.glob("docs/start/*.md")]


def violated(run):
    return {one["checker"] for one in run.violations}


def pays_all(run):
    return not violated(run) and run.report["transactions"] == run.report["submitted"] > 0


def group(run, is_honest=False):
    """Return the figures of the attacking or of the honest miners."""
    return next(one for name, one in run.report["attack"]["groups"].items() if (name == "honest") == is_honest)


def sent(run, kind):
    return any(kind in name for name in run.report["messages"])


CLAIMS = {
    "pbft-crash": lambda run: pays_all(run) and sent(run, "new-view"),
    "pbft-too-many": lambda run: violated(run) == {"liveness", "progress"},
    "pbft-two-rounds": lambda run: pays_all(run) and run.metrics["stale-blocks"] == 1,
    "pbft-fork": lambda run: "agreement" in violated(run),
    "pbft-equivocate": lambda run: pays_all(run) and run.report["evidence"] > 0,
    "partition-halves": lambda run: pays_all(run) and run.metrics["deepest-reorg"] > 0,
    "nakamoto-selfish": lambda run: group(run, True)["stale"] > group(run, True)["found"] / 5,
    "nakamoto-private-double-spend": lambda run: run.metrics["double-spends-replaced"] > 0,
    "selfish-race": lambda run: "fair-share" in violated(run),
    "double-spend-race": lambda run: violated(run) == {"double-spend"},
    "ballot-double-spenders": lambda run: (
        pays_all(run) and run.metrics["double-spends"] > run.metrics["double-spends-replaced"] == 0
    ),
    "senate-silent": lambda run: pays_all(run) and sent(run, "timeout"),
    "tx-rate": lambda run: pays_all(run) and run.report["nodes"] == 40,
    "hybrid-rotation": lambda run: pays_all(run) and run.days > 2,
    "hybrid-vanish": lambda run: pays_all(run) and run.report["crashes"] == 4 and run.days > 0,
}
# test_readme_designs.py runs the first seed of these.
IN_TERMINAL = {"tx-rate", "hybrid-rotation", "nakamoto-private-double-spend"}


def test_every_scenario_that_the_pages_show_has_a_claim():
    shown = {name for page in PAGES for name in re.findall(r"raclette sim ([\w-]+)", page.read_text("utf-8"))}
    assert shown & set(scenario_names()) == set(CLAIMS)


@pytest.mark.slow
@pytest.mark.parametrize("later", [0, *further(1, 2, 3)])
@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=[pytest.mark.long] * (name in IN_TERMINAL)) for name in CLAIMS]
)
def test_scenario_shows_its_claim(name, later):
    scenario, nodes = read_scenario(open_scenario(name)), []
    outcome = run_seed(scenario, scenario.seeds[0] + later, after=lambda run: nodes.append(run.world.hosts[-1].node))
    days = max(
        (declaration_of(scenario.protocol.name).day(node.chain.head) for node in nodes if isinstance(node, Node)),
        default=0,
    )
    run = SimpleNamespace(report=outcome.report, metrics=outcome.metrics, violations=outcome.violations, days=days)
    assert CLAIMS[name](run), run


def test_picture_of_the_double_spend_has_sent_and_replaced_blocks():
    picture = (ROOT / "docs/img/double-spend.svg").read_text("utf-8")
    assert "block n00 to" in picture
    assert "other block of that height" in picture
