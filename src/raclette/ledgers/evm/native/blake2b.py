"""Native BLAKE2b compression (EIP-152). Source: RFC 7693, section 3.

A round costs one gas and must be as fast as other gas, so the 16 words are variables and the ten rounds are unrolled.
"""

from __future__ import annotations

from raclette.ledgers.evm.precompiles.blake2f import ORDERS, START
from raclette.primitives.kernel import inline, load8, load64, rotate_left, store64, u64, unrolled

_START = START
_ORDERS = tuple(word for order in ORDERS for word in order)
# The words are four rows of four. These are mixed with the first row's: first the columns, then the diagonals.
_SECOND = (4, 5, 6, 7, 5, 6, 7, 4)
_THIRD = (8, 9, 10, 11, 10, 11, 8, 9)
_FOURTH = (12, 13, 14, 15, 15, 12, 13, 14)


@inline
def _mix(a: u64, b: u64, c: u64, d: u64, first: u64, second: u64) -> tuple[u64, u64, u64, u64]:
    """Mix four state words with two block words (3.1: G)."""
    a += b + first
    d = rotate_left(d ^ a, 32)
    c += d
    b = rotate_left(b ^ c, 40)
    a += b + second
    d = rotate_left(d ^ a, 48)
    c += d
    b = rotate_left(b ^ c, 1)
    return a, b, c, d


def compress(rounds: u64, source: u64, to: u64) -> None:
    """Compress `source`: state (64 bytes), block (128), byte counter (16), final flag (1)."""
    words = [0] * 16
    block = [0] * 16
    for place in unrolled(8):
        words[place] = load64(source + 8 * place)
        words[place + 8] = _START[place]
    for place in unrolled(16):
        block[place] = load64(source + 64 + 8 * place)
    words[12] ^= load64(source + 192)
    words[13] ^= load64(source + 200)
    words[14] ^= 0 - load8(source + 208)
    while rounds:
        for number in unrolled(10):
            if rounds == 0:
                break
            rounds -= 1
            for lane in unrolled(8):
                a, b, c, d = words[lane % 4], words[_SECOND[lane]], words[_THIRD[lane]], words[_FOURTH[lane]]
                first, second = block[_ORDERS[16 * number + 2 * lane]], block[_ORDERS[16 * number + 2 * lane + 1]]
                a, b, c, d = _mix(a, b, c, d, first, second)
                words[lane % 4], words[_SECOND[lane]], words[_THIRD[lane]], words[_FOURTH[lane]] = a, b, c, d
    for place in unrolled(8):
        store64(to + 8 * place, load64(source + 8 * place) ^ words[place] ^ words[place + 8])
