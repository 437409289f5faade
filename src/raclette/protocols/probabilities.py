"""Exact probabilities that an attacker wins too many committee seats or reorganises a chain.

The values are too small to sample, so they are computed as fractions. The attacker holds a share of the stake (seats
drawn independently) or of the hash power (seats go to the miners of consecutive blocks, and it withholds blocks).
"""

from fractions import Fraction
from math import comb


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


def _ways(found: int, honest: int) -> int:
    """Count the orderings of `found` attacker blocks and `honest` honest blocks that end with an honest one."""
    return comb(found + honest - 1, found) if honest else int(not found)


__all__ = ["by_blocks", "by_lot", "by_reorganisation"]
