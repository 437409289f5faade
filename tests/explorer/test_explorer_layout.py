"""Tests of every kind of explorer page in Chromium: no text cut off or covered, axe-core, copy buttons."""

import pytest
from chromium import Page
from sample_pages import development_pages, sample_pages

from raclette.explorer import routes

OPEN_ALL = "document.querySelectorAll('details').forEach(details => details.open = true)"


@pytest.fixture
def browser(tmp_path):
    browser = Page(tmp_path)
    yield browser
    browser.close()


def findings(browser, pages, screens, *, with_axe):
    """Return the problems by page and screen."""
    found = {}
    for name, url in pages.items():
        browser.open(url)
        assert (browser.ask("document.title") == "Not found · Raclette") is (name == "not-found"), name
        assert browser.ask("document.title") not in ("Something went wrong · Raclette", "Not available · Raclette")
        browser.ask(OPEN_ALL)
        for screen in screens:
            browser.emulate(*screen)
            found[name, screen] = browser.cut_off() + browser.overlaps()
            found[name, screen] += browser.violations() if with_axe(name, screen) else []
    assert not browser.errors
    return {where: problems for where, problems in found.items() if problems}


@pytest.mark.slow
def test_main_pages_fit_a_phone_and_a_failure_passes_axe(world, browser):
    pages = development_pages(world, extreme=True)
    main = {name: pages[name] for name in ("overview", "tokens", "token", "tx-failed", "address")}
    assert findings(browser, main, [(390, "light")], with_axe=lambda name, _: name == "tx-failed") == {}


@pytest.mark.slow
def test_samples_have_every_kind_of_page():
    with sample_pages() as pages:
        kinds = {url.partition("/explorer/")[2].partition("/")[0] for url in pages.values()}
    # A search redirects, and the browser saves a CSV file: neither has a layout.
    assert kinds == {first for first, _ in routes._PAGES if first != "search" and not first.endswith(".csv")}


@pytest.mark.long
@pytest.mark.timeout(900)
def test_every_page_fits_and_passes_axe_at_both_widths_in_both_schemes(browser):
    screens = [(width, scheme) for width in (390, 1100) for scheme in ("light", "dark")]
    with sample_pages(extreme=True) as pages:
        assert findings(browser, pages, screens, with_axe=lambda *where: True) == {}


@pytest.mark.long
def test_layout_checks_find_planted_faults(browser):
    browser.emulate(390)
    browser.ask("""document.body.innerHTML = '<p style="width:400px">wide</p><button></button>'""")
    assert browser.cut_off() == ['<p style="width:400px">wide</p>']
    assert any(found.startswith("button-name") for found in browser.violations())
    assert browser.overlaps() == []
    browser.ask("""document.body.innerHTML = '<b>1,001</b><i style="margin-left:-1em">50 %</i>'""")
    assert browser.overlaps() == ["overlap: 1,001 | 50 %"]


@pytest.mark.slow
@pytest.mark.parametrize("has_api", [pytest.param(True, marks=pytest.mark.long), False])
def test_copy_button_copies_the_full_address(world, browser, has_api):
    """Browsers hide the clipboard API from pages of other hosts that are served without TLS."""
    browser.open(f"{world.url}/explorer/address/{world.accounts[1]}")
    browser.call("Emulation.setFocusEmulationEnabled", enabled=True)
    browser.call("Browser.grantPermissions", permissions=["clipboardReadWrite", "clipboardSanitizedWrite"])
    browser.ask("window.board = navigator.clipboard")
    if not has_api:
        browser.ask("delete Navigator.prototype.clipboard")
    browser.call("Runtime.evaluate", expression="document.querySelector('.copy').click()", userGesture=True)
    assert browser.ask("board.readText()") == "0x70997970C51812dc3A010C7d01b50e0d17dc79C8"
    assert not browser.errors


# A browser wallet that is on another chain, does not know this one, and relays transactions to the node.
WALLET = """let chain = "0x1", added;
window.ethereum = {async request({method, params}) {
  if (method === "eth_chainId") return chain;
  if (method === "wallet_addEthereumChain") return void (added = params[0]);
  if (method === "wallet_switchEthereumChain") {
    if (!added) throw {code: 4902};
    return void (chain = params[0].chainId);
  }
  const body = JSON.stringify({jsonrpc: "2.0", id: 1, method: params ? method : "eth_accounts", params: params || []});
  const headers = {"content-type": "application/json"};
  const answer = await fetch(added?.rpcUrls[0] ?? "/", {method: "POST", body, headers});
  return (await answer.json()).result;
}}"""


@pytest.mark.slow
def test_browser_wallet_adds_the_chain_and_sends_the_prepared_call(world, browser):
    vault, _ = world.create("Vault")
    browser.call("Page.setBypassCSP", enabled=True)  # a real wallet is an extension, outside the page's policy
    browser.call("Page.addScriptToEvaluateOnNewDocument", source=WALLET)
    browser.open(f"{world.url}/explorer/address/{vault}?function=deposit()&amount=1.5")
    opened = browser.ask("""new Promise(done => {
        navigation.onnavigate = event => { event.preventDefault(); done(event.destination.url); };
        document.querySelector("[data-send]").click();
    })""")
    sent = world.ask("eth_getBlockByNumber", "latest", True)["transactions"][0]
    assert (opened, sent["to"], sent["value"]) == (f"{world.url}/explorer/tx/{sent['hash']}", vault, hex(15 * 10**17))
    assert browser.ask("[chain, added.blockExplorerUrls[0]]") == [hex(31337), f"{world.url}/explorer"]
