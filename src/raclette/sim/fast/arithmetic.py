"""Random delays and mining times for the compiled simulator, in 64-bit integer arithmetic.

The results equal those of `primitives.randomness` and `sim.fixed_point` (the *reference*) bit for bit. Those use
Python's unbounded integers. Here a product of three numbers takes three 64-bit words, and a wide dividend needs long
division. Compiled code never mixes signed and unsigned numbers, hence the casts. A helper without `@compiled` is
compiled with its callers.

Fixed-point numbers have `FRACTION` (48) binary places. Throughout, `u` is a uniform 64-bit draw and `table` the result
of `tables()`. A *search* is a miner's search for a nonce, whose duration is drawn.
"""

from typing import Any

import numpy as np
import numpy.typing as npt

from raclette.compiler.arrays.compiled import Number, compiled
from raclette.sim import fixed_point
from raclette.sim.models import QUANTILE_BITS
from raclette.sim.relay_network import DELAY_MAX_NS, GOLDEN, NEVER, STREAM_SEAL

U64 = np.uint64
Words = npt.NDArray[Any]

_GOLDEN, _STREAM_SEAL = U64(GOLDEN), U64(STREAM_SEAL + 1)  # `draw64` adds 1 to both stream and counter
_MIX1, _MIX2 = U64(0xBF58476D1CE4E5B9), U64(0x94D049BB133111EB)
_U0, _U1, _U27, _U30, _U31, _U32, _U64 = (U64(n) for n in (0, 1, 27, 30, 31, 32, 64))
_NEVER = U64(NEVER)
_LOW_32_BITS = U64(0xFFFFFFFF)
_ALL_64_BITS = U64(0xFFFFFFFFFFFFFFFF)
_DRAW_TO_FIXED_SHIFT = U64(64 - fixed_point.FRACTION_BITS)
# Units of 2**-48 by which a logarithm may come out too small: `sim.fixed_point` is exact to about 16; the rest is
# headroom.
ROUNDING_MAX = 64
# Shifts a draw to the index of its quantile. Quantile 0 is the distribution's tail, which needs `exact_delay`.
TAIL_SHIFT = U64(64 - QUANTILE_BITS)
FRACTION = fixed_point.FRACTION_BITS
_ONE = fixed_point.ONE
_LN2 = fixed_point.LN2
_TABLE_BITS = fixed_point.TABLE_BITS
# The top `_TABLE_BITS` of a fraction select a table entry; a short series covers the remaining bits.
_STEP_BITS = FRACTION - _TABLE_BITS
_STEP_MASK = (1 << _STEP_BITS) - 1
# A *law* is a Pareto distribution of delays, as a row of this many numbers: its scale (ns), and its shape as a
# fraction. With a numerator of 0, the delay always equals the scale.
LAW = 3
LAW_SCALE, LAW_NUMERATOR, LAW_DENOMINATOR = range(LAW)
# Rows of `tables()`.
LOGARITHMS, POWERS = range(2)


def tables() -> Words:
    """Return the reference's tables of log2 and 2**x, with 2,048 entries each."""
    return np.array([fixed_point.log_table(), fixed_point.power_table()], dtype=np.int64)


@compiled
def mix(value: Number) -> Number:
    """Apply splitmix64's finaliser."""
    value = (value ^ (value >> _U30)) * _MIX1
    value = (value ^ (value >> _U27)) * _MIX2
    return value ^ (value >> _U31)


@compiled
def draw(key: Number, counter: Number) -> Number:
    """Return the random number of `key` for `counter`."""
    return mix(key + counter * _GOLDEN)


def _wide_product(a: Number, b: Number) -> tuple[Number, Number]:
    """Return the high and low word of a product."""
    a1, a0, b1, b0 = a >> _U32, a & _LOW_32_BITS, b >> _U32, b & _LOW_32_BITS
    low, cross1, cross2 = a0 * b0, a1 * b0, a0 * b1
    carry = ((low >> _U32) + (cross1 & _LOW_32_BITS) + (cross2 & _LOW_32_BITS)) >> _U32
    return a1 * b1 + (cross1 >> _U32) + (cross2 >> _U32) + carry, a * b


@compiled
def product3(a: Number, b: Number, c: Number, shift: Number) -> Number:
    """Return a * b * c >> shift for 0 <= shift < 128, capped at NEVER (2**62)."""
    # The product's words are w2, w1 and w0, from high to low.
    high, low = _wide_product(U64(a), U64(b))
    h1, w0 = _wide_product(low, U64(c))
    h2, l2 = _wide_product(high, U64(c))
    w1 = h1 + l2
    w2 = h2 + (_U1 if w1 < l2 else _U0)
    if shift >= 64:
        w0, w1, w2 = w1, w2, _U0
        shift -= 64
    if shift > 0:
        w0 = (w0 >> U64(shift)) | (w1 << U64(64 - shift))
        w1 >>= U64(shift)
    return NEVER if w2 or w1 or w0 > _NEVER else np.int64(w0)


def _fixed_quotient(a: Number, b: Number) -> Number:
    """Return (a << 48) // b by long division, for a < 2**37 and b < 2**49."""
    # Shift in three steps (26 + 11 + 11 bits), so that no intermediate value exceeds 63 bits.
    a <<= 26
    quotient = a // b
    for _ in range(2):
        a = (a % b) << 11
        quotient = (quotient << 11) + a // b
    return quotient


@compiled
def surprisal(u: Number, table: Words) -> Number:
    """Return -log2((u + 1) / 2**64) in fixed point, as `fixed_point.surprisal` does."""
    value = u + _U1
    if value == _U0:  # wrapped around from 2**64
        return 0
    top_bit = 63
    while not value >> U64(top_bit):
        top_bit -= 1
    if top_bit <= FRACTION:
        mantissa = np.int64(value << U64(FRACTION - top_bit))
    else:
        mantissa = np.int64(value >> U64(top_bit - FRACTION))
    index = (mantissa - _ONE) >> _STEP_BITS
    base = _ONE + (index << _STEP_BITS)
    # mantissa = base * (1 + r). The table has log2(base), and ln(1 + r) is about r - r**2 / 2 + r**3 / 3.
    r = _fixed_quotient(mantissa - base, base)
    r2 = product3(r, r, 1, FRACTION)
    ln = r - (r2 >> 1) + (r2 * r >> FRACTION) // 3
    return (64 << FRACTION) - ((top_bit << FRACTION) + table[LOGARITHMS, index] + _fixed_quotient(ln, _LN2))


@compiled
def exact_delay(law: Words, u: Number, table: Words) -> Number:
    """Return the delay (ns) of `law` for the draw `u`, as `relay_network.Delay.exact` does."""
    if law[LAW_NUMERATOR] == 0:
        return law[LAW_SCALE]
    exponent = surprisal(u, table) * law[LAW_DENOMINATOR] // law[LAW_NUMERATOR]
    whole = exponent >> FRACTION
    if whole >= 27:  # the scale is at least 1 ms, so the delay would exceed a day
        return DELAY_MAX_NS
    # The delay is scale * 2**exponent, where 2**fraction is a table entry times the Taylor series of e**rest.
    fraction = exponent & (_ONE - 1)
    rest = product3(fraction & _STEP_MASK, _LN2, 1, FRACTION)
    square = product3(rest, rest, 1, FRACTION)
    series = _ONE + rest + (square >> 1) + (square * rest >> FRACTION) // 6
    return min(
        product3(law[LAW_SCALE], table[POWERS, fraction >> _STEP_BITS], series, 2 * FRACTION - whole), DELAY_MAX_NS
    )


def search_uniform(seed: Number, node: Number, number: Number) -> Number:
    """Return the uniform draw for a node's `number`-th search (1, 2, ...), as `sim.relay.Draws` makes it."""
    return draw(mix(seed + (_STREAM_SEAL + U64(node)) * _GOLDEN), U64(number + 1))


@compiled
def unit_exponential(u: Number, table: Words) -> Number:
    """Return an exponential draw of mean 1 in fixed point, as `sim.relay.unit_exponential` does."""
    return product3(surprisal(u, table), _LN2, 1, FRACTION)


@compiled
def unit_exponential_least(u: Number) -> Number:
    """Return a division-free lower bound of `unit_exponential`: -ln(v) >= 1 - v, with v = (u + 1) / 2**64."""
    return max(np.int64((_ALL_64_BITS - u) >> _DRAW_TO_FIXED_SHIFT) - ROUNDING_MAX, 0)


@compiled
def draw_ahead(out: Words, seed: Number, first: Number, last: Number, drawn: Number, table: Words) -> None:
    """Fill `out[first:last]` with each node's next exponential draws, given that it has used `drawn` so far."""
    for node in range(first, last):
        for column in range(out.shape[1]):
            out[node, column] = unit_exponential(search_uniform(seed, node, drawn + column + 1), table)
