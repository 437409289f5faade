"""The optimal ate pairing on BN254, and the group of its second argument.

Points of that group lie on the twist y**2 = x**3 + 3 / (9 + i), over Fp2; (x * w**2, y * w**3) takes them to the curve
itself. Coordinates are affine: an inversion costs Python no more than a few products.

Source: Vercauteren, Optimal Pairings (IEEE Transactions on Information Theory, 2010), section IV.
"""

from collections.abc import Sequence
from typing import TypeAlias

from raclette.ledgers.evm.precompiles.bn254.field import (
    ONE,
    ROOT_POWERS,
    Fp2,
    Fp12,
    X,
    add,
    conjugate,
    conjugate_fp12,
    frobenius,
    invert,
    invert_fp12,
    multiply,
    multiply_fp12,
    scale,
    square_of_norm_one,
    subtract,
)

Twist: TypeAlias = tuple[Fp2, Fp2]

B = multiply((3, 0), invert((9, 1)))


def _signed_digits(number: int) -> list[int]:
    """Return the non-adjacent form without its leading digit, most significant first."""
    digits = []
    while number > 1:
        digit = 2 - number % 4 if number & 1 else 0
        digits.append(digit)
        number = (number - digit) // 2
    return digits[::-1]


LOOP = _signed_digits(6 * X + 2)
X_DIGITS = _signed_digits(X)


def is_on_twist(point: Twist) -> bool:
    """Return whether the point satisfies the twist's equation."""
    x, y = point
    return multiply(y, y) == add(multiply(multiply(x, x), x), B)


def _negate(point: Twist) -> Twist:
    return point[0], scale(point[1], -1)


def _frobenius(point: Twist) -> Twist:
    """Apply the Frobenius map to a point of the twist."""
    return multiply(conjugate(point[0]), ROOT_POWERS[2]), multiply(conjugate(point[1]), ROOT_POWERS[3])


def _step(a: Twist, b: Twist) -> tuple[Twist, Fp2]:
    """Return (a + b, the slope of their line). Raises ValueError if vertical, which subgroup points never cause."""
    (ax, ay), (bx, by) = a, b
    if a == b:
        slope = multiply(scale(multiply(ax, ax), 3), invert(scale(ay, 2)))
    else:
        slope = multiply(subtract(by, ay), invert(subtract(bx, ax)))
    x = subtract(subtract(multiply(slope, slope), ax), bx)
    return (x, subtract(multiply(slope, subtract(ax, x)), ay)), slope


def is_in_subgroup(point: Twist) -> bool:
    """Return whether the point is in the pairing's subgroup.

    There the Frobenius map F satisfies (6X + 2) + F - F**2 + F**3 = 0. It holds nowhere else, since the subgroup's
    order is the greatest common divisor of this expression's norm and the number of points on the twist.
    """
    try:
        total = point
        for digit in LOOP:
            total, _ = _step(total, total)
            if digit:
                total, _ = _step(total, point if digit > 0 else _negate(point))
        first = _frobenius(point)
        second = _frobenius(first)
        total, _ = _step(total, first)
        total, _ = _step(total, _negate(second))
    except ValueError:
        return False
    return total == _negate(_frobenius(second))


def _times_line(value: Fp12, at: Twist, slope: Fp2, x: int, y: int) -> Fp12:
    """Multiply `value` by the line through `at`, at (x, y): y - slope * x * w + (slope * at.x - at.y) * w**3."""
    zero: Fp2 = (0, 0)
    rest = subtract(multiply(slope, at[0]), at[1])
    return multiply_fp12(((y, 0), scale(slope, -x), zero, rest), value)


def is_product_one(pairs: Sequence[tuple[tuple[int, int], Twist]]) -> bool:
    """Return whether the product of all pairings is one. The points must be valid and not infinity."""
    value = ONE
    points = [second for _, second in pairs]

    def advance(index: int, other: Twist) -> None:
        nonlocal value
        (x, y), at = pairs[index][0], points[index]
        points[index], slope = _step(at, other)
        value = _times_line(value, at, slope, x, y)

    for digit in LOOP:
        value = multiply_fp12(value, value)
        for index, (_, second) in enumerate(pairs):
            advance(index, points[index])
            if digit:
                advance(index, second if digit > 0 else _negate(second))
    for index, (_, second) in enumerate(pairs):
        once = _frobenius(second)
        advance(index, once)
        advance(index, _negate(_frobenius(once)))
    return _final_power(value) == ONE


def _power_x(value: Fp12) -> Fp12:
    """Raise an element of norm one to the power X."""
    result, inverse = value, conjugate_fp12(value)
    for digit in X_DIGITS:
        result = square_of_norm_one(result)
        if digit:
            result = multiply_fp12(result, value if digit > 0 else inverse)
    return result


def _final_power(value: Fp12) -> Fp12:
    """Apply the final exponentiation, by a multiple of (PRIME**12 - 1) / ORDER.

    Source: Fuentes-Castaneda, Knapp, Rodriguez-Henriquez, Faster Hashing to G2 (SAC 2011), section 5.1.
    """
    value = multiply_fp12(conjugate_fp12(value), invert_fp12(value))
    value = multiply_fp12(frobenius(value, 2), value)
    twice = square_of_norm_one(_power_x(value))
    six = multiply_fp12(square_of_norm_one(twice), twice)
    six_squared = _power_x(six)
    cubed = _power_x(square_of_norm_one(six_squared))
    a = multiply_fp12(multiply_fp12(cubed, six_squared), six)
    b = multiply_fp12(a, conjugate_fp12(twice))
    result = multiply_fp12(multiply_fp12(a, six_squared), value)
    result = multiply_fp12(result, frobenius(b))
    result = multiply_fp12(result, frobenius(a, 2))
    return multiply_fp12(result, frobenius(multiply_fp12(b, conjugate_fp12(value)), 3))
