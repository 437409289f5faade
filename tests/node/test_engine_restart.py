"""Tests of engine restarts: a node keeps running when a peer's message raises an error in its engine."""

import gc
import weakref
from collections import Counter
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest
from cluster import Cluster
from test_deep_forks import Net

from raclette import PROTOCOLS
from raclette.engine.effects import Finalize
from raclette.engine.events import BlockReceived, Event, Pending, Received, TimerFired
from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.consensus.engine_blame import NON_VALIDATORS, NON_VALIDATORS_MAX, TRIAL_MAX, Trials
from raclette.node.consensus.engine_restart import REASON
from raclette.node.host import ClockSet, Noted
from raclette.primitives.errors import InvariantBroken, StoreDamaged
from raclette.primitives.hashing import sha256
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.engine import Nakamoto
from raclette.protocols.pbft.engine import PbftEngine
from raclette.sim.config import SimConfig, Workload
from raclette.sim.simulate import Simulation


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
    assert failing.node.engine is not engine
    assert len(cluster.heads()) == 1
    assert failing.node.chain.finalized.number > 1
    noted = [effect for index, effect in cluster.effects if index == 0 and isinstance(effect, Noted)]
    (restart,) = [effect for effect in noted if effect.what == "engine-restarted"]
    assert restart.detail["error"] == "IndexError: tuple index out of range"
    assert failing.node.penalties.counts() == {REASON: 1}
    assert failing.node.penalties.score(failing.liar) == 0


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
def test_author_of_reproducible_errors_is_not_banned_and_restarts_engine_a_few_times(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Cluster().start()
    node: Any = cluster.nodes[0]
    node.config = replace(node.config, restarts_engine=True)
    liar, handle = cluster.signers[1].public_key, PbftEngine.handle

    def fail(self: PbftEngine, event: Event) -> Any:
        if self.core.node_id == node.node_id and isinstance(event, Received) and event.peer == liar:
            raise IndexError
        return handle(self, event)

    monkeypatch.setattr(PbftEngine, "handle", fail)
    _pay(cluster)
    cluster.run(120_000)
    assert node.penalties.banned_for(liar) == 0
    assert 4 <= node.penalties.counts()[REASON] <= 12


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


def fail_at_decisions(monkeypatch: pytest.MonkeyPatch, liar: bytes) -> None:
    """Make each engine that has seen a prepare of the liar raise when it next finalises a block."""
    handle = PbftEngine.handle

    def fail(self: Any, event: Event) -> Any:
        effects = handle(self, event)
        if "poison" in vars(self) and any(isinstance(effect, Finalize) for effect in effects):
            raise OverflowError
        if isinstance(event, Received) and event.peer == liar and event.message.kind == "prepare":
            self.poison = event.message
        return effects

    monkeypatch.setattr(PbftEngine, "handle", fail)


def restarting(cluster: Cluster) -> Cluster:
    for node in cluster.start().nodes:
        assert node is not None
        node.config = replace(node.config, restarts_engine=True)
    return cluster


def restarts_of(cluster: Cluster, index: int) -> list[Noted]:
    noted = (effect for place, effect in cluster.effects if place == index and isinstance(effect, Noted))
    return [effect for effect in noted if effect.what == "engine-restarted"]


@pytest.mark.slow
def test_error_that_a_liar_prepared_bans_no_validator_and_the_chain_goes_on(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = restarting(Cluster())
    liar = cluster.signers[3].public_key
    cluster.keep = lambda sender, receiver, sent: sender != 3 or sent.kind == "prepare"
    fail_at_decisions(monkeypatch, liar)
    for raw in sample_transfers(8, 1, cluster.genesis.chain_id, accounts=20):
        cluster.submit(0, raw)
        cluster.run_until(lambda: not any(len(cluster.node(index).mempool) for index in range(3)))
        cluster.run(3_000)
    assert {cluster.node(index).penalties.score(one.public_key) for index in range(3) for one in cluster.signers} == {0}
    assert restarts_of(cluster, 0)


def test_trials_mute_each_validator_in_every_round_and_none_for_long() -> None:
    others, trials, now = [bytes([number]) for number in range(9)], Trials(), SECOND
    muted = []
    for _ in range(8 * 5):
        trials.failed(now, others[0], others, height=0)
        assert len(trials.group) <= 3
        assert trials.until - now <= TRIAL_MAX
        muted += trials.group
        now = trials.until
    assert Counter(muted) == dict.fromkeys((*others, NON_VALIDATORS), 8)


@pytest.mark.slow
def test_errors_of_many_node_ids_do_not_prevent_a_view_change(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster, handle = restarting(Cluster()), PbftEngine.handle
    poison = SimpleNamespace(kind="poison")

    def fail(self: PbftEngine, event: Event) -> Any:
        if isinstance(event, Received) and event.message is poison:
            raise OverflowError
        return handle(self, event)

    monkeypatch.setattr(PbftEngine, "handle", fail)
    cluster.crash(0)
    cluster.submit(1, *sample_transfers(1, 1, cluster.genesis.chain_id, accounts=20))
    for turn in range(150):
        for index in (1, 2, 3):
            cluster.node(index).enqueue(Received(cluster.now, sha256(b"%d" % turn), poison))
            cluster._do(index, cluster.node(index).handle(ClockSet(cluster.now, 0)))
        cluster.run(200)
    assert cluster.node(1).chain.finalized.number == 1
    assert NON_VALIDATORS_MAX <= len(restarts_of(cluster, 1)) <= 10


def test_error_in_a_local_event_ends_the_node_if_a_fresh_engine_repeats_it(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster, handle = restarting(Cluster()), PbftEngine.handle
    monkeypatch.setattr(
        PbftEngine, "handle", lambda self, event: 1 // 0 if isinstance(event, Pending) else handle(self, event)
    )
    with pytest.raises(ZeroDivisionError):
        _pay(cluster)


@pytest.mark.slow
def test_liars_buffered_message_that_raises_at_a_timer_ends_no_node(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster, handle = restarting(Cluster()), PbftEngine.handle

    def fail(self: Any, event: Event) -> Any:
        if isinstance(event, TimerFired) and "poison" in vars(self):
            raise OverflowError
        if isinstance(event, Received) and event.peer == cluster.signers[3].public_key:
            self.poison = event.message
        return handle(self, event)

    monkeypatch.setattr(PbftEngine, "handle", fail)
    for raw in sample_transfers(4, 1, cluster.genesis.chain_id, accounts=20):
        cluster.submit(0, raw)
        cluster.run_until(lambda: not any(len(cluster.node(index).mempool) for index in range(3)))
        cluster.run(5_000)
    assert {restart.detail["kind"] for restart in restarts_of(cluster, 0)} == {"TimerFired"}
    assert cluster.node(0).chain.finalized.number == 4


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_nothing_keeps_a_replaced_engine(protocol: str) -> None:
    simulation = Simulation(SimConfig(protocol=protocol, workload=Workload(count=2), checkers=("liveness",)))
    simulation.run()
    node = simulation.world.hosts[0].node
    replaced = weakref.ref(node.engine)
    node.restart_engine(Pending(node.out.now))
    gc.collect()
    assert replaced() is None
    assert node.engine.status()


def test_observer_fetches_the_certificate_of_a_block_that_its_failed_engine_stored() -> None:
    cluster = restarting(Cluster(observers=1))
    node: Any = cluster.node(4)
    handle = node.engine.handle

    def fail(event: Event) -> Any:
        effects = handle(event)
        if any(isinstance(effect, Finalize) for effect in effects):
            raise ValueError
        return effects

    node.engine.handle = fail
    cluster.submit(0, *sample_transfers(1, 1, cluster.genesis.chain_id, accounts=20))
    cluster.run(900)
    assert len(restarts_of(cluster, 4)) == 1
    assert node.chain.finalized.number == 1


def _pay(cluster: Cluster) -> None:
    raws = sample_transfers(6, 1, cluster.genesis.chain_id, accounts=20)
    for raw in raws:
        cluster.submit(2, raw)
        cluster.run(1_000)
