"""Tests that a node names a validator whose votes are missing, but no slow one, and that one frame causes no doubt."""

import pytest

from raclette.node.health.health_facts import evidence_of, facts_of
from raclette.node.host import Transmit
from raclette.node.wire import ConsensusMessage
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.rpc.methods.terms import summarise_term
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, SlowProcessor
from raclette.sim.liars import LiarSpec
from raclette.sim.liars.planned import Planned
from raclette.sim.simulate import Simulation
from raclette.sim.validator_changes import ValidatorChange

PROTOCOLS = ["pbft", "simplex", "hotstuff", "mysticeti"]
VOTES = ("prepare", "commit", "vote", "finalize", "seal")


def world_of(protocol, seconds, gap_ms=500, **options):
    load = Workload(count=seconds * 1_000 // gap_ms, interval=gap_ms * MILLISECOND)
    return Simulation(SimConfig(protocol, workload=load, duration=seconds * SECOND, **options)).world


def named_by(world, index):
    abstainers = facts_of(world.hosts[index].node).abstainers
    return [host.index for host in world.hosts if host.node_id in abstainers]


@pytest.mark.slow
@pytest.mark.parametrize("replays", [False, True])
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_abstainer_counts_as_offline_until_it_votes_again(protocol, replays, monkeypatch):
    first_votes, state = {}, {"abstains": False}

    def alter(liar, now, effects):
        """Drop each vote, or send the first of its kind in its place."""
        for effect in effects:
            if isinstance(effect, Transmit) and effect.kind in VOTES:
                first = first_votes.setdefault(effect.kind, effect)
                if state["abstains"]:
                    yield from [effect._replace(frame=first.frame)] * replays
                    continue
            yield effect

    monkeypatch.setattr(Planned, "alter_effects", lambda *arguments: tuple(alter(*arguments)))
    changes = (ValidatorChange(SECOND, parameters={"idle_interval_ms": 60_000}),) if replays else ()
    world = world_of(protocol, 120, gap_ms=1_100, liars={3: LiarSpec.of("omit")}, changes=changes)
    world.run_until(5 * SECOND)
    first_votes.clear()
    world.run_until(15 * SECOND)
    state["abstains"] = True
    world.run_until(35 * SECOND)
    assert named_by(world, 0) == []
    world.run_until(90 * SECOND)
    assert [named_by(world, index) for index in range(3)] == [[3]] * 3
    assert summarise_term(world.hosts[0].node.view)["may_be_offline"] == 0
    state["abstains"] = False
    world.run_until(115 * SECOND)
    assert [named_by(world, index) for index in range(3)] == [[]] * 3
    assert summarise_term(world.hosts[0].node.view)["may_be_offline"] == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    "options",
    [
        {"liars": {3: LiarSpec.of("delay", delay_ms=400)}},
        {"liars": {3: LiarSpec.of("delay", delay_ms=8_000)}},
        {"faults": (SlowProcessor(0, 3, 50 * SECOND, times=30),)},
        {"network": "internet-2019"},
        {"faults": (Crash(SECOND, 3, "lose", 40 * SECOND),)},
    ],
    ids=["distant", "very late", "slow", "worldwide", "returned"],
)
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_honest_validator_is_never_named(protocol, options):
    world = world_of(protocol, 50, gap_ms=500 if protocol == "mysticeti" else 200, **options)
    for second in range(1, 51):
        world.run_until(second * SECOND)
        assert [named_by(world, index) for index in range(3)] == [[]] * 3, second
    assert world.hosts[0].node.chain.finalized.number > 20


@pytest.mark.slow
@pytest.mark.parametrize(
    ("act", "named"), [("replays another's vote", []), ("shuns a backup", []), ("sends no COMMIT", [0])]
)
def test_only_the_liar_can_be_named(act, named, monkeypatch):
    def alter(liar, now, effects):
        for effect in effects:
            if isinstance(effect, Transmit) and act == "shuns a backup":
                yield effect._replace(peers=tuple(peer for peer in effect.peers if peer != world.hosts[3].node_id))
            elif not (isinstance(effect, Transmit) and effect.kind == "commit" and act == "sends no COMMIT"):
                yield effect

    monkeypatch.setattr(Planned, "alter_effects", lambda *arguments: tuple(alter(*arguments)))
    parameters = {"tenure_ms": 60_000} if act == "shuns a backup" else {}
    world = world_of("pbft", 70, gap_ms=300, liars={0: LiarSpec.of("omit")}, parameters=parameters)
    world.run_until(2 * SECOND)
    witness, victim = world.hosts[2].node, world.hosts[3].node
    core, seen = victim.engine.inner.core, set()
    vote = ConsensusMessage(core.own_commit(0, 1, witness.chain.canonical(1).hash, core.me), None, False)
    for tenth in range(20, 700):
        world.run_until(tenth * SECOND // 10)
        for _ in range(10 * (act == "replays another's vote")):
            witness.intake.received(world.hosts[0].node_id, vote)
        seen.update(named_by(world, 2))
    assert sorted(seen) == named


def test_one_validator_of_four_cannot_cause_doubt_by_naming_a_later_term():
    world = world_of("pbft", 2)
    world.run_until(3 * SECOND)
    node = world.hosts[0].node
    verdicts = []
    for host in world.hosts[2:]:
        node.engine._on_other_term(host.node_id, 7)
        verdicts.append(evidence_of(node).is_outrun)
    assert verdicts == [False, True]
