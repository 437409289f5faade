"""Tests that `send --table` ignores nothing in a table silently."""

import shlex
from pathlib import Path

import openpyxl
import pytest
from openpyxl.styles import Font

from cli.test_paid_once import PAYEES, balances, chain, on_bank, pay
from raclette.cli.output import USAGE

__all__ = ["chain"]
pytestmark = [pytest.mark.slow, on_bank, pytest.mark.usefixtures("chain")]
ANN, BEN, TOKEN = PAYEES[:3]


def refusal(shell, text, *options):
    Path("wages.csv").write_text(text)
    return shell.refusal(USAGE, "send", "--table", "wages.csv", "--yes", *options)


def sheet_of(*rows):
    sheet = openpyxl.Workbook().active
    for row in rows:
        sheet.append(row)
    return sheet


def workbook_refusal(shell, sheet):
    sheet.parent.save("wages.xlsx")
    return shell.refusal(USAGE, "send", "--table", "wages.xlsx", "--yes")


def test_unread_columns_stop_table_until_each_is_ignored(chain, shell):
    text = f"name,,amount,Paid on,empty,\n{ANN},x,1,,,\n{BEN},,2,Monday,,late"
    advice = "--ignore-column 2 --ignore-column 'Paid on' --ignore-column 6"
    said = refusal(shell, text)
    assert "'Paid on' ('Monday' in line 3)" in said
    assert advice in said
    assert "6 ('late' in line 3)" in refusal(shell, text, *shlex.split(advice)[:4])
    assert "no column 'paid'" in refusal(shell, text, "--ignore-column", "paid")
    assert pay(shell, *shlex.split(advice)).code == 0
    assert balances(shell)[:2] == [1, 2]


def test_amount_cut_by_its_comma_stops_table_whatever_column_follows(chain, shell):
    for text, options in [
        (f"name,amount,message\n{ANN},12,50", ()),
        (f"name,amount,message\n{ANN},1,250", ()),
        (f"name,amount,note\n{BEN},1,x\n{ANN},12,50", ()),
        (f"name,amount,note\n{ANN},12,50", ("--ignore-column", "note")),
        (f"name,amount,\n{ANN},12,50", ("--ignore-column", "3")),
        (f"name,amount,id\n{BEN},1,a\n{ANN},12,50", ()),
    ]:
        said = refusal(shell, text, *options)
        assert "may be one amount or two cells" in said
        assert "--ignore-column" not in said
    for month, text in enumerate(['message\nbob,12,"50"', "message\nbob,13.00,50", f"id\n{ANN},1,001\n{BEN},2,002"]):
        Path("wages.csv").write_text(f"name,amount,{text}")
        assert pay(shell).code == 0, month
    assert balances(shell)[:2] == [1, 2]


def test_addresses_beside_names_are_paid_and_shown(chain, shell):
    Path("wages.csv").write_text(f"Name,Konto,Amount\nBob,{ANN},10\nBob,{BEN},20")
    assert f"Bob ({BEN})" in pay(shell).out
    Path("wages.csv").write_text(f"name,address,amount\nAnn Meier,{ANN},1")
    assert pay(shell).code == 0
    assert balances(shell)[:2] == [11, 20]


def test_doubtful_addresses_are_not_paid(chain, shell):
    for text, problem in [
        (f"name,old,new,amount\nbob,{ANN},{BEN},1", "'old' and 'new' both have addresses"),
        (f"name,token,amount\n{ANN},{TOKEN},1", "'name' and 'token' both have addresses"),
        (f"name,wallet,amount\nann,{ANN},1\nbob,,2", "line 3: column 'wallet' has addresses, but none in this row"),
        (f"name,wallet,amount\nann,{ANN},1\nbob,alice,2", "but none in this row"),
        (f"name,wallet,amount\nbob,{ANN[:-1]},1", "has 39 digits"),
        (f"name,token,amount\nalice,{TOKEN},1\nbob,{TOKEN},2", "the same address for 'alice' and 'bob'"),
        (f"token_address,receiver,amount\n{TOKEN},{ANN},1", "not read: 'token_address'"),
        (f"token_address,receiver,amount\n{TOKEN},bob,1", "not read: 'token_address'"),
    ]:
        assert problem in refusal(shell, text)
    assert balances(shell) == [0] * 6
    Path("wages.csv").write_text(f"name,old,new,amount\nbob,{ANN},{BEN},1")
    assert pay(shell, "--ignore-column", "old").code == 0
    assert balances(shell)[:2] == [0, 1]


def test_workbook_is_paid_only_as_it_looks(chain, shell):
    rows = ("name", "amount"), (ANN, 1), (BEN, 2)
    struck, hidden, folded, narrow = (sheet_of(*rows) for _ in range(4))
    struck["A3"].font = Font(strike=True)
    assert "line 3 is struck out" in workbook_refusal(shell, struck)
    hidden.row_dimensions[2].hidden = True
    assert "line 2 is hidden" in workbook_refusal(shell, hidden)
    folded.column_dimensions.group("B", "D", hidden=True)
    assert "column B is hidden, but has 'amount'" in workbook_refusal(shell, folded)
    narrow.column_dimensions["A"].width = 0.1
    assert "column A is hidden" in workbook_refusal(shell, narrow)

    remarked = sheet_of(*rows[:2], (BEN, 2, 50))
    remarked.column_dimensions["D"].hidden = True
    assert "--ignore-column 3" in workbook_refusal(shell, remarked)
    assert shell("send", "--table", "wages.xlsx", "--yes", "--ignore-column", "3").code == 0
    assert balances(shell)[:2] == [1, 2]
