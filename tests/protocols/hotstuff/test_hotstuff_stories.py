"""Scripted tests of HotStuff-2 (Malkhi and Nayak 2023) and of its pacemaker, on a few replicas."""

from dataclasses import replace
from typing import Any

import pytest
from worlds import StoryWorld

from raclette.engine.contract import Draft
from raclette.engine.effects import Fetch
from raclette.engine.events import Received
from raclette.engine.message import Message
from raclette.lab.mutants import find_mutant
from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.hotstuff.messages import Again, Decision, Proposal, Standpoint, Timeout, Vote
from raclette.protocols.kit import Quorum
from raclette.protocols.kit.finalisation import extra_data
from raclette.protocols.records import BODY
from raclette.sim.harness.replica import Replica

DELTA_MS = 50
BLOCK, CHILD = bytes(31) + b"\x01", bytes(31) + b"\x02"


def world_of(replicas: int = 4, **options: Any) -> StoryWorld:
    """View v is led by replica v mod n; the first is 1."""
    return StoryWorld("hotstuff", replicas, **options)


def test_a_block_is_final_five_hops_after_it_was_proposed() -> None:
    """Two phases, each a hop to the leader and one back, and the proof's way to all."""
    world = world_of(seed=2)
    world.delay = (10, 10)
    world.run_for(50)
    world.submit(b"pay bob")
    world.run_for(49)
    assert not world.included_everywhere([b"pay bob"])
    world.run_for(1)
    assert world.included_everywhere([b"pay bob"])


def test_a_dead_leader_costs_its_view_and_no_block() -> None:
    world = world_of(seed=3)
    world.crash(2)
    world.submit(b"pay bob")
    world.run_for(20 * DELTA_MS)
    assert world.included_everywhere([b"pay bob"])
    assert any(isinstance(message, Timeout) for message in world[0].sent)


def test_a_lock_that_one_replica_alone_knows_is_not_lost() -> None:
    """Section 4: after a view that failed the leader waits for one Delta, and hears of the highest certificate."""
    world = world_of(seed=4)
    # The votes of view 1 reach only the leader of view 2, whose certificate reaches no other replica.
    world.drops = lambda sender, receiver, message: (
        (isinstance(message, Vote) and receiver.place != 2) or (sender.place == 2 and not isinstance(message, Vote))
    )
    world.submit(b"first")
    world.run_for(DELTA_MS)
    locked = world[2].engine.high
    assert locked.word.round == 1
    assert not any(world[place].engine.certificates for place in (0, 1, 3))
    world.heal()
    world.submit(b"second")
    world.run_for(40 * DELTA_MS)
    assert world.included_everywhere([b"first", b"second"])
    assert world[0].chain.canonical(1).hash == locked.word.block_hash


@pytest.mark.parametrize(("below", "is_final"), [(3, True), (1, False)])
def test_hotstuff_commit_proof_needs_child_justified_by_the_same_certificate(below: int, is_final: bool) -> None:
    """A certified block can be proposed again and extended by its older certificate; voters for that child are not
    locked on the newer one. In between, another branch may have been certified and may continue."""
    world = world_of()
    engine = world[0].engine
    header = world.genesis
    child = replace(header, parent_hash=header.hash, number=1)
    proof = Decision(Quorum(Vote(3, header.hash, 1), ()), Quorum(Vote(4, child.hash, below), ()), child)
    if is_final:
        assert engine.proves(proof) == header.hash
    else:
        with pytest.raises(InvalidCertificate, match="certificate-views"):
            engine.proves(proof)


def test_hotstuff_out_of_turn_proposal_does_not_block_the_leader() -> None:
    world = world_of(seed=5, liars=[3])
    liar, genesis = world[3].engine, world.genesis
    block = world[3].chain.build(genesis, Draft(genesis.timestamp, extra_data=extra_data(world.ids[3], 1)))
    lie = liar.codec.sign(Proposal(1, block.header, None, block=block), liar.signer)
    for place in range(3):
        world[place].handle(Received(world.now, world.ids[3], lie))
    world.submit(b"pay bob")
    world.run_for(2 * DELTA_MS)
    assert world.included_everywhere([b"pay bob"])


@pytest.mark.parametrize("replicas", [2, 4])
def test_hotstuff_counts_own_timeouts_after_all_replicas_restart(replicas: int) -> None:
    """Each has sent TIMEOUT and will not send it again; with f replicas down, each needs its own for a quorum."""
    world = world_of(replicas, seed=6)
    world.withhold("vote", "timeout")
    dead = [3] if replicas == 4 else []
    for place in dead:
        world.crash(place)
    world.submit(b"pay bob")
    world.run_for(6 * DELTA_MS)
    alive = [place for place in range(replicas) if place not in dead]
    assert all(world[place].engine.said(Timeout) for place in alive)
    for place in alive:
        world[place].crash(len(world[place].disk.journal))
    for place in alive:
        world.restart(place)
    world.heal()
    world.submit(b"pay bob")
    world.run_for(100 * DELTA_MS)
    assert world.included_everywhere([b"pay bob"])


@pytest.mark.slow
def test_a_latecomer_and_an_observer_have_every_block() -> None:
    world = world_of(seed=7, observers=1)
    world.crash(0)
    for number in range(5):
        world.submit(b"request %d" % number)
        world.run_for(20 * DELTA_MS)
    world.restart(0)
    world.run_for(40 * DELTA_MS)
    assert world.included_everywhere(world.submitted)
    assert not [message for message in world[4].sent if message.claims()]


@pytest.mark.slow
def test_hotstuff_lagging_replica_fetches_only_the_newest_block() -> None:
    """Ancestors come with it. Regression: each known certificate cost two requests at every event."""
    world = world_of(seed=3)
    world.crash(0)
    for number in range(3):
        world.submit(b"unheard %d" % number)
        world.run_for(20 * DELTA_MS)
    world.restart(0)
    world.trace = []
    world.drops = lambda sender, receiver, message: message.kind == "sync"
    for number in range(30):
        world.submit(b"request %d" % number)
        world.run_for(DELTA_MS)
    asked = [effect for place, _, effects in world.trace for effect in effects if isinstance(effect, Fetch)]
    assert len(world[0].engine.certificates) > 10
    assert len(asked) < 4 * len(world[0].engine.certificates)
    world.heal()
    world.run_for(40 * DELTA_MS)
    assert world.included_everywhere(world.submitted)


def test_hotstuff_replica_that_did_not_time_out_sends_its_lock_to_next_leader() -> None:
    """The leader of view 3 sends its certificate only to replica 1 just before the others time out, completes their
    timeout quorum and goes silent. View 4 then needs the vote of replica 1."""
    world = world_of(seed=3, liars=[3], repeat_ms=10_000)
    world.delay = (5, 5)
    world.submit(b"first")
    world.run_for(2 * DELTA_MS)
    world.drops = lambda sender, receiver, message: (
        (sender.place == 3 and message.kind != "proposal") or (receiver.place, message.kind) == (0, "vote")
    )
    world.submit(b"second")
    world.run_for(3 * DELTA_MS)
    liar = world[3].engine
    world[1].handle(Received(world.now, world.ids[3], Standpoint(liar.high, None)))
    assert world.run_until(lambda: all(world[place].engine.said(Timeout) for place in (0, 2)), ms=2 * DELTA_MS)
    for place in range(3):
        world[place].handle(Received(world.now, world.ids[3], liar.codec.sign(Timeout(3), liar.signer)))
    world.crash(3)
    world.heal()
    world.run_for(3 * DELTA_MS)
    last = world[0].engine.high.word
    assert (last.below, last.round) == (3, 4)


@pytest.mark.parametrize(("replicas", "absent", "hop_ms"), [(4, 0, 400), (4, 1, 210), (4, 1, 1_500)])
def test_hotstuff_keeps_increased_delta_until_blocks_are_final(replicas: int, absent: int, hop_ms: int) -> None:
    """Blocks need two views in a row that last long enough. Constant hops of 4 to 30 Delta, and above its cap."""
    world = world_of(replicas, seed=1, repeat_ms=1_000)
    world.delay = (hop_ms, hop_ms)
    for place in range(1, absent + 1):
        world.crash(place)
    for number in range(2):
        world.submit(b"payment %d" % number)
        assert world.run_until(lambda: world.included_everywhere(world.submitted), ms=100 * hop_ms)


@pytest.mark.slow
def test_hotstuff_stalls_if_delta_resets_at_first_certificate() -> None:
    """The planted bug H7, which the hunt finds with constant delays (tactic `steady`)."""
    with find_mutant("hotstuff", "H7").plant():
        world = world_of(seed=1)
        world.delay = (210, 210)
        world.crash(3)
        world.submit(b"pay bob")
        assert not world.run_until(lambda: world[0].height > 0, ms=100 * 210)
        assert world[0].engine.certificates


@pytest.mark.slow
def test_absent_leaders_do_not_make_delta_longer() -> None:
    """Five of sixteen in a row are away: each costs four Delta, not twice as much as the one before."""
    world = world_of(16, seed=1)
    for place in range(1, 6):
        world.crash(place)
    world.submit(b"pay bob")
    assert world.run_until(lambda: world.included_everywhere([b"pay bob"]), ms=2 * 5 * 4 * DELTA_MS)
    assert world[0].engine.delta_ms == DELTA_MS


def test_a_fetched_block_is_recorded_before_it_is_voted_for_again() -> None:
    """Replica 3 hears no proposal: it fetches each block, and votes when the leader proposes it once more."""
    world = world_of(seed=1)
    world.drops = lambda sender, receiver, message: isinstance(message, Proposal) and receiver.place == 3
    world.submit(b"pay bob")
    unrecorded = []
    send = world.say

    def say(sender: Any, effect: Any) -> None:
        if sender.place == 3 and isinstance(effect.message, Vote):
            unrecorded.append(BODY + effect.message.block_hash not in sender.disk.records)
        send(sender, effect)

    world.say = say
    world.run_for(20 * DELTA_MS)
    assert unrecorded
    assert not any(unrecorded)


def certificate_of(world: StoryWorld, vote: Vote, voters: tuple[int, ...]) -> Quorum[Vote]:
    engines = [world[place].engine for place in voters]
    return Quorum(vote, tuple(engine.codec.sign(vote, engine.signer).claim for engine in engines))


def test_hotstuff_finalises_although_each_certificate_is_completed_late() -> None:
    """The liar adds its vote to any two, and shows that certificate to one replica when the next leader proposes."""
    world = world_of(liars=[1], repeat_ms=20)
    world.delay = (2, 2)
    voters: dict[Vote, set[int]] = {}
    shown: set[int] = set()

    def drops(sender: Replica, receiver: Replica, message: Message) -> bool:
        if sender.place == 1:
            return not isinstance(message, Proposal) or receiver.place == 2
        if isinstance(message, Vote) and receiver.place == 1:
            voters.setdefault(Vote(message.round, message.block_hash, message.below), {1}).add(sender.place)
        if isinstance(message, Proposal | Again) and message.round not in shown:
            for vote, places in voters.items():
                if vote.round == message.round - 1 and len(places) == 3:
                    shown.add(message.round)
                    told = Standpoint(certificate_of(world, vote, tuple(sorted(places))), None)
                    world.at(0, world.arrival(world[1], world[3 if sender.place == 0 else 0], told))
        return False

    world.drops = drops
    world.submit(b"pay bob")
    assert world.run_until(lambda: world.included_everywhere([b"pay bob"]), ms=8 * DELTA_MS)
    assert shown
    assert [replica.engine.turns_lost for replica in world.replicas] == [1, 1, 1]


def world_with_late_vote() -> StoryWorld:
    """Liars 1 and 2 lead. Replica 0 alone sees the certificate of view 1, and votes on it after its TIMEOUT of 2."""
    world = world_of(7, liars=[1, 2], repeat_ms=10_000)
    world.delay = (5, 5)
    world.drops = lambda sender, receiver, message: (
        sender.place in (1, 2) and (sender.place, message.kind) != (1, "proposal")
    )
    world.submit(b"pay bob")
    assert world.run_until(lambda: (own := world[0].engine.said(Timeout)) and own.round == 2, ms=10 * DELTA_MS)
    late = next(message for message in world[2].sent if isinstance(message, Again))
    for place in (1, 2):
        world.crash(place)
    world[0].handle(Received(world.now, world.ids[2], late))
    assert (world[0].engine.said(Vote).round, world[0].engine.lock) == (2, 1)
    return world


def test_hotstuff_replica_reports_lock_that_a_late_vote_has_raised() -> None:
    world = world_with_late_vote()
    assert world.run_until(lambda: world.included_everywhere([b"pay bob"]), ms=3 * DELTA_MS)


def test_hotstuff_late_vote_locks_replica_across_restart() -> None:
    """The next leader does not hear of the lock. Replica 0 refuses its proposal and shows the certificate (HS-24)."""
    world = world_with_late_vote()
    world.drops = lambda sender, receiver, message: sender.place == 0
    world.crash(0)
    world.restart(0)
    assert world.run_until(lambda: world[3].engine.said(Proposal), ms=2 * DELTA_MS)
    world.heal()
    world.run_for(DELTA_MS)
    assert [world[place].engine.said(Vote).round for place in (0, 4)] == [2, 3]
    assert all(replica.engine.excuses(3) for replica in world.replicas)
    assert world.run_until(lambda: world.included_everywhere([b"pay bob"]), ms=6 * DELTA_MS)


def test_hotstuff_leader_relays_certificate_if_next_proposal_reaches_only_itself() -> None:
    world = world_of(liars=[2], repeat_ms=10_000)
    world.drops = lambda sender, receiver, message: sender.place == 2 and receiver.place != 1
    world.submit(b"pay bob")
    world.run_for(2 * DELTA_MS)
    assert [replica.engine.round for replica in world.replicas] == [2, 2, 2]


def test_hotstuff_replica_asks_idle_peers_when_its_view_times_out() -> None:
    """Replica 0 misses the last announcement, and would retransmit only much later."""
    world = world_of(repeat_ms=10_000)
    # Peers answer once in half of `repeat_ms`, and have done so at the start.
    world.run_for(6_000)
    world.drops = lambda sender, receiver, message: (receiver.place, message.kind) == (0, "settled")
    world.submit(b"pay bob")
    world.run_for(2 * DELTA_MS)
    assert [replica.height for replica in world.replicas] == [0, 1, 1, 1]
    world.heal()
    assert world.run_until(lambda: world[0].height == 1, ms=4 * DELTA_MS)
