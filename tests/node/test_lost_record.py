"""Tests of whole nodes that have lost their voting record (spec/terms.md, TERM-50 to TERM-58)."""

import pytest
from term_cluster import TermCluster
from test_health_facts import Watched

from raclette.node.consensus import lost_record
from raclette.node.consensus.lost_record import is_marked, mark_lost, mark_new, salt_of, waive
from raclette.node.host import Lane
from raclette.primitives.hashing import sha256
from raclette.primitives.units import HOUR
from raclette.protocols.terms import Border
from raclette.protocols.terms.renewals import Code
from raclette.sim.checkers.stored_rows import copy_of
from raclette.store.memory import MemoryStore

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti"])]


def give_empty_database(cluster, index, mark):
    cluster.stores[index] = store = MemoryStore(crash_model=True)
    mark(store, sha256(b"%d %d" % (index, cluster.now)))
    store.sync()


def founded(protocol, size):
    """Return a network that began with new databases, as real ones do, and has a block."""
    cluster = TermCluster(protocol, size, size)
    for index in range(size):
        give_empty_database(cluster, index, mark_new)
    cluster.start().run(100).settle()
    return cluster


def lose(cluster, index, mark=mark_lost):
    cluster.crash(index)
    give_empty_database(cluster, index, mark)
    cluster.start(index)


def code_at(cluster, index):
    return cluster.node(index).view.facts().code


def test_validator_without_its_record_helps_no_second_block(protocol):
    cluster = founded(protocol, 3)
    cluster.run(1_000).crash(2, keep=10**9)
    cluster.settle()
    decided = cluster.node(0).chain.finalized.number
    cluster.crash(1)
    lose(cluster, 0)
    cluster.start(2).pay(2)
    cluster.run(20_000)
    assert cluster.node(2).chain.finalized.number < decided
    assert cluster.node(0).votes_cast == 0


def test_validator_signs_from_the_term_with_its_salt_on_also_after_a_restart(protocol):
    cluster = founded(protocol, 4)
    lose(cluster, 3)
    salt = code_at(cluster, 3)
    cluster.change(range(4), parameters={"renewal": "another"})
    cluster.settle()
    assert (code_at(cluster, 3), cluster.node(3).votes_cast) == (salt, 0)
    cluster.change(range(4), parameters={"renewal": salt})
    cluster.crash(0)
    cluster.settle()
    cluster.change(range(4), parameters={"renewal": "a later one"})
    cluster.crash(3)
    cluster.start(3).settle()
    assert not code_at(cluster, 3)
    cluster.audit()


def test_neither_an_earlier_renewal_nor_a_reset_covers_a_second_loss(protocol):
    cluster = founded(protocol, 4)
    lose(cluster, 3)
    cluster.change(range(4), parameters={"renewal": code_at(cluster, 3)})
    lose(cluster, 3)
    cluster.settle()
    reset = Border(cluster.run(1_000).node(0).chain.finalized, cluster.record(range(4)))
    for index in range(4):
        cluster.reset(index, reset)
    cluster.settle()
    assert (cluster.term(3).number, cluster.node(3).votes_cast) == (2, 0)


def test_validator_without_its_record_reports_the_validators_that_it_cannot_reach(protocol):
    cluster = founded(protocol, 4)
    lose(cluster, 3)
    watched = Watched(cluster, 3)
    watched.run(7)
    assert [one.name for one in watched.conditions.standing] == ["lost-record"]
    cluster.crash(0)
    watched.run(7)
    _, no_quorum = watched.conditions.standing
    missing = f"this node (does not sign), {cluster.signers[0].public_key.hex()[:16]}"
    assert no_quorum.detail == f"a block needs 3 votes, but this node can reach only 2; missing: {missing}"
    assert watched.conditions.is_ready


def test_sole_validator_signs_only_after_its_operator_waives_the_rule(protocol):
    cluster = founded(protocol, 1)
    lose(cluster, 0)
    cluster.paid.clear()
    cluster.pay()
    facts = cluster.run(5_000).node(0).view.facts()
    assert (facts.final, facts.can_renew, facts.quorum) == (0, False, 0)
    cluster.crash(0)
    waive(cluster.stores[0])
    cluster.start().settle()


def test_key_on_a_new_machine_notices_its_signature_and_stops_until_it_is_renewed(protocol):
    cluster = founded(protocol, 4)
    cluster.crash(0)
    for _ in range(3):  # each certificate needs node 3
        cluster.settle()
    cluster.start(0).run_until(cluster.is_settled)
    lose(cluster, 3, mark_new)
    cluster.run_until(lambda: cluster.notes("own-signature-found"))
    salt, votes = code_at(cluster, 3), cluster.node(3).votes_cast
    cluster.settle()
    assert cluster.node(3).votes_cast == votes
    cluster.crash(3)
    assert code_at(cluster.start(3), 3) == salt
    cluster.run_until(cluster.is_settled)
    cluster.change(range(4), parameters={"renewal": salt})
    cluster.crash(0)
    cluster.settle()


def test_new_database_takes_neither_its_votes_nor_its_operators_approvals_for_foreign(protocol):
    cluster = founded(protocol, 4)
    for milliseconds in range(1, 7):
        cluster.pay()
        cluster.run(milliseconds).crash(1)
        cluster.start(1).settle()
    cluster.crash(1)
    cluster.approve(cluster.record({0: 2, 1: 1, 2: 1, 3: 1}), 0, 1, 2, at=0)
    cluster.await_term(1)
    cluster.start(1).settle()
    assert cluster.node(1).record.is_new
    assert cluster.notes("own-signature-found") == []


def test_database_stops_noting_its_signatures_at_the_limit(protocol, monkeypatch):
    monkeypatch.setattr(lost_record, "NEW_SIGNATURES_MAX", 3)
    cluster = founded(protocol, 4)
    for _ in range(3):
        cluster.settle()
    assert not any(map(is_marked, cluster.stores))


def renew(cluster, index, digits=None):
    """Give the seat to a new database, by the first `digits` of its code; return the former database."""
    cluster.crash(index)
    former = cluster.stores[index]
    give_empty_database(cluster, index, mark_lost)
    cluster.start(index).settle()
    cluster.change(range(4), parameters={"renewal": code_at(cluster, index)[:digits]})
    return former


def switch_to(cluster, index, store):
    """Run the node on another database until it has caught up; return the former one."""
    cluster.crash(index)
    former, cluster.stores[index] = cluster.stores[index], store
    cluster.start(index).settle()
    return former


def votes(cluster, index):
    before = cluster.node(index).votes_cast
    cluster.settle()
    cluster.settle()
    return cluster.node(index).votes_cast > before


def test_only_the_database_with_the_latest_code_signs(protocol):
    cluster = TermCluster(protocol, 4, 4).start().run(100)
    cluster.settle()
    first, second = renew(cluster, 3), renew(cluster, 3)
    renew(cluster, 2)  # its code takes the place of node 3's in the record
    left = []
    for store in (first, second):
        left.append(switch_to(cluster, 3, store))
        facts = cluster.node(3).view.facts()
        assert (votes(cluster, 3), facts.is_replaced, facts.code) == (False, True, "")
    switch_to(cluster, 3, left[0])
    assert votes(cluster, 3)
    cluster.audit()


def test_running_validator_signs_nothing_in_the_term_that_replaces_it(protocol):
    cluster = founded(protocol, 4)
    cluster.change(range(4), parameters={"renewal": Code.of(salt_of(bytes(16)), cluster.node(0).node_id).text})
    assert not votes(cluster, 0)
    assert len(cluster.notes("seat-replaced")) == 1


def test_code_without_a_seat_renews_and_shuts_out_no_database(protocol):
    cluster = founded(protocol, 4)
    renew(cluster, 3)
    former = renew(cluster, 3, digits=33)
    assert votes(cluster, 3)
    switch_to(cluster, 3, former)
    assert not cluster.node(3).view.facts().is_replaced
    # Only a vote of its successor stops it (TERM-58). In this run, the peers of `hotstuff` send it none.
    stops = {"pbft": True, "simplex": True, "hotstuff": False, "mysticeti": True}[protocol]
    assert (bool(cluster.notes("own-signature-found")), votes(cluster, 3)) == (stops, not stops)


def test_replaced_database_is_not_revived_by_its_code_without_the_seat(protocol):
    cluster = founded(protocol, 4)
    renew(cluster, 3)
    (outdated,) = cluster.term(0).record.codes
    former = renew(cluster, 3)
    cluster.change(range(4), parameters={"renewal": outdated.salt})
    assert votes(cluster, 3)
    switch_to(cluster, 3, former)
    assert not votes(cluster, 3)


def test_waiver_outlasts_earlier_codes_and_its_own_but_no_later_one(protocol):
    cluster = founded(protocol, 4)
    renew(cluster, 3)
    lose(cluster, 3)
    cluster.settle()
    own, terms = code_at(cluster, 3), cluster.node(3).view.terms()
    cluster.crash(3, keep=10**9)
    waive(cluster.stores[3], terms)
    assert cluster.start(3).node(3).signs
    cluster.change(range(4), parameters={"renewal": own})
    assert votes(cluster, 3)
    switch_to(cluster, 3, renew(cluster, 3))
    assert not votes(cluster, 3)


@pytest.mark.parametrize("seats", [{0: 1, 3: 1}, {0: 1, 1: 1, 2: 1, 3: 2}])
def test_change_whose_quorum_needs_a_silent_seat_waits_for_its_renewal(protocol, seats):
    cluster = founded(protocol, 4)
    lose(cluster, 3)
    cluster.settle()
    cluster.approve(cluster.record(seats), 0, 1, 2, 3)
    cluster.run(3_000).settle()
    (proposal,) = cluster.node(0).view.proposals()
    assert proposal.shortfall.endswith(f"do not sign, or await their renewal: 0x{cluster.ids[3].hex()}")
    cluster.change(range(4), parameters={"renewal": code_at(cluster, 3)})
    cluster.change(seats)
    cluster.settle()


def test_renewal_waits_if_the_quorum_needs_the_machine_that_it_replaces(protocol):
    cluster = founded(protocol, 2)
    code = Code.of(salt_of(bytes(16)), cluster.ids[1])
    cluster.approve(cluster.record(range(2), parameters={"renewal": code.text}), 0, 1)
    cluster.run(3_000).settle()
    assert cluster.term(0).number == 0


def test_health_counts_silent_seats_as_absent(protocol):
    cluster = founded(protocol, 4)
    lose(cluster, 3)
    assert cluster.run(100).node(3).view.facts().can_renew
    lose(cluster, 2)
    assert not cluster.run(100).node(3).view.facts().can_renew
    facts = cluster.node(0).view.facts()
    assert (facts.reach, facts.silent) == (2, tuple(cluster.ids[2:]))


def left_behind(cluster):
    """Move node 3, let each certificate of two blocks need its key, and return the database that it has left."""
    cluster.run(2_000).crash(3, keep=10**9)
    left = copy_of(cluster.stores[3])
    cluster.start(3).crash(0)
    cluster.settle()
    cluster.settle()
    cluster.start(0).run_until(cluster.is_settled)
    return left


@pytest.mark.parametrize("is_busy", [False, True])
@pytest.mark.parametrize("past", ["founded", "changed", "renewed", "waived"])
def test_folder_left_behind_stops_signing_at_its_unknown_vote(protocol, past, is_busy):
    cluster = TermCluster(protocol, 4, 4).start().run(100)
    cluster.settle()
    if past == "changed":
        cluster.change(range(4), parameters={"renewal": "none"})
    elif past == "renewed":
        renew(cluster, 3)
    elif past == "waived":
        waive(cluster.stores[3])
        switch_to(cluster, 3, copy_of(cluster.stores[3]))
    left = left_behind(cluster)
    assert cluster.notes("own-signature-found") == []
    cluster.crash(3)
    cluster.stores[3] = left
    if is_busy:
        cluster.pay()
    cluster.start(3).run_until(cluster.is_settled)
    assert not votes(cluster, 3)
    cluster.crash(3)
    assert code_at(cluster.start(3), 3)
    # With a waiting payment it may have signed before the proof arrived, for which its peers ban it.
    if not is_busy:
        cluster.change(range(4), parameters={"renewal": code_at(cluster, 3)})
        assert votes(cluster, 3)


def test_waiver_covers_the_unknown_votes_that_the_node_fetches_later(protocol):
    cluster = TermCluster(protocol, 4, 4).start().run(100)
    cluster.settle()
    left = left_behind(cluster)
    waive(left)
    switch_to(cluster, 3, left)
    assert votes(cluster, 3)


def test_waiver_covers_the_votes_before_its_final_block_although_the_clock_is_behind(protocol):
    cluster = TermCluster(protocol, 4, 4).start().run(100)
    for _ in range(4):
        cluster.settle()
    lost = [sent.frame for sender, sent in cluster.sent if sender == 3 and sent.lane is Lane.CONSENSUS]
    lose(cluster, 3)
    cluster.run(2_000).settle()
    cluster.settle()
    waive(cluster.stores[3])
    cluster.crash(3)
    cluster.now -= HOUR
    cluster.start(3)
    cluster.now += HOUR
    for frame in lost:
        cluster.inject(3, 0, frame)
    assert cluster.run(1_000).node(3).signs
