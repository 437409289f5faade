"""The treasury's drawn cases: what they reach, and that exam and hunt run them."""

import pytest

from raclette.lab.hunt.ledgers import draw_schedule
from raclette.lab.mutants import find_mutant
from raclette.ledgers.community.lab.treasury_exam import CASES, model_questions, run_case
from raclette.primitives.errors import InvariantBroken

pytestmark = pytest.mark.slow

LINES = ("issue", "grant", "revoke", "invite", "join", "recover", "refuse", "cancel", "claim")


def test_exam_draws_each_action_as_done_refused_and_failed_in_its_block():
    outcomes = [run_case(seed) for seed in range(CASES)]
    assert [breach for outcome in outcomes for breach in outcome.breaches] == []
    seen = {tuple(name.split(":")[1:3]) for outcome in outcomes for name in outcome.happened}
    assert seen >= {(verb, result) for verb in (*LINES, "pay", "withdraw") for result in ("done", "refused")}
    assert seen >= {(verb, "failed") for verb in LINES}


@pytest.mark.long
def test_treasury_agrees_with_its_model_in_further_cases():
    assert [seed for seed in range(CASES, 1_000) if run_case(seed).breaches] == []


def test_hunt_draws_a_treasury_after_the_other_cases():
    *others, last = ("treasury" in case.setting.parameters for case in draw_schedule("pbft", 7).stories)
    assert (any(others), last) == (False, True)


@pytest.mark.parametrize("bug", ["M4", "M5", "M6", "M7"])
def test_model_finds_the_planted_bug(bug):
    with find_mutant("pbft", bug).plant(), pytest.raises(InvariantBroken, match=r"by the rules|against the rules"):
        list(model_questions())
