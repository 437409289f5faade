"""Recoding of scalars into base-8 Eisenstein digits, which minimises point additions.

A scalar a + b * w (w is `order.TURN`) is a point of a triangular lattice, and so are its digits: one short digit per
residue of (a, b) modulo 8. Each digit is one of eleven multiples, rotated by a multiple of 60 degrees, which is nearly
free. A scalar thus has 44 digits and needs eleven precomputed multiples, instead of 52 and sixteen.
"""

from functools import cache
from itertools import product
from typing import NamedTuple

Digit = tuple[int, int]

BASE_BITS = 3
BASE = 1 << BASE_BITS
RESIDUES = BASE * BASE
# Of a factor in two halves as `order.halves` gives them. After 43 digits, none longer than the root of 19, what is left
# is shorter than 1.09 + 4.36 / 7, and there are only 0 and the turns of 1: one more digit.
COUNT = 44
_ONE = (1, 0)
# 1, -w**2, w ...: each a sixth of a circle further.
_TURNS = ((1, 0), (1, 1), (0, 1), (-1, 0), (-1, -1), (0, -1))


class Sum(NamedTuple):
    """Multiple number `result` of a point is the sum of two, given as residues."""

    left: int
    right: int
    result: int


class Plan(NamedTuple):
    """The `digits` by residue, each with its multiple and number of rotations.

    `levels` are the sums that compute the multiples; each uses only earlier levels and never two points with equal x.
    """

    digits: tuple[Digit, ...]
    multiples: tuple[int, ...]
    turns: tuple[int, ...]
    levels: tuple[tuple[Sum, ...], ...]


def residue_of(digit: Digit) -> int:
    """Return the digit's table index: a % 8 + 8 * (b % 8)."""
    return digit[0] % BASE + BASE * (digit[1] % BASE)


def _times(left: Digit, right: Digit) -> Digit:
    """Multiply two digits, with w * w = -w - 1."""
    (a, b), (c, d) = left, right
    return a * c - b * d, a * d + b * c - b * d


def _length(digit: Digit) -> int:
    """Return the squared length."""
    a, b = digit
    return a * a - a * b + b * b


@cache
def make_plan() -> Plan:
    """Find the shortest digits that sums of two known ones reach, level by level."""
    known: dict[int, tuple[Digit, int, int]] = {0: ((0, 0), 0, 0)}
    count = 0

    def learn(digit: Digit) -> None:
        nonlocal count
        for turns, turn in enumerate(_TURNS):
            turned = _times(digit, turn)
            known.setdefault(residue_of(turned), (turned, count, turns))
        count += 1

    learn(_ONE)
    levels = []
    while len(known) < RESIDUES:
        sums = []
        pairs = product([known[residue][0] for residue in sorted(known) if residue], repeat=2)
        found = [((left[0] + right[0], left[1] + right[1]), left, right) for left, right in pairs if left != right]
        for digit, left, right in sorted(found, key=lambda one: (_length(one[0]), one)):
            if residue_of(digit) not in known:
                sums.append(Sum(residue_of(left), residue_of(right), count))
                learn(digit)
        levels.append(tuple(sums))
    digits, multiples, turns = zip(*(known[residue] for residue in range(RESIDUES)), strict=True)
    return Plan(digits, multiples, turns, tuple(levels))
