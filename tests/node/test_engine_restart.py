"""Tests of engine restarts: a node keeps running when a peer's message raises an error in its engine."""

from dataclasses import replace
from typing import Any

import pytest
from cluster import Cluster
from test_deep_forks import Net

from raclette.engine.events import BlockReceived, Event, Gathered, Received
from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.engine_restart import REASON
from raclette.node.host import Noted
from raclette.primitives.errors import InvariantBroken, StoreDamaged
from raclette.protocols.nakamoto.engine import Nakamoto
from raclette.protocols.pbft.engine import PbftEngine


class Failing:
    """A wrapper that makes node 0's engine raise `error` after it has processed a prepare of node 1."""

    def __init__(self, cluster: Cluster, error: Exception, *, restarts: bool = True) -> None:
        self.node: Any = cluster.nodes[0]
        self.node.config = replace(self.node.config, restarts_engine=restarts)
        self.handle, self.error, self.count = self.node.engine.handle, error, 0
        self.liar = cluster.signers[1].public_key
        self.node.engine.handle = self.fail

    def fail(self, event: Event) -> Any:
        answer = self.handle(event)
        if isinstance(event, Received) and event.message.kind == "prepare" and event.peer == self.liar:
            self.count += 1
            raise self.error
        return answer


def test_engine_restarts_after_error_in_peers_message() -> None:
    cluster = Cluster().start()
    failing = Failing(cluster, IndexError("tuple index out of range"))
    engine = failing.node.engine
    _pay(cluster)
    assert failing.count == 1
    assert failing.node.engine is engine
    assert len(cluster.heads()) == 1
    assert failing.node.chain.finalized.number > 1
    noted = [effect for index, effect in cluster.effects if index == 0 and isinstance(effect, Noted)]
    (restart,) = [effect for effect in noted if effect.what == "engine-restarted"]
    assert restart.detail["error"] == "IndexError: tuple index out of range"
    assert failing.node.penalties.counts() == {REASON: 1}
    assert failing.node.penalties.score(failing.liar) < 0


@pytest.mark.parametrize("error", [StoreDamaged("table consensus"), InvariantBroken("two final blocks"), OSError(28)])
def test_error_of_store_or_invariant_ends_node(error: Exception) -> None:
    cluster = Cluster().start()
    Failing(cluster, error)
    with pytest.raises(type(error)):
        _pay(cluster)


def test_simulated_node_reports_error_of_its_engine() -> None:
    cluster = Cluster().start()
    Failing(cluster, IndexError(), restarts=False)
    with pytest.raises(IndexError):
        _pay(cluster)


@pytest.mark.slow
def test_author_that_is_not_banned_restarts_engine_a_few_times(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster().start()
    node: Any = cluster.nodes[0]
    node.config = replace(node.config, restarts_engine=True)
    # With one of four validators banned, the node keeps all others.
    node.penalties.fault(cluster.signers[2].public_key, "equivocation")
    liar, handle = cluster.signers[1].public_key, PbftEngine.handle

    def fail(self: PbftEngine, event: Event) -> Any:
        if self is node.engine and isinstance(event, Received) and event.peer == liar:
            raise IndexError
        return handle(self, event)

    monkeypatch.setattr(PbftEngine, "handle", fail)
    _pay(cluster)
    cluster.run(120_000)
    assert node.penalties.banned_for(liar) == 0
    assert 4 <= node.penalties.counts()[REASON] <= 12


def test_votes_are_read_one_by_one_after_error_in_gathered_ones() -> None:
    cluster = Cluster(patient=True).start()
    node: Any = cluster.nodes[0]
    node.config = replace(node.config, restarts_engine=True)
    handle = node.engine.handle

    def fail(event: Event) -> Any:
        if isinstance(event, Gathered):
            raise IndexError
        return handle(event)

    node.engine.handle = fail
    _pay(cluster)
    assert any(isinstance(effect, Noted) and effect.what == "engine-restarted" for _, effect in cluster.effects)
    assert node.votes is None
    assert node.penalties.counts() == {}
    assert len(cluster.heads()) == 1


def test_node_skips_and_does_not_relay_block_that_raises_error_in_engine(monkeypatch: pytest.MonkeyPatch) -> None:
    """Node 1 is linked with 0 and 2. Its engine fails on one block of node 0, also when the store shows it again."""
    net = Net(3, restarts_engine=True)
    net.link(0, 1)
    net.link(1, 2)
    handle, failed = Nakamoto.handle, set()

    def fail(self: Nakamoto, event: Event) -> Any:
        answer = handle(self, event)
        if isinstance(event, Received | BlockReceived) and self is net.nodes[1].engine:
            block = event.block if isinstance(event, BlockReceived) else event.message.block  # type: ignore[attr-defined]
            if not failed or block.hash in failed:
                failed.add(block.hash)
                raise ValueError
        return answer

    monkeypatch.setattr(Nakamoto, "handle", fail)
    header = net.mine(0, 1)
    assert failed == {header.hash}
    assert net.nodes[1].chain.head.number == net.nodes[2].chain.head.number == 0
    other = net.mine(2, 1)
    assert net.nodes[1].chain.head == other


def _pay(cluster: Cluster) -> None:
    raws = sample_transfers(6, 1, cluster.genesis.chain_id, accounts=20)
    for raw in raws:
        cluster.submit(2, raw)
        cluster.run(1_000)
