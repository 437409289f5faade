"""Tests of a node's horizon: it is behind by evidence, and never by a lie, a halt or a block in transit."""

import pytest
from cluster import Cluster
from test_health_facts import make_blocks
from test_request_block import Miner

from raclette.node.health.condition_rules import BEHIND_BLOCKS
from raclette.node.health.conditions import Condition
from raclette.node.health.lag_watch import LagWatch
from raclette.node.horizon import Horizon
from raclette.node.sync import SyncLimits
from raclette.node.view import HeightEvidence
from raclette.node.wire import Status, encode_status

FAR = 2**40
INVENTED = b"\x07" * 32


class Watched:
    """The horizon of a node from its start, as its host follows it."""

    def __init__(self, node):
        self.node, self.watch = node, LagWatch()

    def look(self, awaits_peers=True):
        return self.watch.look(self.node.view.height_evidence(), (), awaits_peers=awaits_peers)._replace(
            evidence_age_ms=None
        )


def lie(cluster, index, liar, head=INVENTED, first=0):
    """Let a node hear no other status of the liar than this one."""
    keep = cluster.keep
    cluster.keep = lambda sender, to, sent: (sender, sent.kind) != (liar, "status") and keep(sender, to, sent)
    cluster.inject(index, liar, encode_status(Status(head, FAR, FAR, 0, first=first)))


def returned(missed, replicas=4, observers=0):
    """Return a cluster whose last node has restarted after `missed` blocks and gets only statuses, and its watch."""
    cluster, last = Cluster(replicas, observers).start().run(10), replicas + observers - 1
    cluster.crash(last)
    make_blocks(cluster, missed)
    cluster.keep = lambda sender, receiver, sent: receiver != last or sent.kind == "status"
    return cluster, Watched(cluster.start(last).node(last))


def open_links(cluster):
    cluster.keep = lambda sender, receiver, sent: True


@pytest.mark.parametrize("missed", [1, 3])
@pytest.mark.parametrize(("replicas", "observers"), [(4, 0), (1, 1)])
def test_restarted_node_doubts_then_is_behind_until_it_has_the_last_block(missed, replicas, observers):
    cluster, watched = returned(missed, replicas, observers)
    assert watched.look() == Horizon(0, 0, 0, "no peer has reported the chain's height yet")
    cluster.run(1_000)
    assert watched.look() == Horizon(0, 0, missed)
    open_links(cluster)
    cluster.run_until(lambda: len(cluster.heads()) == 1)
    assert watched.look() == Horizon(0, missed, missed)


def test_node_doubts_when_its_peers_leave():
    cluster, watched = returned(2)
    cluster.run(1_000)
    assert watched.look().is_behind
    for other in range(3):
        cluster.crash(other)
    assert watched.look() == Horizon(0, 0, 0, "it knows of block 2, but has not received it")


@pytest.mark.slow
def test_blocks_in_transit_are_no_lag():
    cluster = Cluster().start().run(500)
    watched = Watched(cluster.node(3))
    assert not watched.look().note
    cluster.keep = lambda sender, receiver, sent: receiver != 3 or sent.kind == "status"
    make_blocks(cluster, BEHIND_BLOCKS - 1)
    cluster.run(500)
    assert not watched.look().note


def test_lag_ends_only_at_the_last_known_block():
    watch = LagWatch()

    def highest(head, known):
        return watch.look(HeightEvidence(0, head, known, known, known), (), awaits_peers=False).highest

    steps = [(5, 5), (5, 14), (5, 15), (14, 15), (14, 17), (15, 17), (15, 24)]
    assert [highest(*step) for step in steps] == [5, 5, 15, 15, 17, 15, 15]


@pytest.mark.parametrize("first", [0, FAR])
@pytest.mark.parametrize(("replicas", "observers"), [(1, 1), (2, 0), (3, 0), (4, 0), (4, 3)])
def test_liars_cannot_make_a_starting_validator_behind(replicas, observers, first):
    cluster = Cluster(replicas, observers).start()
    watched, liars = Watched(cluster.node(0)), [1, *range(replicas, replicas + observers)]
    cluster.keep = lambda sender, receiver, sent: sender not in liars
    cluster.run(100)
    for liar in liars:
        lie(cluster, 0, liar, first=first)
    for _ in range(3):
        assert watched.look().note == ""
        cluster.run(2_000)


@pytest.mark.parametrize("names_its_head", [False, True])
def test_claim_of_the_only_peer_counts_until_an_answer_refutes_it(names_its_head):
    cluster = Cluster(4, 1).start(0, 4)
    watched = Watched(cluster.node(4))
    cluster.keep = lambda sender, receiver, sent: False
    cluster.run(10)
    open_links(cluster)
    lie(cluster, 4, 0, head=cluster.node(0).chain.head.hash if names_its_head else INVENTED)
    assert watched.look().is_behind != names_its_head
    cluster.run(100)
    for height in range(FAR, FAR + 3):
        cluster.inject(4, 0, encode_status(Status(INVENTED, height, height, 0)))
        assert not watched.look().is_behind
        cluster.run(100)
    assert watched.look().doubt == f"its peers claim block {FAR + 2:,}, but have not sent it"


def test_silent_liar_gives_a_miner_that_was_level_only_a_doubt():
    miner = Miner()
    watched = Watched(miner.node)
    assert watched.look(awaits_peers=False).note == ""
    miner.hear(1, 1_000)
    assert watched.look() == Horizon(0, 0, 0, "its peers claim block 1,000, but have not sent it")


def test_starting_miner_believes_its_peers_unless_one_contradicts():
    miner = Miner()
    watched = Watched(miner.node)
    miner.hear(1, 1_000)
    miner.wait(10)
    assert watched.look() == Horizon(0, 0, 1_000)
    miner.hear(2, 0)
    assert watched.look() == Horizon(0, 0, 0)


@pytest.mark.parametrize("is_pruned_away", [False, True])
def test_believed_claim_ends_when_its_peer_leaves(is_pruned_away):
    watch = LagWatch()
    claim = HeightEvidence(0, 5, 5, FAR, FAR, is_pruned_away=is_pruned_away)
    assert watch.look(claim, (), awaits_peers=True).is_behind
    assert watch.look(HeightEvidence(0, 6, 6, 6, 6, is_heard=False), (), awaits_peers=False) == Horizon(0, 6, 6)


@pytest.mark.slow
def test_download_shows_the_lag_beside_a_peer_that_lags_too():
    cluster = Cluster(1, 3, accounts=40).start(0, 1)
    make_blocks(cluster, 40)
    cluster.run_until(lambda: len(cluster.heads()) == 1)
    cluster.run(1_000).crash(0)
    cluster.more = {"sync": SyncLimits(headers_per_request=16)}
    answers = []

    def keep(sender, receiver, sent):
        answers.extend([sent] * (sent.kind == "headers" and receiver == 3))
        return sent.kind == "status" or (2 not in (sender, receiver) and (sent.kind != "headers" or len(answers) < 2))

    cluster.keep = keep
    watched = Watched(cluster.start(2, 3).node(3))
    cluster.run_until(lambda: cluster.node(3).chain.head.number == 16)
    assert watched.look() == Horizon(0, 16, 40)


def test_halted_chain_has_no_lag_and_a_lone_validator_of_four_only_a_doubt():
    isolated = (Condition("isolated", 0, "no link to any of 3 peers", "", is_ready=False),)
    for replicas, doubt in ((2, ""), (4, "its health state is isolated")):
        cluster, watch = Cluster(replicas).start().run(100), LagWatch()
        make_blocks(cluster, 1)
        assert watch.look(cluster.node(0).view.height_evidence(), (), awaits_peers=False).note == ""
        for other in range(1, replicas):
            cluster.crash(other)
        found = watch.look(cluster.node(0).view.height_evidence(), isolated, awaits_peers=False)
        assert found[:4] == (0, 1, 1, doubt)
        assert Horizon.from_json(found.to_json()) == found


def test_node_doubts_if_a_validator_stays_in_a_later_term_and_no_block_comes():
    watch = LagWatch()

    def doubt(seconds, head, is_outrun=True):
        evidence = HeightEvidence(
            0, head, head, head, head, is_indispensable=True, now=seconds * 10**9, is_outrun=is_outrun
        )
        return watch.look(evidence, (), awaits_peers=False).doubt

    assert [doubt(0, 7), doubt(4, 7), doubt(8, 8), doubt(12, 8)] == [""] * 4
    assert "reset" in doubt(13, 8)
    assert doubt(14, 8, is_outrun=False) == ""
