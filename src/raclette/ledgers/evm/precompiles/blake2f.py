"""BLAKE2b compression precompile with a variable number of rounds (EIP-152). Source: RFC 7693, sections 2 and 3.

The 16 state words form four rows. Each row is one integer with 128 bits per word, so one Python operation handles four
words, and overflow is masked before it reaches the next word.
"""

from collections.abc import Sequence
from struct import Struct

# The input after the 4-byte number of rounds: 8 state words, 16 message words, the count of hashed bytes in 2 words,
# and the flag for the last block.
_INPUT = Struct("<8Q16Q2QB")
_INPUT_BYTES = 4 + _INPUT.size
_STRIDE_BITS = 128
_WORD_MASK = 2**64 - 1
# The initialisation vector.
IV = (
    0x6A09E667F3BCC908,
    0xBB67AE8584CAA73B,
    0x3C6EF372FE94F82B,
    0xA54FF53A5F1D36F1,
    0x510E527FADE682D1,
    0x9B05688C2B3E6C1F,
    0x1F83D9ABFB41BD6B,
    0x5BE0CD19137E2179,
)
# The order in which each round takes the block's 16 words. It repeats after ten rounds.
SIGMA = [
    [int(word, 16) for word in order]
    for order in (
        "0123456789abcdef",
        "ea489fd61c02b753",
        "b8c052fdae367194",
        "7931dcbe265a40f8",
        "905724afe1bc683d",
        "2c6a0b834d75fe19",
        "c51fed4a0763928b",
        "db7ec13950f4862a",
        "6fe9b308c2d714a5",
        "a2847615fb9e3cd0",
    )
]


def _pack_row(words: Sequence[int]) -> int:
    return sum(word << _STRIDE_BITS * column for column, word in enumerate(words))


# The first mask keeps the four 64-bit words of a row; the second also keeps the spare bits above each word.
_WORDS_MASK = _pack_row([_WORD_MASK] * 4)
_ROW_MASK = (1 << 4 * _STRIDE_BITS) - 1


def price(data: bytes) -> int:
    """Return the gas: one per round."""
    return int.from_bytes(data[:4]) if len(data) == _INPUT_BYTES else 0


def compress(data: bytes) -> bytes | None:
    """Return the state after this block; None for invalid input."""
    if len(data) != _INPUT_BYTES or data[-1] > 1:
        return None
    # t0 and t1 are the low and high word of the byte count; a to d below are the four rows.
    *words, t0, t1, is_last = _INPUT.unpack_from(data, 4)
    rounds, block = int.from_bytes(data[:4]), words[8:]
    upper, lower = _pack_row(words[:4]), _pack_row(words[4:8])
    a, b, c, d = upper, lower, _pack_row(IV[:4]), _pack_row(IV[4:]) ^ _pack_row((t0, t1, _WORD_MASK * is_last, 0))
    # For each round, four rows of message words: G's inputs x and y for the columns, then for the diagonals.
    message_rows = [
        [_pack_row([block[word] for word in order[at : at + 8 : 2]]) for at in (0, 1, 8, 9)] for order in SIGMA[:rounds]
    ]
    for number in range(rounds):
        column_x, column_y, diagonal_x, diagonal_y = message_rows[number % 10]
        a, b, c, d = _mix(a, b, c, d, column_x, column_y)
        a, b, c, d = _mix(a, _rotate_row(b, 1), _rotate_row(c, 2), _rotate_row(d, 3), diagonal_x, diagonal_y)
        b, c, d = _rotate_row(b, 3), _rotate_row(c, 2), _rotate_row(d, 1)
    # The new state is the old one (`upper`, `lower`) xor both halves of the working state.
    return b"".join(
        (row >> _STRIDE_BITS * column & _WORD_MASK).to_bytes(8, "little")
        for row in (upper ^ a ^ c, lower ^ b ^ d)
        for column in range(4)
    )


def _rotate_row(row: int, places: int) -> int:
    """Rotate a row by `places` words, to turn diagonals into columns."""
    return (row >> _STRIDE_BITS * places | row << _STRIDE_BITS * (4 - places)) & _ROW_MASK


def _mix(a: int, b: int, c: int, d: int, x: int, y: int) -> tuple[int, int, int, int]:
    """Mix all four columns, each with two block words (RFC 7693, 3.1: G).

    Each pair of shifts rotates all four words to the right, by 32, 24, 16 and 63 bits in turn.
    """
    a = (a + b + x) & _WORDS_MASK
    d ^= a
    d = (d >> 32 | d << 32) & _WORDS_MASK
    c = (c + d) & _WORDS_MASK
    b ^= c
    b = (b >> 24 | b << 40) & _WORDS_MASK
    a = (a + b + y) & _WORDS_MASK
    d ^= a
    d = (d >> 16 | d << 48) & _WORDS_MASK
    c = (c + d) & _WORDS_MASK
    b ^= c
    b = (b >> 63 | b << 1) & _WORDS_MASK
    return a, b, c, d
