"""SIMD arithmetic modulo the secp256k1 prime, one number in each of four lanes.

A number has nine *limbs* of 29 bits, lowest first; each 32-byte word holds one limb of four numbers. Products are
*settled*: no limb exceeds 2**29. Sums are not. A product accepts limbs below 2**31 if the product of the two largest is
at most 7 * 2**58, so that its columns fit 64 bits. Doubles with fused multiply-add were measured to be twice as slow.
"""

from __future__ import annotations

from raclette.primitives.kernel import (
    apart,
    choose_lanes,
    copy,
    inline,
    lanes,
    load_lanes,
    scratch,
    store_lanes,
    u64,
    unrolled,
)

EXCESS = 2**32 + 977
PRIME = 2**256 - EXCESS
LIMBS = 9
_BITS = 29
_MASK = 2**_BITS - 1
# Bits of a number below 2**256 in its last limb.
_TOP = 256 - 8 * _BITS
# Bytes of four numbers.
NUMBERS = 32 * LIMBS
# 2**261, behind the last limb, is this much in the lowest one and 2**8 in the next.
_FOLD = 977 << 5
_FOLD_ABOVE = 8


def _none(lowest: int) -> tuple[int, ...]:
    """Return a multiple of the prime whose limbs are at least `lowest`, to add before subtracting."""
    least = sum(lowest << _BITS * place for place in range(LIMBS))
    rest = -least % PRIME
    return tuple(lowest + (rest >> _BITS * place & _MASK) for place in range(LIMBS))


_NONE = _none(2**29)
_NONE_OF_FOUR = _none(2**31)


@inline
def _product(to: u64, a: u64, b: u64, less: u64, is_square: bool) -> None:
    """Compute a * b - less. For a square, b is a multiple of a; `less` points to limbs up to 2**31, or is 0."""
    left = [lanes(0)] * LIMBS
    right = [lanes(0)] * LIMBS
    sums = [lanes(0)] * 18
    for place in unrolled(LIMBS):
        left[place] = load_lanes(a + 32 * place)
        right[place] = load_lanes(b + 32 * place)
    if is_square:
        for i in unrolled(LIMBS):
            sums[2 * i] += left[i] * right[i]
            for j in unrolled(i):
                sums[i + j] += (left[i] + left[i]) * right[j]
    else:
        # Three parts of three limbs: six products of parts do for nine (Karatsuba).
        own = [lanes(0)] * 15
        for part in unrolled(3):
            for i in unrolled(3):
                for j in unrolled(3):
                    own[5 * part + i + j] += left[3 * part + i] * right[3 * part + j]
            for k in unrolled(5):
                sums[6 * part + k] += own[5 * part + k]
        for pair in unrolled(3):  # parts 0 and 1, 0 and 2, 1 and 2
            both = [lanes(0)] * 5
            for i in unrolled(3):
                for j in unrolled(3):
                    both[i + j] += (left[3 * (pair // 2) + i] + left[3 * ((pair + 3) // 2) + i]) * (
                        right[3 * (pair // 2) + j] + right[3 * ((pair + 3) // 2) + j]
                    )
            for k in unrolled(5):
                both[k] -= own[5 * (pair // 2) + k] + own[5 * ((pair + 3) // 2) + k]
                sums[3 * (pair // 2 + (pair + 3) // 2) + k] += both[k]
    # Reduce the limbs above 2**261.
    for place in unrolled(9):
        sums[place + 9] += sums[place + 8] >> _BITS
        sums[place + 8] &= _MASK
    for place in unrolled(8):
        sums[place] += sums[place + 9] * _FOLD
        sums[place + 1] += sums[place + 9] << _FOLD_ABOVE
    sums[8] += sums[17] * _FOLD
    sums[0] += sums[17] * (_FOLD << _FOLD_ABOVE)
    sums[1] += sums[17] << 2 * _FOLD_ABOVE
    if less:
        for place in unrolled(LIMBS):
            sums[place] += _NONE_OF_FOUR[place] - load_lanes(less + 32 * place)
    # Propagate the carries; the last limb's small carry folds into the first.
    for place in unrolled(8):
        sums[place + 1] += sums[place] >> _BITS
        sums[place] &= _MASK
    carry = (sums[8] >> _BITS) & _MASK
    sums[8] &= _MASK
    sums[0] += carry * _FOLD
    sums[1] += carry << _FOLD_ABOVE
    for place in unrolled(2):
        sums[place + 1] += sums[place] >> _BITS
        sums[place] &= _MASK
    for place in unrolled(LIMBS):
        store_lanes(to + 32 * place, sums[place])


def multiply(to: u64, a: u64, b: u64) -> None:
    """Compute a * b."""
    _product(to, a, b, 0, False)


def multiply_less(to: u64, a: u64, b: u64, less: u64) -> None:
    """Compute a * b - less."""
    _product(to, a, b, less, False)


def square(to: u64, a: u64, multiple: u64) -> None:
    """Compute a * multiple, where `multiple` is a or a small multiple of it."""
    _product(to, a, multiple, 0, True)


def square_less(to: u64, a: u64, less: u64) -> None:
    """Compute a * a - less."""
    _product(to, a, a, less, True)


@inline
def add(to: u64, a: u64, b: u64) -> None:
    """Compute a + b, not settled."""
    for place in unrolled(LIMBS):
        store_lanes(to + 32 * place, load_lanes(a + 32 * place) + load_lanes(b + 32 * place))


@inline
def subtract(to: u64, a: u64, b: u64) -> None:
    """Compute a - b for a settled b. The result's limbs are up to 2**30 above those of a."""
    for place in unrolled(LIMBS):
        difference = load_lanes(a + 32 * place) + _NONE[place] - load_lanes(b + 32 * place)
        store_lanes(to + 32 * place, difference)


def extend(to: u64, a: u64, times: u64, b: u64) -> None:
    """Square a `times` times, then multiply by b."""
    found = scratch(NUMBERS)
    copy(found, a, NUMBERS)
    for _ in range(times):
        square(found, found, found)
    multiply(to, found, b)


def _raise(two: u64, many: u64, most: u64, a: u64) -> None:
    """Compute a**(2**n - 1) for n = 2, 22 and 223, the common start of `root` and `invert`."""
    three, step, further = scratch(NUMBERS), scratch(NUMBERS), scratch(NUMBERS)
    extend(two, a, 1, a)
    extend(three, two, 1, a)
    extend(step, three, 3, three)
    extend(step, step, 3, three)
    extend(step, step, 2, two)
    extend(many, step, 11, step)
    extend(further, many, 22, many)
    extend(step, further, 44, further)
    extend(step, step, 88, step)
    extend(step, step, 44, further)
    extend(most, step, 3, three)


def root(to: u64, a: u64) -> None:
    """Compute a**((prime + 1) / 4), a square root of a if it has one."""
    two, many, found = scratch(NUMBERS), scratch(NUMBERS), scratch(NUMBERS)
    _raise(two, many, found, a)
    extend(found, found, 23, many)
    extend(found, found, 6, two)
    square(found, found, found)
    square(to, found, found)


def invert(to: u64, a: u64) -> None:
    """Compute 1 / a as a**(prime - 2) (Fermat); 0 for 0."""
    two, many, found = scratch(NUMBERS), scratch(NUMBERS), scratch(NUMBERS)
    _raise(two, many, found, a)
    extend(found, found, 23, many)
    extend(found, found, 5, a)
    extend(found, found, 3, two)
    extend(to, found, 2, a)


# Rows: numbers as 32 little-endian bytes.


@apart
def read_rows(to: u64, first: u64, second: u64, third: u64, fourth: u64) -> None:
    """Load four numbers from their addresses into settled limbs."""
    words = [lanes(0)] * 5
    words[0], words[1], words[2], words[3] = _turn(
        load_lanes(first), load_lanes(second), load_lanes(third), load_lanes(fourth)
    )
    for place in unrolled(LIMBS):
        low = words[_BITS * place // 64] >> _BITS * place % 64
        high = words[_BITS * place // 64 + 1] << 64 - _BITS * place % 64
        store_lanes(to + 32 * place, (low | high) & _MASK)


@apart
def write_rows(to: u64, a: u64) -> None:
    """Store the four numbers consecutively, fully reduced. No limb of a may exceed 2**32."""
    limbs = [lanes(0)] * LIMBS
    for place in unrolled(LIMBS):
        limbs[place] = load_lanes(a + 32 * place)
    # Down to a little more than 2**256 at most.
    above = limbs[8] >> _TOP
    limbs[8] &= 2**_TOP - 1
    limbs[0] += above * 977
    limbs[1] += above << 3
    for place in unrolled(8):
        limbs[place + 1] += limbs[place] >> _BITS
        limbs[place] &= _MASK
    # Subtract the prime if adding EXCESS carries beyond 2**256.
    less = [lanes(0)] * LIMBS
    carry = lanes(0)
    for place in unrolled(LIMBS):
        carry += limbs[place] + (EXCESS >> _BITS * place & _MASK)
        less[place] = carry & _MASK
        carry = carry >> _BITS
    chosen = lanes(0) - (less[8] >> _TOP)
    less[8] &= 2**_TOP - 1
    words = [lanes(0)] * 5
    for place in unrolled(LIMBS):
        limb = limbs[place] ^ ((limbs[place] ^ less[place]) & chosen)
        words[_BITS * place // 64] |= limb << _BITS * place % 64
        words[_BITS * place // 64 + 1] |= limb >> 64 - _BITS * place % 64
    words[0], words[1], words[2], words[3] = _turn(words[0], words[1], words[2], words[3])
    for row in unrolled(4):
        store_lanes(to + 32 * row, words[row])


@inline
def read_every(to: u64, first: u64, distance: u64) -> None:
    """Load four numbers that are `distance` bytes apart."""
    read_rows(to, first, first + distance, first + 2 * distance, first + 3 * distance)


@inline
def _turn(a: lanes, b: lanes, c: lanes, d: lanes) -> tuple[lanes, lanes, lanes, lanes]:
    """Transpose four vectors."""
    even, odd = choose_lanes(a, b, 0, 4, 2, 6), choose_lanes(a, b, 1, 5, 3, 7)
    later_even, later_odd = choose_lanes(c, d, 0, 4, 2, 6), choose_lanes(c, d, 1, 5, 3, 7)
    return (
        choose_lanes(even, later_even, 0, 1, 4, 5),
        choose_lanes(odd, later_odd, 0, 1, 4, 5),
        choose_lanes(even, later_even, 2, 3, 6, 7),
        choose_lanes(odd, later_odd, 2, 3, 6, 7),
    )
