"""Tests of the explorer's amounts, failed transactions, paged lists and standard paths."""

import ast
import inspect
import re
from fractions import Fraction

import pytest
from hypothesis import given
from hypothesis import strategies as st
from sample_pages import REVERTS, call, pay_in_vain
from test_pages import words

from raclette.explorer import transaction_summaries
from raclette.explorer.rendering import scaled
from raclette.primitives.hashing import keccak256


@pytest.mark.parametrize(
    ("number", "decimals", "exact", "rounded"),
    [
        (0, 18, "0", "0"),
        (199 * 10**12, 18, "0.000199", "0.000199"),
        (12_345_678 * 10**10, 18, "0.12345678", "≈0.1235"),
        (10**21 - 1, 18, "999.999999999999999999", "≈1,000"),
        (1, 18, "0.000000000000000001", "0.000000000000000001"),
        (1_234_567, 0, "1,234,567", "1,234,567"),
    ],
)
def test_amount_is_exact_or_marked_as_rounded(number, decimals, exact, rounded):
    assert (scaled(number, decimals), scaled(number, decimals, exact=False)) == (exact, rounded)


@pytest.mark.slow
@given(st.integers(0, 2**256), st.integers(0, 77))
def test_amount_without_a_mark_has_every_digit(number, decimals):
    value, short = Fraction(number, 10**decimals), scaled(number, decimals, exact=False)
    shown = Fraction(short.lstrip("≈").replace(",", ""))
    assert Fraction(scaled(number, decimals).replace(",", "")) == value
    assert short.startswith("≈") is (shown != value)
    assert abs(shown - value) <= value / 2_000


@pytest.mark.slow
def test_nearly_empty_block_is_not_rounded_up_to_one_percent(world):
    number = int(world.send(to="0x" + "34" * 20, value="0x1")["blockNumber"], 16)
    assert "21,000 of 30,000,000 (0.07 %)" in words(world.visit(f"/block/{number}"))
    assert "21,000 (0.07 %)" in words(world.visit("/blocks"))


@pytest.mark.slow
def test_pages_show_exact_amounts_and_lists_have_them_as_tooltips(world):
    digest = world.send(to="0x" + "34" * 20, value=hex(12_345_678 * 10**10))["transactionHash"]
    assert "Value 0.12345678 ETH" in words(world.visit(f"/tx/{digest}"))
    assert "≈" not in world.visit(f"/tx/{digest}").text
    assert "Balance 0.12345678 ETH" in words(world.visit("/address/0x" + "34" * 20))
    assert '<abbr title="Exactly 0.12345678">≈0.1235</abbr>' in world.visit("/txs").text


@pytest.mark.slow
def test_failed_transaction_is_marked_on_every_page_that_has_it(world):
    receipt = pay_in_vain(world)
    digest, block = receipt["transactionHash"], f"/block/{receipt['blockHash']}"
    page = world.visit(f"/tx/{digest}")
    assert "Transaction failed 0xf39Fd6…2266 tried to pay 0x121212…1212 5 ETH" in words(page)
    assert "state final" not in page.text
    assert "Transactions 1 1 failed" in words(world.visit(block))
    with world._client.stream("GET", "/explorer/live", timeout=20) as stream:
        update = next(line for line in stream.iter_lines() if line.startswith("data")).replace("\\", "")
    places = ("", "/txs", block, f"/address/{REVERTS}", f"/address/{world.accounts[0]}")
    for text in (update, *(world.visit(place).text for place in places)):
        assert re.findall(r'id="t-(\w+)" class="failure".*?>failed<', text, re.S) == [digest[2:18]]


def test_every_verb_of_a_summary_can_be_worded_as_an_attempt():
    """A summary's parts begin with a space; those that follow its verb begin with one of these other words."""
    tree = ast.parse(inspect.getsource(transaction_summaries))
    texts = [node.value for node in ast.walk(tree) if isinstance(node, ast.Constant) and isinstance(node.value, str)]
    first_words = {text.split()[0] for text in texts if re.match(" [a-z]", text)}
    others = {"an", "and", "by", "for", "from", "in", "invitation", "more", "of", "to", "voter", "with"}
    assert first_words - others == transaction_summaries._INFINITIVES.keys()


def walk(world, place, pattern, key):
    """Follow a list's links to its next page; return the matches on each page."""
    pages, query = [], ""
    while query is not None:
        text = world.visit(place + query).text
        pages.append(re.findall(pattern, text))
        query = next(iter(re.findall(rf'rel="next" href="(\?{key}=\w+)', text)), None)
    return pages


@pytest.mark.slow
def test_transaction_list_pages_through_full_and_empty_blocks(world, monkeypatch):
    monkeypatch.setattr("raclette.explorer.pages.transactions.ROWS_A_PAGE", 3)
    monkeypatch.setattr("raclette.explorer.pages.transactions.BLOCKS_SEEN_MAX", 4)
    world.ask("evm_setAutomine", False)
    sent = [world.ask("eth_sendTransaction", {"from": world.accounts[0], "to": REVERTS}) for _ in range(7)]
    world.ask("anvil_mine", 6)
    pages = walk(world, "/txs", r'id="t-(\w+)"', "before")
    assert [len(page) for page in pages] == [0, 3, 3, 3]
    assert [one for page in pages for one in page][:7] == [digest[2:18] for digest in reversed(sent)]
    assert pages[-1][-1] == world.paid["transactionHash"][2:18]


@pytest.mark.slow
def test_token_and_contract_lists_have_each_one_of_the_chain_once(world, monkeypatch):
    monkeypatch.setattr("raclette.explorer.history.ROWS_A_PAGE", 2)
    tokens = [world.token, *(world.create("Token", "Bread", "BRD")[0] for _ in range(2))]
    vault, _ = world.create("Vault")
    for token in tokens * 2:
        call(world, token, world.interface, "mint", world.accounts[1], 10**18)
    snapshot = world.ask("evm_snapshot")
    reverted, _ = world.create("Token", "Gone", "GON")
    call(world, reverted, world.interface, "mint", world.accounts[1], 1)
    assert "Gone GON" in "".join(words(world.visit(f"/tokens?after={one}")) for one in ("00" * 20, *tokens))
    world.ask("evm_revert", snapshot)
    for place, expected in (("/tokens", tokens), ("/contracts", [*tokens, vault])):
        pages = walk(world, place, r'data-copy="(\w+)"', "after")
        assert [one.lower() for page in pages for one in page] == sorted(expected)
        assert max(map(len, pages)) == 2


@pytest.mark.slow
def test_token_page_has_name_supply_and_transfers_before_the_forms(world):
    call(world, world.token, world.interface, "mint", world.accounts[1], 1_500 * 10**18 + 1)
    facts = "Name <b>Cheese</b> Symbol CHS Total supply 1,500.000000000000000001 CHS Decimals 18"
    told = words(world.visit(f"/token/{world.token}"))
    assert re.search(f"{facts} .* Token transfers .* ≈1,500 CHS .* Read functions", told), told


@pytest.mark.slow
def test_token_cannot_pass_for_the_chains_coin(world):
    token, interface = world.create("Token", "Ether", "ETH")
    digest = call(world, token, interface, "mint", world.accounts[1], 10**18)
    assert f"minted 1 eth {token[:8]}…" in words(world.visit(f"/tx/{digest}")).lower()


@pytest.mark.slow
def test_explorer_serves_the_paths_of_eip_3091_and_of_earlier_releases(world):
    digest = world.paid["transactionHash"]
    headings = {
        "Transaction": (f"/tx/{digest}", f"/transaction/{digest}"),
        "Account": (f"/address/{world.accounts[0]}", f"/account/{world.accounts[0]}"),
        "Block 1": ("/block/1", f"/block/{world.paid['blockHash']}"),
        "Token": (f"/token/{world.token}", f"/address/{world.token}"),
        "Pending transactions": ("/pending", "/waiting"),
    }
    for title, places in headings.items():
        for place in places:
            assert f"<title>{title} ·" in world.visit(place).text, place
            assert world._client.post(f"/explorer{place}").status_code == 405


@pytest.mark.slow
def test_holders_are_ordered_by_balance_or_the_page_says_otherwise(world, monkeypatch):
    for amount, holder in enumerate(sorted(world.accounts[:3]), 1):
        call(world, world.token, world.interface, "mint", holder, amount * 10**18)
    assert re.search(
        "Holder Balance .* 3 CHS .* 2 CHS .* 1 CHS 0xe7f172…0512 Listed are",
        words(world.visit(f"/token/{world.token}")),
    )
    monkeypatch.setattr("raclette.explorer.history.ROWS_A_PAGE", 2)
    assert "Holders Ordered by address." in words(world.visit(f"/token/{world.token}"))


@pytest.mark.slow
def test_token_unit_follows_the_contract_at_its_address(world):
    for symbol in ("OLD", "NEW"):
        snapshot = world.ask("evm_snapshot")
        token, _ = world.create("Token", symbol, symbol)
        digest = call(world, token, world.interface, "mint", world.accounts[1], 10**18)
        assert f"minted 1 {symbol} " in words(world.visit(f"/tx/{digest}"))
        world.ask("evm_revert", snapshot)


def contract_that(world, topics, data, answer):
    """Return a contract that has logged an event, and runs the code `answer` if it is called with data."""
    address = "0x" + "77" * 20
    stores = "".join(f"7f{word:064x}61{32 * place:04x}52" for place, word in enumerate(data))
    logs = stores + "".join(f"7f{one:064x}" for one in reversed(topics)) + f"61{32 * len(data):04x}5fa{len(topics)}00"
    world.ask("anvil_setCode", address, f"0x3661{5 + len(logs) // 2:04x}57{logs}5b{answer}")
    return address, world.send(to=address, gas="0x40000")["transactionHash"]


def event(signature):
    return int.from_bytes(keccak256(signature.encode()))


TRANSFER, HOLDER, LAST_ID = event("Transfer(address,address,uint256)"), 0x1234, 2**256 - 1
BATCH = event("TransferBatch(address,address,address,uint256[],uint256[])")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("topics", "data", "answer", "shown"),
    [
        pytest.param([TRANSFER, 0, HOLDER, LAST_ID], [], "5f5ffd", f"1 × #{LAST_ID} ", id="ERC-721"),
        pytest.param([BATCH, 0, 0, HOLDER], [64, 160, 2, 0, 9, 2, 5, 6], "00", "5 × #0 ", id="ERC-1155"),
        pytest.param([TRANSFER, 0, HOLDER], [1234], "5f195f5260205ff3", "1,234 0x", id="huge numbers"),
        pytest.param([TRANSFER, 0, HOLDER], [1234], "60205f5262010000602052620100405ff3", "0.0", id="huge text"),
        pytest.param([TRANSFER, 0, HOLDER], [1234], "60205f5260016020525f1960405260605ff3", "", id="not UTF-8"),
        pytest.param([TRANSFER, 0, HOLDER], [1234], "5b6003580356", "1,234 0x", id="endless"),
    ],
)
def test_pages_show_nfts_and_tokens_with_unusable_answers(world, topics, data, answer, shown):
    address, digest = contract_that(world, topics, data, answer)
    for place in (f"/tx/{digest}", f"/token/{address}", f"/address/0x{HOLDER:040x}", "/tokens"):
        page = world.visit(place)
        assert (page.status_code, len(page.text) < 20_000) == (200, True), place
        assert shown in words(page) or place == "/tokens", words(page)


@pytest.mark.slow
def test_users_text_cannot_change_the_direction_of_a_page(world):
    token, _ = world.create("Token", "a\u2069\u202eb", "X")
    text = world.visit(f"/token/{token}?function=name()").text
    assert ("\u202e" in text, r"a\u2069\u202eb" in text) == (False, True)


@pytest.mark.slow
def test_overview_counts_queued_transactions_apart(world):
    world.ask("eth_sendTransaction", {"from": world.accounts[2], "to": REVERTS, "nonce": "0x7"})
    assert "Pending 0 Queued 1" in words(world.visit())


@pytest.mark.slow
def test_peers_are_ordered_by_name(world, monkeypatch):
    names = ("node-10", "", "node-2", "Ann")
    peers = [{"name": name, "nodeId": "0x", "height": 0, "isValidator": False, "score": 0} for name in names]
    monkeypatch.setattr("raclette.explorer.pages.network.peers", lambda _: peers)
    assert re.findall('"full text">(.*?)<', world.visit("/network").text) == ["Ann", "node-2", "node-10", "–"]


@pytest.mark.slow
def test_holders_of_a_token_that_no_transaction_created_are_marked_as_incomplete(world):
    imported, note = "0x" + "51" * 20, "holders are listed only if"
    world.ask("anvil_setCode", imported, world.ask("eth_getCode", world.token, "latest"))
    assert world.ask("raclette_holdersOf", imported)["first"] == 1
    assert note in words(world.visit(f"/token/{imported}"))
    assert "first" not in world.ask("raclette_holdersOf", world.token)
    assert note not in words(world.visit(f"/token/{world.token}"))
