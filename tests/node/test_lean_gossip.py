"""Tests of lean gossip: validators get no announcements of what they decide, and all others still get every block."""

from collections import Counter

import pytest
from cluster import Cluster
from test_node import transfers

pytestmark = pytest.mark.slow
# Blocks after which the duplicates have pruned the leader's links.
SETTLED = 20


def settled(observers: int = 0) -> tuple[Cluster, list[bytes]]:
    """Return four validators after SETTLED blocks, and further transfers."""
    cluster = Cluster(observers=observers)
    cluster.start(0, 1, 2, 3)
    raws = transfers(cluster, SETTLED + 10)
    frames_for(cluster, raws[:SETTLED])
    return cluster, raws[SETTLED:]


def frames_for(cluster: Cluster, raws: list[bytes], ms: int = 20) -> Counter[str]:
    """Decide one block for each transfer; return the frames by kind."""
    cluster.sent.clear()
    for raw in raws:
        cluster.submit(0, raw)
        cluster.run(ms)
    return Counter(sent.kind for _, sent in cluster.sent for _ in sent.peers)


@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti"])
def test_validators_get_no_copy_of_what_they_decide_and_otherwise_one(protocol: str) -> None:
    cluster = Cluster(protocol=protocol)
    frames = frames_for(cluster, transfers(cluster.start(), 10), 100)
    (height,) = {node.chain.finalized.number for node in cluster.nodes}
    assert height >= 10
    assert frames["committed"] + frames["finalized"] + frames["settled"] == (
        3 * height if protocol == "hotstuff" else 0
    )
    assert frames["transactions"] == 3 * 10


def test_observer_of_one_backup_soon_gets_each_block_at_once() -> None:
    cluster, raws = settled(observers=1)
    cluster.keep = lambda sender, receiver, sent: 4 not in (sender, receiver) or 3 in (sender, receiver)
    cluster.start(4)
    for index in range(3):
        cluster.unlink(index, 4)
    frames_for(cluster, raws[:2], 1_000)
    for raw in raws[2:]:
        assert frames_for(cluster, [raw])["get-headers"] == 0
        assert len(cluster.heads()) == 1


def test_validator_that_misses_the_votes_gets_the_block() -> None:
    cluster, raws = settled()
    cluster.keep = lambda sender, receiver, sent: receiver != 3 or sent.kind not in ("commit", "status")
    frames_for(cluster, raws[:1], 450)
    assert cluster.node(3).chain.finalized.number == SETTLED + 1


def test_validator_that_keeps_missing_the_votes_soon_gets_each_block_at_once() -> None:
    cluster, raws = settled()
    cluster.run(1_000)
    cluster.keep = lambda sender, receiver, sent: receiver != 3 or sent.kind not in ("pre-prepare", "prepare", "commit")
    frames_for(cluster, raws[:2], 620)
    frames_for(cluster, raws[2:3])
    assert len(cluster.heads()) == 1


def test_observer_that_loses_its_eager_link_grafts_another() -> None:
    cluster, cut = Cluster(observers=1), {0, 1}
    cluster.keep = lambda sender, receiver, sent: 4 not in (sender, receiver) or cut.isdisjoint((sender, receiver))
    raws = transfers(cluster.start(), SETTLED + 3)
    for index in cut:
        cluster.unlink(index, 4)
    frames_for(cluster, raws[:SETTLED])
    cut.add(2)
    cluster.unlink(2, 4)
    assert frames_for(cluster, raws[SETTLED:-1], 1_000)["graft"]
    frames_for(cluster, raws[-1:])
    assert len(cluster.heads()) == 1


def test_validator_that_misses_the_seals_takes_the_certificate_from_the_announcement() -> None:
    cluster = Cluster(protocol="mysticeti")
    # Not node 3, which announces this block.
    cluster.keep = lambda sender, receiver, sent: receiver != 2 or sent.kind != "seal"
    frames_for(cluster, transfers(cluster.start(), 1), 450)
    chain = cluster.node(2).chain
    assert chain.head.number == 1
    assert chain.certificate(chain.head.hash)


def test_included_transactions_are_not_announced() -> None:
    cluster = Cluster(accounts=100)
    raws = transfers(cluster.start(), 110)
    for start in range(0, 100, 20):  # their duplicates make the links between backups lazy
        frames_for(cluster, raws[start : start + 20], 1)
    cluster.run(500)
    frames_for(cluster, raws[100:101], 200)
    assert not [sent for _, sent in cluster.sent if sent.kind == "ihave" and sent.lane.name == "TRANSACTIONS"]
