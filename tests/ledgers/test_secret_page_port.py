"""Tests of an election's verification through the methods of the pages' port."""

import pytest
from secret_client import run
from secret_world import LEDGERS, MEMBER, ORGANISER, Hall, announcement, sample_election

from raclette.ledgers.poll.secret import queries
from raclette.primitives.errors import Pruned, Refused
from raclette.wallet.secret_elections.verification import verify
from raclette.webapp import election_transactions
from raclette.webapp.methods import page_methods

pytestmark = pytest.mark.slow
METHOD = "page_electionTransactions"


def at_pages(hall, work, change=lambda page: page):
    """Run `work` at the pages' port. `change` may alter each page of transactions."""
    return run(hall, work, lambda method, _, answer: change(answer) if method == METHOD else answer, page_methods(b""))


def page_of(hall, *parameters):
    return at_pages(hall, lambda session: session.client.call(METHOD, *parameters))


@pytest.mark.parametrize("ledger", LEDGERS)
@pytest.mark.parametrize(
    ("module", "limit"),
    [
        (queries, "PAGE_EVENTS"),
        (election_transactions, "SENT_BYTES_MAX"),
        (election_transactions, "SEARCHED_BYTES_MAX"),
    ],
)
def test_each_limit_ends_a_page_and_pages_give_the_audit_of_blocks(ledger, module, limit, monkeypatch):
    hall = sample_election(ledger)
    assert len(page_of(hall, "board")) == len(hall.sent)
    monkeypatch.setattr(module, limit, 1)
    assert len(page_of(hall, "board")) == 1
    assert at_pages(hall, verify) == run(hall, verify)


def test_port_sends_only_the_final_transactions_of_the_named_election():
    hall = Hall().open()
    ballots = [hall.sign(*hall.ballot(voter, [0])) for voter in (0, 1)]
    for transaction in (*ballots, hall.sign(ORGANISER, announcement(name=b"board-2"))):
        hall._take(transaction)
    hall.mine(final=True)
    expected = sorted("0x" + one.raw.hex() for one in (*hall.sent, *ballots))
    hall.vote(2, [0])
    whole = page_of(hall, "board")
    assert sorted(raw for _, _, raw in whole) == expected
    assert page_of(hall, "board-2")[0][0] == whole[-1][0]
    for start in (len(whole) - 1, len(whole), 2**31):
        assert page_of(hall, "board", start) == whole[start:]
    assert page_of(hall, "other") is None


def test_ballot_that_arrives_during_the_verification_is_left_out():
    hall = Hall().open()
    hall.vote(0, [0])
    hall.finalise()

    def vote(done, count):
        hall.vote(1, [0])
        hall.finalise()

    assert len(at_pages(hall, lambda session: verify(session, vote)).ballots) == 1


def test_false_pages_fail_verification():
    hall = sample_election()
    foreign = "0x" + hall.sign(MEMBER, announcement()).raw.hex()
    for lie in (
        lambda page: [],
        lambda page: page[1:],
        lambda page: page[::-1],
        lambda page: [[*page[0][:2], foreign], *page[1:]],
        lambda page: [None],
    ):
        with pytest.raises(Refused, match="fails verification"):
            at_pages(hall, verify, lie)


def test_pruned_blocks_leave_a_part_unverified(monkeypatch):
    def pruned(block_hash):
        raise Pruned("block 1", 5)

    hall = sample_election()
    monkeypatch.setattr(hall, "block", pruned)
    assert "pruned block 1" in at_pages(hall, verify).lacks


def test_port_of_an_older_node_gives_advice_and_no_verdict():
    older = page_methods(b"")
    del older.methods[METHOD]
    with pytest.raises(Refused, match="upgrade the node") as refused:
        run(sample_election(), verify, methods=older)
    assert refused.value.reason == "no-blocks"
