"""Tests of what a program is told while another peer is silent, and after that peer has returned."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event

import pytest
from waiting import PATIENCE_S, eventually

from raclette import Blockchain, Peer, Tracker
from raclette.library import fates, peer_links
from raclette.primitives.units import HOUR, SECOND

pytestmark = pytest.mark.slow


class Shop:
    """A chain with a stock of 10, whose rule can keep a peer's thread busy."""

    def __init__(self):
        self._is_busy, self._may_go_on = Event(), Event()
        self.chain = Blockchain(valid=self.in_stock, parameters={"difficulty_rule": "fixed", "initial_difficulty": 16})
        self.mine(10)

    def in_stock(self, record, past):
        if record.value == "stall":
            self._is_busy.set()
            self._may_go_on.wait()
            return False
        return sum(earlier.value for earlier in past) + record.value >= 0

    def mine(self, value):
        block = self.chain.mine_block(value)
        assert self.chain.add_block(block)
        return block

    @contextmanager
    def silencing(self, peer):
        with ThreadPoolExecutor() as threads:
            threads.submit(peer.add_data, "stall")
            try:
                assert self._is_busy.wait(PATIENCE_S)
                yield
            finally:
                self._may_go_on.set()


@pytest.fixture
def shop():
    return Shop()


@pytest.fixture
def linked(shop):
    with Peer("ann", chain=shop.chain, active=False) as ann, Peer("bob", chain=shop.chain, active=False) as bob:
        ann.connect(*bob.address, timeout=PATIENCE_S)
        yield ann, bob
        ann.close(timeout=0)


def test_dropped_value_is_undecided_until_the_linked_peer_agrees(shop, linked, monkeypatch):
    monkeypatch.setattr(fates, "CONTEST_MAX", HOUR)
    ann, bob = linked
    answer = ann.add_data(-8)
    with shop.silencing(bob):
        assert ann.add_block(shop.mine(-4))
        assert ann.wait_until(lambda: ann.outcome(answer) == 0, timeout=0)  # here `outcome` does not wait
    assert ann.wait_until(lambda: ann.outcome(answer) == -1, timeout=PATIENCE_S)
    assert bob.head == ann.head


@pytest.mark.parametrize("is_mined", [False, True])
def test_dropped_value_stays_undecided_if_a_refill_lets_the_linked_peer_mine_it(shop, linked, is_mined, monkeypatch):
    monkeypatch.setattr(fates, "CONTEST_MAX", HOUR)
    ann, bob = linked
    answer = ann.add_data(-8)
    with shop.silencing(bob):
        assert ann.add_block(shop.mine(-4))
        assert ann.add_block(shop.mine(20)) if is_mined else ann.add_data(20)
    links = ann._live.node.links
    eventually(lambda: links.status(bob.node_id).head_hash == ann.head.hash, "the report of bob's head")
    assert ann.wait_until(lambda: ann.outcome(answer) == 0, timeout=0)


def test_outcome_waits_for_a_silent_peer_only_until_the_contest_ends(shop, linked, monkeypatch):
    monkeypatch.setattr(fates, "CONTEST_MAX", SECOND // 2)
    ann, bob = linked
    answer = ann.add_data(-8)
    with shop.silencing(bob):
        assert ann.add_block(shop.mine(-4))
        assert ann.outcome(answer) == -1


def test_peer_refuses_its_lost_value_from_a_peer_that_still_has_it(shop, tmp_path):
    with Peer("ann", chain=shop.chain, folder=tmp_path, active=False) as ann:
        (raw,) = ann.blockchain().mine_block(-8).transactions
        answer = ann.add_data(-8)
        assert ann.add_block(shop.mine(-4))
        assert ann.outcome(answer) == -1
    shop.mine(20)
    with Peer("ann", chain=shop.chain, folder=tmp_path) as ann, Peer("bob", chain=shop.chain, active=False) as bob:
        assert bob.submit(raw) == answer
        later = bob.add_data(1)
        bob.connect(*ann.address, timeout=PATIENCE_S)
        assert ann.wait(later, timeout=PATIENCE_S)
        bob.close(timeout=0)
        assert [record.value for record in ann.get_data()] == [10, -4, 20, 1]
        assert ann.outcome(answer) == -1


def test_peer_warns_of_a_mined_value_that_a_silent_peer_lacks(shop, capsys):
    with Peer("ann", chain=shop.chain) as ann, Peer("bob", chain=shop.chain) as bob:
        ann.connect(*bob.address, timeout=PATIENCE_S)
        with shop.silencing(bob):
            assert ann.add_data(-8, wait=True, timeout=PATIENCE_S) == 1
            ann.close(timeout=0.1)
    assert "no other peer has confirmed: 1, such as -8" in capsys.readouterr().err


def test_connect_through_a_tracker_waits_for_a_slow_first_link(shop, monkeypatch, capsys):
    monkeypatch.setattr(peer_links, "GREETING_SECONDS", 0)
    monkeypatch.setattr(peer_links, "POLL_SECONDS", 0)  # so that no download ends between two polls
    same = {"valid": shop.in_stock, "genesis": shop.chain.genesis}

    def join():
        ann.connect(timeout=2 * PATIENCE_S)
        return ann.head

    def read_warns():
        return not ann.get_data() and "ann reads and checks values by its own chain" in capsys.readouterr().err

    with (
        Tracker("127.0.0.1", 0, **same) as tracker,
        Peer("bob", chain=shop.chain, tracker=tracker.address) as bob,
        Peer("ann", tracker=tracker.address, **same) as ann,
        ThreadPoolExecutor() as threads,
    ):
        bob.connect(timeout=PATIENCE_S)
        with shop.silencing(bob):
            joined = threads.submit(join)
            eventually(read_warns, "the warning of a read without a link")
        assert joined.result() == bob.head
        assert ann.add_data(-10) == 1
