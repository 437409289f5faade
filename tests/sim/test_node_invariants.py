"""Tests of the invariants of proof-of-work protocols on full nodes."""

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest
from violations import found

from raclette.engine.effects import Accuse
from raclette.engine.events import Pending
from raclette.lab.hunt.trial import planted
from raclette.node.node import Node
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.ballot.fractions import Fraction
from raclette.protocols.hybrid.lab.claim import AssumptionMonitor
from raclette.protocols.hybrid.lab.invariants import Evidence
from raclette.protocols.nakamoto.engine import Nakamoto
from raclette.protocols.nakamoto.forkchoice import BlockTree, Entry
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, Partition, SkewClock
from raclette.sim.harness.checker import Violation
from raclette.sim.simulate import Simulation, view_of

MINERS = SimConfig(
    protocol="nakamoto",
    nodes=3,
    accounts=4,
    parameters={"block_interval_s": 1, "half_life_s": 10, "future_limit_s": 2},
    workload=Workload(count=2),
    duration=15 * SECOND,
    settle=0,
    checkers=("fork-choice", "timestamps", "difficulty"),
)
SPLIT = Partition(SECOND, ((0,), (1, 2)), lasting=6 * SECOND)


def miners(*faults: Any, **parameters: Any) -> SimConfig:
    return replace(MINERS, faults=faults, parameters={**MINERS.parameters, **parameters})


@pytest.mark.parametrize("rule", ["heaviest", "ghost"])
def test_miners_keep_invariants_through_faults(rule: str) -> None:
    faults = (SPLIT, Crash(9 * SECOND, 0, lasting=SECOND), Crash(11 * SECOND, 1, lasting=SECOND, wipe=True))
    clock = (SkewClock(2 * SECOND, 2, 4 * SECOND, 5 * SECOND), SkewClock(8 * SECOND, 2, 4 * SECOND, -9 * SECOND))
    config = miners(*faults, *clock, fork_choice=rule, difficulty_rule="ema")
    simulation = Simulation(replace(config, checkers=(*MINERS.checkers, "invariants")))
    assert found(simulation) == {}
    checker: Any = next(checker for checker in simulation.checkers if checker.name == "fork-choice")
    assert checker.invariant.forks


@pytest.mark.parametrize(("rule", "detail"), [("heaviest", "and has seen"), ("ghost", "entered a subtree")])
def test_fork_choice_reports_a_node_that_never_reorganises(
    monkeypatch: pytest.MonkeyPatch, rule: str, detail: str
) -> None:
    def only_children(self: BlockTree, entry: Entry) -> Entry:
        return entry if entry.parent is self._head else self._head

    monkeypatch.setattr(BlockTree, "_best_after", only_children)
    assert detail in found(Simulation(miners(SPLIT, fork_choice=rule)))["fork-choice"][0]


def test_fork_choice_watches_an_engine_that_its_node_restarted(monkeypatch: pytest.MonkeyPatch) -> None:
    simulation = Simulation(replace(miners(SPLIT), duration=10 * SECOND))
    simulation.world.run_until(MILLISECOND)
    for host in simulation.world.hosts:
        assert isinstance(host.node, Node)
        host.node.restart_engine(Pending(0))
    monkeypatch.setattr(
        BlockTree, "_best_after", lambda self, entry: entry if entry.parent is self._head else self._head
    )
    assert "and has seen" in found(simulation)["fork-choice"][0]


def test_default_invariants_ignore_hosts_that_are_marked_as_liars() -> None:
    with planted("nakamoto", "N2"):
        simulation = Simulation(miners(difficulty_rule="asert"))
        for host in simulation.world.hosts[1:]:
            host.honest = False
        assert {each["node"] for each in simulation.run().violations} == {0}


def test_fork_choice_reports_a_tie_that_goes_to_the_last_block() -> None:
    with planted("nakamoto", "N5"):
        broken = found(Simulation(miners(SPLIT, difficulty_rule="fixed")))
    assert "left a branch of work" in broken["fork-choice"][0]


def test_fork_choice_reports_a_stored_branch_that_a_restart_ignores(monkeypatch: pytest.MonkeyPatch) -> None:
    simulation = Simulation(miners(Partition(3 * SECOND, ((0,), (1, 2)), lasting=30 * SECOND)))
    world = simulation.world
    world.run_until(15 * SECOND)
    behind, ahead = (host.node for host in world.hosts[:2])
    assert isinstance(behind, Node)
    assert isinstance(ahead, Node)
    for header in ahead.chain.headers_from(1, 100):
        block = ahead.chain.block(header.hash)
        assert block is not None
        behind.chain.check(block)
    monkeypatch.setattr(Node, "_look_at_kept", lambda self, block_hash: None)
    world.crash(0, "clean")
    world.restart(0)
    world.run_until(world.kernel.now + MILLISECOND)
    assert [(each["checker"], each["node"]) for each in simulation.finish().violations] == [("fork-choice", 0)]


def test_timestamps_report_each_node_that_adopts_a_block_from_its_future() -> None:
    with planted("nakamoto", "N3b"):
        simulation = Simulation(miners(SkewClock(0, 0, 15 * SECOND, 60 * SECOND)))
        report = simulation.run()
    assert sorted((each["checker"], each["node"]) for each in report.violations) == [
        ("timestamps", 1),
        ("timestamps", 2),
    ]


def test_timestamps_accept_a_node_that_follows_the_chain_after_its_clock_was_set_back() -> None:
    config = miners(SkewClock(3 * SECOND, 2, 17 * SECOND, -60 * SECOND), future_limit_s=5)
    simulation = Simulation(replace(config, seed=5, hash_shares=(1, 1, 0)))
    simulation.world.run_until(19 * SECOND)
    late = simulation.world.hosts[2]
    assert view_of(late).head.timestamp > late.now // SECOND + 55
    assert simulation.finish().violations == []


def test_timestamps_report_a_waiting_block_that_is_released_too_early(monkeypatch: pytest.MonkeyPatch) -> None:
    """The block is within the limit of its parent's time, but the node's clock was never behind that parent."""
    recheck, timer = Nakamoto._recheck, Nakamoto._recheck_timer
    monkeypatch.setattr(Nakamoto, "_recheck", lambda self, now, effects: recheck(self, now + SECOND, effects))
    monkeypatch.setattr(Nakamoto, "_recheck_timer", lambda self, now: timer(self, now + SECOND))
    clocks = (SkewClock(5 * SECOND, 0, 10 * SECOND, 7 * SECOND), SkewClock(0, 1, 15 * SECOND, 5 * SECOND))
    config = miners(*clocks, future_limit_s=5)
    report = Simulation(replace(config, hash_shares=(1, 5, 0))).run()
    assert ("timestamps", 2) in [(each["checker"], each["node"]) for each in report.violations]


def test_difficulty_reports_a_wrong_retarget() -> None:
    with planted("nakamoto", "N2"):
        assert ", expected " in found(Simulation(miners(difficulty_rule="asert")))["difficulty"][0]


@pytest.mark.slow
def test_difficulty_reports_a_chain_far_ahead_of_its_schedule() -> None:
    simulation = Simulation(replace(miners(half_life_s=10_000, difficulty_rule="asert"), duration=8 * SECOND))
    for host in simulation.world.hosts:
        host.hash_power *= 10
    assert "were planned" in found(simulation)["difficulty"][0]


VOTERS = {
    "ballot": {"quorum": "2/3", "block_interval_s": 1, "window_ms": 500, "claim_bound_ms": 200, "round_ms": 500},
    "hybrid": {"timeout_ms": 500},
}


def voters(protocol: str, *faults: Any) -> SimConfig:
    config = replace(MINERS, protocol=protocol, nodes=4, parameters=VOTERS[protocol], faults=faults)
    return replace(config, duration=5 * SECOND, checkers=("invariants",))


@pytest.mark.parametrize("protocol", VOTERS)
def test_voters_with_proof_of_work_keep_all_invariants(protocol: str) -> None:
    simulation = Simulation(voters(protocol, Crash(SECOND, 0, lasting=SECOND)))
    assert found(simulation) == {}
    assert view_of(simulation.world.hosts[1]).finalized.number > 0


def test_invariants_report_too_few_seats_of_a_hybrid_day() -> None:
    with planted("hybrid", "P1"):
        assert found(Simulation(voters("hybrid")))["invariants"][0].startswith("certificates: ")


@pytest.mark.slow
def test_invariants_report_a_ballot_won_by_a_third(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Fraction, "is_exceeded", lambda self, amount, total: 3 * amount > total)
    assert any(detail.startswith("certificates: ") for detail in found(Simulation(voters("ballot")))["invariants"])


@pytest.mark.parametrize("protocol", VOTERS)
def test_certificates_report_an_engine_that_has_no_signature_verified(
    monkeypatch: pytest.MonkeyPatch, protocol: str
) -> None:
    simulation = Simulation(replace(voters(protocol), duration=2 * SECOND, checkers=("certificates",)))
    node = simulation.world.hosts[0].node
    assert isinstance(node, Node)
    monkeypatch.setattr(type(node.engine), "check_certificate", lambda self, header, certificate: ())
    assert "final block 1 has" in found(simulation)["certificates"][0]


def test_hybrid_evidence_reports_an_equivocation_without_proof() -> None:
    node = Simulation(voters("hybrid")).world.hosts[0].node
    assert isinstance(node, Node)
    replica: Any = SimpleNamespace(honest=True, number=0, engine=node.engine, world=None)
    with pytest.raises(Violation, match="evidence: equivocation-entry"):
        Evidence(AssumptionMonitor()).after(replica, Pending(0), (Accuse(bytes(32), "equivocation-entry"),))
