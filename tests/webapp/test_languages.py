"""An election and a payment in each translation, in Chromium at 390 pixels."""

import json

import pytest
from electors import Elector, read_table
from members import network_up

from raclette.cli.elections.secret.secret_input import secret_in
from raclette.primitives.units import ETHER
from raclette.wallet.secret_elections.links import pin_in
from raclette.webapp.site import STATIC

pytestmark = pytest.mark.live
LANGUAGES = [
    pytest.param(file.stem, marks=pytest.mark.slow if file.stem == "de" else pytest.mark.long)
    for file in sorted(STATIC.glob("texts/*.json"))
]
TRUSTEE, ADDRESS = "<b>{name}</b>", "0x" + "12" * 20
LOADED = "performance.getEntries().map(entry => [entry.name, entry.transferSize ?? 0])"


class Reader(Elector):
    """A browser that prefers one language, and finds texts by their English keys. Each screen must fit."""

    def __init__(self, folder, code):
        super().__init__(folder, locale="de-DE")
        self.catalogue = json.loads((STATIC / f"texts/{code}.json").read_text("utf-8"))
        agent = self.ask("navigator.userAgent")
        self.call("Emulation.setUserAgentOverride", userAgent=agent, acceptLanguage=f"rm-CH,{code}-CH,en")

    def translated(self, key, **values):
        text = self.catalogue.get(key, key)
        return " ".join((text.format(**values) if values else text).split())

    def sees(self, *texts):
        super().sees(*map(self.translated, texts))
        assert not self.is_too_wide(), texts

    def focus(self, name, **how):
        super().focus(self.translated(name), **how)

    def select(self, selector, value):
        found = f"Object.assign(document.querySelector({selector!r}), {{value: {value!r}}})"
        self.ask(f"{found}.dispatchEvent(new Event('change'))")


def pay(network, browser, code):
    browser.open(network.page)
    browser.use("Create account", "Choose a passphrase")
    browser.use("Skip: test money only", "No activity yet")
    loaded = browser.ask(LOADED)
    assert [name.rpartition("/")[2] for name, _ in loaded if "/texts/" in name] == [f"{code}.json"]
    assert sum(size for _, size in loaded) < 300_000
    assert browser.ask("document.documentElement.lang") == code
    browser.use("Get your first coins", "Save backup file")
    browser.use("Later")
    browser.preview(ADDRESS, "2,5")
    browser.sees("Balance after", "22,5")
    amount = browser.catalogue["{amount} coin|{amount} coins"]["other"].format(amount="2,5")
    browser.use(browser.translated("Pay {amount}", amount=amount), "Paid")
    browser.use("Done", "22,5")
    assert int(network.call("eth_getBalance", ADDRESS, "latest"), 16) == 5 * ETHER // 2


def invite(network, browser):
    """Open an election, and return the links of its trustee and of a voter."""
    browser.visit(network.page + "/elections?new")
    browser.sign_in("Add a question")
    browser.type({"Title": "Beitrag", "Question": "Soll er steigen?", "Answers": "Ja\nNein\nEnthaltung"})
    browser.type({"Minimum of ballots": "1", "Names of the trustees": TRUSTEE, "Trustees needed to decrypt": "1"})
    browser.use("Preview the ballot", "The ballot as voters will see it")
    browser.use("Open election", "Next: the key ceremony.")
    browser.use("Add voters", "Or paste cells")
    browser.type({"Or paste cells": "Name;E-Mail\nJörg;j@example.org\nIda;i@example.org"})
    browser.use("Preview", "New voters")
    browser.use("Make links", "Get invitations")
    link = browser.invitations()[0]["link"]
    browser.use("Get invitations", "Language of the slips")
    browser.select("dialog[open] select", "en")
    browser.use("Make QR slips", "Print", "Scan to vote, until")
    browser.use("Back", "Get invitations")
    browser.focus(browser.translated("Link for {name}", name=TRUSTEE))
    browser.press("Enter")
    browser.sees("Give it to this person only.")
    return browser.code(), link


def elect(network, browser):
    trustees_link, voters_link = invite(network, browser)
    browser.visit(trustees_link, browser.translated("You are the trustee {name}.", name=TRUSTEE))
    browser.use("Save as a file")
    saved = browser.downloaded("*-secret.txt")
    assert pin_in(saved.read_text("utf-8")) == pin_in(trustees_link) != ""
    browser.use("I have saved it", "Step 2 of 2: enter your secret")
    browser.enter({"Your secret": secret_in(saved, "secret")}, "The key is made")
    browser.visit(voters_link, "Who could learn your choice", TRUSTEE)
    browser.tick("Ja")
    browser.use("Cast my vote", "Your vote is recorded")
    browser.use("Save receipt")
    assert secret_in(browser.downloaded("*-receipt.txt"), "credential") == browser.code(1).replace("-", "")
    browser.visit(network.page + "/elections/beitrag/organiser")
    browser.sign_in()
    browser.use("Close voting now", "Close voting now?")
    browser.use("Close voting", "Next: decryption.")
    browser.visit(trustees_link)
    browser.use("Check ballots and decrypt", "The result is published")
    browser.use("See the result", "Result published", "100,0 %")
    browser.use("Save as CSV")
    counts = [(row["choice"], row["votes"]) for row in read_table(browser.downloaded("*-result.csv"))]
    assert counts == [("Ja", "1"), ("Nein", "0"), ("Enthaltung", "0")]


@pytest.mark.parametrize("code", LANGUAGES)
def test_a_member_pays_and_votes_in_the_browsers_language_and_switches_to_english(tmp_path, code):
    with network_up(tmp_path / "network", "--ledger=community", "-n1") as network, Reader(tmp_path, code) as browser:
        pay(network, browser, code)
        elect(network, browser)
        browser.select("select.language", "en")
        browser.catalogue = {}
        browser.sees("Print result", "100.0 %")
        browser.visit(network.page, "22,5 coins")
        assert browser.errors == []
