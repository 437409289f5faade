"""The treasury's pages in Chromium at 390 pixels, against `raclette up --currency`."""

import csv
import re

import pytest
from cli.shell import Shell
from members import Member, network_up
from treasury_walk import COMMUNITY, OPTIONS, check, sign_in, visit, walk

pytestmark = [pytest.mark.live, pytest.mark.slow]


def alice_of(network):
    """Return her keystore and its passphrase."""
    variables = network.ready["environment"]
    return f"{variables['RACLETTE_WALLET']}/alice.json", variables["RACLETTE_PASSPHRASE"]


@pytest.mark.timeout(900)
def test_members_join_pay_and_recover(tmp_path):
    with network_up(tmp_path / "network", "-n2", "--accounts=1", *OPTIONS) as network:
        walk(tmp_path, network.page, *alice_of(network))
        with Member(tmp_path / "visitor") as visitor:
            explorer = network.ready["explorer"]
            visit(visitor, f"{explorer}/permissions", "Only administrators may issue")
            visit(visitor, f"{explorer}/txs", "Withdrawal", "2.50 <T>")
            changes = (f"{amount}.00 <T>" for amount in ("190", "+80", "−30", "+20"))
            visit(visitor, f"{explorer}/treasury", COMMUNITY, *changes, "took over", "refused a recovery")
            check(visitor, "explorer")


@pytest.mark.timeout(600)
def test_page_lists_10_000_members_and_200_invitations(tmp_path):
    options = ("-n1", "--accounts=10000", "--currency=Taler", f"--community={COMMUNITY}")
    with network_up(tmp_path / "network", *options) as network, Member(tmp_path / "admin") as admin:
        sign_in(admin, network.page, *alice_of(network))
        admin.use("Members", "1 to 100 of 10,000")
        admin.use("Next page", "101 to 200 of 10,000")
        admin.enter({"Name or address": "sample-9999"}, "Suspend", "100.00 Taler")
        admin.use("Back", "101 to 200 of 10,000")
        assert admin.findings() == []
        admin.press("Escape")
        admin.use("Invite members", "Who is invited?")
        admin.enter({"Who is invited?": "200", "Starting money for each": ""})
        admin.use("Create 200 invitations")
        admin.use("Show the invitations", "#200 Valid until", "Withdraw 200 invitations")


def test_commands_and_exports_show_the_currency_after_a_restart(tmp_path):
    with network_up(tmp_path / "network", "-n1", "--currency=Taler", "--symbol=[b]:x:") as network:
        sent = network.run("send", "bob", "2.5", "Taler", "-m", "hello")["hash"]
    with network_up(tmp_path / "network") as network:

        def said(*words):
            done = Shell(tmp_path)(*words, **network.ready["environment"])
            return done.out + done.err

        showing = ("balance", "balance --verify", "inbox bob", "wallet history bob", f"chain tx {sent}")
        for line in (*showing, f"chain receipt {sent} --out={tmp_path}/receipt", "send carol 2.5[b]:x:"):
            assert re.search(r"(?s)2\.50 .*\[b\]:x:", said(*line.split())), line
        assert "too many decimals" in said("send", "bob", "0.001")
        assert "is not a member" in said("send", "0x" + "11" * 20, "1")
        said("wallet", "history", "bob", f"--csv={tmp_path}/bob.csv")
        (row,) = csv.DictReader((tmp_path / "bob.csv").read_text("utf-8-sig").splitlines())
        assert (row["amount"], row["currency"]) == ("2.5", "[b]:x:")
