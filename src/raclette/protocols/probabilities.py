"""Probabilities that an attacker wins too many committee seats or reorganises a chain.

The values are too small to sample, so they are computed, as exact fractions where possible. No block's validity may
depend on a result that is a float. The attacker holds a share of the stake (seats drawn independently) or of the hash
power (seats go to the miners of consecutive blocks, and it withholds blocks).
"""

from collections.abc import Callable
from fractions import Fraction
from itertools import accumulate
from math import comb, exp


def by_lot(share: Fraction, seats: int, wanted: int) -> Fraction:
    """Return the probability of winning at least `wanted` of `seats` independent draws (binomial)."""
    evil, whole = share.numerator, share.denominator
    ways = sum(comb(seats, k) * evil**k * (whole - evil) ** (seats - k) for k in range(wanted, seats + 1))
    return Fraction(ways, whole**seats)


def by_blocks(share: Fraction, blocks: int, wanted: int) -> Fraction:
    """Return the probability that a selfish miner gets at least `wanted` of `blocks` consecutive blocks.

    The miner withholds its blocks and publishes one to displace each honest block, which is the optimal strategy. Model
    a random walk: up for an honest block, down for the attacker's. With `kept` blocks withheld at the start, an honest
    block survives whenever the walk reaches a new maximum above `kept`. The attacker fails if the walk gets `blocks -
    wanted + 1` above `kept` within `blocks` honest blocks. The ballot theorem counts the first-passage paths; `kept`
    follows the stationary distribution of an M/M/1 queue.
    """
    evil, whole = share.numerator, share.denominator
    good = whole - evil
    if evil >= good:
        return Fraction(1)
    ratio, fails = Fraction(evil, good), Fraction(0)
    for kept in range(wanted):
        level = blocks - wanted + 1 + kept
        reached = sum(
            level * comb(2 * up - level, up) // (2 * up - level)
            * good**up * evil ** (up - level) * whole ** (2 * (blocks - up))
            for up in range(level, blocks + 1)
        )  # fmt: skip
        chance = 1 - ratio**2 if kept == 0 else (1 - ratio) * ratio ** (kept + 1)
        fails += chance * Fraction(reached, whole ** (2 * blocks - level))
    return 1 - fails


def by_reorganisation(share: Fraction, blocks: int) -> Fraction:
    """Return the probability that a withholding miner replaces a given run of `blocks` honest blocks.

    The attacker may lead at the first block, mines during the other `blocks` - 1, and may catch up later. Each step of
    a lead, before or after, has the ratio of the two hash rates as its probability. A tie counts as a win, since a node
    may see the attacker's branch first.
    """
    ratio = share / (1 - share)
    if ratio >= 1:
        return Fraction(1)
    fails = Fraction(0)
    for ahead in range(blocks):
        # Before and after together, in ahead + 1 ways.
        lead = (1 - ratio) ** 2 * (ahead + 1) * ratio**ahead
        meanwhile = sum(_ways(found, blocks - 1) * share**found for found in range(blocks - ahead))
        fails += lead * (1 - share) ** (blocks - 1) * meanwhile
    return 1 - fails


def by_private_branch(
    share: float, work: Callable[[int], float], *, own: int = 0, replaced: int = 0, unheard: float = 0.0
) -> float:
    """Return the probability that a withheld branch wins with at least `own` blocks, over at least `replaced` others.

    This is the race of `by_reorganisation` with two additions. The attacker's block i (from 0) has `work(i)` times the
    work of an honest one, since its timestamps set its difficulty. And for the first `unheard` block intervals the
    honest miners are partitioned, so their blocks count for both branches.
    """
    if share >= 1 / 2:
        return 1.0
    ratio, most = share / (1 - share), max(own, replaced)
    works = [work(number) for number in range(3 * most + 30)]
    mined = poisson(share * unheard, most)
    lead = [(1 - ratio) * sum(mined[j] * ratio ** (ahead - j) for j in range(ahead + 1)) for ahead in range(most)]
    # Beginning with `most` blocks, of either side, counts as a win.
    lead_beyond = ratio * (lead[-1] / (1 - ratio)) + poisson_tail(share * unheard, most)
    races = [
        chance * (lead_beyond + _race(share, works, lead, own - shared, replaced - shared))
        for shared, chance in enumerate(poisson((1 - share) * unheard, most))
    ]
    return min(1.0, sum(races) + poisson_tail((1 - share) * unheard, most))


def _race(share: float, works: list[float], lead: list[float], own: int, replaced: int) -> float:
    """Return the probability of a win, summed over the attacker's `lead` at the first honest block."""
    totals = [0.0, *accumulate(works)]
    finds = [share / (share + (1 - share) * work) for work in works]
    chances, won = lead + [0.0] * (len(works) - len(lead)), 0.0
    for honest in range(1, len(works)):
        arriving = 0.0
        for found, waiting in enumerate(chances):
            here = arriving + waiting
            if found >= own and totals[found] >= max(honest, replaced):
                won, here = won + here, 0.0
            arriving, chances[found] = here * finds[found], here * (1 - finds[found])
        won += arriving
    # From here on the attacker catches up with blocks of the usual work.
    for chance, total in zip(chances, totals, strict=False):
        won += chance * (share / (1 - share)) ** max(0.0, len(works) - total)
    return won


def poisson(mean: float, count: int) -> list[float]:
    """Return the probabilities of 0 to `count` - 1 blocks where `mean` (below 700) are expected."""
    return list(accumulate(range(1, count), lambda chance, found: chance * mean / found, initial=exp(-mean)))


def poisson_tail(mean: float, count: int) -> float:
    """Return the probability of at least `count` blocks where `mean` are expected."""
    return 1 - sum(poisson(mean, count)) if mean >= count else sum(poisson(mean, 3 * count + 30)[count:])


def _ways(found: int, honest: int) -> int:
    """Count the orderings of `found` attacker blocks and `honest` honest blocks that end with an honest one."""
    return comb(found + honest - 1, found) if honest else int(not found)


__all__ = ["by_blocks", "by_lot", "by_private_branch", "by_reorganisation", "poisson", "poisson_tail"]
