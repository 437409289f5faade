"""Probabilities that an attacker wins too many committee seats or reorganises a chain.

The values are too small to sample, so they are computed, as exact fractions where possible. No block's validity may
depend on a result that is a float. The attacker holds a share of the stake (seats drawn independently) or of the hash
power (seats go to the miners of consecutive blocks, and it withholds blocks).

A *seat* is one vote in a committee. `share` is always the attacker's fraction, from 0 to 1. `ratio` is its hash rate
divided by the honest one. Each `by_…` function returns the probability that one attack succeeds: `by_lot` and
`by_blocks` for winning `wanted` seats, `by_reorganisation` and `by_private_branch` for replacing published blocks.
"""

from collections.abc import Callable
from fractions import Fraction
from itertools import accumulate
from math import comb, exp


def by_lot(share: Fraction, seats: int, wanted: int) -> Fraction:
    """Return the probability of winning at least `wanted` of `seats` independent draws (binomial)."""
    attacker, total = share.numerator, share.denominator
    ways = sum(comb(seats, k) * attacker**k * (total - attacker) ** (seats - k) for k in range(wanted, seats + 1))
    return Fraction(ways, total**seats)


def by_blocks(share: Fraction, blocks: int, wanted: int) -> Fraction:
    """Return the probability that a selfish miner gets at least `wanted` of `blocks` consecutive blocks.

    The miner withholds its blocks and publishes one to displace each honest block, which is the optimal strategy. Model
    a random walk: up for an honest block, down for the attacker's. The attacker starts with `stock` withheld blocks.
    An honest block survives whenever the walk reaches a new maximum above `stock`. So the attacker fails if the walk
    gets `blocks - wanted + 1` above `stock` within `blocks` honest blocks.

    The withheld blocks form an M/M/1 queue, which the attacker's blocks join and honest blocks serve. The result is
    averaged over that queue's stationary distribution. With a `stock` of `wanted` or more, the attacker cannot fail.
    """
    attacker, total = share.numerator, share.denominator
    honest = total - attacker
    if attacker >= honest:
        return Fraction(1)
    ratio, failure = Fraction(attacker, honest), Fraction(0)
    for stock in range(wanted):
        level = blocks - wanted + 1 + stock
        # The probability that the walk first reaches `level` with its `up`-th honest block, summed over `up`. It is
        # scaled by total ** (2 * blocks - level), so that every term is an integer.
        reached = 0
        for up in range(level, blocks + 1):
            down = up - level
            # Ballot theorem: of the paths that end at `level`, the fraction level / (up + down) were not there before.
            paths = level * comb(up + down, up) // (up + down)
            reached += paths * honest**up * attacker**down * total ** (2 * (blocks - up))
        # The probability that the attacker starts with `stock` withheld blocks. The queue has length k with probability
        # (1 - ratio) * ratio**k, and `stock` is max(0, k - 1).
        stock_chance = 1 - ratio**2 if stock == 0 else (1 - ratio) * ratio ** (stock + 1)
        failure += stock_chance * Fraction(reached, total ** (2 * blocks - level))
    return 1 - failure


def by_reorganisation(share: Fraction, blocks: int) -> Fraction:
    """Return the probability that a withholding miner replaces a given run of `blocks` honest blocks.

    The attacker may lead at the first block, mines during the other `blocks` - 1, and may catch up later. With `ratio`
    as its hash rate divided by the honest one, it starts at least k blocks ahead with probability ratio**k, and later
    makes up k blocks with the same probability. A tie counts as a win, since a node may see the attacker's branch
    first.
    """
    ratio = share / (1 - share)
    if ratio >= 1:
        return Fraction(1)
    failure = Fraction(0)
    for ahead in range(blocks):
        # The initial lead and the later catching up total `ahead` blocks, which can be split in ahead + 1 ways.
        ahead_chance = (1 - ratio) ** 2 * (ahead + 1) * ratio**ahead
        # The attack fails if these and the blocks mined meanwhile (negative binomial) are fewer than `blocks`.
        meanwhile = sum(_count_orderings(mined, blocks - 1) * share**mined for mined in range(blocks - ahead))
        failure += ahead_chance * (1 - share) ** (blocks - 1) * meanwhile
    return 1 - failure


def by_private_branch(
    share: float, work: Callable[[int], float], *, own: int = 0, replaced: int = 0, unheard: float = 0.0
) -> float:
    """Return the probability that a withheld branch of at least `own` blocks replaces at least `replaced` honest ones.

    This is the race of `by_reorganisation`, won by total work, with two additions:

    - The attacker's block i (from 0) has `work(i)` times the work of an honest one, and takes that much longer to find,
      since the attacker's timestamps set its difficulty.
    - For the first `unheard` mean block intervals, the honest miners are partitioned. Their blocks of that time count
      for both branches, and so reduce both `own` and `replaced`.

    Starting positions too long to enumerate count as wins, which errs in the attacker's favour.
    """
    if share >= 1 / 2 or max(own, replaced) <= 0:
        return 1.0
    ratio = share / (1 - share)
    cutoff = max(own, replaced)
    # The race is computed block by block up to this length, trading time for precision. `_race` estimates the rest.
    works = [work(number) for number in range(3 * cutoff + 30)]
    mined = poisson(share * unheard, cutoff)  # mined[j]: the chance of j attacker blocks during the partition
    # lead[k] is the probability that the attacker starts with k blocks: a geometric lead plus those that it mined
    # during the partition.
    lead = [(1 - ratio) * sum(mined[j] * ratio ** (ahead - j) for j in range(ahead + 1)) for ahead in range(cutoff)]
    # A start with `cutoff` or more blocks, of either side, counts as a win. `lead_beyond` is that probability for the
    # attacker: the geometric tail of `lead`, plus the chance of mining so many blocks during the partition alone.
    lead_beyond = ratio * (lead[-1] / (1 - ratio)) + poisson_tail(share * unheard, cutoff)
    # One race for each number of honest blocks from the partition, which both branches share.
    races = [
        chance * (lead_beyond + _race(share, works, lead, own - shared, replaced - shared))
        for shared, chance in enumerate(poisson((1 - share) * unheard, cutoff))
    ]
    return min(1.0, sum(races) + poisson_tail((1 - share) * unheard, cutoff))


def _race(share: float, works: list[float], lead: list[float], own: int, replaced: int) -> float:
    """Return the probability of a win, if the attacker has k blocks at the first honest one with chance `lead[k]`.

    The attacker wins once its branch has `own` blocks, and as much work as both the honest branch and `replaced` honest
    blocks. `works` has the work of each of its blocks, in units of an honest block.
    """
    # These lists are indexed by the length of the attacker's branch: its work, the probability that the attacker finds
    # the next block, and the probability that the race is still open at that length.
    total_work = [0.0, *accumulate(works)]
    finds_next = [share / (share + (1 - share) * work) for work in works]
    chances = lead + [0.0] * (len(works) - len(lead))
    won = 0.0
    for honest_length in range(1, len(works)):
        # Before the next honest block, the attacker may find several: `arriving` is the probability carried over from
        # the previous length. A branch that outgrows the lists counts as a win.
        arriving = 0.0
        for length, waiting in enumerate(chances):
            at_length = arriving + waiting
            if length >= own and total_work[length] >= max(honest_length, replaced):
                won += at_length
                at_length = 0.0
            arriving = at_length * finds_next[length]
            chances[length] = at_length * (1 - finds_next[length])
        won += arriving
    # The honest branch now has len(works) blocks. Estimate the open races as a gambler's ruin with blocks of work 1.
    for chance, branch_work in zip(chances, total_work, strict=False):
        deficit = max(0.0, len(works) - branch_work)
        won += chance * (share / (1 - share)) ** deficit
    return won


def poisson(mean: float, count: int) -> list[float]:
    """Return the probabilities of 0 to `count` - 1 blocks where `mean` are expected."""
    # `mean` must be below about 700, or exp(-mean) underflows.
    return list(accumulate(range(1, count), lambda chance, mined: chance * mean / mined, initial=exp(-mean)))[:count]


def poisson_tail(mean: float, count: int) -> float:
    """Return the probability of at least `count` blocks where `mean` are expected."""
    # A small tail is summed directly, up to a point beyond which it is negligible: 1 - sum would round it away.
    return 1 - sum(poisson(mean, count)) if mean >= count else sum(poisson(mean, 3 * count + 30)[count:])


def _count_orderings(mined: int, honest: int) -> int:
    """Count the orderings of `mined` attacker blocks and `honest` honest blocks that end with an honest one."""
    if honest == 0:
        return 1 if mined == 0 else 0  # no time passes, so the attacker mines nothing
    return comb(mined + honest - 1, mined)


__all__ = ["by_blocks", "by_lot", "by_private_branch", "by_reorganisation", "poisson", "poisson_tail"]
