"""Pages whose first calls or files fail: the unknown is not taken for absent, and no refusal lasts."""

import pytest
from test_pending_acts import browser, invitation, name, proxy, shop
from treasury_walk import join
from waiting import eventually

__all__ = ["browser", "invitation", "name", "proxy", "shop"]
pytestmark = [pytest.mark.live, pytest.mark.slow]
MESSAGE = "document.querySelector('dialog[open] [name=message]').value"


def test_links_and_forms_wait_for_the_chains_first_answer(browser, proxy, invitation, name):
    def open_unanswered(fragment):
        browser.open("about:blank")
        proxy.blocked = {"page_chain"}
        browser.open(f"{proxy.url}/#/{fragment}")
        browser.sees("No connection", "Back up")
        assert "No name yet" not in browser.text()
        assert "coins" not in browser.text()

    join(browser, invitation, name)
    open_unanswered(f"pay/0x{'12' * 20}?amount=6&message=Invoice+417")
    browser.reload()
    browser.sees("No connection")
    proxy.blocked = set()
    browser.sees("Preview")
    assert browser.ask(MESSAGE) == "Invoice 417"

    open_unanswered("notary")
    proxy.blocked = set()
    eventually(lambda: browser.ask("document.title").startswith("Notary"), "the linked tab")

    for buttons, submit in ((["Pay"], "Preview"), (["Receive", "Request an amount"], "Create request")):
        open_unanswered("")
        for button in buttons:
            browser.use(button)
        assert submit not in browser.text()
        proxy.blocked = set()
        browser.sees(submit)
        assert browser.ask(MESSAGE) == ""


@pytest.mark.parametrize("file", ["wallet/session.js", ".css", "wallet/receive.js"])
def test_browser_repairs_a_refusal_that_it_has_cached_and_keeps_its_key(browser, proxy, invitation, name, file):
    join(browser, invitation, name)
    browser.open("about:blank")
    browser.call("Network.clearBrowserCache")
    proxy.busy, proxy.statuses, proxy.headers = [file], [404], {"cache-control": "max-age=31536000, immutable"}
    browser.open(proxy.url)
    browser.sees(f"@{name}")
    has_arrived = f"performance.getEntries().some(one => one.name.endsWith('{file}') && one.responseStatus === 200)"
    eventually(lambda: browser.ask(has_arrived), "the file")
    assert proxy.busy == []
    browser.reload()
    browser.use("Receive", "Request an amount")
