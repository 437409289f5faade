"""Tests of the sentence that explains a double spender's distance from Rosenfeld's formula."""

import pytest

from raclette.lab.report.double_spend_texts import say_give_up


@pytest.mark.parametrize(
    ("share", "give_up", "is_named"), [(0.5, 20, True), (0.3, 1, True), (0.3, 20, False), (0, 1, False), (1, 1, False)]
)
def test_give_up_is_named_where_it_costs_races(share: float, give_up: int, is_named: bool) -> None:
    assert ("`attacker.give_up`" in "".join(say_give_up(share, give_up))) == is_named
