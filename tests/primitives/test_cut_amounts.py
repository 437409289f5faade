"""Tests that a table's delimiter never cuts an amount unnoticed."""

import pytest

from raclette.primitives.tables import parse_table
from raclette.primitives.text import TextError


def amount(text):
    table = parse_table(text, lambda names: "balance" in names, lambda cell: cell == "bob")
    return table.amount(table.rows[0], 1, "coins")


@pytest.mark.parametrize(
    "text",
    [
        "name,balance,note\nbob,1 250,50,",
        "name,balance,a,b\nbob,12,50,,",
        "name,balance,note\nbob,12,.5,",
        "name,balance,note\nbob,12.,50,",
        "name,balance,note\nbob,1,'250,",
        "name,balance,note\nbob,1,\u2019250,",
        "name;balance;note\nbob;12;50;",
        "name balance note\nbob 1\u00a0250",
    ],
)
def test_amount_that_may_be_cut_is_refused(text):
    with pytest.raises(TextError, match="one amount or two cells"):
        amount(text)


@pytest.mark.parametrize(
    ("row", "value"), [("bob,12,50", "12"), ("bob,12,paid,,", "12"), ('bob,"12,50",', "12.50"), ("bob,1 250,", "1250")]
)
def test_whole_amount_is_read(row, value):
    assert amount(f"name,balance,note\n{row}") == f"{value} coins"
