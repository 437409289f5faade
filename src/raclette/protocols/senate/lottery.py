"""Stake-weighted lottery that selects the stakeholder who builds a block, its *director*; the lowest ticket wins.

A holder's *draw* is the first 32 bytes of its VRF output, read as u in (0, 1]. Tickets compare by -log(u) / stake,
which is exponential with a rate proportional to the stake. The chance to win is thus exactly the stake share, and
splitting stake gains nothing. (With u / stake, a holder of 3 against 1 would win 5 times of 6 instead of 3 of 4.)

The logarithm is computed in integers, so that every processor orders tickets alike (SENATE-15 in spec/senate.md).
"""

from functools import lru_cache
from typing import NamedTuple

# Fractional bits of a *surprisal*, the fixed-point value of -log2(u). Rounding lets a holder with a negligible stake
# win at most once in 2**128 draws.
FRACTION_BITS = 128
DRAW_BYTES = 32
_DRAW_BITS = 8 * DRAW_BYTES
# Fractional bits during the squarings. Each of the 128 steps loses less than one unit in the last place.
_WORK_BITS = 192
# ln 2 in units of 2**-48.
_LN2 = 195103586505167
_LN2_BITS = 48
# Logarithms remembered: a ticket is read again with every message that shows it, and by every node of a simulation.
SURPRISALS_REMEMBERED = 1_024


class Ticket(NamedTuple):
    """`director`'s entry: its surprisal -log2(u) in units of 2**-128, its stake (above 0), and its draw."""

    surprisal: int
    stake: int
    draw: bytes
    director: bytes

    def beats(self, other: Ticket) -> bool:
        """Return whether this ticket is lower, weighted by stake; ties go by draw, then by node id (SENATE-15)."""
        # Compare surprisal / stake by cross-multiplying, which avoids rounding.
        ours, theirs = self.surprisal * other.stake, other.surprisal * self.stake
        return ours < theirs or (ours == theirs and (self.draw, self.director) < (other.draw, other.director))

    def expected_better(self, total: int, scale: int) -> int:
        """Return `scale` times the expected number of lower tickets among holders of `total` stake."""
        # This is scale * -ln(u) * total / stake. `_LN2` converts the logarithm, and the shift removes the fractional
        # bits.
        return scale * total * self.surprisal * _LN2 // self.stake >> (FRACTION_BITS + _LN2_BITS)


def make_ticket(director: bytes, stake: int, output: bytes) -> Ticket:
    """Build a ticket from a 64-byte VRF output."""
    draw = output[:DRAW_BYTES]
    return Ticket(surprisal(int.from_bytes(draw, "big")), stake, draw, director)


@lru_cache(maxsize=SURPRISALS_REMEMBERED)
def surprisal(draw: int) -> int:
    """Return -log2(u) for u = (draw + 1) / 2**256, rounded up, in units of 2**-128; 0 only for the highest draw.

    Method: one bit per squaring (Knuth, The Art of Computer Programming, volume 1, section 1.2.2, exercise 25).
    """
    value = draw + 1
    whole = value.bit_length() - 1
    # Normalise to a mantissa in [1, 2). Squaring doubles its logarithm, so the next bit is 1 if the square reaches 2.
    value = value << _WORK_BITS >> whole
    fraction = 0
    for _ in range(FRACTION_BITS):
        value = value * value >> _WORK_BITS
        fraction <<= 1
        if value >> (_WORK_BITS + 1):
            value >>= 1
            fraction |= 1
    return ((_DRAW_BITS - whole) << FRACTION_BITS) - fraction
