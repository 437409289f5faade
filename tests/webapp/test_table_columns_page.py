"""The wallet page ignores nothing in a table of payments silently."""

import openpyxl
import pytest
from test_table_page import PAYEES, network, open_table, payer, preview, proxy, received
from treasury_walk import check

__all__ = ["network", "payer", "proxy", "received"]
pytestmark = [pytest.mark.live, pytest.mark.slow]
ANN, BEN, _ = PAYEES


def preview_workbook(member, path, rows, *then, hidden_column="", hidden_line=0):
    sheet = openpyxl.Workbook().active
    for row in rows:
        sheet.append(row)
    if hidden_column:
        sheet.column_dimensions[hidden_column].hidden = True
    if hidden_line:
        sheet.row_dimensions[hidden_line].hidden = True
    sheet.parent.save(path)
    open_table(member)
    member.choose_file("Or a file", path)
    member.use("Preview", *then)


def test_page_needs_tick_for_each_unread_column(payer, proxy, received):
    preview(payer, "name\t\tamount\tNote\tEmpty\nsample-1\tx\t1\t\t\nsample-1\t\t2\tcancelled\t", "Total 3.00")
    assert "“cancelled” (row 3)" in payer.text()
    check(payer, "table-unread")
    payer.use("Pay 3.00", "Tick “Ignore column B”")
    payer.tick("Ignore column B")
    payer.use("Pay 3.00", "Tick “Ignore column D (Note)”")
    assert proxy.sent == []
    payer.tick("Ignore column D (Note)")
    payer.use("Pay 3.00", "Rows paid: 2 of 2", "Done")
    assert received() == [300, 0, 0]


def test_page_refuses_hidden_column_and_header(payer, tmp_path):
    rows = ("name", "amount"), ("sample-1", 1)
    preview_workbook(payer, tmp_path / "a.xlsx", rows, "Column B is hidden, but has “amount”", hidden_column="B")
    preview_workbook(payer, tmp_path / "b.xlsx", rows, "Row 1: This row is hidden", hidden_line=1)
    rows = ("name", "amount"), ("sample-1", 1, 50)
    preview_workbook(payer, tmp_path / "c.xlsx", rows, "Ignore column C", hidden_column="D")


def test_page_refuses_amount_that_its_comma_may_have_cut(payer):
    for rows in ("message\nsample-1,12,50", "note\nsample-1,12,50", "id\nsample-1,1,a\nsample-1,12,50"):
        preview(payer, f"name,amount,{rows}", "1 row is wrong", "“12,50” may be one amount or two cells")
    preview(payer, 'name,amount,message\nsample-1,12,"50"\nsample-1,"12,50",', "Total 24.50")
    preview(payer, "name,amount,id\nsample-1,1,001\nsample-1,2,002", "Total 3.00")


def test_page_pays_addresses_beside_names_unless_in_doubt(payer, received):
    for rows, problem in [
        (f"name,old,new,amount\nBob,{ANN},{BEN},1", "Columns B (old) and C (new) both have addresses"),
        (f"name,wallet,amount\nAnn,{ANN},1\nsample-2,,2", "Other rows have an address in column B (wallet)"),
        (f"name,token,amount\nsample-2,{ANN},1\nsample-3,{ANN},2", "Row 2 has this address under another name"),
        (f"token_address,receiver,amount\n{ANN},sample-2,1", "Ignore column A (token_address)"),
    ]:
        preview(payer, rows, problem)
    preview(payer, f"Name,Address,Amount\nAnn Meier,{ANN},1", "Ann Meier", "sample-1", "Total 1.00")
    preview(payer, f"Name,Konto,Amount\nsample-3,{ANN},10\nsample-3,{BEN},20", "In the table: sample-3", "sample-2")
    payer.use("Pay 30.00", "Rows paid: 2 of 2", "Done")
    assert received() == [1000, 2000, 0]


def test_page_shows_the_cell_that_it_cannot_read(payer, tmp_path):
    preview(payer, "Member,Amount\nsample-1,1", "Row 1 has no amount, and lacks the titles", "Member, Amount")
    preview(payer, "5,sample-1", "“sample-1” is not an amount")
    preview(payer, "sample-1,12.50 Taler", "“12.50 Taler” is not an amount")
    preview(payer, "\tsample-1\t1\n\tsample-2\t2", "Total 3.00")
    preview_workbook(payer, tmp_path / "a.xlsx", [("sample-1", 12.345)], "at most 2 decimals")
