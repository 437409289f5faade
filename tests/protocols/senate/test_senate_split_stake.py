"""Tests that a holder gains no turns, blocks, buffer space or requests by splitting its stake over many node ids."""

from dataclasses import replace
from fractions import Fraction
from statistics import mean

import pytest
from senate_world import World

from raclette.chain.validator_registry import Member
from raclette.engine.contract import Draft
from raclette.engine.effects import Send
from raclette.engine.events import Received, TimerFired
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import SIGNATURE_BYTES, Claim, Lot
from raclette.protocols.senate import engine, timers
from raclette.protocols.senate.codec import hash_justification
from raclette.protocols.senate.lab.invariants import true_leader
from raclette.protocols.senate.messages import Candidate, Commit, Inquiry, Prepare
from raclette.protocols.senate.parameters import Parameters, own_blocks, seeds_tried
from raclette.protocols.senate.seats import BY_STAKE, MULTINOMIAL, RESIDUAL, Senate
from raclette.protocols.senate.statements import Extra

SEEDS = [sha256(b"seed %d" % number) for number in range(300)]


def roll(*stakes: int) -> list[Member]:
    return [Member(place.to_bytes(2) * 16, place.to_bytes(2) * 10, stake) for place, stake in enumerate(stakes)]


def leaders(members: list[Member], seed: bytes, seats: int = 120) -> list[int]:
    """Return the leaders' places on the roll, for one round of each seat."""
    senate = Senate(members, seed, seats, RESIDUAL, BY_STAKE)
    return [int.from_bytes(senate.leader(number)[:2]) for number in range(seats)]


@pytest.mark.parametrize("draw", [RESIDUAL, MULTINOMIAL])
def test_senate_leader_order_is_what_the_specification_says(draw: str) -> None:
    for seed in SEEDS[:5]:
        senate = Senate(roll(50, 31, 7, 1, 1), seed, 31, draw, BY_STAKE)
        assert sorted(senate.leaders) == sorted(senate.seats)
        for number in (*range(33), 2**64 - 2):
            assert senate.leader(number) == true_leader(senate.seats, seed, number, draw, BY_STAKE)


@pytest.mark.slow
@pytest.mark.parametrize("honest", [(100,), (34, 33, 33), (10,) * 10])
def test_senate_gives_split_and_whole_holdings_the_same_turns(honest: tuple[int, ...]) -> None:
    """A sixth of the seats has two turns on average before the tenth honest one."""
    for split in ((20,), (10, 10), (1,) * 20):
        before = []
        for seed in SEEDS:
            rounds = [at for at, place in enumerate(leaders(roll(*honest, *split), seed)) if place < len(honest)]
            before.append(rounds[9] - 9)
        assert 1.6 < mean(before) < 2.2
        assert max(before) < 9


@pytest.mark.parametrize("stakes", [(1, 1, 1, 1), (5, 5, 4, 3, 3), (1,) * 10])
def test_senate_owner_leads_once_before_every_owner_with_as_many_seats(stakes: tuple[int, ...]) -> None:
    for seed in SEEDS[:20]:
        order = leaders(roll(*stakes), seed)
        for place, stake in enumerate(stakes):
            second = order.index(place, order.index(place) + 1)
            assert {other for other, theirs in enumerate(stakes) if theirs >= stake} <= set(order[:second])


def test_senate_without_leader_order_keeps_the_older_order_and_warns() -> None:
    older = Parameters(seats=1_024, seat_draw=RESIDUAL, stake_age=24)
    senate = Senate(roll(5, 3, 1), SEEDS[0], 30, older.seat_draw, older.leader_order)
    assert senate.leaders == tuple(dict.fromkeys(senate.seats))
    assert [caution.split(":")[0] for caution in older.cautions()] == ["leader_order draw"]


def test_senate_failure_chances_count_the_choice_among_seeds() -> None:
    assert (own_blocks(Fraction(1, 6)), seeds_tried(Fraction(1, 6))) == (Fraction(71, 225), Fraction(193, 77))
    warned = [age for age in range(33) if list(Parameters(**Parameters.written_out({"stake_age": age})).cautions())]
    assert warned == list(range(21))


@pytest.mark.slow
def test_senate_buffers_next_height_by_stake(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(engine, "EARLY_MAX", 30)
    world = World(4, split_place=3, split_ids=40, leader_order=BY_STAKE)
    world.submit(b"pay")
    assert world.run_until(lambda: bool(world.work().candidates), 30_000)
    like, node = next(iter(world.work().candidates.values())), world[0]
    small = [one for one in world.work().senate.stakes if one not in world.ids[:3]]
    for sender in (*small, *world.ids[1:3]):
        claim = Claim(sender, bytes(32), bytes(SIGNATURE_BYTES))
        candidate = Candidate(replace(like.header, number=2), sender, claim, like.lots, like.block)
        for message in (candidate, Commit(2, 0, like.header.hash, sender, claim)):
            node.handle(Received(world.now, sender, message))
    kept = set(node.engine._early)
    assert kept >= {(kind, sender) for kind in ("candidate", "commit") for sender in world.ids[1:3]}
    assert len(kept) == 30
    assert sum(kind == "candidate" for kind, _ in kept) <= engine.EARLY_BLOCKS_MAX


def test_senate_asks_holders_by_stake() -> None:
    """Two of the other three quarters answer; the last one is split over 151 node ids."""
    world = World(4, split_place=3, split_ids=150)
    effects = [one for _ in range(30) for one in world[0].handle(TimerFired(world.now, timers.DOUBT))]
    asked = [one.peer for one in effects if isinstance(one, Send) and isinstance(one.message, Inquiry)]
    assert len(asked) == 30
    assert min(asked.count(node) for node in world.ids[1:3]) >= 7


@pytest.mark.slow
@pytest.mark.parametrize(("round_number", "is_idle"), [(0, True), (0, False), (1, False)])
def test_senate_refuses_a_bad_ticket_that_is_proposed_before_the_entries(round_number: int, is_idle: bool) -> None:
    """A round's leader proposes, as soon as that round begins, the block of the worst ticket of the split holding."""
    world = World(7, seed=2, split_place=6, split_ids=20, liars=[6], leader_order=BY_STAKE, entry_window_ms=200)
    world.withhold("proposal")
    if not is_idle:
        world.submit(b"pay")
    assert not round_number or world.run_until(lambda: world.work().round == round_number, 5_000)
    work, core = world.work(), world[0].engine.core
    assert len(work.entries) <= round_number
    statements, leader = core.statements, work.senate.leader(round_number)
    alpha = statements.ticket_alpha(1, work.seed)
    small = [node for node in work.senate.stakes if node not in world.ids]
    worst = min(small, key=lambda node: Lot(node, alpha, world.signatures.lot(node, alpha)).output)
    director = world.signatures.signer(worst)
    lots = director.draw(alpha), director.draw(statements.seed_alpha(1, work.seed))
    extra = Extra(worst, work.seed, *lots, statements.senate_root(work.senate.owners))
    block = core.chain.build(work.parent, Draft(work.parent.timestamp, bytes(20), extra_data=extra.encode()))
    written = director.sign(statements.candidate_digest(1, block.hash))
    digest = statements.proposal_digest(1, round_number, block.hash, hash_justification(work.justification))
    signature = world.signatures.signer(leader).sign(digest)
    proposal = core.codec.make_proposal(round_number, block.header, work.justification, written, leader, signature)
    for replica in world.replicas:
        replica.handle(Received(world.now, leader, proposal.with_block(block)))
    assert all(replica.engine.core.work.proposal for replica in world.replicas if replica.node_id != leader)
    assert world.run_until(lambda: world.work().round > round_number or world.work().height > 1, 5_000)
    sent = [message for replica in world.replicas for message in replica.sent]
    assert block.hash not in {message.block_hash for message in sent if isinstance(message, Prepare)}
