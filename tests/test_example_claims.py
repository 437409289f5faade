"""Tests that each shipped scenario shows its claim with its own seeds, and does not without the attack or fault."""

import re
from pathlib import Path

import pytest
from further_seeds import further
from scenario_claims import CLAIMS, OTHER_CONTROLS
from scenario_runs import Run, controls

from raclette.lab.scenario import open_scenario, read_scenario, scenario_names, verdict

ROOT = Path(__file__).parents[1]
# With their seeds and controls, these cost more than six CPU seconds each.
LONG = {
    "ballot-double-spenders",
    "ballot-partition-heals",
    "ballot-third-divided",
    "ballot-two-thirds",
    "bootstrap-only",
    "churn",
    "double-spend-race",
    "flaky-network",
    "ghost-fast-blocks",
    "hybrid-complaints",
    "hybrid-rotation",
    "hybrid-vanish",
    "nakamoto-private-double-spend",
    "nakamoto-selfish",
    "nakamoto-stubborn",
    "pbft-crash-storm",
    "replace-founders",
    "selfish-race",
    "senate-silent",
    "simplex-equivocate",
    "tx-n-outputs",
    "tx-rate",
    "tx-rate-random",
}
# Readers of these pages try other seeds, so `make nightly` does too.
PAGES = [ROOT / "README.md", ROOT / "docs/study/course.md", *ROOT.glob("docs/start/*.md")]
SHOWN = {name for page in PAGES for name in re.findall(r"raclette sim ([\w-]+)", page.read_text("utf-8"))}
CASES = [pytest.param(name, 0, marks=[pytest.mark.long] * (name in LONG)) for name in CLAIMS] + [
    pytest.param(name, *later.values, marks=later.marks)
    for name in CLAIMS
    if name in SHOWN
    for later in further(1, 2, 3)
]


def test_every_scenario_has_a_claim():
    assert set(CLAIMS) == set(scenario_names())
    assert set(CLAIMS) >= LONG | set(OTHER_CONTROLS)


def check_claim(name, scenario, seed):
    run = Run(scenario, seed)
    found = verdict(name, scenario, [run.outcome])
    assert found["as_expected"], found["violations"][:3]
    assert found["beyond"] == scenario.beyond
    assert scenario.expected_violations or found["transactions"] == found["submitted"]
    assert CLAIMS[name](run), run


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize(("name", "later"), CASES)
def test_scenario_shows_its_claim_only_with_its_causes(name, later):
    file = open_scenario(name)
    scenario = read_scenario(file)
    seeds = [scenario.seeds[-1] + later] if later else scenario.seeds
    for seed in seeds:
        check_claim(name, scenario, seed)
    without = controls(scenario)
    if name in OTHER_CONTROLS:
        without["settings"] = read_scenario(file, OTHER_CONTROLS[name])
    for cause, control in without.items():
        assert not CLAIMS[name](Run(control, seeds[0])), f"the claim also holds without its {cause}"


def test_picture_of_the_double_spend_has_sent_and_replaced_blocks():
    picture = (ROOT / "docs/img/double-spend.svg").read_text("utf-8")
    assert "block n00 to" in picture
    assert "other block of that height" in picture
