"""Native optimal ate pairing on BN254 (EIP-197). `precompiles.bn254.pairing` is the Python reference.

Homogeneous coordinates (x = X / Z, y = Y / Z) avoid the reference's inversion in each step.

Source: Costello, Lange, Naehrig, Faster Pairing Computations on Curves with High-Degree Twists (PKC 2010); Aranha et
al., Faster Explicit Formulas for Computing Pairings over Ordinary Curves (EUROCRYPT 2011), section 4.
"""

from __future__ import annotations

from raclette.ledgers.evm.native.bn254_curve import is_point
from raclette.ledgers.evm.native.bn254_field import (
    DOZEN,
    ONE,
    PAIR,
    PRIME,
    ROOT_POWERS,
    add_pairs,
    conjugate,
    conjugate_dozen,
    enter,
    frobenius,
    invert_dozen,
    load_pair,
    multiply_dozens,
    multiply_pairs,
    pair,
    scale,
    set_one,
    square_of_norm_one,
    square_pair,
    store_pair,
    subtract_pairs,
)
from raclette.ledgers.evm.precompiles.bn254 import pairing
from raclette.primitives.kernel import copy, fill, load64, load256, scratch, swap_bytes, u64, u256, u512

_RADIX = 2**256
# Of the twist: y**2 = x**3 + _B.
_B = sum(part * _RADIX % PRIME << 256 * place for place, part in enumerate(pairing.B))
# Half of the number one.
_HALF = (PRIME + 1) // 2 * _RADIX % PRIME
# Signed binary digits, greatest first: 0, 1, and 2 for -1.
_LOOP = tuple(digit % 3 for digit in pairing.LOOP)
_X_DIGITS = tuple(digit % 3 for digit in pairing.X_DIGITS)
_LOOP_LENGTH, _X_LENGTH = len(_LOOP), len(_X_DIGITS)
_PAIR_BYTES = 192


def check_pairing(source: u64, length: u64) -> u64:
    """Return 1 if the product of all pairings is one, 0 if not, and 2 for invalid points."""
    value, factor = scratch(DOZEN), scratch(DOZEN)
    set_one(value)
    if length % _PAIR_BYTES:
        return 2
    for index in range(length // _PAIR_BYTES):
        set_one(factor)
        if not _pair(source + _PAIR_BYTES * index, factor):
            return 2
        multiply_dozens(value, value, factor)
    _raise(value)
    set_one(factor)
    for place in range(DOZEN // 8):
        if load64(value + 8 * place) != load64(factor + 8 * place):
            return 0
    return 1


def _pair(words: u64, factor: u64) -> bool:
    """Compute one pairing without the final exponentiation. Return False for invalid points."""
    x, y = swap_bytes(load256(words)), swap_bytes(load256(words + 32))
    x1, x0 = swap_bytes(load256(words + 64)), swap_bytes(load256(words + 96))
    y1, y0 = swap_bytes(load256(words + 128)), swap_bytes(load256(words + 160))
    if not is_point(x, y):
        return False
    if x0 | x1 | y0 | y1 == 0:
        return True
    if x0 >= PRIME or x1 >= PRIME or y0 >= PRIME or y1 >= PRIME:
        return False
    other_x, other_y = pair(enter(x0), enter(x1)), pair(enter(y0), enter(y1))
    if square_pair(other_y) != add_pairs(multiply_pairs(square_pair(other_x), other_x), _B):
        return False
    if not _loop(factor, enter(x), enter(y), other_x, other_y):
        return False
    if x == 0 and y == 0:
        set_one(factor)
    return True


def _loop(value: u64, x: u256, y: u256, qx: u512, qy: u512) -> bool:
    """Run Miller's loop; return False if Q is not in the pairing's subgroup.

    The loop ends at (6X + 2) * Q + F(Q) - F(F(Q)), where F is the Frobenius map. That equals -F(F(F(Q))) exactly in the
    subgroup. A degenerate step gives Z = 0, which persists and also fails.
    """
    at = scratch(3 * PAIR)
    store_pair(at, qx)
    store_pair(at + PAIR, qy)
    store_pair(at + 2 * PAIR, u512(ONE))
    minus = subtract_pairs(0, qy)
    for index in range(_LOOP_LENGTH):
        multiply_dozens(value, value, value)
        _double(value, at, x, y)
        digit = _LOOP[index]
        if digit:
            _add(value, at, x, y, qx, qy if digit == 1 else minus)
    ax, ay = _raise_point(qx, qy)
    _add(value, at, x, y, ax, ay)
    ax, ay = _raise_point(ax, ay)
    _add(value, at, x, y, ax, subtract_pairs(0, ay))
    ax, ay = _raise_point(ax, ay)
    z = load_pair(at + 2 * PAIR)
    x_fits = load_pair(at) == multiply_pairs(ax, z)
    y_fits = load_pair(at + PAIR) == subtract_pairs(0, multiply_pairs(ay, z))
    return z != 0 and x_fits and y_fits


def _raise_point(x: u512, y: u512) -> tuple[u512, u512]:
    """Apply the Frobenius map to a point of the twist."""
    return multiply_pairs(conjugate(x), ROOT_POWERS[2]), multiply_pairs(conjugate(y), ROOT_POWERS[3])


def _double(value: u64, at: u64, px: u256, py: u256) -> None:
    """Double the point, and multiply `value` by the tangent, taken at (px, py)."""
    x, y, z = load_pair(at), load_pair(at + PAIR), load_pair(at + 2 * PAIR)
    half = scale(multiply_pairs(x, y), _HALF)
    y2, z2, x2 = square_pair(y), square_pair(z), square_pair(x)
    e = multiply_pairs(add_pairs(z2, add_pairs(z2, z2)), _B)
    f = add_pairs(e, add_pairs(e, e))
    g = scale(add_pairs(y2, f), _HALF)
    h = subtract_pairs(square_pair(add_pairs(y, z)), add_pairs(y2, z2))
    e2 = square_pair(e)
    store_pair(at, multiply_pairs(half, subtract_pairs(y2, f)))
    store_pair(at + PAIR, subtract_pairs(square_pair(g), add_pairs(e2, add_pairs(e2, e2))))
    store_pair(at + 2 * PAIR, multiply_pairs(y2, h))
    second = scale(add_pairs(x2, add_pairs(x2, x2)), px)
    _times_line(value, subtract_pairs(0, scale(h, py)), second, subtract_pairs(e, y2))


def _add(value: u64, at: u64, px: u256, py: u256, qx: u512, qy: u512) -> None:
    """Add (qx, qy) to the point, and multiply `value` by the line through both, taken at (px, py)."""
    x, y, z = load_pair(at), load_pair(at + PAIR), load_pair(at + 2 * PAIR)
    rise, run = subtract_pairs(y, multiply_pairs(qy, z)), subtract_pairs(x, multiply_pairs(qx, z))
    run2 = square_pair(run)
    run3 = multiply_pairs(run, run2)
    g = multiply_pairs(x, run2)
    h = subtract_pairs(add_pairs(run3, multiply_pairs(z, square_pair(rise))), add_pairs(g, g))
    store_pair(at, multiply_pairs(run, h))
    store_pair(at + PAIR, subtract_pairs(multiply_pairs(rise, subtract_pairs(g, h)), multiply_pairs(run3, y)))
    store_pair(at + 2 * PAIR, multiply_pairs(run3, z))
    rest = subtract_pairs(multiply_pairs(rise, qx), multiply_pairs(run, qy))
    _times_line(value, scale(run, py), subtract_pairs(0, scale(rise, px)), rest)


def _times_line(value: u64, first: u512, second: u512, fourth: u512) -> None:
    """Multiply `value` by first + second * w + fourth * w**3."""
    line = scratch(DOZEN)
    fill(line, 0, DOZEN)
    store_pair(line, first)
    store_pair(line + PAIR, second)
    store_pair(line + 3 * PAIR, fourth)
    multiply_dozens(value, line, value)


def _power_x(to: u64, a: u64) -> None:
    """Raise an element of norm one to the curve's parameter X."""
    value, inverse, found = scratch(DOZEN), scratch(DOZEN), scratch(DOZEN)
    copy(value, a, DOZEN)
    copy(found, a, DOZEN)
    conjugate_dozen(inverse, a)
    for index in range(_X_LENGTH):
        square_of_norm_one(found, found)
        digit = _X_DIGITS[index]
        if digit:
            multiply_dozens(found, found, value if digit == 1 else inverse)
    copy(to, found, DOZEN)


def _raise(value: u64) -> None:
    """Apply the final exponentiation, by a multiple of (prime**12 - 1) / order.

    Source: Fuentes-Castaneda, Knapp, Rodriguez-Henriquez, Faster Hashing to G2 (SAC 2011), section 5.1.
    """
    a, b, other = scratch(DOZEN), scratch(DOZEN), scratch(DOZEN)
    twice, six_squared, result = scratch(DOZEN), scratch(DOZEN), scratch(DOZEN)
    conjugate_dozen(a, value)
    invert_dozen(b, value)
    multiply_dozens(value, a, b)
    frobenius(a, value, 2)
    multiply_dozens(value, a, value)
    _power_x(twice, value)
    square_of_norm_one(twice, twice)
    square_of_norm_one(b, twice)
    multiply_dozens(b, b, twice)  # six
    _power_x(six_squared, b)
    square_of_norm_one(a, six_squared)
    _power_x(a, a)
    multiply_dozens(a, a, six_squared)
    multiply_dozens(a, a, b)
    conjugate_dozen(b, twice)
    multiply_dozens(b, a, b)
    multiply_dozens(result, a, six_squared)
    multiply_dozens(result, result, value)
    frobenius(other, b, 1)
    multiply_dozens(result, result, other)
    frobenius(other, a, 2)
    multiply_dozens(result, result, other)
    conjugate_dozen(other, value)
    multiply_dozens(other, b, other)
    frobenius(other, other, 3)
    multiply_dozens(value, result, other)
