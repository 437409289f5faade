"""Hash rates of any size, and the mean time of a search at such a rate. All arithmetic is exact.

Simulated miners compute no hashes: the duration of a *search* for a nonce is drawn around its mean. *Difficulty* is the
expected number of hashes per block. *Kernels* are the simulator's event loops; compiled ones have only 64-bit integers.
"""

from collections.abc import Sequence
from fractions import Fraction
from math import lcm

from raclette.sim.relay_network import NEVER

type Rate = int | Fraction
"""Hashes a second."""

# Rates are whole numbers if that changes none of them by more than one part in this many.
ROUNDING_PARTS = 1_000
# A mean search of `NEVER` ns (146 years) or more is stored in units of 2**40 ns (18 minutes).
LONG_SEARCH_BITS = 40


def split_power(difficulty: int, interval_s: int, shares: Sequence[int]) -> list[Rate]:
    """Return each miner's rate, in proportion to `shares`, for one block of `difficulty` every `interval_s`.

    The rates are rounded down to integers if none changes by more than 0.1 %; otherwise all are exact fractions.
    """
    total_shares = max(1, sum(shares))
    rounded: list[Rate] = [difficulty // interval_s * share // total_shares for share in shares]
    if all(
        rate * interval_s * total_shares * ROUNDING_PARTS >= difficulty * share * (ROUNDING_PARTS - 1)
        for rate, share in zip(rounded, shares, strict=True)
    ):
        return rounded
    return [Fraction(difficulty * share, interval_s * total_shares) for share in shares]


def whole_parts(rates: Sequence[Rate]) -> list[int]:
    """Return integers in the proportions of `rates`. Integer rates are returned unchanged."""
    scale = lcm(*{rate.denominator for rate in rates})
    return [rate.numerator * (scale // rate.denominator) for rate in rates]


def packed_search(work: int, rate: Rate) -> int:
    """Return the mean time of a search in 64 bits, for compiled kernels; `work` is the expected hashes times 10**9.

    A value of 0 or more is in ns. A negative value is the negated mean in units of 2**`LONG_SEARCH_BITS` ns; it
    saturates at 10**14 years.
    """
    mean = work * rate.denominator // rate.numerator
    return mean if mean < NEVER else -min(mean >> LONG_SEARCH_BITS, NEVER)


def mean_search(work: int, rate: Rate) -> int:
    """Return the mean time of a search in ns, with the precision of `packed_search`, so that all kernels agree."""
    packed = packed_search(work, rate)
    return packed if packed >= 0 else -packed << LONG_SEARCH_BITS
