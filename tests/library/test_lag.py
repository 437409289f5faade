"""Tests of reads at a peer that lacks blocks, and of the voting example's tally there."""

import runpy
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from waiting import PATIENCE_S, eventually

from raclette import Blockchain, Peer
from raclette.library import Lag, peer_lag, peer_links
from raclette.library import peer as peer_module
from raclette.node.sync.messages import GetBodies, GetHeaders
from raclette.node.sync_handler import SyncHandler

VOTES = 3


@pytest.fixture
def voting():
    return runpy.run_path(str(Path(__file__).parents[2] / "examples" / "voting.py"))


@pytest.fixture
def peers(withheld):
    """A peer with votes and one without, not linked yet."""
    chain = Blockchain()
    for voter in range(VOTES):
        chain.add_data({"voter": voter, "choice": "brie"})
        chain.mine_block()
    with Peer("ann", chain=chain) as ann, Peer("bob") as bob:
        yield ann, bob


@pytest.fixture
def warned(monkeypatch):
    """The heights of each warning about a read."""
    found = []

    class Log:
        def warning(self, event, **fields):
            if event == "read-while-behind":
                found.append((fields["height"], fields["highest"]))

    monkeypatch.setattr(peer_links, "_log", Log())
    return found


@pytest.fixture
def withheld(monkeypatch):
    """The kinds of sync's requests that peers leave unanswered."""
    kinds, answer = set(), SyncHandler.asked

    def asked(handler, peer, ask):
        if type(ask) not in kinds:
            answer(handler, peer, ask)

    monkeypatch.setattr(SyncHandler, "asked", asked)
    return kinds


def begin_fetch(withheld, ann, bob):
    withheld.add(GetBodies)
    ann.connect(*bob.address)
    eventually(lambda: bob.lag == Lag(0, VOTES, is_fetching=True), "checked headers")


@pytest.mark.slow
def test_read_waits_for_a_fetch_and_warns_after_its_timeout(withheld, peers, warned):
    ann, bob = peers
    with Peer("cem") as cem:
        bob.connect(*cem.address)  # an earlier catch-up must not end later waits
    begin_fetch(withheld, ann, bob)
    assert (bob.wait_until(bob.get_data, timeout=0), warned) == (False, [])
    assert (bob.get_data(timeout=0.05), warned) == ([], [(0, VOTES)])
    withheld.clear()
    assert len(bob.get_data(timeout=PATIENCE_S)) == VOTES
    assert (bob.lag, warned) == (None, [(0, VOTES)])


@pytest.mark.slow
@pytest.mark.parametrize("leaves", [0, 1])
def test_reads_and_tally_stay_marked_after_a_fetch_breaks_off(withheld, capsys, peers, warned, voting, leaves):
    ann, bob = peers
    begin_fetch(withheld, ann, bob)
    peers[leaves].disconnect()
    eventually(lambda: bob.lag == Lag(0, VOTES, is_fetching=False), "the end of the fetch")
    assert (bob.get_data(), len(bob.blocks), len(bob.blockchain())) == ([], 1, 1)
    assert warned == [(0, VOTES)] * 3
    machine = voting["VotingMachine"](bob)
    machine.display_tally()
    assert "Partial tally" in capsys.readouterr().out

    withheld.clear()
    peers[leaves].connect(*peers[1 - leaves].address)
    eventually(lambda: bob.lag is None, "the whole chain")
    machine.display_tally()
    shown = capsys.readouterr().out
    assert f"brie: {VOTES}\n" in shown
    assert "Partial" not in shown


@pytest.mark.slow
def test_claim_without_headers_blocks_neither_reads_nor_writes(monkeypatch, withheld, peers, warned):
    ann, bob = peers
    monkeypatch.setattr(peer_lag, "CLAIM_SECONDS", 0.05)
    # Sync treats each changed claim as untried.
    monkeypatch.setattr(SyncHandler, "may_be_shown_more", lambda handler: True)
    withheld.add(GetHeaders)
    ann.connect(*bob.address)
    eventually(lambda: bob.lag == Lag(0, VOTES, is_fetching=False), "the claim")
    with ThreadPoolExecutor() as pool, bob:
        assert pool.submit(bob.get_data, timeout=float("inf")).result(PATIENCE_S) == []
        assert warned == [(0, VOTES)]
        monkeypatch.setattr(peer_module, "CONNECT_SECONDS", 0)
        assert bob.add_data("vote") == 1
        ann.close()
        eventually(lambda: bob.lag is None, "the end of the claim")
        bob.close(timeout=0)


def voting_rule(*, is_honest):
    def one_each(record, past):
        return not (is_honest and past.has("voter", record.value["voter"]))

    return one_each


def peer_with_votes(name, voters):
    """Return a peer whose rule allows repeated voters, with one block for each vote."""
    rule = voting_rule(is_honest=False)
    chain = Blockchain(valid=rule)
    for choice, voter in enumerate(voters):
        chain.add_data({"voter": voter, "choice": choice})
        chain.mine_block()
    return Peer(name, chain=chain, valid=rule)


@pytest.mark.slow
@pytest.mark.parametrize("remaining", [None, Lag(1, VOTES, is_fetching=False)])
def test_invalid_branch_ends_its_own_lag_and_no_other(withheld, remaining):
    with Peer("bob", valid=voting_rule(is_honest=True)) as bob, peer_with_votes("eve", "aabcd") as eve:
        if remaining:
            with peer_with_votes("ann", range(VOTES)) as ann:
                begin_fetch(withheld, ann, bob)
            eventually(lambda: bob.lag == Lag(0, VOTES, is_fetching=False), "the end of the fetch")
        withheld.add(GetBodies)
        eve.connect(*bob.address)
        eventually(lambda: bob.lag == Lag(0, 5, is_fetching=True), "checked headers")
        withheld.clear()
        eventually(lambda: bob.lag == remaining, "the refusal of the second vote")
        assert (bob._live.node.dispute[:2], len(bob.peers)) == ((2, "results-differ"), 1)
        eve.close()
        eventually(lambda: not bob.peers, "the end of the link")
        assert (bob.lag, len(bob.get_data())) == (remaining, 1)
