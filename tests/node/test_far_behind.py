"""Tests of a node that is far behind: it skips votes on distant blocks, and votes again once it has caught up."""

from collections.abc import Callable

import pytest
from cluster import Cluster

from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.host import Transmit
from raclette.node.sync import SyncLimits
from raclette.node.wire import ConsensusMessage, FarAhead
from raclette.primitives.signing import Claim, Ed25519Verifier, Verifier

BLOCKS = SyncLimits().fetch_gap + 10


class Suspicious(Verifier):
    """A verifier that rejects every signature and counts its calls."""

    asked = 0

    def holds(self, claim: Claim) -> bool:
        self.asked += 1
        return False


def transfers(cluster: Cluster) -> list[bytes]:
    return sample_transfers(BLOCKS + 1, 1, cluster.genesis.chain_id, accounts=2)


def come_back(keep: Callable[[int, int, Transmit], bool]) -> Cluster:
    """Restart node 3 after it missed `BLOCKS` blocks; from then on only frames that pass `keep` arrive."""
    cluster = Cluster(accounts=2).start()
    cluster.crash(3, keep=1_000)
    for raw in transfers(cluster)[:-1]:
        cluster.submit(0, raw)
        cluster.run(20)
    cluster.keep = keep
    cluster.start(3)
    return cluster.run(1_000)


def last_commit(cluster: Cluster) -> bytes:
    return [sent.frame for _, sent in cluster.sent if sent.kind == "commit"][-1]


@pytest.mark.slow
def test_node_far_behind_does_not_verify_distant_votes() -> None:
    cluster = come_back(lambda sender, receiver, sent: sent.kind != "bodies")
    verifier = Suspicious()
    node = cluster.node(3)
    assert node.gate.ceiling is not None
    assert node.gate.open(last_commit(cluster), verifier).content == FarAhead(b"")
    assert verifier.asked == 0
    # Nodes near the head verify every vote.
    assert cluster.node(1).gate.ceiling is None
    cluster.keep = lambda sender, receiver, sent: True
    cluster.run_until(lambda: len(cluster.heads()) == 1)
    assert isinstance(node.gate.open(last_commit(cluster), Ed25519Verifier()).content, ConsensusMessage)


@pytest.mark.slow
def test_node_votes_again_as_soon_as_it_has_caught_up() -> None:
    cluster = come_back(lambda sender, receiver, sent: True)
    cluster.run_until(lambda: len(cluster.heads()) == 1)
    cluster.crash(0)
    before = cluster.node(3).votes_cast
    cluster.submit(1, transfers(cluster)[-1])
    cluster.run_until(lambda: cluster.node(3).chain.head.number > BLOCKS)
    assert cluster.node(3).votes_cast > before
