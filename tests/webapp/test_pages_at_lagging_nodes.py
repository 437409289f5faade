"""What the wallet and election pages say and do if their node is behind, has a problem, or has gone."""

import json
from contextlib import contextmanager
from unittest.mock import Mock

import httpx
import pytest
from electors import hold_ceremony, read_table
from members import Reader
from rpc_world import FakeBackend, serve
from test_pending_acts import RECORDED, browser, cast, club, invitation, link, name, proxy, shop
from treasury_walk import check, follow, join, visit
from waiting import eventually

from raclette.node.horizon import Horizon
from raclette.webapp.methods import page_methods
from raclette.webapp.site import _MAINS, _VIEWS

__all__ = ["browser", "club", "invitation", "link", "name", "proxy", "shop"]
pytestmark = [pytest.mark.live, pytest.mark.slow]
BEHIND, DOUBT = Horizon(0, 1, 700), Horizon(0, 1, 1, "it cannot tell")
IS_BEHIND, MAY_BE_BEHIND = "The node is behind", "The node may be behind"
NOT_SIGNED, HALTED, GONE = "Nothing was signed", "The chain has halted", "No connection to the node"
ADDRESS = "0x" + "11" * 20


def report(proxy, horizon=None, **fields):
    """Let the node report this horizon and these fields; with neither, the truth."""
    fields |= {"horizon": horizon.to_json()} if horizon else {}
    proxy.changes["page_chain"] = lambda chain: chain | fields
    proxy.changes["page_digest"] = lambda digest: digest + json.dumps(fields)


@pytest.fixture
def port():
    """Return a function that calls a method on the page's port of a node with some health, or a mock of it."""
    backend = FakeBackend()
    with contextmanager(serve)(backend=backend, methods=page_methods(b"")) as world:

        def call(health, method, *parameters):
            backend.host_info = health if callable(health) else lambda: health
            request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}
            return httpx.post(world.url, json=request, trust_env=False).json()["result"]

        yield call


def test_port_names_the_condition_but_no_peer(port):
    secret = "node-7 at 192.0.2.7"
    conditions = [{"name": name, "detail": secret, "ready": False} for name in ("behind", "isolated", "slow")]
    health = {"conditions": conditions, "horizon": BEHIND._replace(doubt=f"isolated: {secret}").to_json()}
    chain = port(health, "page_chain")
    assert (chain["condition"], chain["ready"], chain["horizon"]["highest"]) == ("isolated", False, 700)
    assert chain["horizon"]["doubt"]
    histories = [port(health, method, ADDRESS) for method in ("page_activity", "raclette_history")]
    assert secret not in json.dumps([chain, histories, port(health, "page_acts")])
    assert histories[0]["note"] == "", "the banner says it, in the page's language"


def test_port_calls_the_chain_halted_only_at_a_current_node(port):
    health = {"conditions": [{"name": "lost-record"}, {"name": "no-quorum"}]}
    assert port(health | {"horizon": Horizon(0, 1, 1, evidence_age_ms=1).to_json()}, "page_chain")["halted"]
    for horizon in (DOUBT, BEHIND):
        assert not port(health | {"horizon": horizon.to_json()}, "page_chain")["halted"]


def test_digest_changes_with_the_banners_and_not_with_the_lag(port):
    healths = [{}, {"conditions": [{"name": "no-quorum"}]}, {"horizon": BEHIND.to_json()}, {"horizon": DOUBT.to_json()}]
    digests = [port(health, "page_digest", ADDRESS) for health in healths]
    assert len(set(digests)) == len(healths)
    assert port({"horizon": BEHIND._replace(highest=800).to_json()}, "page_digest", ADDRESS) == digests[2]


@pytest.mark.parametrize(
    ("call", "reads"),
    [(("page_digest", ADDRESS), 1), (("page_chain",), 1), (("page_activity", ADDRESS), 1), (("page_acts",), 0)],
    ids=["page_digest", "page_chain", "page_activity", "page_acts"],
)
def test_polled_method_reads_the_costly_status_of_the_host_at_most_once(port, call, reads):
    host_info = Mock(return_value={})
    port(host_info, *call)
    assert host_info.call_count == reads


def test_every_route_names_lag_and_condition(browser, proxy, link, name):
    election = f"{proxy.url}/elections/{name}"
    documents = {"index.html": f"{proxy.url}/index", "elections.html": f"{proxy.url}/elections"}
    views = {None: election, "vote": link, "trustee": f"{election}/trustee", "organiser": f"{election}/organiser"}
    assert (documents.keys(), views.keys()) == (_MAINS.keys(), _VIEWS.keys())
    report(proxy, BEHIND, condition="disk-low")
    for address in (*documents.values(), *views.values(), f"{proxy.url}/elections?new"):
        visit(browser, address, IS_BEHIND, "disk-low")
    visit(browser, f"{proxy.url}/elections/other", "Unknown election", IS_BEHIND)
    check(browser, "unknown-election-behind")


@pytest.mark.parametrize("code", ["de", "es", "fr"])
def test_voters_banner_is_translated(proxy, link, tmp_path, code):
    report(proxy, BEHIND)
    with Reader(tmp_path / "reader", code) as reader:
        (key,) = (key for key in reader.catalogue if key.startswith(IS_BEHIND))
        visit(reader, link, key)


def test_ballot_is_signed_only_when_the_node_has_caught_up(browser, proxy, link):
    browser.visit(link, "Check my choice")
    report(proxy, BEHIND)
    cast(browser, NOT_SIGNED)
    check(browser, "ballot-behind")
    assert proxy.sent == []
    report(proxy, DOUBT)
    browser.visit(link, MAY_BE_BEHIND)
    cast(browser, RECORDED)


def test_join_screen_notices_its_node_and_signs_nothing_while_behind(browser, proxy, invitation, name):
    report(proxy, BEHIND)
    visit(browser, invitation, IS_BEHIND, "Names, balances and payments are public")
    browser.enter({"Name": name}, NOT_SIGNED)
    check(browser, "join-behind")
    assert proxy.sent == []
    proxy.blocked = {"page_chain"}
    browser.sees(GONE)
    report(proxy)
    proxy.blocked = set()
    eventually(lambda: GONE not in browser.text() and IS_BEHIND not in browser.text(), "the banners' end")


def test_wallet_refuses_to_pay_only_while_its_node_is_behind(browser, proxy, invitation, name):
    join(browser, invitation, name)
    proxy.sent.clear()
    report(proxy, BEHIND)
    browser.sees(IS_BEHIND)
    check(browser, "wallet-behind")
    for recipient in ("sample-1", "registered-later"):
        browser.preview(recipient, "1")
        browser.sees(NOT_SIGNED)
        browser.press("Escape")
    assert proxy.sent == []

    def may_pay_under(*banners):
        every = IS_BEHIND, MAY_BE_BEHIND, HALTED
        eventually(lambda: tuple(filter(browser.text().__contains__, every)) == banners, str(banners))
        browser.preview("sample-1", "1")
        browser.sees("Balance after")
        browser.press("Escape")

    report(proxy, DOUBT, condition="no-quorum")
    may_pay_under(MAY_BE_BEHIND)
    assert browser.ask("document.querySelectorAll('.node-notices .banner').length") == 1
    report(proxy, condition="no-quorum", halted=True)
    may_pay_under(HALTED)
    report(proxy, ready=False)  # as beside a peer that lies about its height
    may_pay_under()


def test_lag_between_two_polls_stops_the_signing_and_leaves_no_banner(browser, proxy, invitation, name):
    join(browser, invitation, name)
    proxy.changes["page_digest"] = lambda _: "same"
    browser.ask("import(document.documentElement.dataset.files + 'wallet/session.js').then(one => one.refresh())")
    proxy.changes["page_chain"] = lambda chain: chain | {"horizon": BEHIND.to_json()}
    browser.preview("sample-1", "1")
    browser.sees(NOT_SIGNED)
    browser.press("Escape")
    browser.sees(IS_BEHIND)
    del proxy.changes["page_chain"]
    eventually(lambda: IS_BEHIND not in browser.text(), "the banner's end")


def test_turnout_file_carries_the_note(browser, shop, proxy, tmp_path):
    proxy.reset(shop.page)
    (tmp_path / "voters.csv").write_text("name,email\nAnn,a@example.org\nBo,b@example.org\n")
    browser.announce(proxy.url)
    hold_ceremony(browser)
    browser.add_voters(tmp_path / "voters.csv", 2)
    office, voter = browser.tab, browser.invitations()[0]
    browser.new_tab()
    browser.visit(voter["link"])
    browser.vote([0], 0)
    browser.tab = office
    report(proxy, BEHIND)
    browser.sees(IS_BEHIND)
    browser.use("Save who has voted")
    assert [row["name"] for row in read_table(browser.downloaded("*-turnout.csv"))] == [
        "Ann",
        "Bo",
        f"note: {BEHIND.note}",
    ]


def test_statement_and_books_carry_the_note(browser, proxy, invitation, name):
    join(browser, invitation, name)
    report(proxy, BEHIND)
    browser.sees(IS_BEHIND)
    browser.use("Statement (CSV)")
    assert BEHIND.note in browser.downloaded("*statement*.csv").read_text("utf-8")
    follow(browser, "#/treasury")
    browser.use("Books")
    browser.use("Continue", "Opening balances")
    for file in ("balances", "movements"):
        browser.use(f"Save the {file} (CSV)")
        assert BEHIND.note in browser.downloaded(f"*{file}*.csv").read_text("utf-8")
