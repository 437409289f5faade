"""Tests of what the explorer's pages say of their node: its horizon, its worst condition, its rate and its absence."""

import asyncio
import re
import time
from contextlib import contextmanager
from html import unescape
from unittest.mock import Mock

import httpx
import pytest
from chromium import Page
from rpc_world import CHAIN_ID, FakeBackend, serve
from waiting import eventually

from raclette.chain.genesis import Genesis, even_alloc, sample_key
from raclette.chain.transaction import sign_transaction
from raclette.explorer import Explorer, live
from raclette.explorer.routes import _PAGES
from raclette.ledgers.poll import Election, Open, sign_action
from raclette.node.horizon import Horizon
from raclette.rpc.config import RpcConfig
from raclette.rpc.transaction_rate import transaction_rate

pytestmark = pytest.mark.slow
serving = contextmanager(serve)
ANN = sample_key(0)
BEHIND = Horizon(0, 1, 700)
HALTED = {"name": "no-quorum", "detail": "1 of 2 votes needed are within reach", "helps": "", "ready": True}
SLOW = {"name": "slow", "detail": "the event loop stalled", "helps": "", "ready": True}
GONE = "This node does not answer"
# A request for each route.
VISITS = {
    ("", 0): "",
    ("blocks", 0): "blocks",
    ("block", 1): "block/699",
    ("txs", 0): "txs",
    ("tx", 1): f"tx/0x{'12' * 32}",
    ("pending", 0): "pending",
    ("address", 1): f"address/0x{ANN.address.hex()}",
    ("tokens", 0): "tokens",
    ("token", 1): f"token/0x{'12' * 20}",
    ("contracts", 0): "contracts",
    ("consensus", 0): "consensus",
    ("elections", 0): "elections",
    ("election", 1): "election/board",
    ("history.csv", 1): f"history.csv/0x{ANN.address.hex()}",
    ("tally.csv", 1): "tally.csv/fee",
    ("entries", 0): "entries",
    ("network", 0): "network",
    ("permissions", 0): "permissions",
    ("treasury", 0): "treasury",
    ("search", 0): "search?q=bob",
}


class Node(FakeBackend):
    """A node with the open election `fee` in block 1, and the health that a test sets."""

    def __init__(self):
        super().__init__(Genesis("pbft", "community", CHAIN_ID, alloc=even_alloc(2, 10**18)))
        self.health = {}
        election = Election(b"fee", b"Raise the fee?", (b"yes", b"no"), 0, 1_000, 0, ANN.address)
        asyncio.run(self.submit(sign_action(ANN, chain_id=CHAIN_ID, nonce=0, action=Open(election, ()))))
        self.mine()

    def send(self, nonce, **fields):
        asyncio.run(self.submit(sign_transaction(ANN, chain_id=CHAIN_ID, nonce=nonce, **fields)))

    def evidence(self):
        return []

    def beside(self):
        return []

    def signers(self, block_hash):
        return ()

    def consensus(self):
        return {"protocol": "pbft"}

    def host_info(self):
        return super().host_info() | self.health


@pytest.fixture
def node():
    with serving(backend=Node(), site=Explorer()) as world:
        world.backend.explorer = f"{world.url.rstrip('/')}/explorer"
        yield world.backend


def read(node, place=""):
    page = httpx.get(f"{node.explorer}/{place}", follow_redirects=True, trust_env=False)
    assert page.status_code != 500, place
    return " ".join(unescape(re.sub(r"<[^>]*>", " ", page.text)).split())


def test_every_route_names_what_a_lagging_node_lacks(node):
    assert VISITS.keys() == _PAGES.keys()
    places = [*VISITS.values(), "no-such-page"]
    assert [place for place in places if "This node is behind" in read(node, place)] == []
    node.health = {"horizon": BEHIND.to_json()}
    assert [place for place in places if read(node, place).count(BEHIND.note) != 1] == []


def test_every_page_reads_the_costly_status_of_the_host_once(node):
    reads = {}
    for place in (place for place in VISITS.values() if ".csv" not in place):
        node.host_info = Mock(return_value=Node.host_info(node))
        read(node, place)
        reads[place] = node.host_info.call_count
    # The network page also shows the answers of the RPC methods for status and peers, which each read it.
    assert reads == dict.fromkeys(reads, 1) | {"network": 3}


def test_every_page_shows_only_the_worst_condition(node):
    node.health = {"conditions": [HALTED, SLOW]}
    assert f"no quorum : {HALTED['detail']}" in read(node, "network")  # it lists all
    for place in (place for place in VISITS.values() if ".csv" not in place and place != "network"):
        told = read(node, place)
        assert f"no-quorum: {HALTED['detail']}" in told, place
        assert SLOW["detail"] not in told


def test_pages_take_lag_from_the_horizon_and_not_from_a_peers_claim(node):
    claims = [{"name": name, "detail": "a lie", "ready": False} for name in ("too-far-behind", "behind", "joining")]
    node.health = {"conditions": [*claims, SLOW], "ready": False}
    assert "a lie" not in read(node)
    assert SLOW["detail"] in read(node)


def test_note_and_condition_form_one_notice(node):
    isolated = {"name": "isolated", "detail": "no peer for 10 s", "ready": False}
    node.health = {"conditions": [isolated], "horizon": Horizon(0, 1, 1, "its health state is isolated").to_json()}
    assert (
        "at block 1. This node reports the problem isolated"
        in httpx.get(f"{node.explorer}/blocks", trust_env=False).text
    )


@pytest.mark.parametrize("place", ["", "network"])
def test_only_a_current_node_calls_the_chain_halted(node, place):
    node.health = {"conditions": [HALTED], "horizon": Horizon(0, 1, 1, evidence_age_ms=1).to_json()}
    assert "The chain has halted" in read(node, place)
    node.health["horizon"] = Horizon(0, 1, 1, "it is cut off").to_json()
    assert "halted" not in read(node, place)


def test_pending_page_promises_no_block(node):
    node.send(1, to=ANN.address)
    node.health = {"conditions": [HALTED]}
    assert "These wait for a block" in read(node, "pending")


@pytest.mark.parametrize(
    ("blocks", "rate"),
    [
        ([], 0),
        ([(930, 50), (990, 12), (995, 18)], 0.5),
        ([(996, 5)] * 32, 40),
        ([(960, 5)] * 32, 4),
        ([(940, 5)] * 32, 0),
        ([(5_000, 5)] * 32, 0),
    ],
)
def test_rate_ends_now(blocks, rate):
    assert transaction_rate(blocks, now=1_000) == rate


def test_overviews_figures_age_without_blocks(node, monkeypatch):
    for nonce in range(1, 6):
        node.send(nonce, to=ANN.address)
        node.mine()
    monkeypatch.setattr(time, "time", lambda: node.head.timestamp + 1)
    assert re.search(r"Block time [\d.]+ seconds? Transactions / s 0.1 ", read(node))
    monkeypatch.setattr(time, "time", lambda: node.head.timestamp + 120)
    assert "Block time no block for 2 minutes Transactions / s 0 " in read(node)


def test_live_part_reports_a_condition_that_no_block_announces(node, monkeypatch):
    monkeypatch.setattr(live, "AGE_MAX_S", 0.01)
    with httpx.stream("GET", f"{node.explorer}/live", timeout=20, trust_env=False) as stream:
        updates = (line for line in stream.iter_lines() if line.startswith("data:"))
        assert "no-quorum" not in next(updates)
        node.health = {"conditions": [HALTED], "horizon": BEHIND.to_json()}
        assert BEHIND.note in next(update for update in updates if "no-quorum" in update)


@pytest.mark.parametrize("place", ["", "blocks"])
def test_open_page_notices_that_its_node_has_gone_and_returned(tmp_path, place):
    node, browser = Node(), Page(tmp_path)

    def shows(text):
        return text in browser.ask("document.body.innerText")

    try:
        with serving(backend=node, site=Explorer()) as world:
            browser.open(f"{world.url.rstrip('/')}/explorer/{place}")
            assert not shows(GONE)
        eventually(lambda: shows(GONE), "the notice")
        node.health = {"conditions": [HALTED]}
        with serving(RpcConfig(port=world.port), node, site=Explorer()):
            eventually(lambda: not shows(GONE), "the notice's end")
            if not place:
                eventually(lambda: shows("no-quorum"), "the next live update")
    finally:
        browser.close()
