"""Tests of spec/forks.md under every protocol with certificates, on simulated nodes that return to a backup."""

from collections import Counter
from dataclasses import replace

import pytest

from raclette import PROTOCOLS, SimConfig
from raclette.exams.store import batch_of
from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.health.conditions import Fork
from raclette.node.health.health_facts import facts_of
from raclette.node.host import Noted
from raclette.node.rival_certificates import Signers, certifies_finality, judge_signers, rival_claims
from raclette.primitives.units import SECOND
from raclette.sim.config import Workload
from raclette.sim.simulate import Simulation
from raclette.store.contract import Table
from raclette.store.memory import MemoryStore

KIT = "forking_kit"
CERTIFYING = [*(name for name in PROTOCOLS if name != "nakamoto"), KIT]
VALIDATORS, FOLLOWER, SHOP = range(4), 4, 5
pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True, scope="module")
def kit_protocol(tmp_path_factory):
    folder = tmp_path_factory.mktemp("protocols")
    source = "from raclette.protocols.kit.example import Example, Parameters\n\nmake_engine = Example\n"
    (folder / f"{KIT}.py").write_text(source)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("RACLETTE_PATH", str(folder))
        yield


class Network:
    """Four validators and two followers, without the checkers that forbid a fork."""

    def __init__(self, protocol, **changes):
        parameters = {"quorum": "2/3"} if protocol == "ballot" else {}
        config = SimConfig(
            protocol, parameters=parameters, nodes=6, observers=2, accounts=4, workload=Workload(count=0)
        )
        simulation = Simulation(replace(config, checkers=("agreement",), **changes))
        self.world, self._decode, self._chain_id = simulation.world, simulation.decode, simulation.genesis.chain_id
        self.world.observers[:] = [self]
        self.ids = [host.node_id for host in self.world.hosts]
        self.notes = Counter()
        self.run(1)

    def observe(self, world, host, notice):
        if isinstance(notice, Noted):
            self.notes[host.index, notice.what] += 1

    def node(self, index):
        return self.world.hosts[index].node

    def run(self, seconds):
        self.world.run_until(self.world.kernel.now + seconds * SECOND)

    def pay(self, first, count):
        """Make each of these sample payments final at all running nodes, in a block of its own."""
        for raw in sample_transfers(first + count, 1, self._chain_id, accounts=4)[first:]:
            payment = self._decode(raw)
            self.world.submit(0, payment)
            for _ in range(600):
                self.run(1)
                if all(is_final(host.node.chain, payment) for host in self.world.hosts if host.alive):
                    break
            else:
                pytest.fail("a payment has not become final")

    def diverge(self, keeper, abandoned, later):
        """Return all nodes but `keeper` to an earlier state, and go on there; return the first height that differs."""
        self.pay(0, 1)
        copies = [[(table, *row) for table in Table for row in host.store.scan(table)] for host in self.world.hosts]
        self.pay(1, abandoned)
        for host in self.world.hosts:
            self.world.crash(host.index, "clean")
        for host in self.world.hosts:
            if host.index != keeper:
                host.store = MemoryStore(crash_model=True)
                host.store.write(batch_of(*copies[host.index]))
                self.world.restart(host.index)
        self.run(2)
        self.pay(1, later)
        self.world.restart(keeper)
        ours, theirs = self.node(0).chain, self.node(keeper).chain
        heights = range(min(ours.finalized.number, theirs.finalized.number) + 1)
        return next(height for height in heights if ours.canonical(height) != theirs.canonical(height))

    def fork(self, index):
        return facts_of(self.node(index)).fork


def is_final(chain, payment):
    found = chain.locate(payment.hash)
    return found is not None and found[0].number <= chain.finalized.number


@pytest.mark.parametrize(("abandoned", "later"), [(3, 1), (2, 2), (1, 3)])
@pytest.mark.parametrize("protocol", CERTIFYING)
def test_follower_with_abandoned_blocks_is_forked_until_it_is_mended(protocol, abandoned, later):
    net = Network(protocol)
    number = net.diverge(SHOP, abandoned, later)
    expected = [Fork(number, (net.ids[SHOP],), prevails=False)] * 5
    expected.append(Fork(number, tuple(sorted(net.ids[:4])), prevails=True))
    net.run(20)
    assert list(map(net.fork, range(6))) == expected

    links = [(index, SHOP) for index in range(SHOP)]
    for change in (net.world.block, net.world.unblock):
        change(links)
        net.run(40)
        assert list(map(net.fork, range(6))) == expected
    assert [net.node(index).penalties.counts() for index in range(6) if net.notes[index, "fault"]] == []

    net.world.crash(SHOP)
    net.world.restart(SHOP, wipe=True)
    net.run(15)
    assert list(map(net.fork, range(6))) == [None] * 6
    assert net.notes[0, "fork-found"] == net.notes[0, "fork-ended"] == 1


@pytest.mark.parametrize("protocol", CERTIFYING)
def test_one_validator_that_replays_abandoned_blocks_makes_no_other_node_forked(protocol):
    net = Network(protocol)
    number = net.diverge(3, 2, 2)
    net.run(20)
    assert net.fork(3).prevails
    for index in (1, 2):
        net.world.crash(index)
    net.run(20)
    assert net.fork(0) == net.fork(FOLLOWER) == Fork(number, (net.ids[3],), prevails=False)


@pytest.mark.parametrize("protocol", ["ballot", "senate", "hybrid"])
def test_certificate_of_a_self_appointed_committee_does_not_count(protocol):
    ours, strangers = Network(protocol), Network(protocol, seed=2)
    for net in (ours, strangers):
        net.pay(0, 1)
    node, chain = ours.node(0), strangers.node(0).chain
    header = chain.canonical(1)
    certificate = chain.certificate(header.hash)
    assert {claim.author for claim in rival_claims(node.engine, header, certificate)}.isdisjoint(ours.ids)
    assert judge_signers(node.engine, header, certificate, node.chain.canonical(1)) is Signers.UNENTITLED


@pytest.mark.parametrize(("protocol", "parameters"), [("nakamoto", {}), ("ballot", {"quorum": "1/2"})])
def test_protocols_without_finality_are_not_compared(protocol, parameters):
    assert not certifies_finality(Network(protocol, parameters=parameters).node(0).engine)
