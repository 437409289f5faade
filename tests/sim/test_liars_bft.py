"""Tests of Byzantine PBFT nodes: up to f do no harm, f+1 fork the chain, and evidence names them."""

import json
from collections import Counter
from dataclasses import replace
from typing import Any, cast

import pytest
from elsewhere import elsewhere

from raclette.engine.message import Message
from raclette.node.host import Lane, Parcel, Transmit
from raclette.node.wire import ConsensusMessage
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.pbft.lab.adversary import PbftAdversary
from raclette.protocols.pbft.messages import (
    CheckpointVote,
    Commit,
    NewView,
    Prepare,
    PrePrepare,
    Status,
    ViewChange,
)
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, Impair
from raclette.sim.harness.mutation import mutate_field, step
from raclette.sim.host import Host
from raclette.sim.liars import LiarContext, LiarSpec, find_liar
from raclette.sim.liars.equivocate import Equivocate
from raclette.sim.liars.frames import Frames
from raclette.sim.liars.withhold_votes import WithholdVotes
from raclette.sim.simulate import Simulation, simulate, view_of
from raclette.sim.world import World

QUICK = SimConfig(
    nodes=4,
    accounts=20,
    workload=Workload(count=40, interval=50 * MILLISECOND, start=200 * MILLISECOND),
    parameters={"view_timeout_ms": 300, "view_timeout_cap_ms": 2_000, "checkpoint_interval": 4, "window": 16},
    duration=4 * SECOND,
    settle=60 * SECOND,
)
# Losses make the primary change, so that there are VIEW-CHANGEs and NEW-VIEWs to lie about.
STORM = (
    Impair(SECOND // 2, SECOND, loss_ppm=300_000),
    Crash(SECOND, 1, lasting=SECOND),
)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["equivocate", "withhold-votes", "forge", "mutate", "spam"])
def test_one_liar_of_four_changes_nothing_that_matters(kind: str) -> None:
    for seed, liar in ((1, 0), (2, 2)):
        report = simulate(replace(QUICK, seed=seed, faults=STORM, liars={liar: LiarSpec(kind)}))
        assert report.violations == []
        assert report.transactions == 40


@pytest.mark.slow
def test_two_conspirators_of_four_fork_the_chain_and_are_seen_to() -> None:
    """Quorums of three that share only the two liars: the bound f is tight."""
    spec = LiarSpec.of("equivocate", lie_percent=100, open_percent=0)
    report = simulate(replace(QUICK, liars={0: spec, 2: spec}, settle=SECOND))
    assert "agreement" in {violation["checker"] for violation in report.violations}


@pytest.mark.slow
def test_open_equivocator_is_disconnected_and_alone_accused() -> None:
    simulation = Simulation(replace(QUICK, liars={2: LiarSpec.of("equivocate", lie_percent=100, open_percent=100)}))
    report = simulation.run()
    assert report.violations == []
    guilty = simulation.world.hosts[2].node_id
    for host in simulation.world.hosts:
        if not host.honest:
            continue
        held = view_of(host).evidence()
        assert held
        assert {record["accused"] for record in held} == {"0x" + guilty.hex()}
        assert simulation.world.network.is_up(host.index, 2) is False


class Ear:
    """Writes down every consensus message that one node hears."""

    def __init__(self, index: int) -> None:
        self.index = index
        self.heard_messages: list[Message] = []

    def heard(self, world: World, host: Host, peer: bytes, parcel: Parcel) -> None:
        if host.index == self.index and isinstance(parcel.content, ConsensusMessage):
            self.heard_messages.append(parcel.content.message)


def frames_of(simulation: Simulation, index: int) -> Frames:
    """Put an adversary around the node of an honest host."""
    host, ids = simulation.world.hosts[index], [host.node_id for host in simulation.world.hosts]
    signer = cast(Any, host.node).engine.core.signer
    return Frames(LiarContext(lambda disk: host.node, index, ids, signer, "pbft", Random(2)))


@pytest.mark.slow
def test_mutated_messages_differ_and_pass_the_gate() -> None:
    """A mutant that the gate refused would test the gate, and nothing behind it."""
    simulation, ear = Simulation(replace(QUICK, seed=5, faults=STORM)), Ear(0)
    simulation.world.listeners.append(ear)
    simulation.run()
    frames, heard, changed = frames_of(simulation, 2), ear.heard_messages, Counter[str]()
    adversary = frames.adversary
    assert isinstance(adversary, PbftAdversary)
    for message in heard:
        adversary.overhear(message)
    for message in heard:
        if getattr(message, "sender", adversary.me) != adversary.me:
            continue
        if isinstance(message, PrePrepare):
            block = adversary.core.chain.block(message.header.hash)
            message = message if block is None else message.with_block(block)
        mutant = adversary.mutate(message)
        if mutant is None:
            continue
        assert mutant != message
        wrapped = frames.wrap((b"somebody",), mutant)
        content = simulation.world.hosts[0].node.gate.open(wrapped.frame, simulation.world.verifier).content
        assert content.message.kind == message.kind
        changed[message.kind] += 1
    assert {kind.kind for kind in (Prepare, Commit, CheckpointVote, ViewChange, Status)} <= set(changed)


def test_mutation_step_changes_a_value_minimally() -> None:
    random = Random(7)
    assert {step(5, random, ()) for _ in range(20)} == {4, 6}
    assert {step(8, random, (4,)) for _ in range(20)} == {4, 12}
    assert step(0, random, ()) == 1
    assert step(True, random, ()) is False
    assert {len(step((1, 2, 3), random, ())) for _ in range(20)} == {2, 4}
    assert step((), random, ()) == ()
    assert step(b"a", random, (b"a", b"b")) == b"b"
    assert step(b"a", random, ()) == b"a"
    with pytest.raises(TypeError):
        mutate_field(object(), {}, random)


@pytest.mark.slow
def test_a_proposal_and_its_rival_are_both_valid_and_so_are_their_children() -> None:
    """A liar that proposes rubbish is caught at once; one that offers two good chains is not."""
    simulation = Simulation(
        replace(QUICK, liars={0: LiarSpec.of("equivocate", lie_percent=100, open_percent=0)}, settle=SECOND)
    )
    world = simulation.world
    world.run_until(SECOND // 2)  # the next leader soon makes other blocks final
    liar = world.hosts[0].node
    assert isinstance(liar, Equivocate)
    chain = liar.frames.node.chain
    pairs = [(chain.header(known), rival) for known, rival in liar._rivals.items()]
    assert pairs
    for header, rival in pairs:
        assert header is not None
        assert header.number == rival.number
        assert header.hash != rival.hash
        assert chain.block(rival.hash) is not None


def test_votes_are_withheld_all_or_of_one_phase() -> None:
    simulation = Simulation(
        replace(QUICK, liars={1: LiarSpec("withhold-votes"), 3: LiarSpec.of("withhold-votes", phase=2)})
    )
    first, second = simulation.world.hosts[1].node, simulation.world.hosts[3].node
    assert isinstance(first, WithholdVotes)
    assert isinstance(second, WithholdVotes)
    assert first.kinds == {"prepare", "commit", "checkpoint", "view-change"}
    assert second.kinds == {"commit"}
    said = tuple(Transmit((b"x",), Lane.CONSENSUS, b"", kind) for kind in ("prepare", "commit", "pre-prepare"))
    assert [effect.kind for effect in first.alter_effects(0, said) if isinstance(effect, Transmit)] == ["pre-prepare"]
    assert [effect.kind for effect in second.alter_effects(0, said) if isinstance(effect, Transmit)] == [
        "prepare",
        "pre-prepare",
    ]


def test_forge_is_refused_for_protocol_without_adapter() -> None:
    with pytest.raises(
        ConfigError, match=r"liars: 'forge' is a kind of Byzantine node that does not work with nakamoto"
    ):
        find_liar("forge", "nakamoto")


def test_a_new_view_is_mutated_only_by_its_own_primary() -> None:
    """A relayed NEW-VIEW carries another replica's signature, which the liar cannot make."""
    adversary = frames_of(Simulation(QUICK), 3).adversary
    assert isinstance(adversary, PbftAdversary)
    view = adversary.core.committee.size * 5 + (adversary.me + 1) % adversary.core.committee.size
    change = adversary.core.own_view_change(view, None, None, adversary.me)
    foreign = adversary.core.own_new_view(view, (change,))
    assert isinstance(foreign, NewView)
    assert adversary.mutate(foreign) is None
    assert adversary.with_other_proof(foreign) is None
    assert adversary.rival(foreign, {}) is None


def many_lies() -> str:
    liars = {2 * place: LiarSpec(kind) for place, kind in enumerate(("equivocate", "mutate", "forge", "spam"))}
    short = replace(QUICK.workload, count=8, start=400 * MILLISECOND)
    return simulate(replace(QUICK, nodes=13, seed=9, workload=short, faults=STORM, liars=liars, duration=0)).to_text()


@pytest.mark.slow
def test_liars_tell_the_same_lies_in_every_process() -> None:
    """Whatever they choose from has an order: bytes hash differently in each process."""
    told = many_lies()
    assert elsewhere(many_lies) == told
    assert json.loads(told)["violations"] == []


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["equivocate", "withhold-votes", "forge", "mutate", "spam"])
def test_lying_observer_causes_no_violation_or_evidence(kind: str) -> None:
    config = replace(QUICK, nodes=5, observers=1, liars={4: LiarSpec(kind)}, duration=2 * SECOND)
    report = simulate(config)
    assert report.violations == []
    assert report.evidence == 0
