"""The pseudo code of design C on the public library. In each test, two miners begin on the same last hash."""

import time
from concurrent.futures import ThreadPoolExecutor
from threading import Barrier, Lock

import pytest

from raclette import Blockchain
from raclette.primitives.errors import Refused

pytestmark = pytest.mark.slow


class DesignPeer:
    def __init__(self, **options):
        self.chain, self.lock = Blockchain(**options), Lock()

    def add_data(self, data, while_mining=lambda: None):
        with self.lock:
            last = self.chain.get_last_hash()
        try:
            block = self.chain.mine_block(data, last)
        except Refused:
            return -1
        while_mining()
        with self.lock:
            return int(self.chain.verify_block(block) and self.chain.add_block(block))

    def hear(self, sender):
        """Handle the sender's newest block, as the listening thread does."""
        block = sender.chain.chain[-1]
        with self.lock:
            if self.chain.verify_block(block):
                assert self.chain.add_block(block)
                return
            other = Blockchain.load_json(sender.chain.to_json())
            if other.verify_chain() and other.get_length() > self.chain.get_length():
                assert all(self.chain.verify_block(one) and self.chain.add_block(one) for one in other.chain)

    def values(self):
        return [record.value for record in self.chain.get_data()]


def race(peer, *values):
    """Run the voting loop for each value in a thread. Return each thread's answers, sorted."""
    mined = Barrier(len(values), timeout=120)

    def vote(value):
        answers = [peer.add_data(value, mined.wait)]
        while answers[-1] == 0:
            answers.append(peer.add_data(value))
        return answers

    with ThreadPoolExecutor(len(values)) as threads:
        return sorted(threads.map(vote, values))


def one_vote_each(record, past):
    return all(earlier.value["voter"] != record.value["voter"] for earlier in past)


@pytest.mark.parametrize("values", [["ann", "ben"], ["brie", "brie"]])
@pytest.mark.parametrize("fork_choice", ["heaviest", "ghost"])
def test_slower_thread_mines_again_and_both_values_stay(values, fork_choice):
    peer = DesignPeer(parameters={"fork_choice": fork_choice})
    assert race(peer, *values) == [[0, 1], [1]]
    assert sorted(peer.values()) == values


def test_voting_loop_counts_one_of_two_simultaneous_votes_of_a_voter():
    peer = DesignPeer(valid=one_vote_each)
    assert race(peer, {"voter": "7", "choice": "brie"}, {"voter": "7", "choice": "tomme"}) == [[0, -1], [1]]
    assert len(peer.values()) == 1


@pytest.mark.parametrize("heard", [["a block"], ["a", "longer", "chain"]])
def test_what_the_listening_thread_takes_makes_the_miner_retry(heard):
    ann, ben = DesignPeer(), DesignPeer()
    assert all(ben.add_data(value) == 1 for value in heard)
    assert ann.add_data("late", while_mining=lambda: ann.hear(ben)) == 0
    assert ann.add_data("late") == 1
    assert ann.values() == [*heard, "late"]


def test_listening_thread_keeps_its_block_in_a_draw_and_then_takes_the_longer_fork():
    ann, ben = DesignPeer(), DesignPeer()
    assert ann.add_data("ann") == ben.add_data("ben") == 1
    ann.hear(ben)
    assert ann.values() == ["ann"]
    assert ben.add_data("goes") == ben.add_data("on") == 1
    ann.hear(ben)
    assert ann.values() == ["ben", "goes", "on"]


def test_own_block_of_a_side_branch_verifies_once_it_is_known_or_would_lead():
    chain = Blockchain()
    first, second = chain.mine_block("first"), chain.mine_block("second")
    assert [chain.add_block(first), chain.verify_block(second), chain.add_block(second)] == [1, 0, 1]
    assert chain.verify_block(second)
    assert chain.verify_block(chain.mine_block("longer", second.hash))


def test_chain_verifies_its_own_blocks_after_a_race_with_equal_values(monkeypatch):
    now = time.time_ns()
    monkeypatch.setattr(time, "time_ns", lambda: now)  # both miners draft the same block
    peer = DesignPeer()
    assert race(peer, "brie", "brie") == [[0, 1], [1]]
    assert all(map(peer.chain.verify_block, peer.chain.chain))
