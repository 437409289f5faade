"""Who may vote on the children of a block, and how much each vote weighs.

Voting version 2 weighs by stake. Version 1 weighs in bands: a thousand times the stake weighs at most 14.8 times as
much. The shares are those of one, two and more standard deviations (68.2, 27.2, 4.6 percent), as in the first design.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from raclette.chain.validator_registry import Member
from raclette.protocols.ballot.fractions import Fraction

# BAL-3: weights in tenths: 1, 2.5 and 14.8. Shares of the voters in thousandths, from the top.
LOW_WEIGHT, MIDDLE_WEIGHT, TOP_WEIGHT = 10, 25, 148
TOP_PERMILLE = 46
UPPER_PERMILLE = 46 + 272
# BAL-45: parts into which version 2 divides the registered stake. Weights fit in 8 bytes whatever the ledger's unit is.
SHARES = 10**12


@dataclass(frozen=True, slots=True)
class Register:
    """BAL-1: the voters at one block. `weights` (tenths, or shares of the stake if `by_stake`) and `accounts` by node
    id; `unweighted` are on the roll without a vote. `total` is the sum of all weights."""

    weights: Mapping[bytes, int]
    accounts: Mapping[bytes, bytes]
    unweighted: frozenset[bytes]
    total: int
    by_stake: bool = False

    @property
    def size(self) -> int:
        """How many voters are registered."""
        return len(self.weights)

    def has_turnout(self, voters: Iterable[bytes], needed: Fraction) -> bool:
        """BAL-22, BAL-46: return whether more than the quorum has voted: of the voters, or if `by_stake` of the
        stake."""
        if self.by_stake:
            return needed.is_exceeded(sum(self.weights.get(voter, 0) for voter in voters), self.total)
        return needed.is_exceeded(sum(1 for voter in voters if voter in self.weights), self.size)


def register_of(members: Iterable[Member], *, by_stake: bool = False) -> Register:
    """Return the register for the roll at a block."""
    listed = list(members)
    if by_stake:
        return _by_stake(listed)
    # BAL-2: by stake, ties by account. Zero stake does not count.
    ranked = sorted((member for member in listed if member.stake > 0), key=lambda one: (one.stake, one.account))
    weights = {member.node_id: band_weight(place, len(ranked)) for place, member in enumerate(ranked)}
    return Register(
        weights,
        {member.node_id: member.account for member in ranked},
        frozenset(member.node_id for member in listed if member.stake <= 0),
        sum(weights.values()),
    )


def _by_stake(listed: list[Member]) -> Register:
    """BAL-45: equal stake weighs the same, and a holding that is split weighs as much as before."""
    total = sum(member.stake for member in listed if member.stake > 0)
    shares = {member.node_id: member.stake * SHARES // total for member in listed if member.stake > 0}
    weights = {node_id: share for node_id, share in shares.items() if share}
    return Register(
        weights,
        {member.node_id: member.account for member in listed if member.node_id in weights},
        frozenset(member.node_id for member in listed if member.node_id not in weights),
        sum(weights.values()),
        by_stake=True,
    )


def band_weight(place: int, count: int) -> int:
    """BAL-3: tenths for the voter at `place` (0 is the poorest) of `count`. The borders are rounded so that the upper
    bands are the smaller ones: a band whose share is less than one voter is empty."""
    from_top = count - place
    if from_top <= count * TOP_PERMILLE // 1000:
        return TOP_WEIGHT
    return MIDDLE_WEIGHT if from_top <= count * UPPER_PERMILLE // 1000 else LOW_WEIGHT
