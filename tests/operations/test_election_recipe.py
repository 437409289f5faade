"""Test of the recipe in secret-elections.md, with a real node, Caddy and Chromium on loopback."""

import socket
import ssl
from functools import partial
from pathlib import Path

import pytest
from chromium import INSECURE_HOST as HOST
from cli.shell import Shell
from electors import CANDIDATES, NAME, Elector, close_and_decrypt, hold_ceremony
from expected_voters import FOLDER
from server_recipes import publish, served, typed_in

PASSPHRASE = "the secretary's own"
typed = partial(typed_in, "club")


class Secretary(Elector):
    def new_tab(self):
        tab = super().new_tab()
        self.call("Security.setIgnoreCertificateErrors", ignore=True)
        return tab

    def sign_in(self, *then):
        self.choose_file("Keystore file", Path(typed("scp")[1].partition(":")[2]).resolve())
        self.enter({"Passphrase": PASSPHRASE}, *then)


def member_at(page, monkeypatch):
    """Return a function that runs `raclette election` on a computer that knows only the pages' address."""
    resolve, trust = socket.getaddrinfo, ssl.create_default_context(cafile="cert")
    monkeypatch.setattr(socket, "getaddrinfo", lambda _, *rest, **options: resolve("127.0.0.1", *rest, **options))
    monkeypatch.setattr("raclette.wallet.client._trust", lambda: trust)
    shell = Shell(Path("member").resolve())

    def election(*words):
        outcome = shell("election", *map(str, words), "--rpc", page, "--json")
        assert outcome.code == 0, outcome.err
        return outcome.json

    return election


@pytest.mark.slow
def test_script_adds_the_site_once_and_keeps_the_others(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    sites = publish(typed, PASSPHRASE)
    assert (sites.count(f"\n{HOST} {{"), sites.count("# other sites")) == (1, 1)


@pytest.mark.long
@pytest.mark.live
def test_weighted_election_runs_over_https_and_a_wrong_row_is_caught(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with served(publish(typed, PASSPHRASE)) as page, Secretary(tmp_path) as browser:
        browser.announce(page)
        browser.use("Add voters", "CSV file")
        browser.choose_file("CSV file", FOLDER / "workbook-sum.xlsx")
        browser.use("Preview", 'Row 7: "Alle" looks like a row of sums')
        browser.look("doubt")
        browser.use("Make links", "Nothing was added")
        browser.press("Escape")
        browser.add_voters(FOLDER / "workbook.xlsx", 3)
        office, rows = browser.tab, browser.invitations()
        trustees = hold_ceremony(browser)
        browser.tab = trustees[0].tab
        for row, choices in zip(rows, (([0], 0), ([1, 2], 2), ([], 1)), strict=True):
            browser.visit(row["link"])
            browser.vote(*choices)
        close_and_decrypt(browser, office, trustees)
        browser.call("Emulation.setEmulatedMedia", media="print")
        browser.sees("Most votes: ", "Yes 10 4.7 % 76.9 % No 3 1.4 % 23.1 % Abstain 200 93.9 %")
        assert "Not for real elections" not in browser.text()
        browser.sees(f"raclette election verify {NAME} --rpc {page}")
        browser.call("Emulation.setEmulatedMedia", media="screen")
        record = browser.save_record()
        assert browser.errors == []
    checked = member_at(page, monkeypatch)("verify", record)
    assert (checked["complete"], checked["result"][1]) == (True, [10, 3, 200])


@pytest.mark.slow
@pytest.mark.live
def test_trustees_voters_and_members_use_commands_at_the_public_address(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with served(publish(typed, PASSPHRASE)) as page, Secretary(tmp_path) as browser:
        election = member_at(page, monkeypatch)
        browser.announce(page)
        browser.add_voters(FOLDER / "workbook.xlsx", 3)
        office, rows, links = browser.tab, browser.invitations(), browser.trustee_links()
        Path("by-page").write_text(browser.join_ceremony(links[0]).secret)
        browser.join_ceremony(links[1])
        election("ceremony", links[2], "--secret=by-command")
        for row, answer in zip(rows, ("Yes", "Abstain", "No"), strict=True):
            election("vote", row["link"], CANDIDATES[0], answer)
        browser.tab = office
        browser.use("Close voting now", "cannot be undone")
        browser.use("Close voting", "Next: decryption")
        assert election("decrypt", NAME, "--secret=by-page")["result"] is None
        assert election("decrypt", NAME, "--secret=by-command")["phase"] == "counted"
        assert election("tally", NAME)["result"][1] == [10, 3, 200]
        checks = [election("verify", NAME), election("export", NAME, "--out=board.bel")]
    for checked in (*checks, election("verify", "board.bel")):
        assert (checked["complete"], checked["result"][1]) == (True, [10, 3, 200])
