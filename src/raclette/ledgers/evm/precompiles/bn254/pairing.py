"""The optimal ate pairing on BN254, and the group of its second argument.

Points of that group lie on the twist y**2 = x**3 + 3 / (9 + i), over Fp2; (x * w**2, y * w**3) takes them to the curve
itself. Coordinates are affine: an inversion costs Python no more than a few products. `field` defines Fp2, Fp12, their
generators i and w, and the curve's parameter X. The EVM's pairing precompile (EIP-197) uses this module.

Source: Vercauteren, Optimal Pairings (IEEE Transactions on Information Theory, 2010), section IV.
"""

from collections.abc import Sequence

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

# A point (x, y) of the twist. An Fp2 (a, b) is a + b*i; an Fp12 lists the Fp2 coefficients of 1, w ... w**5.
type Twist = tuple[Fp2, Fp2]

# The constant term of the twist's equation.
B = multiply((3, 0), invert((9, 1)))


def _signed_digits(number: int) -> list[int]:
    """Return the non-adjacent form without its leading digit, most significant first."""
    digits = []
    while number > 1:
        # An odd number gets the digit, 1 or -1, that leaves a multiple of 4, so the next digit is 0.
        digit = 2 - number % 4 if number & 1 else 0
        digits.append(digit)
        number = (number - digit) // 2
    return digits[::-1]


# The digits (-1, 0 or 1) over which the Miller loop runs.
LOOP_DIGITS = _signed_digits(6 * X + 2)
X_DIGITS = _signed_digits(X)


def is_on_twist(point: Twist) -> bool:
    """Return whether the point satisfies the twist's equation."""
    x, y = point
    return multiply(y, y) == add(multiply(multiply(x, x), x), B)


def _negate(point: Twist) -> Twist:
    return point[0], scale(point[1], -1)


def _frobenius(point: Twist) -> Twist:
    """Apply the Frobenius map to a point of the twist."""
    # Raising to the power of the field's prime conjugates an Fp2 element, and multiplies w**k by ROOT_POWERS[k].
    return multiply(conjugate(point[0]), ROOT_POWERS[2]), multiply(conjugate(point[1]), ROOT_POWERS[3])


def _add_with_slope(a: Twist, b: Twist) -> tuple[Twist, Fp2]:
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
        # Compute (6X + 2) * point + F(point) - F(F(point)), which must equal -F(F(F(point))).
        total = point
        for digit in LOOP_DIGITS:
            total, _ = _add_with_slope(total, total)
            if digit:
                total, _ = _add_with_slope(total, point if digit > 0 else _negate(point))
        first = _frobenius(point)
        second = _frobenius(first)
        total, _ = _add_with_slope(total, first)
        total, _ = _add_with_slope(total, _negate(second))
    except ValueError:
        return False
    return total == _negate(_frobenius(second))


def _multiply_by_line(value: Fp12, at: Twist, slope: Fp2, x: int, y: int) -> Fp12:
    """Multiply `value` by the line with this slope through the twist's point `at`, evaluated at (x, y).

    The line's value is y - slope * x * w + (slope * at.x - at.y) * w**3.
    """
    zero: Fp2 = (0, 0)
    w3_coefficient = subtract(multiply(slope, at[0]), at[1])
    return multiply_fp12(((y, 0), scale(slope, -x), zero, w3_coefficient), value)


def is_product_one(pairs: Sequence[tuple[tuple[int, int], Twist]]) -> bool:
    """Return whether the product of all pairings is one. The points must be valid and not infinity."""
    # One Miller loop serves all pairs. They share `value`, and each has a running multiple of its twist point.
    value = ONE
    multiples = [twist_point for _, twist_point in pairs]

    def miller_step(index: int, other: Twist) -> None:
        """Add `other` to the pair's running point, and multiply `value` by the line through the two."""
        nonlocal value
        (x, y), at = pairs[index][0], multiples[index]
        multiples[index], slope = _add_with_slope(at, other)
        value = _multiply_by_line(value, at, slope, x, y)

    for digit in LOOP_DIGITS:
        value = multiply_fp12(value, value)
        for index, (_, twist_point) in enumerate(pairs):
            miller_step(index, multiples[index])
            if digit:
                miller_step(index, twist_point if digit > 0 else _negate(twist_point))
    # The optimal ate pairing ends with two more lines: for the twist point's Frobenius image, and minus its second.
    for index, (_, twist_point) in enumerate(pairs):
        mapped = _frobenius(twist_point)
        miller_step(index, mapped)
        miller_step(index, _negate(_frobenius(mapped)))
    return _final_exponentiation(value) == ONE


def _power_x(value: Fp12) -> Fp12:
    """Raise to the power X. `value` must have passed the easy part below, which makes inverting and squaring cheap."""
    result, inverse = value, conjugate_fp12(value)
    for digit in X_DIGITS:
        result = square_of_norm_one(result)
        if digit:
            result = multiply_fp12(result, value if digit > 0 else inverse)
    return result


def _final_exponentiation(value: Fp12) -> Fp12:
    """Apply the final exponentiation, by a multiple of (PRIME**12 - 1) / ORDER.

    Source: Fuentes-Castaneda, Knapp, Rodriguez-Henriquez, Faster Hashing to G2 (SAC 2011), section 5.1.
    """
    # The easy part: raise to (PRIME**6 - 1) * (PRIME**2 + 1). After it, conjugation inverts.
    value = multiply_fp12(conjugate_fp12(value), invert_fp12(value))
    value = multiply_fp12(frobenius(value, 2), value)
    # The hard part. The names give the exponents: `power_6x2` is value ** (6 * X**2).
    power_2x = square_of_norm_one(_power_x(value))
    power_6x = multiply_fp12(square_of_norm_one(power_2x), power_2x)
    power_6x2 = _power_x(power_6x)
    power_12x3 = _power_x(square_of_norm_one(power_6x2))
    a = multiply_fp12(multiply_fp12(power_12x3, power_6x2), power_6x)
    b = multiply_fp12(a, conjugate_fp12(power_2x))
    result = multiply_fp12(multiply_fp12(a, power_6x2), value)
    result = multiply_fp12(result, frobenius(b))
    result = multiply_fp12(result, frobenius(a, 2))
    return multiply_fp12(result, frobenius(multiply_fp12(b, conjugate_fp12(value)), 3))
