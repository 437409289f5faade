"""BLAKE2b compression precompile with a variable number of rounds (EIP-152). Source: RFC 7693, sections 2 and 3.

The 16 state words form four rows. Each row is one integer with 128 bits per word, so one Python operation handles four
words, and overflow is masked before it reaches the next word.
"""

from collections.abc import Sequence
from struct import Struct

# Behind the number of rounds: the state, a block, how much was hashed, and whether this is the last block.
_INPUT = Struct("<8Q16Q2QB")
_INPUT_BYTES = 4 + _INPUT.size
_ROOM = 128
_WORD = 2**64 - 1
START = (
    0x6A09E667F3BCC908,
    0xBB67AE8584CAA73B,
    0x3C6EF372FE94F82B,
    0xA54FF53A5F1D36F1,
    0x510E527FADE682D1,
    0x9B05688C2B3E6C1F,
    0x1F83D9ABFB41BD6B,
    0x5BE0CD19137E2179,
)
# In which order each round takes the block's 16 words; the eleventh begins anew.
ORDERS = [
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


def _row(words: Sequence[int]) -> int:
    return sum(word << _ROOM * place for place, word in enumerate(words))


_MASK = _row([_WORD] * 4)
_ROW = (1 << 4 * _ROOM) - 1


def price(data: bytes) -> int:
    """Return the gas: one per round."""
    return int.from_bytes(data[:4]) if len(data) == _INPUT_BYTES else 0


def compress(data: bytes) -> bytes | None:
    """Return the state after this block; None for invalid input."""
    if len(data) != _INPUT_BYTES or data[-1] > 1:
        return None
    *words, low, high, is_last = _INPUT.unpack_from(data, 4)
    rounds, block = int.from_bytes(data[:4]), words[8:]
    upper, lower = _row(words[:4]), _row(words[4:8])
    a, b, c, d = upper, lower, _row(START[:4]), _row(START[4:]) ^ _row((low, high, _WORD * is_last, 0))
    # Of each round, the words for the columns and for the diagonals: the first of each pair, and the second.
    shares = [
        [_row([block[word] for word in order[at : at + 8 : 2]]) for at in (0, 1, 8, 9)] for order in ORDERS[:rounds]
    ]
    for number in range(rounds):
        first, second, third, fourth = shares[number % 10]
        a, b, c, d = _mix(a, b, c, d, first, second)
        a, b, c, d = _mix(a, _roll(b, 1), _roll(c, 2), _roll(d, 3), third, fourth)
        b, c, d = _roll(b, 3), _roll(c, 2), _roll(d, 1)
    return b"".join(
        (row >> _ROOM * place & _WORD).to_bytes(8, "little")
        for row in (upper ^ a ^ c, lower ^ b ^ d)
        for place in range(4)
    )


def _roll(row: int, places: int) -> int:
    """Rotate a row by `places` words, to turn diagonals into columns."""
    return (row >> _ROOM * places | row << _ROOM * (4 - places)) & _ROW


def _mix(a: int, b: int, c: int, d: int, first: int, second: int) -> tuple[int, int, int, int]:
    """Mix all four columns, each with two block words (RFC 7693, 3.1: G)."""
    a = (a + b + first) & _MASK
    d ^= a
    d = (d >> 32 | d << 32) & _MASK
    c = (c + d) & _MASK
    b ^= c
    b = (b >> 24 | b << 40) & _MASK
    a = (a + b + second) & _MASK
    d ^= a
    d = (d >> 16 | d << 48) & _MASK
    c = (c + d) & _MASK
    b ^= c
    b = (b >> 63 | b << 1) & _MASK
    return a, b, c, d
