"""BLAKE2b compression for the compiled EVM's precompile (EIP-152). Source: RFC 7693, section 3.

These functions are compiled to machine code (`raclette.primitives.kernel`): u64 wraps around, each element of a list
becomes a variable of its own, and `unrolled(n)` is a `range(n)` that the compiler unrolls. A round costs only one gas,
so it must be as fast as other work of that price. Hence the 16 words are variables, and the ten distinct rounds are
unrolled.
"""

from __future__ import annotations

from raclette.ledgers.evm.precompiles.blake2f import IV, SIGMA
from raclette.primitives.kernel import inline, load8, load64, rotate_left, store64, u64, unrolled

_IV = IV
# The message schedule, flattened: for each of ten rounds, the order in which it takes the block's 16 words.
_FLAT_SIGMA = tuple(word for order in SIGMA for word in order)
# The words form four rows of four. A round has eight mixes: the four columns, then the four diagonals. Mix i takes word
# i % 4 of the first row, and from the other rows the words at index i of these tables.
_ROW_B = (4, 5, 6, 7, 5, 6, 7, 4)
_ROW_C = (8, 9, 10, 11, 10, 11, 8, 9)
_ROW_D = (12, 13, 14, 15, 15, 12, 13, 14)


@inline
def _mix(a: u64, b: u64, c: u64, d: u64, first: u64, second: u64) -> tuple[u64, u64, u64, u64]:
    """Mix four state words with two block words: G of section 3.1, with its right rotations as left rotations."""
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
    """Compress the input at the address `source`, and store the new 64-byte state at `to`.

    The input is the state (64 bytes), block (128), byte counter (16) and final flag (1).
    """
    words = [0] * 16
    block = [0] * 16
    for index in unrolled(8):
        words[index] = load64(source + 8 * index)
        words[index + 8] = _IV[index]
    for index in unrolled(16):
        block[index] = load64(source + 64 + 8 * index)
    words[12] ^= load64(source + 192)
    words[13] ^= load64(source + 200)
    words[14] ^= 0 - load8(source + 208)  # inverts the word if the final flag is 1
    while rounds:
        for round_index in unrolled(10):
            if rounds == 0:
                break
            rounds -= 1
            for mix in unrolled(8):
                a, b, c, d = words[mix % 4], words[_ROW_B[mix]], words[_ROW_C[mix]], words[_ROW_D[mix]]
                first, second = (
                    block[_FLAT_SIGMA[16 * round_index + 2 * mix]],
                    block[_FLAT_SIGMA[16 * round_index + 2 * mix + 1]],
                )
                a, b, c, d = _mix(a, b, c, d, first, second)
                words[mix % 4], words[_ROW_B[mix]], words[_ROW_C[mix]], words[_ROW_D[mix]] = a, b, c, d
    for index in unrolled(8):
        store64(to + 8 * index, load64(source + 8 * index) ^ words[index] ^ words[index + 8])
