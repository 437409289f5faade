"""Tests that the hunt catches a sample of planted bugs within its first seeds; `make mutants` hunts all of them."""

import pytest

from raclette.lab.hunt import trial
from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.lab.hunt.tactics import TURNS
from raclette.lab.hunt.trial import run_seed
from raclette.lab.mutants import find_mutant

# Mutants that show within a few seeds, of different families, each with a seed that catches it. The others are tried
# if that one no longer does, since schedules have come to be drawn otherwise.
QUICK = {
    "pbft-P1": 1,
    "pbft-P2": 1,
    "pbft-P9": 8,
    "pbft-P15": 11,
    "pbft-T4": 19,
    "pbft-N7": 7,
    "pbft-C1": 7,
    "nakamoto-N5": 3,
    "nakamoto-N8": 7,
    "nakamoto-N9b": 7,
    "nakamoto-C2": 7,
    "nakamoto-C3": 7,
}
# What takes longest comes last.
SLOW = ("nodes", "catching-up", "long-chain", "steady")
SEEDS = sorted(range(40), key=lambda seed: TURNS[seed] in SLOW)


@pytest.mark.slow
@pytest.mark.parametrize(("name", "first"), QUICK.items(), ids=QUICK)
def test_the_hunt_catches_the_mutant_within_a_few_seeds(name: str, first: int) -> None:
    protocol, _, id = name.partition("-")
    outcomes = (run_seed(protocol, seed, id) for seed in (first, *SEEDS))
    caught = next((outcome for outcome in outcomes if outcome.failed), None)
    assert caught is not None
    assert caught.checkers[0] in find_mutant(protocol, id).invariants


def test_a_seed_that_fails_without_the_bug_is_no_catch(monkeypatch: pytest.MonkeyPatch) -> None:
    """Else a weakness of the hunt, or of the engine, would count for every mutant."""
    broken = Outcome(0, "nodes", (Breach("liveness", "whatever is planted"),))
    monkeypatch.setattr(trial, "_guarded", lambda seed, tactic, run: broken)
    assert run_seed("pbft", 0).failed
    outcome = run_seed("pbft", 0, "P1")
    assert not outcome.failed
    assert outcome.happened[trial.UNSOUND] == 1
