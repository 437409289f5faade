"""Tests that a voter persists all ancestors of the block it votes for: after all replicas crash, no peer has them."""

from typing import Any

import pytest
from worlds import StoryWorld

from raclette.engine.message import Message

# By protocol: matches the messages without which blocks are certified but never final.
DECIDES = {
    "hotstuff": lambda said: said.kind == "vote" and said.round % 2 == 0,
    "simplex": lambda said: said.kind == "finalize",
}


def everybody_learns_of(blocks: int, world: StoryWorld) -> bool:
    """Run until all replicas, voters or not, have this many blocks; return False on timeout."""
    return world.run_until(lambda: {len(one.chain._blocks) for one in world.replicas} == {blocks + 1}, ms=1_000)


@pytest.mark.parametrize("protocol", DECIDES)
def test_voter_keeps_whole_branch_after_all_replicas_crash(protocol: str) -> None:
    """Three blocks, each certified by a different quorum. The replica outside it fetches the block and votes for the
    next. No restarted replica has voted for all three."""
    world = StoryWorld(protocol, seed=3)
    unheard = {1: 2, 2: 1, 3: 0}

    def lose(sender: Any, receiver: Any, said: Message) -> bool:
        return DECIDES[protocol](said) or (said.kind == "proposal" and unheard[said.header.number] == receiver.place)

    world.drops = lose
    for number in unheard:
        world.submit(b"in block %d" % number)
        assert everybody_learns_of(number, world)
    assert not any(replica.height for replica in world.replicas)
    for place in range(4):
        world[place].crash(len(world[place].disk.journal))
    for place in range(3):
        world.restart(place)
    world.heal()
    assert world.run_until(lambda: all(replica.height >= 3 for replica in world.alive), ms=5_000)
    assert world.included_everywhere(world.submitted)
