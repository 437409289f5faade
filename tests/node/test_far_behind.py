"""A node that has many decided blocks to catch up with spends nothing on votes about blocks that it is far from."""

from collections.abc import Callable

from cluster import Cluster

from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.host import Transmit
from raclette.node.sync import SyncLimits
from raclette.node.wire import ConsensusMessage, FarAhead
from raclette.primitives.signing import Claim, Ed25519Verifier, Verifier

BLOCKS = SyncLimits().fetch_gap + 10


class Suspicious(Verifier):
    """Holds nothing for true, and counts how often it was asked."""

    asked = 0

    def holds(self, claim: Claim) -> bool:
        self.asked += 1
        return False


def transfers(cluster: Cluster) -> list[bytes]:
    return sample_transfers(BLOCKS + 1, 1, cluster.genesis.chain_id, accounts=2)


def come_back(keep: Callable[[int, int, Transmit], bool]) -> Cluster:
    """Node 3 was away for `BLOCKS` blocks and is back; of what is sent from then on, `keep` arrives."""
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


def test_who_is_far_behind_checks_no_vote_that_it_cannot_use() -> None:
    cluster = come_back(lambda sender, receiver, sent: sent.kind != "bodies")
    verifier = Suspicious()
    node = cluster.node(3)
    assert node.gate.ceiling is not None
    assert node.gate.open(last_commit(cluster), verifier).content == FarAhead(b"")
    assert verifier.asked == 0
    # The others are near: they look into each.
    assert cluster.node(1).gate.ceiling is None
    cluster.keep = lambda sender, receiver, sent: True
    cluster.run_until(lambda: len(cluster.heads()) == 1)
    assert isinstance(node.gate.open(last_commit(cluster), Ed25519Verifier()).content, ConsensusMessage)


def test_who_has_caught_up_votes_again_at_once() -> None:
    cluster = come_back(lambda sender, receiver, sent: True)
    cluster.run_until(lambda: len(cluster.heads()) == 1)
    cluster.crash(0)
    before = cluster.node(3).votes_cast
    cluster.submit(1, transfers(cluster)[-1])
    cluster.run_until(lambda: cluster.node(3).chain.head.number > BLOCKS)
    assert cluster.node(3).votes_cast > before
