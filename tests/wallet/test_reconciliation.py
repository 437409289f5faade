"""Runs the cases of `reconciliation_cases.json`, which the wallet page runs too.

A row is "payee amount id". A payment is "payee amount ids origin", with "-" for no known id, and perhaps its table
and tie. A verdict is a state, and the positions of its payment and its further suspects.
"""

import json
from itertools import permutations
from pathlib import Path

import pytest

from raclette.wallet.reconciliation import Paid, Purpose, Row, reconcile

CASES = json.loads(Path(__file__).with_name("reconciliation_cases.json").read_text())


def verdicts_for(rows, case):
    payments = [
        Paid(str(at), 0, Purpose(payee.encode(), int(amount)), () if ids == "-" else tuple(ids.split(",")), *rest)
        for at, (payee, amount, ids, *rest) in enumerate(map(str.split, case["payments"]))
    ]
    parsed = [Row(Purpose(payee.encode(), int(amount)), row_id) for payee, amount, row_id in map(str.split, rows)]
    verdicts = reconcile(parsed, payments, case["ids"], case.get("begunAt"))
    return [
        " ".join([state, *dict.fromkeys(one.hash for one in (paid, *suspects) if one)])
        for state, paid, suspects in verdicts
    ]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_case(case):
    assert verdicts_for(case["rows"], case) == case["verdicts"]


def test_order_of_rows_changes_no_count_of_verdicts():
    for case in CASES:
        for rows in permutations(case["rows"]):
            assert sorted(verdicts_for(rows, case)) == sorted(case["verdicts"]), case["name"]
