"""Tests of ballot voting version 2: stake weights, two phases, the hardest candidate and offline members."""

from typing import Any

import pytest
from ballot_world import PENNILESS, OneVoter, accusations, voter_id
from payment_latency import measure

from raclette.chain.block import Block
from raclette.chain.validator_registry import Member
from raclette.engine.effects import Publish, Seal
from raclette.exams.engine.suite import check_engine
from raclette.lab.hunt.engines.latency import Conditions
from raclette.lab.mutants import find_mutant
from raclette.protocols.ballot import make_engine
from raclette.protocols.ballot.admission import OUTDONE_MAX
from raclette.protocols.ballot.certificate import encode_certificate, make_certificate
from raclette.protocols.ballot.mining import MINE
from raclette.protocols.ballot.parameters import Parameters
from raclette.protocols.ballot.vote_store import ROUNDS_KEPT
from raclette.protocols.ballot.voter import ROUND, WINDOW
from raclette.protocols.ballot.weights import SHARES, register_of


def new_chain(voters: int, **changes: Any) -> OneVoter:
    return OneVoter(voters, **{"quorum": "2/3", "voting_version": 2, **changes})


def candidates(world: OneVoter, count: int) -> list[Block]:
    """Deliver candidates of equal difficulty, the preferred one last, so that each is admitted."""
    blocks = sorted(
        (world.block(world.chain.genesis, miner, 500) for miner in range(1, count + 1)), key=lambda b: b.hash
    )
    world.wait(1_000)
    for block in reversed(blocks):
        world.candidate(block)
    return list(reversed(blocks))


def votes_of(world: OneVoter) -> list[tuple[int, bytes]]:
    return [(vote.round, vote.block_hash) for vote in world.own_votes]


@pytest.mark.slow
@pytest.mark.parametrize("quorum", ["1/3", "2/3"])
def test_engine_of_version_2_passes_the_exam(quorum: str, monkeypatch: pytest.MonkeyPatch) -> None:
    # So many messages end with a height, not between its two phases: what sync proves beyond them would differ.
    monkeypatch.setattr("raclette.exams.engine.orders.MESSAGES", 240)
    quick = {"initial_difficulty": 4, "window_ms": 300, "claim_bound_ms": 100, "round_ms": 200, "voting_version": 2}
    check_engine(
        make_engine,
        {"quorum": quorum, **quick},
        roll=lambda ids: tuple(Member(node, node[:20], 100 + place) for place, node in enumerate(ids)),
    )


# --- weights ----------------------------------------------------------------------------------------------------------


def test_equal_stake_weighs_the_same_and_dust_has_no_vote() -> None:
    stakes = [10**20] * 3 + [10**6, 0]
    register = register_of([Member(bytes((n,)) * 32, bytes((n,)) * 20, s) for n, s in enumerate(stakes)], by_stake=True)
    assert list(register.weights.values()) == [SHARES // 3] * 3
    assert len(register.unweighted) == 2


def test_names_without_money_that_never_vote_do_not_halt_the_chain() -> None:
    """Voters 5 to 7 are three of eight, more than a third, and own next to nothing."""
    world = new_chain(8, stakes=dict.fromkeys(range(5), 10**9))
    (block,) = candidates(world, 1)
    world.say(1, 2, 3, 4, block=block)
    world.say(1, 2, 3, 4, block=block, round_number=1)
    assert world.chain.finalized.hash == block.hash


# --- two phases -------------------------------------------------------------------------------------------------------


def test_voter_confirms_an_agreed_candidate_at_once_and_only_confirmations_elect() -> None:
    world = new_chain(6)
    (block,) = candidates(world, 1)
    world.say(1, 2, 3, block=block)
    assert not world.own_votes, "half is not more than five ninths"
    world.say(4, block=block)
    assert votes_of(world) == [(1, block.hash)]
    world.say(5, block=block)
    assert world.head == world.chain.genesis.hash
    world.say(1, 2, 3, 4, block=block, round_number=1)
    assert world.chain.finalized.hash == block.hash


def test_certificate_of_a_round_that_chooses_is_refused() -> None:
    world = new_chain(4)
    (block,) = candidates(world, 1)
    votes = [world.vote(voter_id(number), block) for number in (1, 2, 3)]
    shown = encode_certificate(make_certificate(3 * SHARES // 4, 0, votes))
    effects = world.hear(world.engine.core.codec.make_elected(1, block.hash, shown))
    assert [reason for _, reason in accusations(effects)] == ["certificate-round"]


def split(world: OneVoter, first: tuple[int, ...], second: tuple[int, ...]) -> tuple[Block, Block]:
    """Our voter chooses the second candidate, which is the preferred one."""
    one, other = candidates(world, 2)
    world.wait(4_000)
    world.fire(WINDOW)
    assert votes_of(world) == [(0, other.hash)]
    world.say(*first, block=one)
    world.say(*second, block=other)
    return one, other


def blank(world: OneVoter, *voters: int, round_number: int = 1) -> None:
    """Deliver blank votes (confirming no candidate) from these voters."""
    codec = world.engine.core.codec
    for number in voters:
        vote = codec.make_vote(1, round_number, world.chain.genesis.hash, voter_id(number), bytes(64))
        assert not accusations(world.hear(vote))


def test_split_vote_with_members_offline_is_decided_in_the_next_rounds() -> None:
    """Four against three of ten, three are offline for good: in version 1 two candidates may have been elected."""
    world = new_chain(10)
    one, _ = split(world, (1, 2, 3, 4), (5, 6))
    world.fire(ROUND)
    assert votes_of(world) == [(1, world.chain.genesis.hash)]
    blank(world, 1, 2, 3, 4, 5, 6)
    world.fire(ROUND)
    assert votes_of(world) == [(2, one.hash)]
    world.say(1, 2, 3, 4, 5, 6, block=one, round_number=2)
    world.say(1, 2, 3, 4, 5, 6, block=one, round_number=3)
    assert world.chain.finalized.hash == one.hash


def test_voter_chooses_what_an_honest_voter_may_have_confirmed() -> None:
    """More than a ninth has confirmed the candidate that fewer chose here: it may be elected elsewhere."""
    world = new_chain(10)
    _, other = split(world, (1, 2, 3, 4), (5, 6))
    world.fire(ROUND)
    world.say(5, 6, block=other, round_number=1)
    blank(world, 1, 2, 3, 4)
    world.fire(ROUND)
    assert votes_of(world) == [(2, other.hash)]


def test_voter_that_comes_late_skips_rounds_that_are_over() -> None:
    world = new_chain(7)
    (block,) = candidates(world, 1)
    blank(world, 1, 2, 3, 4, 5, round_number=101)
    world.wait(4_000)
    world.fire(WINDOW)
    world.fire(ROUND)
    assert votes_of(world) == [(102, block.hash)]


def test_more_liars_than_two_phases_tolerate_keep_version_1_in_a_new_genesis() -> None:
    assert Parameters.written_out({"quorum": "2/3", "faults": "1/9"})["voting_version"] == 2
    assert Parameters.written_out({"quorum": "2/3", "faults": "1/3"})["voting_version"] == 1


# --- candidates -------------------------------------------------------------------------------------------------------


def test_cheap_candidates_after_the_known_one_are_not_executed() -> None:
    """BAL-54: beyond the first few. A vote for one of them brings it in."""
    world = new_chain(4)
    world.wait(1_000)
    best = world.block(world.chain.genesis, 1, 500, difficulty=8)
    world.candidate(best)
    cheap = [world.block(world.chain.genesis, 2, 500 + number) for number in range(20)]
    for block in cheap:
        world.candidate(block)
    assert world.refused("too-many-candidates") == 20 + 1 - OUTDONE_MAX
    world.say(1, block=cheap[-1])
    world.candidate(cheap[-1])
    assert world.chain.header(cheap[-1].hash) is not None


def test_hardest_candidate_wins_whatever_time_it_claims() -> None:
    world = new_chain(4)
    early, hard = world.block(world.chain.genesis, 1, 1), world.block(world.chain.genesis, 2, 900, difficulty=2)
    world.wait(1_000)
    world.candidate(early)
    world.candidate(hard)
    world.wait(4_000)
    world.fire(WINDOW)
    assert votes_of(world) == [(0, hard.hash)]
    assert accusations(world.candidate(world.block(world.chain.genesis, 3, 900, difficulty=24))) != []


def test_miner_searches_for_twice_the_work_until_voters_vote() -> None:
    world = new_chain(4)
    targets = [effect.target for effect in world.fire(MINE) if isinstance(effect, Seal)]
    world.wait(1_000)
    effects = world.candidate(world.block(world.chain.genesis, 1, 500, difficulty=4))
    targets += [effect.target for effect in effects if isinstance(effect, Seal)]
    assert [(1 << 256) // (target + 1) for target in targets] == [1, 8]
    world.wait(4_000)
    world.fire(WINDOW)
    assert not world.fire(MINE)


# --- what was lost ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("version", [1, 2])
def test_node_without_a_vote_publishes_the_candidate_again(version: int) -> None:
    """BAL-44. A miner without money told it once; if that was lost, no block followed."""
    world = OneVoter(4, quorum="2/3", voting_version=version)
    world.engine.core.active = False
    (block,) = candidates(world, 1)
    world.wait(4_000)
    world.fire(WINDOW)
    told = [effect.message for effect in world.fire(ROUND) if isinstance(effect, Publish)]
    assert [message.header.hash for message in told] == [block.hash]  # type: ignore[attr-defined]


@pytest.mark.parametrize("version", [1, 2])
def test_voter_does_not_vote_for_a_candidate_that_the_chain_has_forgotten(version: int) -> None:
    """BAL-40. The chain keeps 2,048 side blocks; asking it for the contents of another one raises Misuse."""
    world = OneVoter(4, voting_version=version)
    world.chain.submit(b"\xa0" * 20 + b" pays")
    (block,) = candidates(world, 1)
    known = world.chain.header
    world.chain.header = lambda block_hash: None if block_hash == block.hash else known(block_hash)
    world.wait(4_000)
    world.fire(WINDOW)
    assert not world.own_votes
    world.chain.header = known
    world.candidate(block)
    world.wait(2_000)
    world.fire(WINDOW)
    assert [vote.block_hash for vote in world.own_votes if not vote.round] == [block.hash]


def test_blank_vote_of_an_account_without_stake_is_refused() -> None:
    world = new_chain(4)
    candidates(world, 1)
    vote = world.engine.core.codec.make_vote(1, 1, world.chain.genesis.hash, PENNILESS, bytes(64))
    assert [reason for _, reason in accusations(world.hear(vote))] == ["unweighted-ballot"]


# --- networks ---------------------------------------------------------------------------------------------------------

QUICK = {
    "quorum": "2/3",
    "faults": "1/9",
    "initial_difficulty": 1 << 20,
    "block_interval_s": 1,
    "candidates": 4,
    "window_ms": 500,
    "claim_bound_ms": 200,
    "time_refresh_ms": 200,
    "round_ms": 500,
    "round_cap_ms": 30_000,
    "names": 6,
}


@pytest.mark.slow
@pytest.mark.parametrize("hop_ms", [5, 500, 5_000])
def test_network_with_a_third_offline_executes_payments_whatever_the_delay(hop_ms: int) -> None:
    """Seven of ten equal voters are online, and six names without money that never vote are on the roll."""
    found = measure("ballot", Conditions(10, hop_ms, (0, 3, 7), payments=3, parameters=QUICK))
    assert found.unfinished == 0


def test_planted_bug_i1b_of_ballot_fails_its_unit_test() -> None:
    with find_mutant("ballot", "I1b").plant(), pytest.raises(AssertionError):
        test_voter_chooses_what_an_honest_voter_may_have_confirmed()


def test_vote_below_the_kept_rounds_is_not_published_again() -> None:
    """BAL-21, BAL-52: otherwise engines would pass it to each other without end."""
    world = new_chain(7)
    (block,) = candidates(world, 1)
    rounds = [2 * number for number in range(ROUNDS_KEPT + 1)]
    effects = [effect for number in (*rounds, 0, 1, 0) for effect in world.say(1, block=block, round_number=number)]
    published = [effect.message for effect in effects if isinstance(effect, Publish)]
    assert [vote.round for vote in published if getattr(vote, "voter", None) == voter_id(1)] == rounds
