"""Division and powers of the EVM's 256-bit words, for which LLVM has no good code.

The entry points are `quotient` (DIV), `remainder` (MOD), their signed forms (SDIV, SMOD), `sum_modulo` (ADDMOD),
`product_modulo` (MULMOD) and `power` (EXP). All long divisions go through `divide`.

`raclette.primitives.kernel` compiles these functions to machine code, so they do not follow Python's rules:

- Integers are unsigned and wrap around, so `0 - x` negates in two's complement. A shift by the full width gives 0.
- `u64(x)`, `u128(x)` and the like truncate `x` or extend it with zeros.
- `scratch(n)` returns the address of n bytes on the stack, valid until the function returns.
- A name that ends in `_at` is a byte address. Digit i of a number, counted from the lowest, is at `number_at + 8 * i`.

Division is Knuth's algorithm D (The Art of Computer Programming 2, 4.3.1) on digits of 64 bits. Dividing two digits by
one takes two multiplications once the divisor's reciprocal is known: Möller and Granlund 2011, "Improved division by
invariant integers", to which "algorithm 3" and "algorithm 4" refer.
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

LARGEST_DIGIT = 2**64 - 1
# Initial approximations of a reciprocal, indexed by the divisor's highest nine bits minus 256 (the top bit is set).
# This formula, and the shifts in `reciprocal`, are those of algorithm 3; its error bounds depend on them.
_RECIPROCAL_TABLE = tuple((2**19 - 3 * 2**8) // (256 + low) for low in range(256))


def reciprocal(divisor: u64) -> u64:
    """Return floor((2**128 - 1) / divisor) - 2**64 for a divisor with its highest bit set (algorithm 3)."""
    v0 = _RECIPROCAL_TABLE[(divisor >> 55) - 256]  # v0 to v3 are ever closer approximations, as in the paper
    high40 = (divisor >> 24) + 1
    v1 = (v0 << 11) - ((v0 * v0 * high40) >> 40) - 1
    v2 = (v1 << 13) + ((v1 * ((1 << 60) - v1 * high40)) >> 47)
    odd = divisor & 1
    error = ((v2 >> 1) & (0 - odd)) - v2 * ((divisor >> 1) + odd)  # `0 - odd` is a mask: all ones or zero
    v3 = (v2 << 31) + (high_product(v2, error) >> 1)
    return v3 - u64((u128(v3) * u128(divisor) + u128(divisor)) >> 64) - divisor


@inline
def high_product(left: u64, right: u64) -> u64:
    """Return the upper half of the product."""
    return u64((u128(left) * u128(right)) >> 64)


@inline
def divide_two_by_one(high: u64, low: u64, divisor: u64, inverse: u64) -> tuple[u64, u64]:
    """Divide two digits by one; return (quotient, remainder). Requires high < divisor (algorithm 4).

    The divisor's highest bit must be set, and `inverse` is its `reciprocal`.
    """
    estimate = u128(inverse) * u128(high) + ((u128(high) << 64) | u128(low))
    quotient = u64(estimate >> 64) + 1
    rest = low - quotient * divisor
    if rest > u64(estimate):  # the paper's test for a remainder that has wrapped below zero
        quotient -= 1
        rest += divisor
    if rest >= divisor:  # rare: the quotient is one too small
        quotient += 1
        rest -= divisor
    return quotient, rest


def divide(number_at: u64, digit_count: u64, divisor: u256) -> u256:
    """Replace the number at the address `number_at` by its quotient, and return the remainder.

    The number has `digit_count` digits, lowest first, and needs room for one more. The divisor must not be zero.
    `digit_count` must be at least 4, the digits of a word; leading zero digits are allowed.
    """
    divisor_digits = 4 - u64(leading_zeros(divisor) >> 6)  # without its leading zero digits
    shift = u64(leading_zeros(divisor)) & 63  # the leading zero bits of its top digit
    if divisor_digits == 1:
        return u256(_divide_by_digit(number_at, digit_count, u64(divisor)))
    # Normalise: shift both numbers until the divisor's top digit has its highest bit set (step D1).
    _shift_left(number_at, digit_count, shift)
    divisor_at = scratch(32)
    store256(divisor_at, divisor << shift)
    divisor_top = load64(divisor_at + 8 * divisor_digits - 8)
    divisor_second = load64(divisor_at + 8 * divisor_digits - 16)
    inverse = reciprocal(divisor_top)
    # Long division, from the top. Each round subtracts a multiple of the divisor from the `divisor_digits + 1` digits
    # from `window_at` to `top_at`. What remains is below the divisor, so `top_at` is free for the quotient digit.
    top_at = number_at + 8 * digit_count
    while top_at >= number_at + 8 * divisor_digits:
        quotient_digit = _estimate_quotient_digit(top_at, divisor_top, divisor_second, inverse)
        window_at = top_at - 8 * divisor_digits
        if _subtract_multiple(window_at, divisor_at, divisor_digits, quotient_digit) != 0:  # the estimate was too large
            _add_back(window_at, divisor_at, divisor_digits)
            quotient_digit -= 1
        store64(top_at, quotient_digit)
        top_at -= 8
    # The lowest digits now hold the normalised remainder, and the quotient lies above them.
    rest = _lowest_digits(number_at, divisor_digits) >> shift
    _move_quotient_down(number_at, digit_count, divisor_digits)
    return rest


def _divide_by_digit(number_at: u64, digit_count: u64, divisor: u64) -> u64:
    """Divide in place like `divide`, by a divisor of one digit."""
    shift = leading_zeros(divisor)
    normalised = divisor << shift
    inverse = reciprocal(normalised)
    _shift_left(number_at, digit_count, shift)
    rest = load64(number_at + 8 * digit_count)
    top_at = number_at + 8 * digit_count
    while top_at > number_at:
        top_at -= 8
        quotient, rest = divide_two_by_one(rest, load64(top_at), normalised, inverse)
        store64(top_at, quotient)
    store64(number_at + 8 * digit_count, 0)
    return rest >> shift


def _shift_left(number_at: u64, digit_count: u64, shift: u64) -> None:
    """Shift all digits left by less than one digit, into one additional digit."""
    carry = 0
    for index in range(digit_count):
        digit = load64(number_at + 8 * index)
        store64(number_at + 8 * index, (digit << shift) | carry)
        carry = digit >> (64 - shift)
    store64(number_at + 8 * digit_count, carry)


@inline
def _estimate_quotient_digit(top_at: u64, divisor_top: u64, divisor_second: u64, inverse: u64) -> u64:
    """Estimate the next quotient digit, at most one too large (Knuth's step D3).

    Divide the dividend's two highest remaining digits, from `top_at` down, by the divisor's highest, whose `reciprocal`
    is `inverse`. Then lower the estimate while one more digit of each shows it to be too large. After an addition,
    `rest < divisor_top` means that `rest` has wrapped: its true value is 2**64 or more, so the loop's test would fail.
    """
    high, middle, low = load64(top_at), load64(top_at - 8), load64(top_at - 16)
    if high >= divisor_top:  # the quotient of the top digits would not fit a digit, so start from the largest one
        estimate, rest = LARGEST_DIGIT, middle + divisor_top  # its remainder, since `high` equals `divisor_top` here
        if rest < divisor_top:
            return estimate
    else:
        estimate, rest = divide_two_by_one(high, middle, divisor_top, inverse)
    while u128(estimate) * u128(divisor_second) > ((u128(rest) << 64) | u128(low)):
        estimate -= 1
        rest += divisor_top
        if rest < divisor_top:
            return estimate
    return estimate


@inline
def _subtract_multiple(window_at: u64, divisor_at: u64, divisor_digits: u64, factor: u64) -> u64:
    """Subtract `factor` times the divisor from the digits at `window_at`; return 1 on underflow, else 0 (step D4)."""
    borrow = 0
    for index in range(divisor_digits):
        product = u128(factor) * u128(load64(divisor_at + 8 * index)) + u128(borrow)
        digit = load64(window_at + 8 * index)
        store64(window_at + 8 * index, digit - u64(product))
        borrow = u64(product >> 64) + (1 if digit < u64(product) else 0)
    last = load64(window_at + 8 * divisor_digits)
    store64(window_at + 8 * divisor_digits, last - borrow)
    return 1 if last < borrow else 0


@inline
def _add_back(window_at: u64, divisor_at: u64, divisor_digits: u64) -> None:
    """Add the divisor back after an underflow (step D6). Skips the window's top digit, which `divide` overwrites."""
    carry: u64 = 0
    for index in range(divisor_digits):
        total = u128(load64(window_at + 8 * index)) + u128(load64(divisor_at + 8 * index)) + u128(carry)
        store64(window_at + 8 * index, u64(total))
        carry = u64(total >> 64)


@inline
def _lowest_digits(number_at: u64, size: u64) -> u256:
    """Return the lowest `size` digits, at most 4. With 4 the shift gives 0, so the mask wraps to all ones."""
    return load256(number_at) & ((u256(1) << (64 * size)) - 1)


def _move_quotient_down(number_at: u64, digit_count: u64, divisor_digits: u64) -> None:
    """Move the quotient's digits down over the remainder's, and zero the digits above them."""
    moved = digit_count - divisor_digits + 1
    for index in range(digit_count + 1):
        store64(number_at + 8 * index, load64(number_at + 8 * (index + divisor_digits)) if index < moved else 0)


def quotient(left: u256, right: u256) -> u256:
    """Return left // right; 0 for a divisor of 0."""
    if right == 0:
        return 0
    if (left | right) >> 64 == 0:  # both fit one digit, which the processor divides directly
        return u256(u64(left) // u64(right))
    if left < right:
        return 0
    buffer = scratch(80)  # bytes for a word's 4 digits, the extra one that `divide` needs, and a margin
    store256(buffer, left)
    divide(buffer, 4, right)
    return load256(buffer)


def remainder(left: u256, right: u256) -> u256:
    """Return left % right; 0 for a divisor of 0."""
    if right == 0:
        return 0
    if (left | right) >> 64 == 0:
        return u256(u64(left) % u64(right))
    if left < right:
        return left
    buffer = scratch(80)  # sized as in `quotient`
    store256(buffer, left)
    return divide(buffer, 4, right)


@inline
def magnitude(value: u256) -> u256:
    """Return the absolute value of a word in two's complement."""
    return 0 - value if less_signed(value, 0) else value


def quotient_signed(left: u256, right: u256) -> u256:
    """Return the signed quotient, rounded towards zero. -2**255 / -1 wraps to -2**255, as the EVM requires."""
    unsigned = quotient(magnitude(left), magnitude(right))
    return 0 - unsigned if less_signed(left ^ right, 0) else unsigned  # negative if the signs differ


def remainder_signed(left: u256, right: u256) -> u256:
    """Return the remainder with the sign of `left`."""
    unsigned = remainder(magnitude(left), magnitude(right))
    return 0 - unsigned if less_signed(left, 0) else unsigned


def _remainder_wide(left: u512, digit_count: u64, right: u256) -> u256:
    """Return left % right, where `left` has at most `digit_count` digits and `right` is not zero."""
    buffer = scratch(112)  # 64 bytes for `left`, then 48 zeroed ones for the extra digit of `divide` and a margin
    store256(buffer, u256(left))
    store256(buffer + 32, u256(left >> 256))
    fill(buffer + 64, 0, 48)
    return divide(buffer, digit_count, right)


def sum_modulo(left: u256, right: u256, modulus: u256) -> u256:
    """Return (left + right) % modulus without overflow; 0 for a modulus of 0."""
    if modulus == 0:
        return 0
    total = u512(left) + u512(right)
    if total < u512(modulus):
        return u256(total)
    return _remainder_wide(total, 5, modulus)  # a sum has up to 257 bits, or 5 digits


def product_modulo(left: u256, right: u256, modulus: u256) -> u256:
    """Return (left * right) % modulus without overflow; 0 for a modulus of 0."""
    if modulus == 0:
        return 0
    product = u512(left) * u512(right)
    if product < u512(modulus):
        return u256(product)
    return _remainder_wide(product, 8, modulus)  # a product has up to 512 bits, or 8 digits


def power(base: u256, exponent: u256) -> u256:
    """Return base ** exponent modulo 2**256, by repeated squaring."""
    result: u256 = 1
    while exponent != 0:
        if exponent & 1:
            result *= base
        base *= base
        exponent >>= 1
    return result
