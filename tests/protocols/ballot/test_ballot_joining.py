"""Tests of ballot voters that join rounds whose justification is lost (BAL-51, BAL-56)."""

from collections.abc import Mapping

import pytest
from ballot_world import OneVoter, voter_id

from raclette.chain.block import Block
from raclette.engine.contract import Draft
from raclette.protocols.ballot import records
from raclette.protocols.ballot.rules import extra_data
from raclette.protocols.ballot.voter import ROUND, WINDOW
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


@pytest.mark.parametrize("on_disk", STALLED.values(), ids=STALLED)
def test_stalled_height_elects_after_a_restart_with_a_bare_quorum(on_disk: list[dict[int, str]]) -> None:
    ids = [voter_id(number) for number in range(10)]
    adapter = find_adapter("ballot")
    parameters = adapter.parameters(PARAMETERS, ids)
    world = EngineWorld(adapter.factory(), parameters, ids, checkers=[Agreement(), Innocence()])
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
    assert world.run_until(lambda: all(replica.height for replica in world.alive), 600_000)
