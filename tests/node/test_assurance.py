"""Tests of REP-17 to REP-19: a node is current only while it has evidence, and remembers the blocks that it lacks."""

from itertools import combinations

import pytest
from cluster import Cluster
from test_health_facts import make_blocks

from raclette.node.health.conditions import Condition
from raclette.node.health.health_facts import evidence_of
from raclette.node.health.lag_watch import LagWatch
from raclette.node.view import HeightEvidence
from raclette.node.wire import encode_status
from raclette.primitives.units import SECOND

pytestmark = pytest.mark.slow
NO_QUORUM = (Condition("no-quorum", 0, "", "", is_ready=True),)


def doubting(cluster, conditions=()):
    evidence = {index: evidence_of(node, cluster.now) for index, node in enumerate(cluster.nodes) if node}
    return [index for index, one in evidence.items() if LagWatch().look(one, conditions, awaits_peers=False).doubt]


def cut_off(cluster, *site):
    cluster.keep = lambda sender, receiver, sent: (sender in site) == (receiver in site)
    return cluster


def test_cut_off_site_doubts_until_the_network_heals():
    cluster = Cluster(4, 2).start().run(100)
    assert doubting(cut_off(cluster, 3, 4, 5).run(25_000)) == []
    assert doubting(cluster.run(6_000)) == doubting(cluster.run(60_000)) == [3, 4, 5]
    assert doubting(cut_off(cluster).run(5_000)) == []


def test_followers_in_a_row_are_current_at_once_and_on_an_idle_chain():
    cluster = Cluster(4, 3).start()
    for one, other in combinations(range(7), 2):
        if other > 3 and other != one + 1:
            cluster.unlink(one, other)
    assert [doubting(cluster.run(ms)) for ms in (100, 34_000, 34_000)] == [[]] * 3


def test_lost_quorum_is_a_halt_only_while_the_missing_validators_are_no_quorum():
    cluster = Cluster().start().run(100)
    cluster.crash(3)
    cluster.crash(2)
    assert doubting(cluster.run(40_000), NO_QUORUM) == []
    cluster.crash(1)
    assert (doubting(cluster), doubting(cluster, NO_QUORUM)) == ([], [0])


@pytest.mark.parametrize(
    ("change", "confirms"),
    [
        ({}, True),
        ({"head_hash": bytes(32), "evidence_age_ms": 1}, False),
        ({"height": 9, "evidence_age_ms": 1}, False),
        ({"silent": True}, False),
        ({"silent": True, "evidence_age_ms": None}, True),
    ],
    ids=["validator", "fork", "ahead", "lost record", "older release"],
)
def test_status_of_a_second_validator(change, confirms):
    cluster = Cluster().start().run(100)
    make_blocks(cluster, 1)
    cut_off(cluster.run(100), 3).run(40_000)
    status = cluster.node(0).sync.own_status()._replace(**{"evidence_age_ms": 99_000} | change)
    cluster.inject(3, 0, encode_status(status))
    assert doubting(cluster) == ([] if confirms else [3])


def at(second, head, known=0, made_at=0, age_ms=None):
    heights = [max(head, known)] * 3
    return HeightEvidence(
        0, head, *heights, age_ms=age_ms, now=second * SECOND, safe=head, safe_made_at=made_at * SECOND
    )


@pytest.mark.parametrize("ending", [at(30, head=25), at(30, head=4, made_at=29), at(30, head=3, age_ms=1_000)])
def test_remembered_block_causes_a_doubt_until_it_is_reached_or_refuted(ending):
    watch = LagWatch()
    assert watch.look(at(10, head=0, known=25), (), awaits_peers=False).is_behind
    beside_lagging_peer = watch.look(at(20, head=3, age_ms=15_000), (), awaits_peers=False)
    assert (beside_lagging_peer.is_behind, beside_lagging_peer.doubt) == (
        False,
        "it knows of block 25, but has not received it",
    )
    assert watch.look(ending, (), awaits_peers=False).note == ""


def test_restored_node_doubts_its_own_word_until_its_chain_goes_on():
    watch = LagWatch()
    watch.recall(9, at(10, head=1))
    assert watch.look(at(20, head=2, age_ms=0), (), awaits_peers=False).doubt == "its database had block 9 before"
    assert watch.look(at(30, head=3, made_at=30, age_ms=0), (), awaits_peers=False).note == ""
    assert watch.lost_height == 0
