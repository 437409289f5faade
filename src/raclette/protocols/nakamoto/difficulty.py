"""Difficulty adjustment rules for proof of work: `fixed`, `asert`, `ema`, `rising` and `rising-ema`.

To keep blocks one *interval* apart while miners come and go, the *difficulty* (expected hashes per block) must follow
the hash rate. Its inverse is the *target*, the largest valid hash. The only evidence is timestamps, which miners can
falsify. Each rule uses only integers and the block's ancestors, so every node computes the same value.

`asert` and `ema` halve the difficulty for each *half-life* of delay, and double it for each half-life gained. With an
interval of 10 and a half-life of 100, a block that took 20 multiplies it by 2**(-10 / 100).

- `asert` measures the delay against a fixed schedule that starts at an *anchor* block, so false timestamps do not
  accumulate. But after a pause, or with an old genesis, the chain makes up for all missing blocks at the minimum
  difficulty. This is Bitcoin Cash's aserti3-2d (Mark Lundeberg, "Static difficulty adjustments, with absolutely
  scheduled exponentially rising targets", 2020; CHIP of 15 November 2020), except that the anchor is genesis: a recent
  anchor would let its miner pick the time.
- `ema`, the rule of new chains, adjusts the parent's difficulty by the parent's own delay. That delay is capped, so
  pauses are forgotten ("relative" ASERT; J. Eliosoff's exponential moving average; attacks: zawy12's
  "difficulty-algorithms", issues 13, 30 and 49). Rules over a window of blocks (Bitcoin, LWMA) would trust its ends or
  read dozens of headers, and Ethereum's Homestead rule would let a future timestamp make its own block much cheaper.
- `rising` and `rising-ema` are `asert` and `ema` with a minimum that grows with the height.

Times are in seconds. A `Lookup` returns the header with a given hash, or None. NAK-n are rules of spec/nakamoto.md.
"""

from functools import lru_cache
from typing import Protocol

from raclette.chain.header import Header
from raclette.engine.contract import Lookup
from raclette.primitives.errors import InvalidHeader
from raclette.protocols.nakamoto.medians import MEDIAN_SPAN, median_time_past
from raclette.protocols.nakamoto.parameters import Parameters
from raclette.protocols.nakamoto.seal import DIFFICULTY_MAX, difficulty_of, target_of

# `asert` calculates in fixed point with 16 binary places.
RADIX_BITS = 16
RADIX = 1 << RADIX_BITS
# aserti3-2d's coefficients of x, x**2 and x**3 in a cubic that approximates 2**x - 1 for 0 <= x < 1 (error below
# 0.013 %). Both x and the result are in that fixed point, and the result is further scaled by 2**CUBIC_BITS.
CUBIC_1 = 195_766_423_245_049
CUBIC_2 = 971_821_376
CUBIC_3 = 5_127
CUBIC_BITS = 48
# Bounds shifts, so that an absurd timestamp cannot create a huge integer. Targets and difficulties have at most 256
# bits, so a longer shift would be clamped to the same result.
SHIFT_MAX = 512
# `ema` calculates with 64 binary places.
PLACES = 64
ONE = 1 << PLACES
# The natural logarithm of 2 with 128 binary places.
LN_2 = 0xB17217F7D1CF79ABC9E3B39803F2F6AF
# The fractional part of the golden ratio, times `ONE`. Its multiples modulo 1 are spread evenly, so `ema` uses them as
# rounding offsets: a difficulty of 20.3 becomes 21 at three heights in ten. Plain rounding would lose such small steps.
GOLDEN = 0x9E3779B97F4A7C15
# `ema` caps how much of a delay counts, so that a pause in mining hardly lowers the difficulty. The cap is the greater
# of `PAUSE_INTERVALS` block intervals and the half-life divided by `PAUSE_PART`.
PAUSE_INTERVALS = 5
PAUSE_PART = 4
# Intervals between a block and the median of the last 11 timestamps, on average.
MEDIAN_LAG = MEDIAN_SPAN // 2


def aserti3_2d(anchor_target: int, behind: int, half_life: int, limit: int) -> int:
    """Return the target, between 1 and `limit`, for a chain that is `behind` seconds behind schedule.

    That is about `anchor_target` * 2**(behind / half_life). `behind` is negative if the chain is ahead.
    """
    # Round towards zero, as the published C++ algorithm does. Python's `//` would round down.
    exponent = abs(behind) * RADIX // half_life * (1 if behind >= 0 else -1)
    shift, fraction = exponent >> RADIX_BITS, exponent & (RADIX - 1)
    if shift > SHIFT_MAX:
        return limit
    # Multiply by 2**exponent: the cubic, rounded to nearest, covers the fractional part, and a shift the whole part.
    cubic = CUBIC_1 * fraction + CUBIC_2 * fraction**2 + CUBIC_3 * fraction**3 + (1 << (CUBIC_BITS - 1))
    target = anchor_target * (RADIX + (cubic >> CUBIC_BITS))
    shift -= RADIX_BITS  # also removes the fixed-point scale
    target = target << shift if shift >= 0 else target >> -shift
    return min(max(target, 1), limit)


def cube_root(value: int) -> int:
    """Return the largest r with r**3 <= value (integer Newton method). Raises ValueError if negative."""
    if value < 0:
        raise ValueError(f"cube_root needs a number of at least 0, not {value}")
    if value == 0:
        return 0
    root = 1 << -(-value.bit_length() // 3)  # 2**ceil(bits / 3), which is above the root
    while True:
        better = (2 * root + value // (root * root)) // 3
        if better >= root:
            return root
        root = better


def power_of_two(fraction: int) -> int:
    """Return floor(2**(fraction / ONE) * ONE) for 0 <= fraction < ONE, by the e**x series with 128 binary places."""
    exponent = fraction * LN_2 >> PLACES  # 2**f = e**(f * ln 2); from here on, ONE * ONE stands for 1
    total = term = ONE * ONE
    count = 0
    while term:
        count += 1
        term = term * exponent // (ONE * ONE * count)
        total += term
    return total >> PLACES


def scaled(value: int, numerator: int, denominator: int, rounding_offset: int) -> int:
    """Return `value` * 2**(numerator / denominator) + `rounding_offset` / ONE, rounded down."""
    shift, fraction = divmod((numerator * ONE) // denominator, ONE)
    product = value * power_of_two(fraction)
    product = product << min(shift, SHIFT_MAX) if shift >= 0 else product >> -max(shift, -SHIFT_MAX)
    return (product + rounding_offset) >> PLACES


def no_ancestors(block_hash: bytes) -> Header | None:
    """Return None; the lookup for rules that need only the parent."""
    return None


class DifficultyRule(Protocol):
    """Difficulty of the block after `parent`."""

    def after(self, parent: Header, lookup: Lookup) -> int:
        """Return the expected hashes, 1..2**255. Raises InvalidHeader if `lookup` lacks a needed ancestor."""


class Fixed:
    """NAK-12: always the initial difficulty."""

    __slots__ = ("_difficulty",)

    def __init__(self, parameters: Parameters) -> None:
        self._difficulty = parameters.initial_difficulty

    def after(self, parent: Header, lookup: Lookup = no_ancestors) -> int:
        return self._difficulty


class Asert:
    """NAK-13: aserti3-2d anchored at genesis."""

    __slots__ = ("_anchor_target", "_anchor_time", "_easiest_target", "_half_life", "_interval")

    def __init__(self, parameters: Parameters, genesis: Header) -> None:
        self._anchor_target = target_of(parameters.initial_difficulty)
        self._easiest_target = target_of(parameters.least_difficulty)
        self._interval = parameters.block_interval_s
        self._half_life = parameters.half_life_s
        # The algorithm counts from the anchor's parent. Genesis has none, so one is imagined an interval earlier.
        self._anchor_time = genesis.timestamp - self._interval

    def after(self, parent: Header, lookup: Lookup = no_ancestors) -> int:
        behind = parent.timestamp - self._anchor_time - self._interval * (parent.number + 1)
        target = aserti3_2d(self._anchor_target, behind, self._half_life, self._easiest_target)
        return min(difficulty_of(target), DIFFICULTY_MAX)


class Rising:
    """NAK-14: the difficulty of the rule `base_rule`, but at least a floor that rises with the height.

    The floor asks for `_digits` leading zero hex digits, plus `_bits` * floor(cbrt(height)) further zero bits.
    """

    __slots__ = ("_base_rule", "_bits", "_digits")

    def __init__(self, parameters: Parameters, base_rule: DifficultyRule) -> None:
        self._base_rule = base_rule
        self._digits = parameters.rise_start_digits
        self._bits = parameters.rise_bits_per_step

    def floor(self, number: int) -> int:
        """Return the minimum difficulty of block `number`."""
        bits = 4 * self._digits + self._bits * cube_root(number)
        return min(1 << bits, DIFFICULTY_MAX) if bits < 256 else DIFFICULTY_MAX

    def after(self, parent: Header, lookup: Lookup = no_ancestors) -> int:
        return max(self.floor(parent.number + 1), self._base_rule.after(parent, lookup))


class Ema:
    """NAK-50 to NAK-52: the parent's difficulty, raised if it was mined too fast and lowered if too slowly."""

    __slots__ = ("_half_life", "_initial", "_interval", "_minimum", "_pause_cap")

    def __init__(self, parameters: Parameters) -> None:
        self._initial = parameters.initial_difficulty
        self._minimum = parameters.least_difficulty
        self._interval = parameters.block_interval_s
        self._half_life = parameters.half_life_s
        self._pause_cap = max(self._half_life // PAUSE_PART, PAUSE_INTERVALS * self._interval)

    def after(self, parent: Header, lookup: Lookup) -> int:
        if parent.number < 2:  # NAK-50: genesis was not mined, so block 1 has no known solve time
            return self._initial
        grandparent = lookup(parent.parent_hash)
        if grandparent is None:
            raise InvalidHeader("ancestor-unknown", f"block {parent.number - 1} is missing below {parent.number}")
        seconds_ahead = self._interval - self._solve_time(parent, grandparent, lookup)
        rounding_offset = parent.number * GOLDEN % ONE  # NAK-52
        difficulty = scaled(parent.difficulty, seconds_ahead, self._half_life, rounding_offset)
        return min(max(difficulty, self._minimum), DIFFICULTY_MAX)

    def _solve_time(self, parent: Header, grandparent: Header, lookup: Lookup) -> int:
        """Return the seconds by which `parent` advanced chain time (NAK-51); negative after a false timestamp.

        Write a timestamp as median + lead, with the median of the 11 timestamps up to that block, which a minority of
        miners cannot control. Unless a cap applies, the result is just `parent.timestamp - grandparent.timestamp`.
        A pause shows first in the lead and some blocks later in the median's step, so both are capped. A lead that
        counts for one block is subtracted for the next, which takes back the effect of a lone false timestamp.
        """
        median, median_before = median_time_past(parent, lookup), median_time_past(grandparent, lookup)
        lead_max = MEDIAN_LAG * self._interval + self._pause_cap  # the normal lead, plus the longest pause that counts
        lead = min(parent.timestamp - median, lead_max)
        lead_before = min(grandparent.timestamp - median_before, lead_max)
        return min(median - median_before, self._interval + self._pause_cap) + lead - lead_before


@lru_cache(maxsize=64)
def make_rule(parameters: Parameters, genesis: Header) -> DifficultyRule:
    """Return the rule that the parameters name. Rules are stateless and shared."""
    if parameters.difficulty_rule == "ema":
        return Ema(parameters)
    if parameters.difficulty_rule == "fixed":
        return Fixed(parameters)
    if parameters.difficulty_rule == "asert":
        return Asert(parameters, genesis)
    if parameters.difficulty_rule == "rising-ema":
        return Rising(parameters, Ema(parameters))
    return Rising(parameters, Asert(parameters, genesis))  # "rising"
