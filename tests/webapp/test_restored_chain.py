"""The pages in Chromium, when their server returns to an earlier state of its chain."""

import json
import shutil
from contextlib import ExitStack

import pytest
from electors import Elector, read_table
from members import Member, Network, network_up
from page_proxy import proxy_to
from treasury_walk import OPTIONS, check, follow, join, visit
from waiting import eventually

pytestmark = [pytest.mark.live, pytest.mark.slow]
PASSPHRASE = "gruyère à volonté"


class Server:
    """A network of one node, whose pages keep their address `page` through restores."""

    def __init__(self, folder, proxy, running):
        self.folder, self.proxy, self.page, self.running = folder, proxy, proxy.url, running

    def start(self, *options):
        self.network = self.running.enter_context(network_up(self.folder, *options))
        self.proxy.reset(self.network.page)

    def run(self, *arguments):
        return self.network.run(*arguments)

    def back_up(self, name):
        self.running.close()
        shutil.copytree(self.folder, self.folder.with_name(name))
        self.start()

    def restore(self, name):
        self.running.close()
        shutil.rmtree(self.folder)
        shutil.copytree(self.folder.with_name(name), self.folder)
        self.start()


@pytest.fixture
def server(tmp_path):
    with proxy_to(None) as proxy, ExitStack() as running:
        yield Server(tmp_path / "network", proxy, running)


def text_with_losses(member):
    """Return the wallet's text once it can show losses. It fetches the code of their banners after its first screen."""
    importer = "performance.getEntriesByType('resource').find(({name}) => name.endsWith('/lazy-tabs.js')).name"
    member.ask(f"import(new URL('lost-list.js', {importer})).then(() => new Promise(done => setTimeout(done)))")
    return member.text()


def saved_losses(member):
    member.use("Show", "Lost transactions")
    member.use("Save as CSV")
    rows = read_table(file := member.downloaded("raclette-lost-*.csv"))
    file.unlink()
    check(member, f"lost-list-{len(rows)}")
    member.press("Escape")
    return [(row["kind"], row["name"], row["amount"], row["message"], row["status"]) for row in rows]


def test_payer_and_payee_keep_lost_payments_until_they_dismiss_them(server, tmp_path):
    server.start("-n1", *OPTIONS)
    made = server.run("treasury", "invite", "2", "--amount=20", f"--page={server.page}", "--yes")
    first, second = (one["link"] for one in made["invitations"])
    with Member(tmp_path / "shop") as shop, Member(tmp_path / "maria") as maria:
        join(shop, first, "shop")
        server.back_up("copy")
        join(maria, second, "maria")
        maria.preview("shop", "7.5", "Bread")
        maria.use("Pay 7.50", "Paid")
        maria.use("Done")
        maria.use("Set a passphrase", "Save passphrase")
        maria.enter({"Passphrase": PASSPHRASE, "Passphrase again": PASSPHRASE}, "The passphrase is set")
        shop.sees("+7.50", "maria")
        shop.open("about:blank")

        # Her page stays open. The shop's returns when the chain has passed its old height.
        height = int(server.network.call("eth_blockNumber"), 16)
        server.restore("copy")
        maria.sees("has lost 3 transactions", "not a member yet")
        assert "Your key is unchanged" not in maria.text()
        check(maria, "lost-banner")
        assert [row[:3] for row in saved_losses(maria)] == [
            ("join", "", "20"),
            ("name", "", "0"),
            ("payment", "shop", "-7.5"),
        ]
        server.run("send", "shop", "2")
        while (number := int(server.network.call("eth_blockNumber"), 16)) <= height:
            server.run("send", "bob", number)
        visit(shop, server.page, "has lost 1 transaction", "+2.00")
        bread = ("payment", "maria", "7.5", "Bread", "lost")
        assert (saved_losses(shop), server.proxy.sent) == ([bread], [])

        server.restore("copy")
        shop.sees("has lost 2 transactions")
        server.run("send", "shop", "2")
        earlier_tab = shop.tab
        shop.new_tab()
        visit(shop, server.page, "has lost 2 transactions", "+2.00")
        assert saved_losses(shop) == [bread, ("payment", "sample-0", "2", "", "repeated")]
        shop.use("Show", "An identical one went through")
        shop.use("Dismiss", "the only record")
        shop.use("Dismiss for good")
        shop.tab = earlier_tab
        eventually(lambda: "of this account" not in shop.text(), "the dismissal in the other tab")
        visit(shop, server.page, "@shop")
        assert "of this account" not in text_with_losses(shop)

        visit(maria, second, "Welcome to")
        maria.enter({"Name": "maria"}, "Unlock")
        maria.enter({"Passphrase": PASSPHRASE}, "has lost 3 transactions", "20.00 <T>", "Choose a name again")


def test_history_of_format_1_names_only_what_a_current_node_should_have(server, tmp_path):
    server.start("-n1", "--ledger=bank")
    with Member(tmp_path / "member") as member:
        member.join(server.page, "maria")
        address = server.network.call("raclette_resolve", "maria")["address"]
        row = {"hash": "0x" + "11" * 32, "from": "0x" + "22" * 20, "to": address, "nonce": 0, "input": "0x"}
        row |= {"value": "5", "amount": "5", "fee": "0", "time": 1_700_000_000, "block": 900, "succeeded": True}
        unsettled = row | {"hash": "0x" + "33" * 32, "block": 901}
        old = json.dumps({"rows": [unsettled, row], "anchor": [900, row["hash"]], "first": 0})

        def store():
            member.open(f"{server.page}/elections")
            member.sees("No secret elections")
            member.ask(f"import('/lib/cache.js').then(cache => cache.save('history/1/{address}', {old}))")

        def text_with(**claims):
            server.proxy.changes["page_activity"] = lambda page: page and page | claims
            visit(member, server.page, "@maria")
            return text_with_losses(member)

        store()
        assert "has lost" not in text_with(first=950)
        store()
        assert "has lost" not in text_with(ready=False)
        assert "has lost 1 transaction" in text_with(ready=True)
        assert "has lost" not in text_with(rows=[row], first=800)  # the node lagged without knowing it

        store()
        earlier = json.dumps({"genesisHash": row["hash"], "finalized": {"number": 900, "hash": row["hash"]}})
        as_older_release = f"storage.remove('first-genesis/1'); storage.save('chain', {earlier})"
        member.ask(f"import('/lib/storage.js').then(storage => {{ {as_older_release} }})")
        assert "1 transaction of this account belongs to an earlier chain" in text_with(first=950)


def test_wallet_reads_everything_after_an_outage_although_its_digest_is_the_same(server, tmp_path):
    server.start("-n1", "--ledger=bank")
    with Member(tmp_path / "member") as member:
        member.join(server.page, "maria")
        server.proxy.changes["page_digest"] = lambda _: "unchanged"
        visit(member, server.page, "25 coins")
        server.proxy.blocked.add("page_digest")
        member.sees("No connection")
        server.run("send", "maria", "2")
        server.proxy.blocked.clear()
        member.sees("+2 ")


def test_payment_is_lost_only_on_its_own_chain(server, tmp_path):
    server.start("-n1", "--ledger=bank")
    request = "#/pay/sample-1?amount=3&message=Bread&ref=01"
    with Member(tmp_path / "member") as member:
        member.join(server.page, "maria")
        address = server.network.call("raclette_resolve", "maria")["address"]
        follow(member, request)
        member.use("Preview", "first payment")
        member.use("Pay 3 coins", "Paid")
        member.use("Done")
        server.back_up("copy")
        server.run("send", address, "2")
        member.sees("+2 ")
        server.restore("copy")
        member.sees("has lost 1 transaction")

        server.running.close()
        server.folder = tmp_path / "anew"
        server.start("-n1", "--ledger=community", "--chain-id=77")
        server.run("send", address, "22")
        expected = "has lost 1 transaction", "3 transactions of this account belong to an earlier chain", "+22"
        member.sees(*expected)
        visit(member, server.page, *expected)
        member.ask("document.querySelector('[data-key=earlier]').click()")
        member.use("Save as CSV", "may already include")
        assert "do not count" not in member.text()
        rows = read_table(member.downloaded("*.csv"))
        assert {row["status"] for row in rows} == {"earlier-chain"}
        assert "Bread" in {row["message"] for row in rows}
        check(member, "earlier-chain")
        follow(member, request)
        member.use("Preview", "may have paid this request on an earlier chain", "Pay a second time")
        assert "first payment" not in member.text()


def test_wallet_allows_for_a_history_that_fails_or_lags(server, tmp_path):
    server.start("-n1", "--ledger=bank")
    with Member(tmp_path / "member") as member:
        member.join(server.page, "maria")
        server.back_up("copy")
        server.proxy.failing = {"page_activity"}
        server.run("send", "maria", "2")
        member.sees("27 coins", "The history is not available")
        server.proxy.failing = set()
        member.sees("+2 ")

        member.preview("sample-1", "3")
        member.use("Pay 3 coins", "Paid")
        member.open("about:blank")
        server.restore("copy")
        doubt = {"behind": False, "note": "This node may be behind."}
        server.proxy.changes["page_activity"] = lambda page: page and page | {"ready": False}
        server.proxy.changes["page_chain"] = lambda chain: chain | {"ready": False, "hasBlock": None, "horizon": doubt}
        visit(member, server.page, "The node may be behind")
        member.preview("sample-1", "4")
        member.sees("Pay 4 coins")
        assert "first payment" not in member.text()


class OpenPages:
    """Tabs that stay open, and one more that loads their addresses anew."""

    def __init__(self, browser):
        self.browser, self.fresh, self.addresses = browser, browser.tab, {}

    def load(self, address):
        self.browser.visit(address)
        if address.endswith("/organiser"):
            self.browser.sign_in()

    def add(self, address, *texts):
        tab = self.browser.new_tab()
        self.addresses[tab] = address
        self.load(address)
        self.browser.sees(*texts)
        return tab

    def text(self, tab):
        """Start a tab's next poll, and return what it shows meanwhile."""
        self.browser.tab = tab
        self.browser.ask("dispatchEvent(new Event('online'))")
        return self.browser.text()

    def compare(self):
        for tab, address in self.addresses.items():
            self.browser.tab = self.fresh
            self.load(address)
            try:
                eventually(lambda tab=tab: self.text(tab) == self.text(self.fresh), "equal pages", every=0.3)
            except AssertionError:
                pytest.fail(f"{address}\nopen: {self.text(tab)}\nreloaded: {self.text(self.fresh)}")
        self.browser.open("about:blank")


def test_verdict_that_is_newer_than_its_status_does_not_outlast_a_restore_to_that_status(server, tmp_path):
    server.start("-n1", "--ledger=community")
    links = tmp_path / "links"
    options = ("-vAnn", "-vBo", "--minimum=1", "--lasting=1days", "--trustee=Dora", f"--page={server.page}")
    server.run("election", "open", "fee", "Raise the fee?", f"--links={links}", *options)
    dora, ann = (read_table(links / file)[0]["link"] for file in ("trustees-1.csv", "voters-1.csv"))
    server.run("election", "ceremony", dora, f"--secret={tmp_path / 'secret'}")
    server.back_up("open")
    read_status = "import('/booth/status.js').then(async m => { window.read = await m.checkedStatus('fee') })"
    read_verdict = "verdict.update(read.status).then(() => verdict.element.textContent)"
    with Elector(tmp_path / "browser") as browser:
        # This page does not poll, so the test orders the reads.
        browser.visit(f"{server.page}/elections/fee/vote#TEST", "The test link works")
        browser.ask(read_status)
        receipt = server.run("election", "vote", ann, "yes")["receipt"]
        browser.ask(f"import('/booth/receipts.js').then(m => {{ window.verdict = new m.Verdict('{receipt}') }})")
        assert "this receipt is recorded" in browser.ask(read_verdict)
        server.restore("open")
        browser.ask(read_status)
        assert "No ballot has this receipt" in browser.ask(read_verdict)


@pytest.mark.timeout(900)
def test_open_pages_show_what_reloaded_ones_do(server, tmp_path):
    server.start("-n1", "--ledger=community")
    links, secret, public = tmp_path / "links", tmp_path / "secret", f"{server.page}/elections/fee"
    options = ("-vAnn", "-vBo", "-vCy", "--minimum=1", "--lasting=1days", "--trustee=Dora", f"--page={server.page}")
    with Elector(tmp_path / "browser") as browser:
        browser.join(server.page, "shop")
        browser.open("about:blank")
        server.back_up("empty")
        server.run("election", "open", "fee", "Raise the fee?", f"--links={links}", *options)
        dora = read_table(links / "trustees-1.csv")[0]["link"]
        ann, bo, cy = (row["link"] for row in read_table(links / "voters-1.csv"))
        server.run("election", "ceremony", dora, f"--secret={secret}")
        server.back_up("open")
        server.run("send", "shop", "2")

        pages = OpenPages(browser)
        pages.add(ann, "Check my choice")
        browser.tick("Yes")
        browser.cast("Your vote is recorded")
        receipt = browser.code()
        watcher = pages.add(f"{public}#{receipt}", "this receipt is recorded")
        ballot = pages.add(bo, "Check my choice")
        browser.tick("Yes")
        pages.add(dora, "Enter your secret")
        browser.enter({"Your secret": secret.read_text().split()[-1]}, "The key is made")
        office = pages.add(f"{public}/organiser", "1 of 3")
        pages.add(f"{server.page}/elections", "1 of 3")
        pages.add(server.page, "+2 ")
        till = browser.new_tab()
        browser.visit(server.page, "+2 ")
        browser.use("Receive", "as they arrive")

        server.run("election", "extend", "fee", "--lasting=3days", "--yes")
        pages.compare()

        server.restore("open")
        server.run("election", "vote", cy, "no")
        server.run("send", "shop", "2")
        pages.compare()
        assert "No ballot has this receipt" in pages.text(watcher)
        browser.tab = till
        browser.sees("has paid 2")
        browser.tab = ballot
        assert browser.ask("document.querySelectorAll('input:checked').length") == 1

        server.run("election", "close", "fee")
        server.run("election", "decrypt", "fee", f"--secret={secret}")
        pages.compare()

        server.restore("empty")
        for tab, address in pages.addresses.items():
            browser.tab = tab
            if address.startswith(public):
                browser.sees('has no secret election "fee"')
        del pages.addresses[office]  # it has no sign-in now
        pages.compare()


def test_payment_that_the_history_missed_is_named_and_not_sent_again(server, tmp_path):
    server.start("-n1", "--ledger=bank")
    with Member(tmp_path / "member") as member:
        member.join(server.page, "maria")
        server.back_up("copy")
        member.preview("sample-1", "3")
        server.proxy.blocked = {"page_digest"}
        member.use("Pay 3 coins", "Paid")
        member.open("about:blank")
        server.restore("copy")
        visit(member, server.page, "Payment of 3 to", "25 coins")
        assert server.proxy.sent == []


def test_voter_is_told_of_a_lost_ballot(server, tmp_path):
    server.start("-n1", "--ledger=poll")
    server.back_up("empty")
    (tmp_path / "voters.csv").write_text("name,email\nAnn,a@example.org\nBo,b@example.org\nCy,c@example.org\n")
    links = tmp_path / "links"
    options = (f"--voters={tmp_path}/voters.csv", f"--links={links}", f"--page={server.page}")
    server.run("election", "open", "fee", "Raise the fee?", "--lasting=1days", "--trustee=Dora", *options)
    server.run("election", "ceremony", read_table(links / "trustees-1.csv")[0]["link"], f"--secret={tmp_path}/secret")
    link, lost = read_table(links / "voters-1.csv")[0]["link"], "has lost your last ballot"
    server.back_up("open")

    with Elector(tmp_path / "voter") as voter:
        wake = "setInterval(() => document.dispatchEvent(new Event('visibilitychange')), 1000)"  # shortens its rest
        voter.call("Page.addScriptToEvaluateOnNewDocument", source=wake)

        def vote():
            voter.sees("Check my choice")
            voter.tick("Yes")
            voter.cast("Your vote is recorded")
            assert lost not in voter.text()

        voter.visit(link)
        vote()
        server.restore("open")
        voter.sees(lost, "Check my choice")
        check(voter, "lost-ballot")
        server.proxy.changes["page_chain"] = lambda chain: chain | {"ready": False}
        voter.visit(link, "Check my choice")
        assert lost not in voter.text()
        server.proxy.changes["page_chain"] = lambda chain: chain | {"genesisHash": "0x" + "11" * 32}
        voter.visit(link, "This link is for another election")
        assert lost not in voter.text()
        server.proxy.changes.clear()
        voter.sees(lost)
        assert server.proxy.sent == []
        vote()

        server.back_up("voted")
        voter.use("Vote again")
        vote()
        server.restore("voted")
        voter.use("Keep the earlier one", lost, "Your earlier vote is recorded")
        server.restore("empty")
        voter.sees(lost, "Unknown election")


def test_page_and_command_decrypt_one_ballot_box(server, tmp_path):
    server.start("-n1", "--ledger=poll")
    links, secret = tmp_path / "links", tmp_path / "secret"
    options = ("-vAnn", "-vBo", "--minimum=1", f"--links={links}", f"--page={server.page}")
    server.run("election", "open", "fee", "Raise the fee?", "--lasting=1days", "--trustee=Dora", *options)
    link = read_table(links / "trustees-1.csv")[0]["link"]
    server.run("election", "ceremony", link, f"--secret={secret}")
    ann, bo = (row["link"] for row in read_table(links / "voters-1.csv"))
    server.run("election", "vote", ann, "no")
    server.back_up("one-ballot")
    server.run("election", "vote", bo, "yes")
    server.run("election", "close", "fee")
    server.back_up("closed")

    def by_command():
        """Decrypt with the trustee's own wallet, which no restore touches."""
        own = Network(server.network.ready | {"environment": {"RACLETTE_WALLET": str(tmp_path / "wallet")}})
        return own.attempt("election", "decrypt", "fee", f"--secret={secret}", f"--rpc={server.network.page}")

    with Elector(tmp_path / "trustee") as dora:

        def by_page(outcome):
            dora.visit(link, "Enter your secret")
            dora.enter({"Your secret": secret.read_text().split()[-1]}, "a second count reveals votes")
            dora.use("Check ballots and decrypt", outcome)

        by_page("The result is published")
        assert json.loads(by_command().stdout)["result"] == [[1, 1, 0]]
        server.restore("closed")
        by_page("The result is published")

        server.restore("one-ballot")
        server.run("election", "close", "fee")
        by_page("has decrypted another total")
        check(dora, "other-total")
        assert server.proxy.sent == []
        refused = by_command()
        assert "already decrypted another sum" in refused.stdout + refused.stderr
        assert server.run("election", "cancel", "fee")["phase"] == "cancelled"
