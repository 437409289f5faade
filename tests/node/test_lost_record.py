"""Tests of whole nodes that have lost their voting record (spec/terms.md, TERM-50 to TERM-53)."""

import pytest
from term_cluster import TermCluster

from raclette.node.consensus import lost_record
from raclette.node.consensus.lost_record import is_marked, mark_lost, mark_new, waive
from raclette.primitives.hashing import sha256
from raclette.protocols.terms import Border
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


def salt_at(cluster, index):
    return cluster.node(index).view.facts().salt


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
    salt = salt_at(cluster, 3)
    cluster.change(range(4), parameters={"renewal": "another"})
    cluster.settle()
    assert (salt_at(cluster, 3), cluster.node(3).votes_cast) == (salt, 0)
    cluster.change(range(4), parameters={"renewal": salt})
    cluster.crash(0)
    cluster.settle()
    cluster.change(range(4), parameters={"renewal": "a later one"})
    cluster.crash(3)
    cluster.start(3).settle()
    assert not salt_at(cluster, 3)
    cluster.audit()


def test_neither_an_earlier_renewal_nor_a_reset_covers_a_second_loss(protocol):
    cluster = founded(protocol, 4)
    lose(cluster, 3)
    cluster.change(range(4), parameters={"renewal": salt_at(cluster, 3)})
    lose(cluster, 3)
    cluster.settle()
    reset = Border(cluster.run(1_000).node(0).chain.finalized, cluster.record(range(4)))
    for index in range(4):
        cluster.reset(index, reset)
    cluster.settle()
    assert (cluster.term(3).number, cluster.node(3).votes_cast) == (2, 0)


def test_sole_validator_signs_only_after_its_operator_waives_the_rule(protocol):
    cluster = founded(protocol, 1)
    lose(cluster, 0)
    cluster.paid.clear()
    cluster.pay()
    facts = cluster.run(5_000).node(0).view.facts()
    assert (facts.final, facts.can_renew) == (0, False)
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
    salt, votes = salt_at(cluster, 3), cluster.node(3).votes_cast
    cluster.settle()
    assert cluster.node(3).votes_cast == votes
    cluster.crash(3)
    assert salt_at(cluster.start(3), 3) == salt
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
