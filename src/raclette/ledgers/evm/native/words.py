"""256-bit arithmetic that LLVM has no good code for: division and powers.

Division is Knuth's algorithm D (The Art of Computer Programming 2, 4.3.1) on digits of 64 bits. Dividing two digits by
one takes two multiplications once the divisor's reciprocal is known: Möller and Granlund 2011, "Improved division by
invariant integers", whose names are used here.
"""

from __future__ import annotations

from raclette.primitives.kernel import (
    fill,
    inline,
    leading_zeros,
    less_signed,
    load64,
    load256,
    scratch,
    store64,
    store256,
    u64,
    u128,
    u256,
    u512,
)

ONES = 2**64 - 1
# Initial approximations of a reciprocal, indexed by the divisor's highest nine bits.
_GUESSES = tuple((2**19 - 3 * 2**8) // (256 + low) for low in range(256))


def reciprocal(divisor: u64) -> u64:
    """Return floor((2**128 - 1) / divisor) - 2**64 for a divisor with its highest bit set (algorithm 3)."""
    guess = _GUESSES[(divisor >> 55) - 256]
    high40 = (divisor >> 24) + 1
    second = (guess << 11) - ((guess * guess * high40) >> 40) - 1
    third = (second << 13) + ((second * ((1 << 60) - second * high40)) >> 47)
    odd = divisor & 1
    error = ((third >> 1) & (0 - odd)) - third * ((divisor >> 1) + odd)
    fourth = (third << 31) + (high_product(third, error) >> 1)
    return fourth - u64((u128(fourth) * u128(divisor) + u128(divisor)) >> 64) - divisor


@inline
def high_product(left: u64, right: u64) -> u64:
    """Return the upper half of the product."""
    return u64((u128(left) * u128(right)) >> 64)


@inline
def two_by_one(high: u64, low: u64, divisor: u64, inverse: u64) -> tuple[u64, u64]:
    """Divide two digits by one; return (quotient, remainder). Requires high < divisor (algorithm 4)."""
    estimate = u128(inverse) * u128(high) + ((u128(high) << 64) | u128(low))
    quotient = u64(estimate >> 64) + 1
    rest = low - quotient * divisor
    if rest > u64(estimate):
        quotient -= 1
        rest += divisor
    if rest >= divisor:
        quotient += 1
        rest -= divisor
    return quotient, rest


def divide(place: u64, digits: u64, divisor: u256) -> u256:
    """Replace the little-endian `digits` at `place` by their quotient and return the remainder.

    `place` needs room for one more digit, and the divisor must not be zero.
    """
    size = 4 - u64(leading_zeros(divisor) >> 6)
    shift = u64(leading_zeros(divisor)) & 63
    if size == 1:
        return u256(_divide_by_digit(place, digits, u64(divisor)))
    _shift_up(place, digits, shift)
    scaled = scratch(32)
    store256(scaled, divisor << shift)
    top = load64(scaled + 8 * size - 8)
    second = load64(scaled + 8 * size - 16)
    inverse = reciprocal(top)
    at = place + 8 * digits
    while at >= place + 8 * size:
        found = _estimate(at, top, second, inverse)
        lowest = at - 8 * size
        if _subtract(lowest, scaled, size, found) != 0:
            _add_back(lowest, scaled, size)
            found -= 1
        store64(at, found)
        at -= 8
    rest = _take_rest(place, size) >> shift
    _move_down(place, digits, size)
    return rest


def _divide_by_digit(place: u64, digits: u64, divisor: u64) -> u64:
    shift = leading_zeros(divisor)
    scaled = divisor << shift
    inverse = reciprocal(scaled)
    _shift_up(place, digits, shift)
    rest = load64(place + 8 * digits)
    at = place + 8 * digits
    while at > place:
        at -= 8
        quotient, rest = two_by_one(rest, load64(at), scaled, inverse)
        store64(at, quotient)
    store64(place + 8 * digits, 0)
    return rest >> shift


def _shift_up(place: u64, digits: u64, shift: u64) -> None:
    """Shift all digits left by less than one digit, into one additional digit."""
    carry = 0
    for index in range(digits):
        digit = load64(place + 8 * index)
        store64(place + 8 * index, (digit << shift) | carry)
        carry = digit >> (64 - shift)
    store64(place + 8 * digits, carry)


@inline
def _estimate(at: u64, top: u64, second: u64, inverse: u64) -> u64:
    """Estimate the next quotient digit, at most one too large (Knuth's step D3)."""
    high, middle, low = load64(at), load64(at - 8), load64(at - 16)
    if high >= top:
        found, rest = ONES, middle + top
        if rest < top:
            return found
    else:
        found, rest = two_by_one(high, middle, top, inverse)
    while u128(found) * u128(second) > ((u128(rest) << 64) | u128(low)):
        found -= 1
        rest += top
        if rest < top:
            return found
    return found


@inline
def _subtract(lowest: u64, scaled: u64, size: u64, factor: u64) -> u64:
    """Subtract `factor` times the divisor; return non-zero on underflow (step D4)."""
    borrow = 0
    for index in range(size):
        product = u128(factor) * u128(load64(scaled + 8 * index)) + u128(borrow)
        digit = load64(lowest + 8 * index)
        store64(lowest + 8 * index, digit - u64(product))
        borrow = u64(product >> 64) + (1 if digit < u64(product) else 0)
    last = load64(lowest + 8 * size)
    store64(lowest + 8 * size, last - borrow)
    return 1 if last < borrow else 0


@inline
def _add_back(lowest: u64, scaled: u64, size: u64) -> None:
    """Add the divisor back after an underflow (step D6)."""
    carry: u64 = 0
    for index in range(size):
        total = u128(load64(lowest + 8 * index)) + u128(load64(scaled + 8 * index)) + u128(carry)
        store64(lowest + 8 * index, u64(total))
        carry = u64(total >> 64)


@inline
def _take_rest(place: u64, size: u64) -> u256:
    """Return the lowest `size` digits."""
    return load256(place) & ((u256(1) << (64 * size)) - 1)


def _move_down(place: u64, digits: u64, size: u64) -> None:
    """Move the quotient's digits down over the remainder's."""
    count = digits - size + 1
    for index in range(digits + 1):
        store64(place + 8 * index, load64(place + 8 * (index + size)) if index < count else 0)


def quotient(left: u256, right: u256) -> u256:
    """Return left // right; 0 for a divisor of 0."""
    if right == 0:
        return 0
    if (left | right) >> 64 == 0:
        return u256(u64(left) // u64(right))
    if left < right:
        return 0
    place = scratch(80)
    store256(place, left)
    divide(place, 4, right)
    return load256(place)


def remainder(left: u256, right: u256) -> u256:
    """Return left % right; 0 for a divisor of 0."""
    if right == 0:
        return 0
    if (left | right) >> 64 == 0:
        return u256(u64(left) % u64(right))
    if left < right:
        return left
    place = scratch(80)
    store256(place, left)
    return divide(place, 4, right)


@inline
def magnitude(value: u256) -> u256:
    """Return the absolute value."""
    return 0 - value if less_signed(value, 0) else value


def quotient_signed(left: u256, right: u256) -> u256:
    """Return the signed quotient, rounded towards zero."""
    found = quotient(magnitude(left), magnitude(right))
    return 0 - found if less_signed(left ^ right, 0) else found


def remainder_signed(left: u256, right: u256) -> u256:
    """Return the remainder with the sign of `left`."""
    found = remainder(magnitude(left), magnitude(right))
    return 0 - found if less_signed(left, 0) else found


def _remainder_wide(left: u512, digits: u64, right: u256) -> u256:
    place = scratch(112)
    store256(place, u256(left))
    store256(place + 32, u256(left >> 256))
    fill(place + 64, 0, 48)
    return divide(place, digits, right)


def sum_modulo(left: u256, right: u256, modulus: u256) -> u256:
    """Return (left + right) % modulus without overflow; 0 for a modulus of 0."""
    if modulus == 0:
        return 0
    total = u512(left) + u512(right)
    if total < u512(modulus):
        return u256(total)
    return _remainder_wide(total, 5, modulus)


def product_modulo(left: u256, right: u256, modulus: u256) -> u256:
    """Return (left * right) % modulus without overflow; 0 for a modulus of 0."""
    if modulus == 0:
        return 0
    product = u512(left) * u512(right)
    if product < u512(modulus):
        return u256(product)
    return _remainder_wide(product, 8, modulus)


def power(base: u256, exponent: u256) -> u256:
    """Return base ** exponent modulo 2**256, by repeated squaring."""
    found: u256 = 1
    while exponent != 0:
        if exponent & 1:
            found *= base
        base *= base
        exponent >>= 1
    return found
