"""The books, the page's statements and `wallet history` of one drawn community, as a spreadsheet reads them."""

import csv
import re
import subprocess
from contextlib import contextmanager

import openpyxl
import pytest
from cli.shell import PASSPHRASE, Shell
from cli.test_treasury_books import ADMIN, Town
from members import Member
from required_programs import needs
from rpc_world import serve
from treasury_walk import follow, visit
from waiting import eventually

from raclette.primitives.keystore import SCRYPT_WORK_FAST
from raclette.wallet.folder import Wallet
from raclette.webapp.methods import page_methods
from raclette.webapp.site import StaticSite

pytestmark = pytest.mark.slow
# The town makes its blocks at midnight in UTC, which is the day before in this zone.
ZONE, FIRST, LAST = "America/Santiago", "2026-01-04", "2026-02-01"
TIME = f"time ({ZONE})"
# By locale, the decimal mark and LibreOffice's number of the language.
LOCALES = {"en-US": (".", 1033), "de-DE": (",", 1031)}


def read_by_model(folder, locale):
    """Yield each file's name and rows. Split at both separators, and read the locale's numbers."""
    number = re.compile(rf"-?\d+([{LOCALES[locale][0]}]\d+)?")
    for file in folder.glob("*.csv"):
        parts = file.read_text("utf-8-sig").split('"')
        parts[::2] = [unquoted.replace(";", ",") for unquoted in parts[::2]]
        rows = csv.reader('"'.join(parts).splitlines())
        cells = [[float(one.replace(",", ".")) if number.fullmatch(one) else one for one in row] for row in rows]
        yield file.stem, cells


def read_by_libreoffice(folder, locale):
    """Yield each file's name and rows, with the import dialog's defaults: comma, semicolon and tab separate."""
    settings = f"--infilter=CSV:44/59/9,34,76,1,,{LOCALES[locale][1]},false,false"
    profile = f"-env:UserInstallation={(folder / 'profile').as_uri()}"
    command = ["soffice", profile, "--headless", settings, "--convert-to", "xlsx", *folder.glob("*.csv")]
    subprocess.run(command, cwd=folder, check=True, capture_output=True, timeout=240)
    for file in folder.glob("*.xlsx"):
        yield file.stem, openpyxl.load_workbook(file).active.values


def save_by_commands(shell, folder, locale):
    """Save the commands' files, and return the members' addresses."""
    form = ["--decimal-comma"] if LOCALES[locale][0] == "," else []
    options = f"--since={FIRST}", f"--until={LAST}", f"--zone={ZONE}", *form
    books = shell("treasury", "books", *options, f"--out={folder}", "--json").json
    addresses = [member["address"] for member in books["members"]]
    for address in addresses:
        assert shell("wallet", "history", address, *options, f"--csv={folder}/history-{address}.csv").code == 0
    assert shell("treasury", "members", *form, f"--csv={folder}/members.csv").code == 0
    assert shell("treasury", *form, f"--csv={folder}/changes.csv").code == 0
    return addresses


def save_by_page(browser, folder, addresses):
    def choose_period(button):
        browser.use(button)
        # `sees` would read the member's sheet, which stays open below the form.
        eventually(lambda: browser.ask("!!document.querySelector('dialog[open] [name=first]')"), "the form")
        for name, day in (("first", FIRST), ("last", LAST)):
            browser.ask(f"document.querySelector('dialog[open] [name={name}]').value = '{day}'")

    def save(button, name):
        browser.focus(button)
        browser.press("Enter")
        browser.downloaded("*.csv").rename(folder / f"{name}.csv")

    follow(browser, "#/treasury")
    choose_period("Books")
    browser.use("Continue", "Save the balances")
    for name in ("balances", "movements"):
        save(f"Save the {name}", f"page-{name}")
    for address in addresses:
        follow(browser, f"#/treasury/{address}")
        browser.sees(address)
        choose_period("For a period")
        save("Save as CSV", f"statement-{address}")


def save_all(tmp_path, folder, locale):
    town, shell = Town(0), Shell(tmp_path / "wallet")
    town.pass_days(35)
    with contextmanager(serve)(backend=town) as node:
        shell.env["RACLETTE_RPC"] = node.url
        addresses = save_by_commands(shell, folder, locale)
    Wallet(tmp_path / "wallet").keep("admin", ADMIN, PASSPHRASE, work=SCRYPT_WORK_FAST)
    with (
        contextmanager(serve)(backend=town, site=StaticSite(), methods=page_methods(bytes(32))) as page,
        Member(tmp_path / "browser", locale=locale) as browser,
    ):
        browser.call("Emulation.setTimezoneOverride", timezoneId=ZONE)
        visit(browser, page.url)
        browser.use("Import an account", "Keystore file")
        browser.choose_file("Keystore file", tmp_path / "wallet/admin.json")
        browser.enter({"Passphrase": PASSPHRASE}, "Balance")
        save_by_page(browser, folder, addresses)


def compare_member(member, tables):
    """Check that the three exports have the same payments at the same times, and the sums of the books."""
    address = member["address"]
    keys, in_books = {address}, []
    for row in reversed(tables["movements"]):
        if row["kind"] == "recovery" and row["to address"] in keys:
            keys.add(row["from address"])
        if sign := (row["to address"] in keys) - (row["from address"] in keys):
            in_books.append((row[TIME], sign * row["amount"]))
    signs = {"in": 1, "out": -1}
    in_history = [(row[TIME], signs.get(row["direction"], 0) * row["amount"]) for row in tables[f"history-{address}"]]
    opening, *payments = statement = tables[f"statement-{address}"]
    in_statement = sorted((row[TIME], row["amount"]) for row in payments)
    for listed in (in_books, in_history):
        assert sorted((time, amount) for time, amount in listed if amount) == in_statement
    # The amounts are quarters, which floats add exactly.
    assert member["receipts"] == sum(amount for _, amount in in_statement if amount > 0)
    assert member["payments"] == -sum(amount for _, amount in in_statement if amount < 0)
    assert (member["opening"], member["closing"]) == (opening["balance"], statement[-1]["balance"])


@pytest.mark.parametrize(
    ("read", "locale"),
    [
        (read_by_model, "de-DE"),
        *(pytest.param(read_by_libreoffice, one, marks=[pytest.mark.long, needs("soffice")]) for one in LOCALES),
    ],
)
def test_exports_give_each_member_the_same_sums_and_days(tmp_path, read, locale):
    save_all(tmp_path, folder := tmp_path / "files", locale)
    tables = {
        name: [dict(zip(titles, row, strict=True)) for row in rows] for name, (titles, *rows) in read(folder, locale)
    }
    movements = tables["movements"]
    assert any(row["kind"] == "recovery" and row["amount"] for row in movements)
    assert any(row["from address"] == row["to address"] for row in movements)
    assert all(FIRST <= str(row[TIME])[:10] <= LAST and row["from"] and row["to"] for row in movements)
    assert {row["from"] for row in movements if row["kind"] == "issue"} == {"(reserve)"}
    assert (tables["page-balances"], tables["page-movements"]) == (tables["balances"], movements)
    for member in tables["balances"]:
        compare_member(member, tables)
    assert tables["members"][0]["name"] == tables["balances"][0]["name"] == "'000"
    assert sum(row["balance"] for row in tables["members"]) == tables["changes"][-1]["circulation"]
