"""Tests of each protocol's adversary on a full node: which of its messages an honest gate accepts."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import cache
from typing import Any

import pytest

from raclette.engine.message import Message
from raclette.node.host import HostEffect, Transmit
from raclette.primitives.errors import Misuse, PeerFault
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import PROTOCOLS, Protocol
from raclette.protocols.kit.examples import qbft
from raclette.protocols.kit.lab.adversary import KitAdversary
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, Impair
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.liars import LiarSpec
from raclette.sim.liars.adversary import NamedLies
from raclette.sim.liars.forge import Forge
from raclette.sim.liars.frames import Frames
from raclette.sim.simulate import Simulation

LIAR = 3
# Protocol -> kinds of the liar's messages that must have mutants.
MUTATED = {
    "pbft": {"prepare", "commit", "view-change", "status"},
    "simplex": {"proposal", "vote", "dummy", "finalize", "status"},
    "senate": {"prepare", "commit", "timeout"},
    "ballot": {"vote"},
    "hotstuff": {"proposal", "vote", "timeout"},
    "hybrid": {"vote", "finalize", "entry"},  # with simplex inside
}
EVERY_PROTOCOL = pytest.mark.parametrize("protocol", MUTATED)


def config_of(protocol: str) -> SimConfig:
    return SimConfig(
        protocol=protocol,
        nodes=4,
        accounts=8,
        workload=Workload(count=10, interval=250 * MILLISECOND),
        parameters=find_adapter(protocol).draw_node_parameters(Random(3), plain=True),
        faults=(Impair(SECOND // 2, SECOND, loss_ppm=300_000), Crash(SECOND, 0, lasting=2 * SECOND)),
        liars={LIAR: LiarSpec.of("forge", refused_percent=0, every_ms=60_000)},
    )


class Run:
    """A run with losses, a crash and one liar `forge`; `sent` holds the messages of the liar's engine."""

    def __init__(self, protocol: str, **parameters: Any) -> None:
        config = config_of(protocol)
        self.world = Simulation(replace(config, parameters={**config.parameters, **parameters})).world
        self.liar: Any = self.world.hosts[LIAR].node
        self.frames: Frames = self.liar.frames
        self.sent: list[Message] = []
        self.liar.alter_effects = self._record
        self.world.run_until(6 * SECOND)

    def _record(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        opened = (self.frames.open(effect.frame) for effect in effects if isinstance(effect, Transmit))
        self.sent += [message for message in opened if message is not None]
        return Forge.alter_effects(self.liar, now, effects)

    def accepts(self, message: Message) -> bool:
        """Return whether the gate of an honest node accepts the message."""
        frame = self.frames.wrap((), message).frame
        with suppress(PeerFault):
            self.world.hosts[1].node.gate.open(frame, self.world.verifier)
            return True
        return False

    def forged(self, name: str) -> Iterator[Message]:
        made = (self.frames.adversary.forge(name) for _ in range(10))
        return (message for message in made if message is not None)


run_of = cache(Run)


@pytest.mark.slow
@EVERY_PROTOCOL
def test_gate_refuses_and_accepts_each_forgery_as_declared(protocol: str) -> None:
    run = run_of(protocol)
    adversary = run.frames.adversary
    outcomes = {name: set(map(run.accepts, run.forged(name))) for name in (*adversary.REFUSED, *adversary.ACCEPTED)}
    assert outcomes == {name: {name in adversary.ACCEPTED} for name in outcomes}


@pytest.mark.slow
def test_gate_refuses_a_forged_word_inside_a_validly_signed_message(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(PROTOCOLS, "qbft", Protocol("qbft", own=qbft))
    run = Run("qbft", patience_ms=200)
    for name in KitAdversary.REFUSED_INNER:
        assert name in run.frames.adversary.forgeries(refused=True)
        forged = list(run.forged(name))
        assert any(isinstance(one, qbft.Proposal) and run.world.verifier.holds(one.claim) for one in forged)
        assert not any(map(run.accepts, forged))


@pytest.mark.slow
def test_forged_quorums_count_seats_where_validators_have_weights() -> None:
    run = Run("pbft", weights=[2, 3, 3, 2])
    adversary = run.frames.adversary
    assert adversary.smallest_quorum() == [0, 1, 2]
    assert [signer for signer, _ in adversary.false_votes("too-few-signers", bytes(64))] == [0, 1]
    assert [name for name in adversary.REFUSED if any(map(run.accepts, run.forged(name)))] == []


@EVERY_PROTOCOL
def test_gate_accepts_junk(protocol: str) -> None:
    run = run_of(protocol)
    junk = [run.frames.adversary.junk() for _ in range(40)]
    assert [message for message in junk if message is None or not run.accepts(message)] == []


@EVERY_PROTOCOL
def test_gate_accepts_mutants_of_own_messages(protocol: str) -> None:
    run = run_of(protocol)
    mutants = [(message, run.frames.adversary.mutate(message)) for message in run.sent]
    accepted = {true.kind for true, mutant in mutants if mutant is not None and mutant != true and run.accepts(mutant)}
    assert accepted >= MUTATED[protocol]


def test_adversary_of_a_whole_node_has_neither_other_keys_nor_a_seal() -> None:
    run = run_of("ballot")
    world = run.frames.adversary.replica.world
    assert world.signatures.tag(run.liar.node_id, bytes(32))
    with pytest.raises(Misuse, match="it has only its own key"):
        world.signatures.tag(run.world.hosts[0].node_id, bytes(32))
    assert not hasattr(world, "seal")


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["nakamoto", "ballot", "hybrid"])
def test_liar_adversary_runs_beside_miners_without_free_seals(protocol: str) -> None:
    adapter = find_adapter(protocol)
    config = SimConfig(
        protocol=protocol,
        nodes=4,
        accounts=8,
        workload=Workload(count=6, interval=SECOND // 2),
        parameters=adapter.draw_node_parameters(Random(3), plain=True),
        liars={LIAR: LiarSpec.of("adversary", lie_percent=100)},
    )
    simulation = Simulation(adapter.fit_nodes(config))
    assert simulation.run().violations == []
    liar = simulation.world.hosts[LIAR].node
    assert isinstance(liar, NamedLies)
    assert liar.told
    assert set(liar.told).isdisjoint(adapter.adversary.SEALING)


@pytest.mark.parametrize("protocol", ["pbft", "simplex"])
def test_adversary_keeps_a_bounded_number_of_hashes_for_one_height(protocol: str) -> None:
    adversary = Simulation(config_of(protocol)).world.hosts[LIAR].node.frames.adversary  # type: ignore[attr-defined]
    hashes = [number.to_bytes(32, "big") for number in range(3 * adversary.capacity)]
    for block_hash in hashes:
        adversary.note_hash(7, block_hash)
    assert adversary.hashes(7) == hashes[-adversary.capacity :]


def test_mutate_changes_the_header_of_a_proposal_without_other_fields() -> None:
    run = run_of("senate")
    candidate = next(message for message in run.sent if message.kind == "candidate")
    assert {candidate, None}.isdisjoint(run.frames.adversary.mutate(candidate) for _ in range(20))


def test_senate_liar_can_serve_the_body_of_its_false_final_block() -> None:
    run = run_of("senate")
    forged: Any = next(run.forged("final-by-itself"))
    assert run.frames.node.chain.block(forged.header.hash) == forged.block


def test_hybrid_entry_is_mutated_in_each_field_and_names_known_blocks() -> None:
    run = run_of("hybrid")
    adversary: Any = run.frames.adversary
    true: Any = next(message for message in run.sent if message.kind == "entry")
    mutants = [mutant.entry for _ in range(60) if (mutant := adversary.mutate(true)) is not None]
    changed = {name for entry in mutants for name in entry._fields if getattr(entry, name) != getattr(true.entry, name)}
    assert changed == {"day", "number", "block_hash", "ends"}
    assert {entry.block_hash for entry in mutants} <= {entry.block_hash for entry in (true.entry, *adversary.entries)}


def test_hybrid_adversary_drops_certificates_of_a_replaced_committee(monkeypatch: pytest.MonkeyPatch) -> None:
    adversary: Any = run_of("hybrid").frames.adversary
    monkeypatch.setattr(adversary, "_inner_of_day", adversary._inner_of_day)  # restored for the other tests
    assert adversary._inner_adversary().certificates
    monkeypatch.setattr(adversary.replica.engine.run.day, "snail_hash", b"\x07" * 32)
    assert not adversary._inner_adversary().certificates


def test_false_headers_claims_slightly_and_grossly_too_little_work() -> None:
    config = SimConfig(protocol="nakamoto", nodes=2, liars={1: LiarSpec.of("false-headers", percent=100)})
    world = Simulation(config).world
    world.run_until(SECOND)
    liar: Any = world.hosts[1].node
    true = liar._honest_request
    factors = {true.header.difficulty // liar._maybe_falsify(SECOND, true).header.difficulty for _ in range(100)} - {1}
    assert min(factors) <= 4
    assert max(factors) >= 100
