"""Tests of ballot voters that join rounds whose justification is lost, or follow a leader (BAL-51, BAL-56, BAL-59)."""

from collections import Counter
from collections.abc import Mapping

import pytest
from ballot_world import OneVoter, voter_id

from raclette.chain.block import Block
from raclette.engine.contract import Draft
from raclette.engine.effects import Fetch
from raclette.engine.events import Received
from raclette.protocols.ballot import records
from raclette.protocols.ballot.lab.attacks import signed_vote
from raclette.protocols.ballot.phases import FOLLOWER_TIMERS, LEADER_TIMERS, LED_EVERY, leader_of
from raclette.protocols.ballot.rules import extra_data
from raclette.protocols.ballot.voter import ROUND, WINDOW
from raclette.protocols.ballot.weights import register_of
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.invariants import Agreement, Innocence
from raclette.sim.harness.world import EPOCH_S, EngineWorld

PARAMETERS = {"quorum": "2/3", "voting_version": 2, "initial_difficulty": 1, "candidates": 1}


def waiting_in_round_0() -> tuple[OneVoter, Block]:
    """Return a voter with a tenth of the weight that has chosen the only candidate."""
    world = OneVoter(10, **PARAMETERS)
    block = world.block(world.chain.genesis, 1, 500)
    world.wait(1_000)
    world.candidate(block)
    world.wait(4_000)
    world.fire(WINDOW)
    return world, block


def votes_at_timer(world: OneVoter) -> list[tuple[int, bytes]]:
    world.fire(ROUND)
    return [(vote.round, vote.block_hash) for vote in world.own_votes]


def test_voter_copies_the_heaviest_vote_of_an_odd_round_in_which_over_a_third_voted() -> None:
    world, block = waiting_in_round_0()
    world.say(1, 2, block=block, round_number=7)
    world.hear(world.engine.core.codec.make_vote(1, 7, world.chain.genesis.hash, voter_id(3), bytes(64)))
    assert votes_at_timer(world) == []
    world.say(4, block=block, round_number=7)
    assert votes_at_timer(world) == [(7, block.hash)]


def test_voter_does_not_copy_a_vote_that_only_liars_may_have_cast() -> None:
    world, _ = waiting_in_round_0()
    for number in range(1, 5):
        other = world.block(world.chain.genesis, number, 600)
        world.candidate(other)
        world.say(number, block=other, round_number=7)
    assert votes_at_timer(world) == []


def test_voter_fills_in_a_skipped_round_once_also_across_a_restart() -> None:
    world, block = waiting_in_round_0()
    world.say(1, 2, 3, 4, 5, 6, block=block, round_number=2)
    assert [vote.round for vote in world.own_votes] == [3]
    world.say(1, 2, 3, 4, block=block, round_number=1)
    assert votes_at_timer(world) == [(1, block.hash)]
    world.boot()
    world.wait(5_000)
    world.fire(WINDOW)
    for number in range(1, 8):
        world.hear(world.engine.core.codec.make_vote(1, 1, world.chain.genesis.hash, voter_id(number), bytes(64)))
    assert votes_at_timer(world) == [(2, block.hash)]
    assert votes_at_timer(world) == []


# Votes on disk by round, for each voter that is online: X and Y are candidates, "-" is blank. All ten voters weigh
# about the same, and the votes of the three others are lost.
STALLED: Mapping[str, list[dict[int, str]]] = {
    "one skipped the even round": [*[{0: "X", 3: "X", 4: "X", 5: "X"}] * 5, {0: "X", 3: "X", 5: "X"}, {}],
    "one is a round ahead": [{0: "X", 1: "-", 2: "Y"}, *[{0: "Y", 1: "-"}] * 3, {0: "X"}, {}, {}],
    "one confirmed without choosing": [{1: "X"}, *[{0: "X"}] * 3, *[{0: "Y"}] * 3],
    "the odd round is split": [*[{98: "X", 99: "X", 100: "X"}] * 2, *[{98: "Y", 99: "-"}] * 2, {0: "Y"}, {}, {}],
    "two rounds were skipped": [{0: "X", 9: "X"}, *[{7: "X", 8: "X"}] * 3, {6: "X", 7: "-"}, {}, {}],
}


def restarted(on_disk: list[dict[int, str]]) -> tuple[EngineWorld, list[Block]]:
    """Return ten voters, of which the first start with these votes on disk, and the candidates X and Y."""
    ids = [voter_id(number) for number in range(10)]
    adapter = find_adapter("ballot")
    parameters = adapter.parameters(PARAMETERS, ids)
    world = EngineWorld(adapter.factory(), parameters, ids, liars=[9], checkers=[Agreement(), Innocence()])
    blocks = {}
    for name, miner in zip("XY", ids, strict=False):
        built = world.new_chain().build(
            world.genesis, Draft(EPOCH_S, miner[:20], 1, extra_data(miner, EPOCH_S * 1000 + 1))
        )
        blocks[name] = Block(world.seal.seal(built.header))
    for replica, said in zip(world.instances, on_disk, strict=False):
        votes = {number: blocks[name].hash if name in blocks else world.genesis.hash for number, name in said.items()}
        if votes:
            replica.disk.records[records.vote_key(1)] = records.encode_votes(1, votes)
        for name in blocks.keys() & said.values():
            replica.disk.records[records.body_key(blocks[name])] = blocks[name].encoded
        replica.start()
    return world, list(blocks.values())


@pytest.mark.parametrize("on_disk", STALLED.values(), ids=STALLED)
def test_stalled_height_elects_after_a_restart_with_a_bare_quorum(on_disk: list[dict[int, str]]) -> None:
    world, _ = restarted(on_disk)
    assert world.run_until(lambda: all(replica.height for replica in world.alive), 600_000)


# --- rounds with a leader ---------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_height_elects_although_a_liar_keeps_the_vote_split() -> None:
    """Just before each timer, the liar shows four voters a choice of X, and four others one of Y."""
    world, blocks = restarted([{0: "X"}, {0: "Y"}] * 4)
    liar = world.signatures.signer(voter_id(9))
    while world.elapsed_ms < 1_800_000 and not all(replica.height for replica in world.alive):
        world.run_until(lambda: all(ROUND in replica.timers or replica.height for replica in world.alive), 60_000)
        world.run_to(min(replica.timers.get(ROUND, world.now + 1) for replica in world.alive) - 1)
        for replica in world.alive:
            if (number := replica.engine.status()["round"]) % 2:
                vote = signed_vote(replica.engine.core.codec, liar, 1, number - 1, blocks[replica.place % 2].hash)
                replica.handle(Received(replica.clock, vote.voter, vote))
        world.run_for(100)
    assert all(replica.height for replica in world.alive)


def before_a_leader(confirming: int, *, is_own: bool = False) -> tuple[OneVoter, Block, bytes, int]:
    """Return a voter, its candidate, the leader of the round that opens, and that round.

    In the round before, so many of ten voters have confirmed the candidate, and the others have voted blank.
    """
    world, block = waiting_in_round_0()
    head, register = world.chain.genesis.hash, register_of(world.chain.roll, by_stake=True)
    leaders = ((leader_of(register, head, number), number) for number in range(1_000))
    leader, number = next((one, number) for one, number in leaders if one and (one == voter_id(0)) == is_own)
    for voter in range(1, 10):
        choice = block.hash if voter <= confirming else head
        world.hear(world.engine.core.codec.make_vote(1, number - 1, choice, voter_id(voter), bytes(64)))
    return world, block, leader, number


@pytest.mark.parametrize(("confirming", "follows"), [(2, True), (3, False)])
def test_voter_follows_the_leader_unless_another_candidate_may_be_elected(confirming: int, follows: bool) -> None:
    world, block, leader, number = before_a_leader(confirming)
    other = world.block(world.chain.genesis, 2, 600)
    world.hear(world.vote(leader, other, round_number=number))
    assert other.hash in [effect.block_hash for effect in world.fire(ROUND) if isinstance(effect, Fetch)]
    world.candidate(other)
    assert votes_at_timer(world) == [(number, other.hash if follows else block.hash)]


@pytest.mark.parametrize(("is_own", "timers"), [(True, LEADER_TIMERS), (False, FOLLOWER_TIMERS)])
def test_voter_chooses_by_itself_as_leader_or_if_the_leader_names_no_candidate(is_own: bool, timers: int) -> None:
    world, block, leader, number = before_a_leader(2, is_own=is_own)
    if not is_own:
        world.hear(world.engine.core.codec.make_vote(1, number, bytes(32), leader, bytes(64)))
    assert votes_at_timer(world) == [(number - 1, world.chain.genesis.hash)]
    assert [votes_at_timer(world) for _ in range(timers - 1)] == [*[[]] * (timers - 2), [(number, block.hash)]]


def test_leaders_are_drawn_by_weight() -> None:
    register = register_of(OneVoter(3, stakes={0: 800}).chain.roll, by_stake=True)
    drawn = Counter(leader_of(register, bytes(32), LED_EVERY * turn) for turn in range(1, 1_001))
    assert [round(drawn[voter_id(number)], -2) for number in range(3)] == [800, 100, 100]
