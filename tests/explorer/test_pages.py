"""Tests of the explorer's pages: content without scripts, search, access control and live updates."""

import re
from html import unescape

import pytest
from chromium import Page


def words(page):
    """Return the page's text without markup."""
    return re.sub(r"\s+", " ", unescape(re.sub(r"<[^>]*>", " ", page.text)))


@pytest.mark.slow
def test_explorer_lists_a_payment_and_summarises_it_on_its_page(world):
    page = world.visit()
    assert page.status_code == 200
    assert re.search(r"Payment 1 \d+ \w+ ago 0xf39Fd6…2266 0x709979…79C8 2.5 ETH ≈0.00003938 ETH", words(page))
    place = f"/tx/{world.paid['transactionHash']}"
    assert f'href="/explorer{place}"' in page.text
    told = words(world.visit(place))
    assert "Transaction success final 0xf39Fd6…2266 paid 0x709979…79C8 2.5 ETH" in told
    assert "Transaction fee 0.000039375 ETH Gas price 1.875 gwei Gas used 21,000" in told
    assert "Development chain 31337" in told


@pytest.mark.slow
def test_explorer_has_no_broken_links(world):
    """Crawls every page that is reachable from the front page."""
    seen, waiting = set(), [""]
    while waiting:
        place = waiting.pop()
        if place in seen:
            continue
        seen.add(place)
        page = world.visit(place)
        assert page.status_code == 200, place
        waiting += re.findall(r'(?:href|src)="/explorer([^"]*)"', page.text)
    assert len(seen) > 10


@pytest.mark.slow
@pytest.mark.parametrize(
    ("typed", "place"),
    [
        (" 1 ", "/block/1"),
        ("#2", "/block/2"),
        ("0xF39FD6E51AAD88F6F4CE6AB8827279CFFFB92266", "/address/0xf39fd6e51aad88f6f4ce6ab8827279cfffb92266"),
        ("", ""),
    ],
)
def test_the_search_understands_what_people_type(world, typed, place):
    answer = world.visit(f"/search?q={typed.replace('#', '%23')}")
    assert (answer.status_code, answer.headers["location"]) == (303, f"/explorer{place}")


@pytest.mark.slow
def test_the_search_finds_a_transaction_by_its_hash(world):
    digest = world.paid["transactionHash"]
    assert world.visit(f"/search?q={digest[2:]}").headers["location"] == f"/explorer/tx/{digest}"


@pytest.mark.slow
@pytest.mark.parametrize("place", ["/nothing", "/block/99", "/block/x", "/transaction/0x12", "/search?q=<script>"])
def test_explorer_answers_unknown_paths_with_a_404_page(world, place):
    page = world.visit(place)
    assert page.status_code == 404
    assert "<script>" not in page.text
    assert "Go to the overview" in page.text


@pytest.mark.slow
def test_explorer_answers_no_query_value_with_a_server_error(world):
    account, digest = f"/account/{world.paid['from']}", world.paid["transactionHash"]
    fields = [
        (account, "before"),
        *((f"/token/{world.token}", name) for name in ("transfers", "holders", "tokens")),
        ("/txs", "before"),
        ("/tokens", "after"),
        ("/contracts", "after"),
        ("/blocks", "newest"),
        ("/block/1", "from"),
        ("/entries", "before"),
        ("/search", "q"),
    ]
    for value in (
        digest,
        *("0x" + "ff" * size for size in (11, 20, 52)),
        "0x00",
        "0x",
        "zz",
        "-1",
        "9" * 19,
        "9" * 5_000,
        "%00",
        "%D9%A3",
    ):
        for place, name in fields:
            assert world.visit(f"{place}?{name}={value}").status_code < 500, (place, name, value)
    wrong = world.visit(f"{account}?before={digest}")
    assert wrong.status_code == 404
    assert "The URL parameter 'before' has the invalid value" in words(wrong)
    assert "Use the link to the next page" in words(wrong)


@pytest.mark.slow
def test_a_browser_at_the_bare_address_is_led_to_the_explorer_and_a_health_check_is_not(world):
    assert world._client.get("/", headers={"accept": "text/html,*/*"}).headers["location"] == "/explorer"
    assert world._client.get("/").status_code == 200


def test_explorer_refuses_foreign_origins_and_hosts(world):
    assert world.visit(origin="https://evil.example").status_code == 403
    assert world.visit(host="evil.example").status_code == 403


@pytest.mark.slow
def test_a_query_has_a_bounded_number_of_fields(world):
    found = [world.visit("/search?q=1" + "&a=1" * more).status_code for more in (1_000, 1_001)]
    assert found == [303, 400]


@pytest.mark.slow
def test_live_stream_delivers_the_next_block(world):
    with world._client.stream("GET", "/explorer/live", timeout=20) as page:
        lines = page.iter_lines()
        assert next(lines).startswith("retry")
        receipt = world.send(to=world.accounts[2], value="0x1")
        pan = f'id=\\"pan-{receipt["blockHash"][2:14]}\\"'
        assert next(line for line in lines if pan in line)


@pytest.mark.slow
def test_explorer_lists_pending_and_queued_transactions(world):
    world.ask("evm_setAutomine", False)
    try:
        world.ask("eth_sendTransaction", {"from": world.accounts[4], "to": world.accounts[1], "value": hex(10**18)})
        world.ask("eth_sendTransaction", {"from": world.accounts[5], "to": world.accounts[1], "nonce": "0x7"})
        told = words(world.visit("/pending"))
    finally:
        world.ask("evm_setAutomine", True)
    assert re.search(r"highest fee first. .* 0x15d34A…6A65 0x709979…79C8 1 ETH .*Queued", told), told


@pytest.mark.slow
def test_live_update_keeps_the_focus(world, tmp_path):
    page = Page(tmp_path, width=500)
    try:
        page.open(world.url + "/explorer")
        page.ask("document.querySelector('.list a').focus({preventScroll: true})")
        at = page.ask("document.activeElement.href")
        pan = "pan-" + world.send(to=world.accounts[2], value="0x1")["blockHash"][2:14]
        there = f"document.getElementById('{pan}')"
        page.ask(f"new Promise(done => {{ const look = () => {there} ? done() : setTimeout(look, 20); look() }})")
        assert page.ask("document.activeElement.href") == at
        assert not page.errors
    finally:
        page.close()
