"""Arithmetic in BN254's extension fields Fp2 and Fp12, for the EVM's pairing precompile.

An `Fp2` (a, b) is a + b*i with i * i = -1. An `Fp12` is six `Fp2`: the coefficients of 1, w, w**2 ... w**5, where w**6
= 9 + i. Results are reduced modulo PRIME; arguments may be negative or a few times the prime.

Source: Beuchat et al., High-Speed Software Implementation of the Optimal Ate Pairing over Barreto-Naehrig Curves
(Pairing 2010).
"""

from typing import TypeAlias

# The curve's parameter, from which prime and order follow (Barreto, Naehrig, SAC 2005).
X = 4965661367192848881
PRIME = 36 * X**4 + 36 * X**3 + 24 * X**2 + 6 * X + 1
ORDER = 36 * X**4 + 36 * X**3 + 18 * X**2 + 6 * X + 1

Fp2: TypeAlias = tuple[int, int]
Fp12: TypeAlias = tuple[Fp2, ...]

ONE: Fp12 = ((1, 0),) + ((0, 0),) * 5


def add(a: Fp2, b: Fp2) -> Fp2:
    """Return a + b."""
    return (a[0] + b[0]) % PRIME, (a[1] + b[1]) % PRIME


def subtract(a: Fp2, b: Fp2) -> Fp2:
    """Return a - b."""
    return (a[0] - b[0]) % PRIME, (a[1] - b[1]) % PRIME


def multiply(a: Fp2, b: Fp2) -> Fp2:
    """Return a * b."""
    a0, a1 = a
    b0, b1 = b
    return (a0 * b0 - a1 * b1) % PRIME, (a0 * b1 + a1 * b0) % PRIME


def scale(a: Fp2, factor: int) -> Fp2:
    """Multiply an Fp2 element by an integer."""
    return a[0] * factor % PRIME, a[1] * factor % PRIME


def invert(a: Fp2) -> Fp2:
    """Return 1 / a. Raises ValueError for zero."""
    inverse_norm = pow(a[0] * a[0] + a[1] * a[1], -1, PRIME)
    return a[0] * inverse_norm % PRIME, -a[1] * inverse_norm % PRIME


def conjugate(a: Fp2) -> Fp2:
    """Return the conjugate, which is a ** prime."""
    return a[0], -a[1] % PRIME


def _root_powers() -> list[Fp2]:
    """Return the Frobenius coefficients: (9 + i) ** ((prime - 1) / 6) to the powers 0 to 5."""
    root, square, exponent = (1, 0), (9, 1), (PRIME - 1) // 6
    while exponent:
        if exponent & 1:
            root = multiply(root, square)
        square = multiply(square, square)
        exponent >>= 1
    powers = [(1, 0)]
    while len(powers) < 6:
        powers.append(multiply(powers[-1], root))
    return powers


ROOT_POWERS = _root_powers()


def multiply_fp12(a: Fp12, b: Fp12) -> Fp12:
    """Return a * b: the product of polynomials in w, reduced by w**6 = 9 + i."""
    real, imaginary = [0] * 11, [0] * 11  # coefficients of w**0 to w**10
    for a_degree, (a0, a1) in enumerate(a):
        if not (a0 or a1):
            continue
        for degree, (b0, b1) in enumerate(b, a_degree):
            real[degree] += a0 * b0 - a1 * b1
            imaginary[degree] += a0 * b1 + a1 * b0
    for degree in range(5):
        high_real, high_imaginary = real[degree + 6], imaginary[degree + 6]
        real[degree] += 9 * high_real - high_imaginary
        imaginary[degree] += 9 * high_imaginary + high_real
    return tuple((real[degree] % PRIME, imaginary[degree] % PRIME) for degree in range(6))


def conjugate_fp12(a: Fp12) -> Fp12:
    """Replace w by -w. This inverts an element of norm one, such as a pairing's result."""
    return tuple(((-a0 % PRIME, -a1 % PRIME) if degree & 1 else (a0, a1)) for degree, (a0, a1) in enumerate(a))


def frobenius(a: Fp12, times: int = 1) -> Fp12:
    """Raise to the power of the prime, `times` times."""
    for _ in range(times):
        a = tuple(multiply(conjugate(part), power) for part, power in zip(a, ROOT_POWERS, strict=True))
    return a


def invert_fp12(a: Fp12) -> Fp12:
    """Return 1 / a. Raises ValueError for zero.

    `even` = a * conjugate(a) has only even powers of w. Multiplied by its two other conjugates, it gives the norm,
    which is in Fp2 and easy to invert. So 1 / a = conjugate(a) * other_conjugates / norm.
    """
    conjugated = conjugate_fp12(a)
    even = multiply_fp12(a, conjugated)
    other_conjugates = multiply_fp12(frobenius(even, 2), frobenius(even, 4))
    inverse_norm = invert(multiply_fp12(even, other_conjugates)[0])
    return tuple(multiply(part, inverse_norm) for part in multiply_fp12(conjugated, other_conjugates))


def square_of_norm_one(a: Fp12) -> Fp12:
    """Square an element of the cyclotomic subgroup in half the time (Granger, Scott, PKC 2010).

    The element is read as A + B * w + C * w**2, with A, B and C of the form u + v * w**3 (the field Fp4). Each
    coefficient of the result is 3 times one of A**2, B**2 or C**2 * w**3, plus or minus 2 times the old coefficient.
    """
    a_squared, b_squared, c_squared = _square_fp4(a[0], a[3]), _square_fp4(a[1], a[4]), _square_fp4(a[2], a[5])
    # Multiply C**2 by w**3, whose square is 9 + i.
    u, (v_real, v_imaginary) = c_squared
    c_squared_w3 = ((9 * v_real - v_imaginary, 9 * v_imaginary + v_real), u)
    return tuple(
        ((3 * square[0] + sign * old[0]) % PRIME, (3 * square[1] + sign * old[1]) % PRIME)
        for square, sign, old in (
            (a_squared[0], -2, a[0]),
            (c_squared_w3[0], 2, a[1]),
            (b_squared[0], -2, a[2]),
            (a_squared[1], 2, a[3]),
            (c_squared_w3[1], -2, a[4]),
            (b_squared[1], 2, a[5]),
        )
    )


def _square_fp4(a: Fp2, b: Fp2) -> tuple[Fp2, Fp2]:
    """Return (u, v) such that (a + b * w**3)**2 = u + v * w**3, without reducing modulo PRIME."""
    a0, a1 = a
    b0, b1 = b
    c0, c1 = (b0 + b1) * (b0 - b1), 2 * b0 * b1  # b**2, which is multiplied by w**6 = 9 + i below
    return (
        ((a0 + a1) * (a0 - a1) + 9 * c0 - c1, 2 * a0 * a1 + 9 * c1 + c0),
        (2 * (a0 * b0 - a1 * b1), 2 * (a0 * b1 + a1 * b0)),
    )
