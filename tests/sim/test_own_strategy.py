"""A wrong mining strategy is refused with what to pass instead."""

import pytest

from raclette.primitives.errors import ConfigError
from raclette.sim.attacks import Policy, Selfish, run_attack


@pytest.mark.parametrize("strategy", [lambda ours, theirs, race: None, Selfish, "selfish"])
def test_what_is_no_strategy_is_refused(strategy):
    with pytest.raises(ConfigError, match="wrap a function"):
        run_attack(strategy, 0.3, 0.5, 10, kernel="reference")


@pytest.mark.parametrize("answer", [None, "wait"])
def test_policy_that_returns_no_action_is_refused_with_its_state(answer):
    with pytest.raises(ConfigError, match=rf"returned {answer!r} for ours=\d"):
        run_attack(Policy(lambda *state: answer), 0.3, 0.5, 10, kernel="reference")
