"""Tests of a protocol's invariants and adversary wrapped around the engines of simulated full nodes."""

from dataclasses import replace
from types import SimpleNamespace
from typing import Any, cast

import pytest

from raclette.chain.validator_registry import Member
from raclette.lab.hunt.trial import planted
from raclette.node.node import Node
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.pbft.lab import invariants as pbft_invariants
from raclette.protocols.pbft.lab.adapter import Pbft
from raclette.protocols.pbft.quorum import Committee
from raclette.protocols.senate.lab.invariants import _seats_above
from raclette.sim.checkers import EngineInvariants
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash
from raclette.sim.harness.checker import Checker
from raclette.sim.harness.invariants import OnNodes
from raclette.sim.liars import LiarSpec
from raclette.sim.liars.adversary import NamedLies
from raclette.sim.simulate import Simulation, simulate

SMALL = SimConfig(
    nodes=4,
    accounts=10,
    workload=Workload(count=10, interval=100 * MILLISECOND),
    duration=SECOND,
    settle=30 * SECOND,
    checkers=("invariants",),
)
RESTART = (Crash(500 * MILLISECOND, 0, lasting=SECOND),)


@pytest.mark.slow
def test_invariants_watch_only_on_request_and_keep_the_digest() -> None:
    watched = Simulation(replace(SMALL, faults=RESTART))
    plain = Simulation(replace(SMALL, faults=RESTART, checkers=()))
    assert watched.run().digest == plain.run().digest
    _, checker = watched.checkers  # after `no-engine-error`
    assert isinstance(checker, EngineInvariants)
    assert checker.events > 100
    assert "invariants" not in [each.name for each in plain.checkers]


@pytest.mark.slow
def test_invariants_report_a_small_quorum_once_for_each_node() -> None:
    with planted("pbft", "P1b"):
        report = simulate(SMALL)
    assert sorted(each["node"] for each in report.violations) == [0, 1, 2, 3]
    assert all(each["detail"].startswith("certificates: ") for each in report.violations)


@pytest.mark.slow
def test_invariants_watch_a_restarted_node(monkeypatch: pytest.MonkeyPatch) -> None:
    simulation = Simulation(replace(SMALL, faults=(Crash(MILLISECOND, 1, lasting=MILLISECOND),)))
    simulation.world.run_until(3 * MILLISECOND)
    assert simulation.world.hosts[1].crashes == 1
    monkeypatch.setattr(Committee, "primary", lambda self, view: 1)
    assert [(each["node"], each["detail"]) for each in simulation.run().violations] == [
        (1, "leaders: replica 1 leads turn 0, which is that of replica 0")
    ]


@pytest.mark.parametrize(
    "protocol", ["pbft", "simplex", "hotstuff", "senate", pytest.param("mysticeti", marks=pytest.mark.long)]
)
def test_honest_nodes_keep_invariants_beside_the_adversary(protocol: str) -> None:
    checkers = ("invariants", "agreement", "liveness", "no-honest-ban", "no-false-accusation")
    liars = {1: LiarSpec.of("adversary", lie_percent=50)}
    simulation = Simulation(replace(SMALL, protocol=protocol, liars=liars, faults=RESTART, checkers=checkers))
    assert simulation.run().violations == []
    liar = simulation.world.hosts[1].node
    assert isinstance(liar, NamedLies)
    assert liar.told


def test_adversary_leaves_evidence_at_honest_nodes() -> None:
    liars = {0: LiarSpec.of("adversary", lie_percent=100)}
    assert simulate(replace(SMALL, protocol="simplex", liars=liars)).evidence > 0


def test_senate_invariants_weigh_by_the_aged_stakes() -> None:
    """Payments change the stakes; counted by the latest ones, a true quorum would seem too small."""
    simulation = Simulation(replace(SMALL, protocol="senate", parameters={"stake_age": 3}))
    chain = cast(Node, simulation.world.hosts[0].node).chain
    assert simulation.run().violations == []
    replica: Any = SimpleNamespace(
        world=SimpleNamespace(parameters={"seats": 4, "stake_age": 3}),
        chain=SimpleNamespace(header=chain.header, members=lambda at: (Member(at, at[:20], 1),)),
    )
    aged = chain.canonical(max(0, chain.head.number - 3))
    assert aged is not None
    assert aged != chain.head
    assert _seats_above(replica, chain.head) == (aged.hash,) * 4


def test_default_invariant_with_a_hook_that_is_never_called_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pbft_invariants, "ON_NODES", OnNodes({"leaders": pbft_invariants.Leaders}))
    with pytest.raises(ConfigError, match=r"'leaders' defines said\(\), but only after\(\) and sample"):
        Simulation(SMALL)


def test_certificates_ignore_hosts_that_are_marked_as_liars() -> None:
    with planted("pbft", "P1b"):
        simulation = Simulation(replace(SMALL, checkers=("certificates",)))
        for host in simulation.world.hosts[1:]:
            host.honest = False
        assert {each["node"] for each in simulation.run().violations} == {0}


def test_each_node_gets_own_invariants_that_refer_to_the_shared_ones(monkeypatch: pytest.MonkeyPatch) -> None:
    class Shared(Checker):
        shared = True

    class Own(Checker):
        def __init__(self, common: Shared) -> None:
            # A module, like the adapter of a custom protocol, cannot be copied.
            self.common, self.module = common, pytest

        def after(self, replica: Any, event: Any, effects: Any) -> None:
            called[replica.place] = self

    called: dict[int, Own] = {}
    monkeypatch.setattr(Pbft, "checkers", lambda self: [common := Shared(), Own(common)])
    Simulation(SMALL).world.run_until(MILLISECOND)
    assert len(set(called.values())) == 4
    assert len({own.common for own in called.values()}) == 1
