"""The Byzantine faults that hybrid consensus tolerates: a bound on the chance that work elects a bad committee.

Proof-of-work miners get the *seats* (votes) of a committee by their latest blocks or, optionally, their *fruits*
(easier proofs of work). `CLAIM` tells the simulator whether a scenario's *liars* (Byzantine nodes) are few enough for
the protocol's guarantees to hold. See spec/hybrid.md.
"""

from collections.abc import Collection, Sequence
from fractions import Fraction
from functools import partial

from raclette.protocols.committee import VALIDATORS_MAX
from raclette.protocols.declaration import FaultTolerance, Values, check_third
from raclette.protocols.hybrid.parameters import Parameters
from raclette.protocols.probabilities import by_blocks, by_lot

# The accepted chance that a third of a committee is Byzantine, under the best mining strategy.
RISK_LIMIT = 1e-3


def _check(
    liars: Collection[int], voters: int, power: Sequence[int], parameters: Values, *, lenient: bool = False
) -> str:
    """Check the first committee, which genesis names, and the chance of a bad one among those that work elects.

    `liars` are node indexes, and `power` is the hash power by index (empty: equal among the `voters` validators).
    Returns why the liars are not tolerated, or an empty string if they are.

    If fruits earn the seats, each is an independent draw, and hoarding fruits raises the attacker's chance of it to at
    most share + share (1 - share) / 10 (see `fruits.elect`). If blocks earn them, withholding raises its mean part to
    share / (1 - share) (Pass and Shi 2017, FruitChains, section 1). Those seats come in streaks, which makes a bad
    committee likelier than independent draws would; `lenient` ignores that.
    """
    # `written_out` adds the values that a new genesis gets by default.
    genesis_values = Parameters.written_out(parameters)
    seats, fruits = genesis_values["committee_size"], genesis_values.get("fruits", 0)
    # The first committee: fewer than a third of the genesis validators may be Byzantine.
    violation = check_third(liars, voters, power, parameters)
    if violation or not liars:
        return violation
    hash_powers = power or (1,) * voters
    share = sum(hash_powers[node] for node in liars if node < len(hash_powers)) / max(1, sum(hash_powers))
    seat_share = share + share * (1 - share) / 10 if fruits else share / max(share, 1 - share)
    # The binomial chance that the attacker wins more than the tolerated f = (seats - 1) // 3 seats.
    chance = by_lot(Fraction(seat_share), seats, (seats - 1) // 3 + 1)
    if chance <= RISK_LIMIT and not (fruits or lenient):
        chance = by_blocks(Fraction(share).limit_denominator(), seats, (seats - 1) // 3 + 1)
    if chance <= RISK_LIMIT:
        return ""
    return (
        f"Byzantine nodes have {100 * share:.4g}% of the hash power, so they may win a third of a committee of {seats} "
        f"seats with probability at least {float(chance):.2g}, above the limit of {RISK_LIMIT:g}; give them less "
        "hash power, or raise committee_size"
    )


LENIENT_CHECK = partial(_check, lenient=True)
CLAIM = FaultTolerance(
    "less than a third of the seats of every committee, and so little hash power that work elects a worse one with "
    f"probability {RISK_LIMIT:g} at most; the specification has the further assumptions (Pass and Shi 2017, Hybrid "
    "Consensus)",
    _check,
)


def fit_committee(nodes: int, chosen: Values) -> Values:
    """Return the smallest `committee_size` that tolerates one Byzantine miner among `nodes` equal ones.

    The search starts at the parameter's default. The result is empty if the user chose a size, or if no size is large
    enough, as with four nodes. Small committees fail too often: one withholding miner of ten wins a third of eight
    seats in 5 % of the elections.
    """
    if "committee_size" not in chosen:
        for size in range(Parameters.model_fields["committee_size"].default, VALIDATORS_MAX + 1):
            # Node 0 is the only Byzantine one, and all nodes have the same hash power.
            if not _check((0,), nodes, [1] * nodes, {**chosen, "committee_size": size}):
                return {"committee_size": size}
    return {}
