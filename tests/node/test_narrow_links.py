"""Tests of whole nodes on narrow links: overload, recovery, and the economy with long frames and bodies."""

from pathlib import Path

import pytest
from cluster import Cluster
from test_node import transfers

from raclette.chain.ledger import Early
from raclette.lab.scenario.load import scenario_from
from raclette.lab.scenario.resolve import resolve
from raclette.lab.scenario.run import to_config
from raclette.node.host import Unsent
from raclette.node.pool.uplink_guard import UplinkGuard
from raclette.node.wire import parse
from raclette.primitives.errors import OVERLOADED, Refused
from raclette.primitives.units import SECOND
from raclette.sim.simulate import Simulation

pytestmark = pytest.mark.slow
PROTOCOLS = ["pbft", "simplex", "hotstuff", "mysticeti"]
# Four uplinks of 1 Mbit/s, divided by three copies of a payment of 106 bytes and of its short id.
LIMIT = 1_460


def simulation_of(protocol: str, rate: int, seconds: int, **more) -> Simulation:
    scenario = {
        "protocol": protocol,
        "nodes": 4,
        "workload": {"count": rate * seconds, "rate": rate, "arrivals": "poisson"},
        "network": {"model": "constant", "latency": "50ms", "bandwidth": "1Mbit/s"},
    }
    return Simulation(to_config(resolve(scenario_from(scenario | more, Path()), 1), Path()))


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_overloaded_network_carries_half_of_the_links_limit(protocol: str) -> None:
    simulation = simulation_of(protocol, rate=1_800, seconds=15)
    simulation.world.run_until(5 * SECOND)
    before = simulation.clients.executed
    simulation.world.run_until(15 * SECOND)
    assert LIMIT / 2 < (simulation.clients.executed - before) / 10 < LIMIT


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_backlog_of_a_partition_clears_under_load(protocol: str) -> None:
    partition = {"kind": "partition", "groups": [2, "rest"], "at": "2s", "for": "4s"}
    simulation = simulation_of(protocol, rate=400, seconds=20, faults=[partition])
    simulation.world.run_until(18 * SECOND)
    assert simulation.clients.executed > 400 * 15


def back_up(cluster: Cluster, index: int) -> None:
    node = cluster.node(index)
    node.handle(Unsent(cluster.now, dict.fromkeys(node.links, 100_000)))


def submit_at_once(cluster: Cluster, index: int, raws: list[bytes]) -> None:
    node = cluster.node(index)
    effects, _ = node.submit_many(cluster.now, list(map(node.decode, raws)))
    cluster._do(index, effects)


def test_overloaded_node_refuses_before_it_promises_and_names_other_reasons_first() -> None:
    cluster = Cluster()
    included, *pending, refused = transfers(cluster.start(), 100)
    cluster.submit(1, included)
    cluster.run(100).keep = lambda sender, receiver, sent: False
    back_up(cluster, 1)
    for raw in pending:
        cluster.submit(1, raw)
    cluster.run(300)
    node = cluster.node(1)
    _, refusals = node.submit_many(cluster.now, [node.decode(raw) for raw in (included, pending[0], refused)])
    assert [refusal.reason for refusal in refusals] == ["nonce-too-low", "already-known", "pool-full"]
    assert str(refusals[-1]) == OVERLOADED
    assert node.decode(refused).hash not in node.transactions.promises
    with pytest.raises(Refused):
        cluster.submit(1, refused)
    node.handle(Unsent(cluster.now, {}))
    cluster.submit(1, refused)


def test_busy_link_gets_a_long_proposal_once_in_four_seconds() -> None:
    def proposals(*, is_busy: bool) -> int:
        cluster = Cluster(protocol="simplex")
        cluster.keep = lambda sender, receiver, sent: sent.kind == "status"
        raws = transfers(cluster.start(), 400)
        for index in range(4):
            if is_busy:
                back_up(cluster, index)
            submit_at_once(cluster, index, raws)
        return sum(sent.kind == "proposal" for _, sent in cluster.run(3_900).sent)

    assert proposals(is_busy=False) > proposals(is_busy=True) == 1


def test_lagging_validator_on_a_busy_link_gets_a_decision_without_its_list() -> None:
    cluster = Cluster()
    cluster.keep = lambda sender, receiver, sent: receiver != 3 or sent.kind not in ("commit", "ihave", "headers")
    raws = transfers(cluster.start(), 400)
    for index in range(3):
        back_up(cluster, index)
    submit_at_once(cluster, 0, raws)
    decisions = [parse(sent.frame).engine for _, sent in cluster.run(1_900).sent if sent.kind == "committed"]
    assert cluster.node(3).chain.finalized.number == 1
    assert decisions
    assert not any(decision.HasField("body") for decision in decisions)


def test_node_that_has_missed_one_block_downloads_no_later_body() -> None:
    cluster = Cluster(observers=1)
    raws = transfers(cluster.start(), 6)
    cluster.keep = lambda sender, receiver, sent: receiver != 4
    cluster.submit(0, raws[0])
    cluster.run(20).keep = lambda sender, receiver, sent: receiver != 4 or sent.kind != "headers"
    for raw in raws[1:]:
        cluster.submit(0, raw)
        cluster.run(20)
    cluster.keep = lambda sender, receiver, sent: True
    cluster.run(20_000)
    assert len(cluster.heads()) == 1
    requests = (parse(sent.frame).get_bodies for index, sent in cluster.sent if sent.kind == "get-bodies")
    assert {one for request in requests for one in request.hashes} == {cluster.node(0).chain.canonical(1).hash}


def test_payment_that_spends_a_pooled_one_is_refused_as_overload(monkeypatch) -> None:
    cluster = Cluster()
    (raw,) = transfers(cluster.start(), 1)
    node = cluster.node(1)

    def admit(transaction, state):
        raise Early("unknown-output", "its parent is not in a block", needs=(bytes(32),))

    monkeypatch.setattr(UplinkGuard, "refuses", lambda self, now: True)
    monkeypatch.setattr(type(node.mempool), "admit", lambda self, *arguments: admit(*arguments))
    with pytest.raises(Refused, match="links cannot carry"):
        cluster.submit(1, raw)
