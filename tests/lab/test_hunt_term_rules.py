"""Tests of the tactic `term-rules`: correct engines agree with the model, and planted bugs do not."""

import pytest

from raclette.lab.hunt import TACTICS, run_schedule
from raclette.lab.hunt.term_rules.schedule import RuleSchedule, Trial
from raclette.protocols import PROTOCOLS, Protocol
from raclette.protocols.kit import example


@pytest.mark.slow
@pytest.mark.parametrize(
    ("protocol", "trial", "mutant", "checker"),
    [
        ("pbft", Trial("approvals", 0, 40), "V32b", "approvals"),
        ("simplex", Trial("borders", 0, 1), "V1d", "borders-of-terms"),
    ],
)
def test_trial_fails_only_with_a_planted_bug(protocol: str, trial: Trial, mutant: str, checker: str) -> None:
    tactic, schedule = TACTICS["term-rules"], RuleSchedule(protocol, 1, (trial,))
    passed = run_schedule(tactic, schedule)
    assert (passed.breaches, passed.happened[f"trial:{trial.name}"]) == ((), 1)
    assert run_schedule(tactic, schedule, mutant).breaches[0].checker == checker


def test_tactic_applies_to_the_built_in_protocols_with_terms(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(PROTOCOLS, "example", Protocol("example", own=example))
    assert set(filter(TACTICS["term-rules"].applies, PROTOCOLS)) == {"pbft", "simplex", "hotstuff", "mysticeti"}
