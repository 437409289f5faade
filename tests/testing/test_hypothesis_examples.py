"""Tests that each example of a Hypothesis test starts from the same chain."""

import pytest
from hypothesis import example, given, settings, strategies
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule, run_state_machine_as_test

from raclette.testing import Chain

pytestmark = pytest.mark.slow

FEW = settings(max_examples=4, stateful_step_count=3, deadline=None, database=None, derandomize=True)
AMOUNTS = strategies.integers(1, 1_000)
RECEIVER = "0x" + "5b" * 20


@pytest.fixture(scope="module")
def token(chain):
    return chain.deploy("Token", "Cheese", "CHS")


@FEW
@given(AMOUNTS)
@example(7)
def test_example_sees_fixtures_and_no_earlier_example(chain, token, amount):
    token.mint(RECEIVER, amount)
    assert token.balanceOf(RECEIVER) == amount


@pytest.mark.parametrize(
    "change",
    [
        lambda chain: setattr(chain, "time", chain.time + 500),
        lambda chain: setattr(chain.account(RECEIVER), "balance", 5),
        lambda chain: chain.web3.eth.send_transaction({"to": chain.account(RECEIVER), "value": 5}),
    ],
)
def test_failing_examples_are_undone_whatever_they_change_first(change):
    with Chain() as chain:
        start = chain.time

        @FEW
        @given(strategies.booleans())
        def fails(_):
            change(chain)
            raise LookupError

        with pytest.raises(LookupError):
            fails()
        chain.mine()
        assert (chain.time, chain.account(RECEIVER).balance) == (start + 1, 0)


def test_each_run_of_a_state_machine_starts_from_the_same_chain(chain):
    class Payments(RuleBasedStateMachine):
        paid = 0

        @rule(amount=AMOUNTS)
        def pay(self, amount):
            chain.accounts[0].pay(RECEIVER, amount)
            self.paid += amount

        @invariant()
        def has_all_payments(self):
            assert chain.account(RECEIVER).balance == self.paid

    run_state_machine_as_test(Payments, settings=FEW)
    assert chain.account(RECEIVER).balance == 0


@pytest.mark.parametrize("name", ["currently_in_test_context", "current_build_context", "cleanup"])
def test_chain_works_if_hypothesis_lacks_a_function(name, monkeypatch):
    monkeypatch.setattr("hypothesis.control.currently_in_test_context", lambda: True)
    monkeypatch.delattr(f"hypothesis.control.{name}")
    with Chain() as chain:
        chain.account(RECEIVER).balance = 5
        assert chain.account(RECEIVER).balance == 5
