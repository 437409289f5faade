"""Tests of the electorate at the opening and the weight of corrections, by each way of reading them."""

import pytest
from secret_client import run
from secret_world import LEDGERS, NAME, ORGANISER, Hall, voter_link

from raclette.ledgers.poll.secret import queries
from raclette.ledgers.poll.secret.actions import Invite, Remove, Replace
from raclette.ledgers.poll.secret.electorate import electorate_lines
from raclette.primitives.errors import Pruned, Refused
from raclette.wallet.secret_elections.electorate import with_electorate
from raclette.wallet.secret_elections.verification import verify
from raclette.webapp.methods import page_methods

pytestmark = pytest.mark.slow


def account(number):
    return voter_link(number).key.address


def corrected(ledger="poll"):
    """Return an election that opens with weight 600, loses a replaced link and a late one, and gains another."""
    hall = Hall(ledger).announce((200, 100, 300, 9))
    hall.do(ORGANISER, Remove(NAME, (account(3),)))
    hall.hold_round()
    hall.do(ORGANISER, Invite(NAME, ((account(4), 5),)))
    hall.vote(0, [0])
    hall.do(ORGANISER, Replace(NAME, ((account(1), account(5)),)))
    hall.do(ORGANISER, Remove(NAME, (account(5), account(4))))
    hall.vote(2, [0])
    hall.do(ORGANISER, Invite(NAME, ((account(6), 737),)))
    return hall


def lines_of(hall, warn=pytest.fail, pages=None):
    """Return the lines of the electorate, which the pages, `tally` at both ports and `verify` must agree on."""
    hall.finalise()
    status, pages = hall.ask("election"), pages or page_methods(b"")
    shown = run(hall, lambda session: session.client.call("page_electorate", "board", "finalized"), methods=pages)
    for methods in (None, pages):
        assert run(hall, lambda session: with_electorate(session, status, warn), methods=methods)["electorate"] == shown
    assert run(hall, verify).electorate == shown
    return electorate_lines(status | {"electorate": shown})


def prune(hall, monkeypatch):
    def pruned(block_hash):
        raise Pruned("block 1", 5)

    monkeypatch.setattr(hall, "block", pruned)


@pytest.mark.parametrize("ledger", LEDGERS)
@pytest.mark.parametrize("page", [2, 50])
def test_corrections_after_the_key_show_their_weight(ledger, page, monkeypatch):
    monkeypatch.setattr(queries, "PAGE_EVENTS", page)
    hall, pages = corrected(ledger), page_methods(b"")
    assert lines_of(hall, pages=pages) == {
        "voters at the opening": "3 (weight 600)",
        "voters added since": "2 (weight 742)",
        "voters removed since": "2 (weight 105)",
        "voters now": "3 (weight 1,237)",
    }
    hall.do(ORGANISER, Remove(NAME, (account(6),)))
    assert lines_of(hall, pages=pages)["voters removed since"] == "3 (weight 842)"


def test_electorate_begins_with_the_key_and_needs_no_block_without_corrections(monkeypatch):
    hall = Hall().announce()
    assert lines_of(hall) == {}
    hall.hold_round()
    hall.vote(0, [0])
    hall.count()
    prune(hall, monkeypatch)
    assert lines_of(hall) == {"voters at the opening": "3", "voters at the end": "3"}


def test_removal_of_the_only_heavy_voter_keeps_weights_in_view():
    hall = Hall().open((1, 1, 50))
    hall.do(ORGANISER, Remove(NAME, (account(2),)))
    assert [*lines_of(hall).values()] == ["3 (weight 52)", "0 (weight 0)", "1 (weight 50)", "2 (weight 2)"]


def test_pruned_node_counts_voters_and_calls_their_weight_unknown(monkeypatch):
    hall, warnings = corrected(), []
    prune(hall, monkeypatch)
    lines = lines_of(hall, warnings.append)
    assert [*lines.values()] == ["3 (weight unknown)", "2 (weight unknown)", "2 (weight unknown)", "3 (weight 1,237)"]
    assert ["block 1" in warning for warning in warnings] == [True, True]


def test_audit_has_four_fields_and_ignores_the_electorate_that_a_node_states():
    def lie(method, parameters, answer):
        return answer | {"electorate": None} if parameters[:1] == ("secret_election",) else answer

    hall = corrected()
    hall.finalise()
    board, _ballots, _lacks, _steps = run(hall, verify, lie)
    assert board.status["electorate"]["added"] == {"voters": 2, "weight": 742}


@pytest.mark.parametrize("page", [[None], [[1, 2]], 7])
def test_tally_refuses_malformed_transactions(page):
    def lie(method, parameters, answer):
        return page if method == "page_electionTransactions" else answer

    hall = corrected()
    hall.finalise()
    with pytest.raises(Refused, match="malformed"):
        run(hall, lambda session: with_electorate(session, hall.ask("election"), pytest.fail), lie, page_methods(b""))
