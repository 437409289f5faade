"""Scalar arithmetic modulo the secp256k1 group order, and GLV decomposition of scalars.

The curve has an endomorphism: (BETA * x, y) is TURN times the point (x, y), and TURN**2 + TURN + 1 = 0. A scalar can
therefore be written a + b * TURN with half-length a and b, which share their doublings. Source: Gallant, Lambert,
Vanstone, Faster Point Multiplication on Elliptic Curves with Efficient Endomorphisms, 2001.
"""

from __future__ import annotations

from raclette.primitives.kernel import apart, inline, load256, scratch, store256, u64, u256, u512, unrolled

ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
TURN = 0x5363AD4CC05C30E0A5261C028812645A122E22EA20816678DF02967C1B23BD72
_EXCESS = 2**256 - ORDER
# Two short vectors (a, b) for which a + b * TURN is 0.
_FIRST_A, _FIRST_B = 0x3086D221A7D46BCDE86C90E49284EB15, -0xE4437ED6010E88286F547FA90ABFE4C3
_SECOND_A, _SECOND_B = 0x114CA50F7A8E2F3F657C1108D9D44CFD8, _FIRST_A
# How much of each vector is in (1, 0), times 2**384.
_FIRST_SHARE = 2**384 * _SECOND_B // ORDER
_SECOND_SHARE = -(2**384) * _FIRST_B // ORDER
# A vector that is also 0, large enough to keep the halves non-negative.
_MORE_A, _MORE_B = _SECOND_A - _FIRST_A, _SECOND_B - _FIRST_B


@apart
def multiply(a: u256, b: u256) -> u256:
    """Return a * b. Each reduction folds the bits above 2**256 down by `_EXCESS`, 129 bits at a time."""
    product = u512(a) * u512(b)
    for _ in unrolled(2):
        product = u512(u256(product)) + u512(u256(product >> 256)) * _EXCESS
    rest = u256(product >> 256) * _EXCESS
    found = u256(product) + rest
    return reduce(found + _EXCESS if found < rest else found)


@inline
def reduce(a: u256) -> u256:
    """Reduce any 256-bit number modulo the order."""
    return a - ORDER if a >= ORDER else a


@inline
def negate(a: u256) -> u256:
    """Return -a."""
    return ORDER - a if a else a


def invert(a: u256) -> u256:
    """Return 1 / a by Fermat's little theorem, with four-bit windows.

    Other fields repeat this code, because kernels cannot take a function as an argument.
    """
    powers = scratch(16 * 32)
    store256(powers, 1)
    for place in range(15):
        store256(powers + 32 * place + 32, multiply(load256(powers + 32 * place), a))
    exponent: u256 = ORDER - 2
    found: u256 = 1
    for _ in range(64):
        for _ in unrolled(4):
            found = multiply(found, found)
        found = multiply(found, load256(powers + 32 * u64(exponent >> 252)))
        exponent <<= 4
    return found


def halves(factor: u256) -> tuple[u256, u256]:
    """Return non-negative (a, b) with factor = a + b * TURN, a < 1.09 * 2**129 and b < 0.63 * 2**129."""
    first = u256(u512(factor) * _FIRST_SHARE >> 384)
    second = u256(u512(factor) * _SECOND_SHARE >> 384)
    a = factor - first * _FIRST_A - second * _SECOND_A + _MORE_A
    b = first * -_FIRST_B - second * _SECOND_B + _MORE_B
    return a, b
