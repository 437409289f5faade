"""Tests of the text of a difference of amounts."""

from raclette.primitives.amounts import format_amount


def test_negative_amount_is_its_opposite_with_a_sign():
    assert [format_amount(tenths * 10**17) for tenths in (-5, -10, -12)] == ["-0.5", "-1", "-1.2"]
