"""Voter register of the ballot protocol: the nodes that vote on a block's children, and their weights.

*Stake* is an amount of the ledger's money; *weight* is what a vote counts for. A chain uses one of two conversions:

- Voting version 2 (`by_stake`): weight is proportional to stake.
- Version 1: weight depends only on the rank by stake, so that no voter has over 14.8 times another's. Three bands hold
  the poorest 68.2, the next 27.2 and the richest 4.6 percent. Of ten voters, seven weigh 1 and three weigh 2.5.

A register is derived from the members of the *roll*: the table in the chain's state that maps nodes to the accounts
whose stake they vote with. A *voter* is a member whose weight is above 0. BAL-n are rules of spec/ballot.md.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from raclette.chain.validator_registry import Member
from raclette.protocols.ballot.fractions import Fraction

# BAL-3: the weights of the three bands, in tenths: 1, 2.5 and 14.8.
LOW_WEIGHT, MIDDLE_WEIGHT, TOP_WEIGHT = 10, 25, 148
# Thousandths of the voters, richest first, that are in the top band, and in the top and middle bands together.
TOP_PERMILLE = 46
UPPER_PERMILLE = 46 + 272
# BAL-45: parts into which version 2 divides the registered stake. Weights fit in 8 bytes whatever the ledger's unit is.
SHARES = 10**12


@dataclass(frozen=True, slots=True)
class Register:
    """BAL-1: the voters at one block, with `weights` and `accounts` by node id.

    Both mappings have exactly the voters as keys; `unweighted` has the ids of all other members. Weights are tenths,
    or parts of `SHARES` if `by_stake`. Compare them with their sum, `total`, which rounding may leave below `SHARES`.
    """

    weights: Mapping[bytes, int]
    accounts: Mapping[bytes, bytes]
    unweighted: frozenset[bytes]
    total: int
    by_stake: bool = False

    @property
    def size(self) -> int:
        """Number of registered voters."""
        return len(self.weights)

    def has_turnout(self, voters: Iterable[bytes], quorum: Fraction) -> bool:
        """Return whether `voters` exceed the quorum, by their number (BAL-22) or by stake (BAL-46).

        `voters` must be distinct; unknown ids count for nothing. The test is strict, so an empty register never passes.
        """
        if self.by_stake:
            return quorum.is_exceeded(sum(self.weights.get(voter, 0) for voter in voters), self.total)
        return quorum.is_exceeded(sum(1 for voter in voters if voter in self.weights), self.size)


def register_of(members: Iterable[Member], *, by_stake: bool = False) -> Register:
    """Return the register for the roll at a block."""
    roll = list(members)
    if by_stake:
        return _by_stake(roll)
    # BAL-2: poorest first, ties by account, so equal stakes may fall into different bands. Zero stake does not count.
    ranked = sorted((member for member in roll if member.stake > 0), key=lambda voter: (voter.stake, voter.account))
    weights = {member.node_id: band_weight(rank, len(ranked)) for rank, member in enumerate(ranked)}
    return Register(
        weights,
        {member.node_id: member.account for member in ranked},
        frozenset(member.node_id for member in roll if member.stake <= 0),
        sum(weights.values()),
    )


def _by_stake(roll: list[Member]) -> Register:
    """Build a register with weights proportional to stake, so that splitting a stake gains nothing (BAL-45)."""
    total = sum(member.stake for member in roll if member.stake > 0)
    # If `total` is 0, no member passes the filter and nothing is divided. A share that rounds down to 0 has no vote.
    shares = {member.node_id: member.stake * SHARES // total for member in roll if member.stake > 0}
    weights = {node_id: share for node_id, share in shares.items() if share}
    return Register(
        weights,
        {member.node_id: member.account for member in roll if member.node_id in weights},
        frozenset(member.node_id for member in roll if member.node_id not in weights),
        sum(weights.values()),
        by_stake=True,
    )


def band_weight(rank: int, count: int) -> int:
    """Return the weight in tenths of the voter at `rank` (0: poorest) of `count`; upper bands round down (BAL-3)."""
    from_top = count - rank  # 1 for the richest, so the top band is empty below 22 voters
    if from_top <= count * TOP_PERMILLE // 1000:
        return TOP_WEIGHT
    return MIDDLE_WEIGHT if from_top <= count * UPPER_PERMILLE // 1000 else LOW_WEIGHT
