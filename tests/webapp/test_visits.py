"""What an open election page asks of the node, and how pages meet a busy server, an upgrade and an old browser."""

import asyncio
import time

import httpx
import pytest
from electors import Elector
from members import network_up
from page_proxy import proxy_to
from waiting import eventually

from raclette.chain.presets import sample_key
from raclette.ledgers.poll.belenios.ballots import Question
from raclette.wallet.client import RpcClient
from raclette.wallet.secret_elections import organiser, trustee, voter
from raclette.wallet.secret_elections.links import TRUSTEE, Link, new_secret
from raclette.wallet.secret_elections.session import Session
from raclette.webapp.site import DIGEST_HEADER

pytestmark = [pytest.mark.slow, pytest.mark.live]
NAME, ORGANISER = "board", sample_key(0)
# Notes the pauses of a page in `pauses`, and makes them short.
HASTE = """{
    const schedule = setTimeout;
    window.pauses = [];
    window.setTimeout = (callback, pause) => {
        pauses.push(pause);
        return schedule(callback, Math.min(pause, 200));
    };
}"""


@pytest.fixture(scope="module")
def network(tmp_path_factory):
    with network_up(tmp_path_factory.mktemp("visits") / "network", "--ledger=community", "-n1") as started:
        yield started


@pytest.fixture
def proxy(network):
    with proxy_to(network.page) as started:
        yield started


@pytest.fixture
def browser(tmp_path):
    with Elector(tmp_path) as started:
        started.call("Page.addScriptToEvaluateOnNewDocument", source=HASTE)
        yield started


def run(network, work, *arguments):
    async def connected():
        async with RpcClient(network.ready["nodes"][0]["rpc"]) as client:
            return await work(Session(client, NAME), *arguments)

    return asyncio.run(connected())


async def open_election(session, voters):
    link = Link.new(NAME, TRUSTEE)
    terms = {"title": "Board", "questions": [Question("Who?", ("Ada", "Ben"))], "closes": int(time.time()) + 3_600}
    await organiser.announce(session, ORGANISER, trustees=[("Cy", link)], threshold=1, minimum=1, **terms)
    await organiser.invite(session, ORGANISER, voters)
    await trustee.hold_ceremony(session, link, new_secret())


def check_choice(browser, link, *then):
    browser.visit(link, "Check my choice")
    browser.ask("document.querySelector('form input').click()")
    browser.use("Check my choice", *then)


def test_open_pages_rest_and_read_the_roll_only_on_request_or_at_the_end(network, proxy, browser):
    def vote(link):
        return run(network, voter.vote, link, voter.new_credential(), [[0]]).receipt

    links = [Link.new(NAME) for _ in range(4)]
    run(network, open_election, list(zip(links[:3], (1, 2, 4), strict=True)))
    check_choice(browser, links[0].url(proxy.url), "3 of 3 voters, yours among them")
    run(network, organiser.invite, ORGANISER, [(links[3], 8)])
    check_choice(browser, links[0].url(proxy.url), "4 of 4 voters, yours among them")
    assert browser.ask("Math.max(...pauses)") >= 8_000

    browser.visit(f"{proxy.url}/elections/{NAME}", "No ballots yet")
    first = vote(links[0])
    browser.sees("1 of 4 voted", "List the current receipts")
    assert "secret_voters" not in proxy.queries
    browser.use("List the current receipts", first)
    proxy.queries.clear()
    second = vote(links[1])
    browser.sees("last ballot: 1 of 2", "List the current receipts")
    assert set(proxy.queries) == {"secret_election"}
    public = browser.tab
    browser.new_tab()
    browser.call("Page.addScriptToEvaluateOnNewDocument", source=HASTE)
    browser.visit(links[0].url(proxy.url), "already used")
    assert browser.ask("Math.max(...pauses)") >= 24_000
    browser.tab = public
    run(network, organiser.close, ORGANISER)
    browser.sees(first, second)
    assert browser.errors == []

    # A restore between two polls: the page sees only a later block, and no such ballot.
    browser.visit(f"{proxy.url}/elections/{NAME}#{first[:-1]}", "This link is incomplete")
    browser.enter({"Your receipt": first}, "this receipt is recorded")
    proxy.changes["raclette_query"] = lambda answer: None if "counts" in answer else answer
    proxy.queries.clear()
    network.run("send", "sample-1", "1")
    browser.sees("No ballot has this receipt")
    assert proxy.queries.count("secret_receipt") == 1


def test_period_with_an_unreadable_day_is_refused(network, tmp_path):
    with Elector(tmp_path) as member:
        member.join(network.page, "maria")
        for label, digits, problem in [
            ("Last day", "06", "“Last day” is incomplete or does not exist"),
            ("First day", "010125", "“First day” needs a date in the years 1971 to 9999"),
            ("Last day", "123120255", "“Last day” needs a date"),
        ]:
            member.use("For a period", "Time zone")
            member.focus(label)
            for digit in digits:
                member.call("Input.dispatchKeyEvent", type="keyDown", key=digit, text=digit)
            member.use("Save as CSV", problem)
            member.press("Escape")
        member.use("For a period", "Time zone")
        member.ask("document.querySelector('[name=first]').value = ''")
        member.use("Save as CSV", "“First day” needs a date")


def test_page_reloads_after_a_refused_file_but_not_for_ever(proxy, browser):
    proxy.busy += ["booth.css", "secp256k1.js", "overview.js"]
    browser.call("Page.navigate", url=f"{proxy.url}/elections")
    browser.sees("Secret elections")
    assert proxy.busy == []
    assert browser.ask("[...document.styleSheets].every(sheet => sheet.cssRules.length)")
    proxy.busy += ["wallet.css"] * 8
    browser.call("Page.navigate", url=proxy.url)
    browser.sees("or styles. Check your connection")
    assert len(proxy.busy) == 1


def test_page_repeats_refused_calls_and_offers_a_new_version(network, proxy, browser):
    def call(method):
        script = f"import('/lib/rpc.js').then(rpc => rpc.call('{method}')).catch(error => error.message)"
        proxy.busy.append(method)
        return browser.ask(script)

    proxy.headers[DIGEST_HEADER] = httpx.post(network.page, json={}, trust_env=False).headers[DIGEST_HEADER]
    browser.visit(f"{proxy.url}/elections", "Secret elections")
    assert call("eth_chainId") == network.call("eth_chainId")
    assert "No connection" in call("eth_sendRawTransaction")
    proxy.busy += ["raclette_query"] * 1_000
    browser.sees("The server is busy")
    proxy.busy.clear()
    eventually(lambda: "keeps trying" not in browser.text(), "the end of the notice")
    assert "new version" not in browser.text()

    proxy.headers[DIGEST_HEADER] = "0123"
    browser.sees("This page has a new version")
    assert browser.findings() == []
    browser.visit(proxy.url, "Create account", "This page has a new version")
    proxy.headers.clear()
    browser.use("Reload")
    eventually(lambda: "new version" not in browser.text(), "the reload")


def test_page_repeats_a_read_once_if_the_proxy_has_lost_its_connection(network, proxy, browser):
    def call(method, *statuses):
        proxy.statuses += statuses
        proxy.busy += [method] * len(statuses)
        return browser.ask(f"import('/lib/rpc.js').then(rpc => rpc.call('{method}')).catch(error => error.message)")

    browser.visit(f"{proxy.url}/elections", "Secret elections")
    for statuses in ([502], [503, 502], [502, 429, 502]):
        assert call("eth_chainId", *statuses) == network.call("eth_chainId")
    assert "No connection" in call("eth_chainId", 502, 502)
    assert "No connection" in call("eth_sendRawTransaction", 502)


def test_old_browser_is_told_so_in_its_language(network, browser):
    old = "delete AbortSignal.timeout; Object.defineProperty(navigator, 'languages', { value: ['rm', 'de-CH'] })"
    browser.call("Page.addScriptToEvaluateOnNewDocument", source=old)
    browser.visit(network.page, "Dieser Browser ist zu alt")
    assert not browser.ask("performance.getEntries().some(entry => entry.initiatorType === 'fetch')")
    assert browser.errors == []
