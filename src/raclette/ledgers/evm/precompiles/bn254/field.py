"""Arithmetic in BN254's extension fields Fp2 and Fp12, for the EVM's pairing precompile.

A pairing maps two curve points to an element of the field Fp12, which is built from the integers modulo PRIME:

- An `Fp2` is like a complex number: (real, imaginary) stands for real + imaginary * i, with i * i = -1. In the code,
  a0 and a1 are these two parts of a.
- An `Fp12` is a polynomial in w: six `Fp2`, the coefficients of w**0 to w**5. Higher powers reduce by w**6 = 9 + i.
  The factors 9 below come from that rule: (x + y*i) * (9 + i) = (9x - y) + (9y + x) * i.

Arguments may be negative or exceed PRIME. Public functions reduce their results modulo PRIME, except for the parts that
a conjugation leaves unchanged.

Source: Beuchat et al., High-Speed Software Implementation of the Optimal Ate Pairing over Barreto-Naehrig Curves
(Pairing 2010).
"""

# X selects the curve from the family of Barreto and Naehrig (SAC 2005). ORDER is the number of the curve's points.
X = 4965661367192848881
PRIME = 36 * X**4 + 36 * X**3 + 24 * X**2 + 6 * X + 1
ORDER = 36 * X**4 + 36 * X**3 + 18 * X**2 + 6 * X + 1

type Fp2 = tuple[int, int]
type Fp12 = tuple[Fp2, ...]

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
    """Return root**0 to root**5, where root = w ** (PRIME - 1) = (9 + i) ** ((PRIME - 1) / 6)."""
    # Exponentiation by squaring.
    root = (1, 0)
    square = (9, 1)
    exponent = (PRIME - 1) // 6
    while exponent:
        if exponent & 1:
            root = multiply(root, square)
        square = multiply(square, square)
        exponent >>= 1
    powers = [(1, 0)]
    while len(powers) < 6:
        powers.append(multiply(powers[-1], root))
    return powers


# The Frobenius coefficients: (w**k) ** PRIME = ROOT_POWERS[k] * w**k.
ROOT_POWERS = _root_powers()


def multiply_fp12(a: Fp12, b: Fp12) -> Fp12:
    """Return a * b: the product of polynomials in w, reduced by w**6 = 9 + i."""
    real, imaginary = [0] * 11, [0] * 11  # coefficients of w**0 to w**10
    for a_degree, (a0, a1) in enumerate(a):
        if not (a0 or a1):  # only the zeros of `a` are skipped, so pass a sparse factor first
            continue
        for degree, (b0, b1) in enumerate(b, start=a_degree):  # `degree` is that of the two terms' product
            real[degree] += a0 * b0 - a1 * b1
            imaginary[degree] += a0 * b1 + a1 * b0
    # Fold w**6 to w**10 into the lower terms: w**(degree + 6) = (9 + i) * w**degree.
    for degree in range(5):
        high_real, high_imaginary = real[degree + 6], imaginary[degree + 6]
        real[degree] += 9 * high_real - high_imaginary
        imaginary[degree] += 9 * high_imaginary + high_real
    return tuple((real[degree] % PRIME, imaginary[degree] % PRIME) for degree in range(6))


def conjugate_fp12(a: Fp12) -> Fp12:
    """Replace w by -w, which gives a ** (PRIME**6). In the cyclotomic subgroup (see below) this equals 1 / a."""
    return tuple(((-a0 % PRIME, -a1 % PRIME) if degree & 1 else (a0, a1)) for degree, (a0, a1) in enumerate(a))


def frobenius(a: Fp12, times: int = 1) -> Fp12:
    """Return a ** (PRIME**times). In this field, a sum can be raised to the power PRIME term by term."""
    for _ in range(times):
        a = tuple(multiply(conjugate(part), power) for part, power in zip(a, ROOT_POWERS, strict=True))
    return a


def invert_fp12(a: Fp12) -> Fp12:
    """Return 1 / a. Raises ValueError for zero.

    As with complex numbers, multiply `a` by its conjugates until the product, the norm, lies in a smaller field.
    `even` = a * conjugate_fp12(a) has only even powers of w. Multiplied by its powers PRIME**2 and PRIME**4
    (`other_conjugates`), it gives the norm in Fp2. So 1 / a = conjugate_fp12(a) * other_conjugates / norm.
    """
    conjugated = conjugate_fp12(a)
    even = multiply_fp12(a, conjugated)
    other_conjugates = multiply_fp12(frobenius(even, 2), frobenius(even, 4))
    norm = multiply_fp12(even, other_conjugates)[0]  # the other five coefficients are zero
    inverse_norm = invert(norm)
    return tuple(multiply(part, inverse_norm) for part in multiply_fp12(conjugated, other_conjugates))


def square_of_norm_one(a: Fp12) -> Fp12:
    """Square an element of the cyclotomic subgroup in half the time (Granger, Scott, PKC 2010).

    That subgroup has the elements with a ** (PRIME**4 - PRIME**2 + 1) = 1, such as a pairing's results. Membership is
    not checked, and the formula does not hold outside it.

    Write a = A + B * w + C * w**2, where A = a[0] + a[3] * w**3, B = a[1] + a[4] * w**3 and C = a[2] + a[5] * w**3.
    Such pairs u + v * w**3 form the field Fp4. With ' for negating v, the square is

        (3 * A**2 - 2 * A') + (3 * C**2 * w**3 + 2 * B') * w + (3 * B**2 - 2 * C') * w**2
    """
    a_squared = _square_fp4(a[0], a[3])
    b_squared = _square_fp4(a[1], a[4])
    c_squared = _square_fp4(a[2], a[5])
    # (u + v * w**3) * w**3 = v * (9 + i) + u * w**3
    u, (v_real, v_imaginary) = c_squared
    c_squared_w3 = ((9 * v_real - v_imaginary, 9 * v_imaginary + v_real), u)
    return tuple(
        ((3 * square[0] + old_factor * old[0]) % PRIME, (3 * square[1] + old_factor * old[1]) % PRIME)
        for square, old_factor, old in (
            # One row for each of w**0 to w**5: the u parts of the formula's three terms, then their v parts.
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
        # u = a**2 + (9 + i) * b**2, and v = 2 * a * b
        ((a0 + a1) * (a0 - a1) + 9 * c0 - c1, 2 * a0 * a1 + 9 * c1 + c0),
        (2 * (a0 * b0 - a1 * b1), 2 * (a0 * b1 + a1 * b0)),
    )
