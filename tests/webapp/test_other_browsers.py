"""A payment and a secret ballot in Firefox and WebKit. The commands confirm what each browser has sent."""

from decimal import Decimal

import pytest
from electors import read_table
from members import network_up
from other_browsers import firefox, webkit

pytestmark = [pytest.mark.live, pytest.mark.long, pytest.mark.timeout(600)]


def pay(browser, network):
    made = network.run("treasury", "invite", "1", "--amount=20", f"--page={network.page}", "--yes")
    (bob,) = network.run("treasury", "members", "bob")
    browser.visit(made["invitations"][0]["link"])
    browser.fill(name="maria")
    browser.click("Join", "Later")
    browser.visit(f"{network.page}/%23/pay/{bob['address']}?amount=7.5&message=Bread")
    browser.click("Preview", "Pay 7.50", "Done")
    browser.sees("Bread")
    assert int(network.call("eth_getBalance", bob["address"], "latest"), 16) == Decimal("107.5") * 10**18


def vote(browser, network, folder):
    links, secret = folder / "links", f"--secret={folder / 'board.secret'}"
    (folder / "members.csv").write_text("name,email\nMaria,maria@example.org\n")
    options = (f"--voters={folder / 'members.csv'}", "--trustee=Dora", f"--page={network.page}", f"--links={links}")
    network.run("election", "open", "board", "Who?", "-cIda", "-cJon", "--lasting=1h", *options)
    network.run("election", "ceremony", read_table(links / "trustees-1.csv")[0]["link"], secret)
    browser.visit(read_table(links / "voters-1.csv")[0]["link"])
    browser.click("Jon", "Check my choice", "Cast my vote")
    browser.sees("Your vote is recorded")
    network.run("election", "close", "board")
    network.run("election", "decrypt", "board", secret)
    assert network.run("election", "verify", "board")["result"] == [[0, 1]]


@pytest.mark.parametrize("start", [firefox, webkit])
def test_member_pays_and_votes(start, tmp_path):
    (home := tmp_path / "browser").mkdir()
    with start(home) as browser, network_up(tmp_path / "network", "-n1", "--currency=Taler") as network:
        pay(browser, network)
        vote(browser, network, tmp_path)
