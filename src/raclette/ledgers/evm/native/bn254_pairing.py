"""Optimal ate pairing on BN254 for the EVM's precompile (EIP-197).

Contracts verify zero-knowledge proofs by asking whether e(P1, Q1) * ... * e(Pn, Qn) = 1. The pairing e maps a point P
of the curve and a point Q of its *twist*, a related curve over Fp2, into the field Fp12. It has two stages:

1. Miller's loop multiplies Q by 6X + 2 with double-and-add, where X is the integer that defines BN254. Each step draws
   a line through the points that it adds, and multiplies an accumulator, `value`, by that line's equation at P.
2. The final exponentiation removes the factors that depend on how the lines were scaled.

These functions are compiled to machine code (`raclette.primitives.kernel`); `precompiles.bn254.pairing` is the Python
reference. `scratch(n)` returns the address of n bytes on the stack; `copy` and `fill` are C's memmove and memset.

- A u256 is a number n modulo PRIME, held as n * _RADIX (Montgomery form) once it has passed `to_montgomery`.
- A u512 is an element a + b*i of Fp2, with b in the upper half. `scale` multiplies it by a u256.
- An element of Fp12 is six Fp2 coefficients of 1, w ... w**5, where w**6 = 9 + i. It is passed by address (u64).
  Operations store into their first argument, which may also be an operand.
- `point` is the address of the running multiple of Q. It holds (x, y, z) for (x / z, y / z), which avoids divisions.
- The Frobenius map F raises to the power PRIME; `frobenius(to, a, n)` applies it n times.

Source: Costello, Lange, Naehrig, Faster Pairing Computations on Curves with High-Degree Twists (PKC 2010); Aranha et
al., Faster Explicit Formulas for Computing Pairings over Ordinary Curves (EUROCRYPT 2011), section 4.
"""

from __future__ import annotations

from raclette.ledgers.evm.native.bn254_curve import is_valid_point
from raclette.ledgers.evm.native.bn254_field import (
    FP2_BYTES,
    FP12_BYTES,
    ONE,
    PRIME,
    ROOT_POWERS,
    add_fp2,
    conjugate,
    conjugate_fp12,
    fp2,
    frobenius,
    invert_fp12,
    load_fp2,
    multiply_fp2,
    multiply_fp12,
    scale,
    set_one,
    square_fp2,
    square_of_norm_one,
    store_fp2,
    subtract_fp2,
    to_montgomery,
)
from raclette.ledgers.evm.precompiles.bn254 import pairing
from raclette.primitives.kernel import copy, fill, load64, load256, scratch, swap_bytes, u64, u256, u512

_RADIX = 2**256
# The constant of the twist's equation y**2 = x**3 + _B: the reference's (real, imaginary) pair as a u512.
_B = sum(part * _RADIX % PRIME << 256 * position for position, part in enumerate(pairing.B))
# 1 / 2 in the field.
_HALF = (PRIME + 1) // 2 * _RADIX % PRIME
# Signed binary digits of 6X + 2 and of X, highest first and without the leading 1. The digit -1 is stored as 2.
_LOOP_DIGITS = tuple(digit % 3 for digit in pairing.LOOP_DIGITS)
_X_DIGITS = tuple(digit % 3 for digit in pairing.X_DIGITS)
_LOOP_LENGTH, _X_LENGTH = len(_LOOP_DIGITS), len(_X_DIGITS)
_PAIR_BYTES = 192  # six big-endian words: P's x and y, then Q's x and y, each with its imaginary part first


def check_pairing(source: u64, length: u64) -> u64:
    """Return 1 if the pairings of the pairs at `source` multiply to one, 0 if not, and 2 for a bad length or point."""
    product, factor = scratch(FP12_BYTES), scratch(FP12_BYTES)  # buffers on the stack
    set_one(product)
    if length % _PAIR_BYTES:
        return 2
    for index in range(length // _PAIR_BYTES):
        set_one(factor)
        if not _evaluate_pair(source + _PAIR_BYTES * index, factor):
            return 2
        multiply_fp12(product, product, factor)
    _final_exponentiation(product)  # one final exponentiation serves all pairs
    # Compare the product with one, eight bytes at a time.
    set_one(factor)
    for word in range(FP12_BYTES // 8):
        if load64(product + 8 * word) != load64(factor + 8 * word):
            return 0
    return 1


def _evaluate_pair(source: u64, factor: u64) -> bool:
    """Store in `factor` the pairing of the pair at `source`, without the final exponentiation.

    `factor` must be one on entry, and is one on return if P or Q is infinity (zeros). Return False for invalid points.
    """
    x, y = swap_bytes(load256(source)), swap_bytes(load256(source + 32))
    x1, x0 = swap_bytes(load256(source + 64)), swap_bytes(load256(source + 96))
    y1, y0 = swap_bytes(load256(source + 128)), swap_bytes(load256(source + 160))
    if not is_valid_point(x, y):  # P must be on the curve, or infinity
        return False
    if x0 | x1 | y0 | y1 == 0:  # Q, which is (x0 + x1*i, y0 + y1*i), is infinity
        return True
    if x0 >= PRIME or x1 >= PRIME or y0 >= PRIME or y1 >= PRIME:
        return False
    qx, qy = fp2(to_montgomery(x0), to_montgomery(x1)), fp2(to_montgomery(y0), to_montgomery(y1))
    if square_fp2(qy) != add_fp2(multiply_fp2(square_fp2(qx), qx), _B):  # Q is not on the twist
        return False
    if not _miller_loop(factor, to_montgomery(x), to_montgomery(y), qx, qy):
        return False
    if x == 0 and y == 0:  # tested only now, because the loop also validates Q
        set_one(factor)
    return True


def _miller_loop(value: u64, px: u256, py: u256, qx: u512, qy: u512) -> bool:
    """Run Miller's loop, accumulating its result in `value`; return False if Q is not in the pairing's subgroup.

    The loop ends at (6X + 2) * Q + F(Q) - F(F(Q)), where F is the Frobenius map. That equals -F(F(F(Q))) if and only if
    Q is in the subgroup. Adding equal or opposite points gives z = 0, which persists and also fails the check.
    """
    point = scratch(3 * FP2_BYTES)  # (x, y, z) of the running multiple of Q
    store_fp2(point, qx)
    store_fp2(point + FP2_BYTES, qy)
    store_fp2(point + 2 * FP2_BYTES, u512(ONE))
    minus_qy = subtract_fp2(0, qy)
    for index in range(_LOOP_LENGTH):
        multiply_fp12(value, value, value)
        _doubling_step(value, point, px, py)
        digit = _LOOP_DIGITS[index]
        if digit:
            _addition_step(value, point, px, py, qx, qy if digit == 1 else minus_qy)
    # (ax, ay) is in turn F(Q), which is added, F(F(Q)), which is subtracted, and F(F(F(Q))) for the subgroup check.
    ax, ay = _frobenius_point(qx, qy)
    _addition_step(value, point, px, py, ax, ay)
    ax, ay = _frobenius_point(ax, ay)
    _addition_step(value, point, px, py, ax, subtract_fp2(0, ay))
    ax, ay = _frobenius_point(ax, ay)
    z = load_fp2(point + 2 * FP2_BYTES)
    x_matches = load_fp2(point) == multiply_fp2(ax, z)
    y_matches = load_fp2(point + FP2_BYTES) == subtract_fp2(0, multiply_fp2(ay, z))
    return z != 0 and x_matches and y_matches


def _frobenius_point(x: u512, y: u512) -> tuple[u512, u512]:
    """Apply the Frobenius map to a point of the twist."""
    # The map multiplies w**k by ROOT_POWERS[k], and the twist's (x, y) stands for (x * w**2, y * w**3).
    return multiply_fp2(conjugate(x), ROOT_POWERS[2]), multiply_fp2(conjugate(y), ROOT_POWERS[3])


def _doubling_step(value: u64, point: u64, px: u256, py: u256) -> None:
    """Double the point, and multiply `value` by the tangent, taken at (px, py)."""
    x, y, z = load_fp2(point), load_fp2(point + FP2_BYTES), load_fp2(point + 2 * FP2_BYTES)
    # With e = 3 * _B * z**2, f = 3e, g = (y**2 + f) / 2 and h = 2yz, the doubled point is (xy / 2 * (y**2 - f), g**2 -
    # 3 * e**2, y**2 * h).
    half_xy = scale(multiply_fp2(x, y), _HALF)
    y2, z2, x2 = square_fp2(y), square_fp2(z), square_fp2(x)
    e = multiply_fp2(add_fp2(z2, add_fp2(z2, z2)), _B)
    f = add_fp2(e, add_fp2(e, e))
    g = scale(add_fp2(y2, f), _HALF)
    h = subtract_fp2(square_fp2(add_fp2(y, z)), add_fp2(y2, z2))
    e2 = square_fp2(e)
    store_fp2(point, multiply_fp2(half_xy, subtract_fp2(y2, f)))
    store_fp2(point + FP2_BYTES, subtract_fp2(square_fp2(g), add_fp2(e2, add_fp2(e2, e2))))
    store_fp2(point + 2 * FP2_BYTES, multiply_fp2(y2, h))
    # The tangent at P is -h * py + 3 * x**2 * px * w + (e - y**2) * w**3.
    w_term = scale(add_fp2(x2, add_fp2(x2, x2)), px)
    _multiply_by_line(value, subtract_fp2(0, scale(h, py)), w_term, subtract_fp2(e, y2))


def _addition_step(value: u64, point: u64, px: u256, py: u256, qx: u512, qy: u512) -> None:
    """Add (qx, qy) to the point, and multiply `value` by the line through both, taken at (px, py)."""
    x, y, z = load_fp2(point), load_fp2(point + FP2_BYTES), load_fp2(point + 2 * FP2_BYTES)
    # The line's slope is rise / run. The sum is (run * h, rise * (g - h) - run**3 * y, run**3 * z).
    rise, run = subtract_fp2(y, multiply_fp2(qy, z)), subtract_fp2(x, multiply_fp2(qx, z))
    run2 = square_fp2(run)
    run3 = multiply_fp2(run, run2)
    g = multiply_fp2(x, run2)
    h = subtract_fp2(add_fp2(run3, multiply_fp2(z, square_fp2(rise))), add_fp2(g, g))
    store_fp2(point, multiply_fp2(run, h))
    store_fp2(point + FP2_BYTES, subtract_fp2(multiply_fp2(rise, subtract_fp2(g, h)), multiply_fp2(run3, y)))
    store_fp2(point + 2 * FP2_BYTES, multiply_fp2(run3, z))
    w3_term = subtract_fp2(multiply_fp2(rise, qx), multiply_fp2(run, qy))
    _multiply_by_line(value, scale(run, py), subtract_fp2(0, scale(rise, px)), w3_term)


def _multiply_by_line(value: u64, constant: u512, w_term: u512, w3_term: u512) -> None:
    """Multiply `value` by constant + w_term * w + w3_term * w**3."""
    line = scratch(FP12_BYTES)
    fill(line, 0, FP12_BYTES)
    store_fp2(line, constant)
    store_fp2(line + FP2_BYTES, w_term)
    store_fp2(line + 3 * FP2_BYTES, w3_term)
    multiply_fp12(value, line, value)  # `line` goes first, since the first factor's zero coefficients are skipped


def _power_x(to: u64, a: u64) -> None:
    """Store a ** X at `to`, which may be `a`. Valid only after the easy part of `_final_exponentiation`."""
    base, inverse, result = scratch(FP12_BYTES), scratch(FP12_BYTES), scratch(FP12_BYTES)
    copy(base, a, FP12_BYTES)
    copy(result, a, FP12_BYTES)
    conjugate_fp12(inverse, a)
    for index in range(_X_LENGTH):
        square_of_norm_one(result, result)
        digit = _X_DIGITS[index]
        if digit:
            multiply_fp12(result, result, base if digit == 1 else inverse)
    copy(to, result, FP12_BYTES)


def _final_exponentiation(value: u64) -> None:
    """Raise `value`, in place, to a multiple of (prime**12 - 1) / order, where `order` is the curve's number of points.

    The extra factor makes the computation shorter. It is coprime to `order`, so the same inputs give one.

    Source: Fuentes-Castaneda, Knapp, Rodriguez-Henriquez, Faster Hashing to G2 (SAC 2011), section 5.1.
    """
    a, b, other = scratch(FP12_BYTES), scratch(FP12_BYTES), scratch(FP12_BYTES)
    power_2x, power_6xx, result = scratch(FP12_BYTES), scratch(FP12_BYTES), scratch(FP12_BYTES)
    # Easy part: raise to (prime**6 - 1) * (prime**2 + 1). The result and its powers have *norm one*: for them,
    # `conjugate_fp12` gives the inverse, and the faster `square_of_norm_one` the square.
    conjugate_fp12(a, value)
    invert_fp12(b, value)
    multiply_fp12(value, a, b)
    frobenius(a, value, 2)
    multiply_fp12(value, a, value)
    # Hard part. `power_2x` becomes value ** 2X, and `power_6xx` becomes value ** (6 * X**2).
    _power_x(power_2x, value)
    square_of_norm_one(power_2x, power_2x)
    square_of_norm_one(b, power_2x)
    multiply_fp12(b, b, power_2x)  # b = value ** 6X
    _power_x(power_6xx, b)
    square_of_norm_one(a, power_6xx)
    _power_x(a, a)
    multiply_fp12(a, a, power_6xx)
    multiply_fp12(a, a, b)  # a = value ** (12X**3 + 6X**2 + 6X)
    conjugate_fp12(b, power_2x)
    multiply_fp12(b, a, b)  # b = a / value ** 2X
    # With F as the Frobenius map, the result is a * power_6xx * value * F(b) * F(F(a)) * F(F(F(b / value))).
    multiply_fp12(result, a, power_6xx)
    multiply_fp12(result, result, value)
    frobenius(other, b, 1)
    multiply_fp12(result, result, other)
    frobenius(other, a, 2)
    multiply_fp12(result, result, other)
    conjugate_fp12(other, value)
    multiply_fp12(other, b, other)
    frobenius(other, other, 3)
    multiply_fp12(value, result, other)
