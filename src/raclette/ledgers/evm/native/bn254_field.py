"""Native field arithmetic of BN254 in Montgomery form. `precompiles.bn254.field` is the Python reference.

The EVM's precompiles for the elliptic curve BN254 compute in three fields, each built on the one before:

- Fp, the integers modulo PRIME, as u256. x is stored as x * 2**256 % PRIME, so products need no division (Montgomery,
  Modular Multiplication Without Trial Division, 1985). Operands must be in this form and below PRIME, as results are.
- Fp2, the numbers a + b*i with i * i = -1, as u512 with b in the high half.
- Fp12, the polynomials in w over Fp2 with w**6 = 9 + i, as the address (u64) of the coefficients of 1, w ... w**5.
  These functions store their result at `to`, which may be an operand's address.

The functions are compiled to machine code (`raclette.primitives.kernel`), where integers wrap around at their width. A
cast such as `u64(x)` keeps the low bits, and a local without another type is a u64. `scratch(n)` allocates n bytes on
the stack, `unrolled(n)` is an unrolled `range(n)`, and `fill` and `copy` are C's memset and memmove.
"""

from __future__ import annotations

from raclette.ledgers.evm.precompiles.bn254 import field
from raclette.primitives.kernel import copy, fill, inline, load256, scratch, store256, u64, u128, u256, u512, unrolled

PRIME = field.PRIME
FP2_BYTES = 64
FP12_BYTES = 6 * FP2_BYTES
_RADIX = 2**256
ONE = _RADIX % PRIME  # 1 in Montgomery form
_RADIX_SQUARED = _RADIX**2 % PRIME
# A digit has 64 bits, and digits are listed lowest first.
_PRIME_DIGITS = tuple(PRIME >> 64 * position & 2**64 - 1 for position in range(4))
# -1 / PRIME modulo 2**64.
_NEGATED_INVERSE = -pow(PRIME, -1, 2**64) % 2**64
# Entry k is the Fp2 element (9 + i) ** (k * (PRIME - 1) / 6): the factor that w**k gains when raised to PRIME.
ROOT_POWERS = tuple(a * _RADIX % PRIME | (b * _RADIX % PRIME) << 256 for a, b in field.ROOT_POWERS)


def multiply(a: u256, b: u256) -> u256:
    """Return a * b by CIOS (Koç, Acar, Kaliski, Analyzing and Comparing Montgomery Multiplication Algorithms, 1996)."""
    # On the stored integers, this is a * b / 2**256 modulo PRIME. Each step adds `a` times one digit of `b` to `total`,
    # and divides by 2**64. The high halves of `product` and `reduced` carry into the next digit.
    digits = [0] * 4
    total = [0] * 4
    for index in unrolled(4):
        digits[index] = u64(a >> (64 * index))
    for step in unrolled(4):
        digit = u128(u64(b >> (64 * step)))
        product = u128(digits[0]) * digit + u128(total[0])
        # Adding `factor` times the prime zeroes the lowest digit, which is then shifted out.
        factor = u128(u64(product) * _NEGATED_INVERSE)
        reduced = factor * _PRIME_DIGITS[0] + u128(u64(product))
        for index in unrolled(3):
            product = u128(digits[index + 1]) * digit + u128(total[index + 1]) + (product >> 64)
            reduced = factor * _PRIME_DIGITS[index + 1] + u128(u64(product)) + (reduced >> 64)
            total[index] = u64(reduced)
        total[3] = u64(product >> 64) + u64(reduced >> 64)  # cannot overflow: total < 2 * PRIME < 2**255
    return _reduce_once(u256(total[0]) | u256(total[1]) << 64 | u256(total[2]) << 128 | u256(total[3]) << 192)


@inline
def _reduce_once(a: u256) -> u256:
    """Reduce a value that is less than twice the prime."""
    return a - PRIME if a >= PRIME else a


@inline
def add(a: u256, b: u256) -> u256:
    """Return a + b."""
    return _reduce_once(a + b)


@inline
def subtract(a: u256, b: u256) -> u256:
    """Return a - b."""
    return a - b if a >= b else a - b + PRIME


@inline
def to_montgomery(a: u256) -> u256:
    """Convert an ordinary number below PRIME to Montgomery form."""
    return multiply(a, _RADIX_SQUARED)


@inline
def from_montgomery(a: u256) -> u256:
    """Convert from Montgomery form."""
    return multiply(a, 1)


def invert(a: u256) -> u256:
    """Return 1 / a by Fermat's little theorem, with a 4-bit window; 0 for 0."""
    powers = scratch(16 * 32)  # a**0 to a**15, in 32 bytes each
    store256(powers, ONE)
    for index in range(15):
        store256(powers + 32 * index + 32, multiply(load256(powers + 32 * index), a))
    exponent: u256 = PRIME - 2
    result: u256 = ONE
    # Each step consumes the exponent's four highest bits.
    for _ in range(64):
        for _ in unrolled(4):
            result = multiply(result, result)
        result = multiply(result, load256(powers + 32 * u64(exponent >> 252)))
        exponent <<= 4
    return result


# Fp2


@inline
def fp2(a: u256, b: u256) -> u512:
    """Return a + b*i."""
    return u512(a) | u512(b) << 256


@inline
def real(a: u512) -> u256:
    """Return the real part."""
    return u256(a)


@inline
def imaginary(a: u512) -> u256:
    """Return the imaginary part."""
    return u256(a >> 256)


@inline
def load_fp2(address: u64) -> u512:
    """Load an Fp2 element from memory."""
    return fp2(load256(address), load256(address + 32))


@inline
def store_fp2(address: u64, a: u512) -> None:
    """Store an Fp2 element in memory."""
    store256(address, real(a))
    store256(address + 32, imaginary(a))


def add_fp2(a: u512, b: u512) -> u512:
    """Return a + b."""
    return fp2(add(real(a), real(b)), add(imaginary(a), imaginary(b)))


def subtract_fp2(a: u512, b: u512) -> u512:
    """Return a - b."""
    return fp2(subtract(real(a), real(b)), subtract(imaginary(a), imaginary(b)))


def multiply_fp2(a: u512, b: u512) -> u512:
    """Return a * b with three multiplications (Karatsuba)."""
    reals, imaginaries = multiply(real(a), real(b)), multiply(imaginary(a), imaginary(b))
    sums = multiply(add(real(a), imaginary(a)), add(real(b), imaginary(b)))
    return fp2(subtract(reals, imaginaries), subtract(sums, add(reals, imaginaries)))


def square_fp2(a: u512) -> u512:
    """Return a * a."""
    cross = multiply(real(a), imaginary(a))
    return fp2(multiply(add(real(a), imaginary(a)), subtract(real(a), imaginary(a))), add(cross, cross))


def scale(a: u512, factor: u256) -> u512:
    """Multiply an Fp2 element by a base field element."""
    return fp2(multiply(real(a), factor), multiply(imaginary(a), factor))


@inline
def conjugate(a: u512) -> u512:
    """Return the conjugate, which is a ** prime."""
    return fp2(real(a), subtract(0, imaginary(a)))


def invert_fp2(a: u512) -> u512:
    """Return 1 / a; 0 for 0."""
    norm = add(multiply(real(a), real(a)), multiply(imaginary(a), imaginary(a)))
    return scale(conjugate(a), invert(norm))


def multiply_by_w6(a: u512) -> u512:
    """Multiply by 9 + i, which is w**6."""
    twice = add_fp2(a, a)
    eight = add_fp2(add_fp2(twice, twice), add_fp2(twice, twice))
    return add_fp2(add_fp2(eight, a), fp2(subtract(0, imaginary(a)), real(a)))


# Fp12


def multiply_fp12(to: u64, a: u64, b: u64) -> None:
    """Store a * b: the product of polynomials in w, reduced by w**6 = 9 + i."""
    product = scratch(2 * FP12_BYTES)  # the coefficients of w**0 to w**11
    fill(product, 0, 2 * FP12_BYTES)
    for a_degree in range(6):
        factor = load_fp2(a + FP2_BYTES * a_degree)
        if factor == 0:  # so a sparse operand is cheaper as `a` than as `b`
            continue
        for b_degree in range(6):
            at = product + FP2_BYTES * (a_degree + b_degree)
            store_fp2(at, add_fp2(load_fp2(at), multiply_fp2(factor, load_fp2(b + FP2_BYTES * b_degree))))
    for index in range(6):
        # Fold the upper half into the lower: w**(6 + index) = (9 + i) * w**index.
        wrapped = multiply_by_w6(load_fp2(product + FP12_BYTES + FP2_BYTES * index))
        store_fp2(to + FP2_BYTES * index, add_fp2(load_fp2(product + FP2_BYTES * index), wrapped))


def set_one(to: u64) -> None:
    """Store 1 in Fp12."""
    fill(to, 0, FP12_BYTES)
    store256(to, ONE)


def conjugate_fp12(to: u64, a: u64) -> None:
    """Replace w by -w. This inverts an element of norm one, such as a pairing's result."""
    copy(to, a, FP12_BYTES)
    for index in unrolled(3):
        at = to + FP2_BYTES * (2 * index + 1)
        store_fp2(at, subtract_fp2(0, load_fp2(at)))


def frobenius(to: u64, a: u64, times: u64) -> None:
    """Raise to the power of the prime, `times` times."""
    copy(to, a, FP12_BYTES)
    for _ in range(times):
        for degree in unrolled(6):
            at = to + FP2_BYTES * degree
            store_fp2(at, multiply_fp2(conjugate(load_fp2(at)), ROOT_POWERS[degree]))


def invert_fp12(to: u64, a: u64) -> None:
    """Store 1 / a, by reducing the problem to an inversion in Fp2.

    `even` = a * conjugate(a) has only even powers of w. Multiplied by `others`, the product of its second and fourth
    Frobenius images, it gives the norm, which is in Fp2. So 1 / a = conjugate(a) * others / norm.
    """
    conjugated, even = scratch(FP12_BYTES), scratch(FP12_BYTES)
    second, others = scratch(FP12_BYTES), scratch(FP12_BYTES)
    conjugate_fp12(conjugated, a)
    multiply_fp12(even, a, conjugated)
    frobenius(second, even, 2)
    frobenius(others, even, 4)
    multiply_fp12(others, second, others)
    multiply_fp12(even, even, others)  # `even` is now the norm: only its first coefficient is used
    inverse_norm = invert_fp2(load_fp2(even))
    multiply_fp12(to, conjugated, others)
    for degree in range(6):
        at = to + FP2_BYTES * degree
        store_fp2(at, multiply_fp2(load_fp2(at), inverse_norm))


def square_of_norm_one(to: u64, a: u64) -> None:
    """Square an element of the cyclotomic subgroup in half the time (Granger, Scott, PKC 2010).

    `a` must satisfy a ** (PRIME**4 - PRIME**2 + 1) = 1, as a pairing's result does. This is not checked.

    The element is read as A + B * w + C * w**2, with A, B and C of the form u + v * w**3. `first` and `first_w3` are
    the u and v of A**2; `second` and `third` belong to B**2 and C**2 in the same way.
    """
    first, first_w3 = _square_fp4(load_fp2(a), load_fp2(a + FP2_BYTES * 3))
    second, second_w3 = _square_fp4(load_fp2(a + FP2_BYTES), load_fp2(a + FP2_BYTES * 4))
    third, third_w3 = _square_fp4(load_fp2(a + FP2_BYTES * 2), load_fp2(a + FP2_BYTES * 5))
    # The last argument is 1 for odd powers of w, whose old coefficient is added rather than subtracted.
    _store_square_coefficient(to, a, 0, first, 0)
    _store_square_coefficient(to, a, 1, multiply_by_w6(third_w3), 1)
    _store_square_coefficient(to, a, 2, second, 0)
    _store_square_coefficient(to, a, 3, first_w3, 1)
    _store_square_coefficient(to, a, 4, third, 0)
    _store_square_coefficient(to, a, 5, second_w3, 1)


def _square_fp4(a: u512, b: u512) -> tuple[u512, u512]:
    """Return (c, d) such that (a + b * w**3)**2 = c + d * w**3."""
    product = multiply_fp2(a, b)
    return add_fp2(square_fp2(a), multiply_by_w6(square_fp2(b))), add_fp2(product, product)


def _store_square_coefficient(to: u64, a: u64, degree: u64, square: u512, adds_old: u64) -> None:
    """Store the coefficient of w**degree: 3 * square plus (if `adds_old`) or minus twice that coefficient of `a`."""
    old = load_fp2(a + FP2_BYTES * degree)
    change = add_fp2(square, old) if adds_old else subtract_fp2(square, old)
    store_fp2(to + FP2_BYTES * degree, add_fp2(add_fp2(change, change), square))
