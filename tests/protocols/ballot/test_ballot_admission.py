"""Tests of the bounds on what ballot candidates, votes and certificates cost a node (BAL-40, BAL-57, BAL-58)."""

from collections import Counter
from collections.abc import Iterable
from functools import partial
from typing import Any

import pytest
from ballot_world import OneVoter, accusations, voter_id

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Fetch
from raclette.protocols.ballot.admission import OUTDONE_MAX, VOTED_MAX
from raclette.protocols.ballot.certificate import encode_certificate, make_certificate
from raclette.protocols.ballot.vote_store import HEIGHTS_KEPT, ROUNDS_KEPT
from raclette.protocols.ballot.voter import ROUND, WINDOW
from raclette.protocols.ballot.weights import register_of

RICH = dict.fromkeys(range(4), 10**9)


def block_on(world: OneVoter, parent: Header, serial: int = 0, **changes: int) -> Block:
    return world.block(parent, 1, 1 + 10 * parent.number + serial, **changes)


def certificate_of(world: OneVoter, block: Block, voters: Iterable[int]) -> bytes:
    votes = [world.vote(voter_id(number), block) for number in voters]
    weights = register_of(world.chain.roll, by_stake=True).weights
    return encode_certificate(make_certificate(sum(weights[vote.voter] for vote in votes), 0, votes))


def grown(height: int, voters: int = 4, **changes: Any) -> OneVoter:
    """Return a node with this many blocks, each elected by two of four rich voters."""
    world = OneVoter(voters, **{"stakes": RICH, "voting_version": 2, **changes})
    world.wait(10_000)
    for _ in range(height):
        block = block_on(world, world.chain.head)
        world.sync(block, certificate_of(world, block, (1, 2)))
    return world


def at(world: OneVoter, number: int) -> Block:
    block = world.chain.block(world.chain.canonical(number).hash)  # type: ignore[union-attr]
    assert block is not None
    return block


def stored(world: OneVoter, blocks: Iterable[Block]) -> int:
    return sum(world.chain.header(block.hash) is not None for block in blocks)


def count_reads(world: OneVoter) -> Counter[str]:
    """Count from now on how often the engine reads a header or a roll, or executes a block."""
    reads: Counter[str] = Counter()

    def counted(name: str, read: Any, argument: Any) -> Any:
        reads[name] += 1
        return read(argument)

    for name in ("header", "members", "check"):
        setattr(world.chain, name, partial(counted, name, getattr(world.chain, name)))
    return reads


# --- old blocks -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("depth", [1, HEIGHTS_KEPT + 1])
def test_candidate_on_an_ancestor_is_not_executed_after_a_restart(depth: int) -> None:
    world = grown(12)
    world.boot()
    block = block_on(world, at(world, 12 - depth).header, 1)
    assert not accusations([*world.candidate(block), *world.sync(block)])
    assert stored(world, [block]) == 0


def test_old_fork_is_admitted_with_a_certificate_but_not_with_a_vote() -> None:
    world = grown(12)
    rival = block_on(world, at(world, 1).header, 1)
    world.say(3, block=rival)
    world.candidate(rival)
    assert stored(world, [rival]) == 0
    world.sync(rival, certificate_of(world, rival, (0, 3)))
    assert stored(world, [rival]) == 1


def test_uncertified_branch_cannot_follow_the_head() -> None:
    """Each of its blocks is at the head's height, but executing one may replay the branch from its fork."""
    world = grown(1)
    branch = [block_on(world, world.chain.head, 1)]
    for _ in range(2 * HEIGHTS_KEPT):
        world.candidate(branch[-1])
        block = block_on(world, world.chain.head)
        world.sync(block, certificate_of(world, block, (1, 2)))
        branch.append(block_on(world, branch[-1].header))
    assert stored(world, branch) == HEIGHTS_KEPT + 1


def test_messages_about_old_blocks_read_no_old_state(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in ("core", "polls"):
        monkeypatch.setattr(f"raclette.protocols.ballot.{module}.WINDOW", 45)
    world = grown(1)
    lost = block_on(world, world.chain.head, 1)
    world.candidate(lost)
    for _ in range(50):
        block = block_on(world, world.chain.head)
        world.sync(block, certificate_of(world, block, (1, 2)))
    codec, old, recent, above = world.engine.core.codec, at(world, 3), at(world, 10), block_on(world, lost.header)
    reads = count_reads(world)
    world.hear(codec.make_vote(52, 0, old.hash, voter_id(3), bytes(64)))
    world.hear(codec.make_elected(3, old.hash, certificate_of(world, old, (1, 2, 3))))
    world.hear(codec.make_elected(10, recent.hash, certificate_of(world, recent, (1, 2))))
    world.sync(above, certificate_of(world, above, (3,)))
    assert world.refused("vote-height") == 1
    assert (reads["members"], reads["check"]) == (1, 0), "only the head's voters are read"


def test_reorganisation_reads_as_many_headers_on_a_long_chain_as_on_a_short_one() -> None:
    counts = []
    for height in (3, 20):
        world = grown(height)
        rival = block_on(world, at(world, height - 1).header, 1)
        reads = count_reads(world)
        world.sync(rival, certificate_of(world, rival, (0, 1, 3)))
        assert (world.head, world.engine.status()["reorganisations"]) == (rival.hash, 1)
        counts.append(reads["header"])
    assert counts[0] == counts[1]


def test_equivocations_are_forgotten_with_their_votes() -> None:
    world = grown(0, quorum="2/3")
    blocks = [block_on(world, world.chain.head, serial) for serial in range(2)]
    for block in blocks:
        world.candidate(block)
    for round_number in range(0, 40, 2):
        for block in blocks:
            world.say(1, block=block, round_number=round_number)
    world.fire(ROUND)
    assert world.engine.status()["held"]["equivocations"] == ROUNDS_KEPT


# --- candidates that votes bring in -----------------------------------------------------------------------------------


def flooded(voters: int, **changes: Any) -> OneVoter:
    """Return a node that admits no further candidate of the least difficulty on its head without votes."""
    world = grown(0, voters, **changes)
    for serial in range(OUTDONE_MAX):
        world.candidate(block_on(world, world.chain.head, 1_000 + serial, difficulty=2))
    return world


def push(world: OneVoter, count: int, voters: list[int]) -> list[Block]:
    """Deliver candidates on the head, each after the votes of a new round for it."""
    blocks = [block_on(world, world.chain.head, serial) for serial in range(count)]
    for serial, block in enumerate(blocks):
        world.say(*voters, block=block, round_number=2 * serial)
        world.candidate(block)
    return blocks


@pytest.mark.parametrize("names", [1, 10])
def test_votes_admit_candidates_in_proportion_to_stake_however_it_is_split(names: int) -> None:
    liars = list(range(9, 9 + names))
    world = flooded(
        9 + names, quorum="2/3", stakes=dict.fromkeys(range(9), 1_000) | dict.fromkeys(liars, 1_000 // names)
    )
    assert stored(world, push(world, 12, liars)) == VOTED_MAX // 10
    honest = block_on(world, world.chain.head, 100)
    world.say(1, block=honest)
    world.candidate(honest)
    assert stored(world, [honest]) == 1


def test_votes_of_tiny_stakes_or_of_another_height_admit_no_candidate() -> None:
    world = flooded(8, quorum="2/3")
    assert stored(world, push(world, 2, [4, 5, 6, 7])) == 0
    block = block_on(world, world.chain.head, 100)
    world.hear(world.engine.core.codec.make_vote(900, 0, block.hash, voter_id(1), bytes(64)))
    world.candidate(block)
    assert stored(world, [block]) == 0


def test_voter_gets_the_candidate_that_it_must_vote_for_when_its_voters_have_paid_all() -> None:
    world = flooded(4, quorum="2/3")
    world.wait(5_000)
    world.fire(WINDOW)
    blocks = [block_on(world, world.chain.head, serial) for serial in range(VOTED_MAX)]
    for serial, block in enumerate(blocks[:-1]):
        world.say(1 + serial % 3, block=block, round_number=2 * serial)
        world.candidate(block)
    world.say(1, 2, 3, block=blocks[-1], round_number=200)
    world.candidate(blocks[-1])
    assert stored(world, blocks[-1:]) == 0
    assert blocks[-1].hash in [effect.block_hash for effect in world.fire(ROUND) if isinstance(effect, Fetch)]
    world.sync(blocks[-1])
    assert [(vote.round, vote.block_hash) for vote in world.own_votes] == [(201, blocks[-1].hash)]


def test_votes_for_refused_candidates_count_as_turnout() -> None:
    """Each of 90 voters is too light to bring in a candidate; two have voted for one that the node knows."""
    world = flooded(90, stakes={})
    known = block_on(world, world.chain.head, 1_000, difficulty=2)
    world.say(1, 2, block=known)
    others = [block_on(world, world.chain.head, serial) for serial in range(29)]
    for number, block in enumerate(others, 3):
        world.say(number, block=block)
        world.candidate(block)
    assert (stored(world, others), world.head) == (0, known.hash)
