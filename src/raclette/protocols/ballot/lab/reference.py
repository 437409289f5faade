"""Weights and thresholds of `ballot` by spec/ballot.md (BAL-1 to BAL-3, BAL-45), computed without the engine.

The simulation's checkers compare the engine with these values. The *roll* is the chain's validator registry, a *world*
is a simulated network of consensus engines, and a *liar* is a Byzantine replica in it.
"""

from collections.abc import Iterable, Mapping
from fractions import Fraction
from functools import lru_cache

from raclette.chain.validator_registry import Member
from raclette.sim.harness import invariants
from raclette.sim.harness.seats import weigh
from raclette.sim.harness.world import EngineWorld, Replica

# BAL-27, BAL-57: votes and candidate blocks are accepted down to this many heights below the head.
RECENT_HEIGHTS = 8
# BAL-59: the multiples of this number are the rounds with a leader.
LEADER_PERIOD = 8


def rank_weights(roll: Iterable[Member]) -> dict[bytes, Fraction]:
    """Return each voter's weight in voting version 1, which depends only on its rank by stake (BAL-3)."""
    rich_first = sorted(((m.stake, m.account, m.node_id) for m in roll if m.stake > 0), reverse=True)
    # The richest 4.6 % of the voters form the top band, and the others among the richest 31.8 % the middle band.
    top, upper = (len(rich_first) * permille // 1000 for permille in (46, 318))
    return {
        node_id: Fraction("14.8") if rank < top else Fraction("2.5") if rank < upper else Fraction(1)
        for rank, (_, _, node_id) in enumerate(rich_first)
    }


def stake_weights(roll: Iterable[Member]) -> dict[bytes, Fraction]:
    """Return each voter's trillionths of the registered stake, rounded down (BAL-45)."""
    stakes = {member.node_id: member.stake for member in roll if member.stake > 0}
    total_stake = sum(stakes.values())
    return {node_id: Fraction(10**12 * stake // total_stake) for node_id, stake in stakes.items()}


def weighs_by_stake(world: EngineWorld) -> bool:
    """Return whether the chain has voting version 2."""
    return bool(world.parameters.get("voting_version", 1) == 2)


def has_two_phases(world: EngineWorld) -> bool:
    """Return whether voting has two phases: even rounds choose a candidate, and odd ones confirm it (BAL-47)."""
    return weighs_by_stake(world) and 2 * quorum_of(world) >= 1


@lru_cache(maxsize=16)
def _integer_weights(roll: tuple[Member, ...], by_stake: bool) -> Mapping[bytes, int]:
    weights, scale = (stake_weights(roll), 1) if by_stake else (rank_weights(roll), 10)
    return {node_id: int(weight * scale) for node_id, weight in weights.items()}


def voter_weights(replica: Replica, parent: bytes) -> Mapping[bytes, int] | None:
    """Return the weights of those who vote on the children of `parent`; None if that block's state is pruned.

    The weights are integers: trillionths of the stake in voting version 2, and tenths of a band's weight in version 1.
    """
    roll = invariants.members_after(replica.chain, parent)
    return None if roll is None else _integer_weights(roll, weighs_by_stake(replica.world))


def byzantine_share(world: EngineWorld) -> Fraction:
    """Return the Byzantine share of the weight in an engine world, whose roll never changes."""
    weights = _integer_weights(world[0].chain.roll, weighs_by_stake(world))  # `world[0]` is the first replica
    liars = (*(world.ids[number] for number in world.liars), *pseudonyms_of(world[0].chain.roll))
    return Fraction(weigh(weights, liars), sum(weights.values()))


def pseudonym(number: int) -> bytes:
    """Return the node id of an identity without a node, whose key and stake belong to a liar."""
    return bytes((0xD0, number)) * 16  # 32 bytes; the arbitrary tag 0xD0 sets them apart from other ids


def pseudonyms_of(roll: Iterable[Member]) -> list[bytes]:
    """Return the liars' pseudonyms on a roll. A pseudonym's second byte is its number."""
    return [member.node_id for member in roll if member.node_id == pseudonym(member.node_id[1])]


# Cached, because parsing a fraction takes as long as checking a vote.
_fraction = lru_cache(maxsize=16)(Fraction)


def quorum_of(world: EngineWorld) -> Fraction:
    """Return the chain's quorum, as a share of the weight."""
    return _fraction(world.parameters["quorum"])


def faults_of(world: EngineWorld) -> Fraction:
    """Return the share of the weight that may be Byzantine; by default (2 quorum - 1) / 3."""
    configured = world.parameters.get("faults")
    return _fraction(configured) if configured else max(Fraction(0), (2 * quorum_of(world) - 1) / 3)
