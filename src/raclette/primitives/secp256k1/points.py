"""SIMD point arithmetic on secp256k1 (y**2 = x**3 + 7), four points at a time.

Accumulators use Jacobian coordinates (X, Y, Z), with x = X / Z**2 and y = Y / Z**3. Adding equal or opposite points is
not special-cased: Z becomes 0 and stays 0. Source: Bernstein, Lange, Explicit-Formulas Database, dbl-2009-l and madd.
"""

from __future__ import annotations

from raclette.primitives.kernel import apart, copy, lanes, load_lanes, scratch, store_lanes, u64, unrolled
from raclette.primitives.secp256k1.digits import make_plan
from raclette.primitives.secp256k1.field import (
    LIMBS,
    NUMBERS,
    add,
    invert,
    multiply,
    multiply_less,
    read_every,
    square,
    square_less,
    subtract,
    write_rows,
)

SUM = 3 * NUMBERS
# A coordinate of four points in a table.
_ROWS = 4 * 32
_PLAN = make_plan()
_MULTIPLES = max(_PLAN.multiples) + 1
# Each multiple has three x, for the endomorphism makes two more of it, and y and -y.
TABLE = 5 * _MULTIPLES * _ROWS
_Y_AT = 3 * _MULTIPLES * _ROWS
# Where a table has the x and y of each digit: x, BETA * x or BETA**2 * x; y or -y.
X_OF_DIGIT = tuple(
    _ROWS * (3 * multiple + 2 * turns % 3) for multiple, turns in zip(_PLAN.multiples, _PLAN.turns, strict=True)
)
Y_OF_DIGIT = tuple(
    _Y_AT + _ROWS * (2 * multiple + turns % 2) for multiple, turns in zip(_PLAN.multiples, _PLAN.turns, strict=True)
)
BETA = 0x7AE96A2B657C07106E64479EAC3434E99CF0497512F58995C1396C28719501EE
_SUMS = tuple(one for level in _PLAN.levels for one in level)
_LEFT, _RIGHT = tuple(one.left for one in _SUMS), tuple(one.right for one in _SUMS)
_LEVELS = len(_PLAN.levels)
_ENDS = tuple(sum(map(len, _PLAN.levels[: level + 1])) for level in range(_LEVELS))
# Stored for each addition: a difference, and the product of all earlier ones.
NOTE = 2 * NUMBERS
NOTES = max(map(len, _PLAN.levels)) * NOTE


@apart
def set_number(to: u64, number: u64) -> None:
    """Set all lanes to one small number."""
    store_lanes(to, lanes(number))
    for place in unrolled(LIMBS - 1):
        store_lanes(to + 32 * place + 32, lanes(0))


@apart
def double(at: u64) -> None:
    """Double the point at `at`."""
    twice, other, slope = scratch(NUMBERS), scratch(NUMBERS), scratch(NUMBERS)
    height, middle = scratch(NUMBERS), scratch(NUMBERS)
    x, y, z = at, at + NUMBERS, at + 2 * NUMBERS
    add(twice, x, x)
    add(other, twice, x)
    square(slope, x, other)  # 3 * X**2
    add(twice, y, y)
    square(height, y, twice)  # 2 * Y**2
    multiply(z, twice, z)
    add(twice, height, height)
    multiply(middle, x, twice)  # 4 * X * Y**2
    add(other, middle, middle)
    square_less(x, slope, other)
    subtract(middle, middle, x)
    square(height, height, twice)  # 8 * Y**4
    multiply_less(y, slope, middle, height)


def add_point(at: u64, x: u64, y: u64) -> None:
    """Add the affine point (x, y) to the point at `at`."""
    run, rise, power, middle = scratch(NUMBERS), scratch(NUMBERS), scratch(NUMBERS), scratch(NUMBERS)
    left, height, z = at, at + NUMBERS, at + 2 * NUMBERS
    square(power, z, z)
    multiply_less(run, x, power, left)
    multiply(power, power, z)
    multiply_less(rise, y, power, height)
    multiply(z, z, run)
    square(power, run, run)
    multiply(middle, left, power)
    multiply(power, power, run)
    add(run, middle, middle)
    add(run, run, power)
    square_less(left, rise, run)
    subtract(middle, middle, left)
    multiply(power, power, height)
    multiply_less(height, rise, middle, power)


# Tables: eleven multiples of four points, from which any digit of a factor is read.


@apart
def put_multiple(table: u64, number: u64, x: u64, y: u64) -> None:
    """Store multiple `number` with its images under the endomorphism and negation."""
    turned, other, beta = scratch(NUMBERS), scratch(NUMBERS), scratch(NUMBERS)
    for place in unrolled(LIMBS):
        store_lanes(beta + 32 * place, lanes(BETA >> 29 * place & 2**29 - 1))
    multiply(turned, x, beta)
    at = table + 3 * _ROWS * number
    write_rows(at, x)
    write_rows(at + _ROWS, turned)
    set_number(other, 0)  # BETA**2 + BETA + 1 = 0
    subtract(other, other, x)
    subtract(other, other, turned)
    write_rows(at + 2 * _ROWS, other)
    at = table + _Y_AT + 2 * _ROWS * number
    write_rows(at, y)
    set_number(other, 0)
    subtract(other, other, y)
    write_rows(at + _ROWS, other)


@apart
def add_chord(x: u64, y: u64, other_x: u64, other_y: u64, inverse: u64) -> None:
    """Add the other affine point to (x, y), given `inverse` = 1 / (x - other_x)."""
    slope = scratch(NUMBERS)
    subtract(slope, y, other_y)
    multiply(slope, slope, inverse)
    add(x, x, other_x)
    square_less(x, slope, x)
    subtract(y, other_x, x)
    multiply_less(y, slope, y, other_y)


@apart
def note_run(note: u64, x: u64, other_x: u64, product: u64) -> None:
    """Record x - other_x and the running product for batch inversion, then update the product."""
    subtract(note, x, other_x)
    copy(note + NUMBERS, product, NUMBERS)
    multiply(product, product, note)


@apart
def take_inverse(to: u64, note: u64, inverse: u64) -> None:
    """Compute the inverse of the last recorded difference, and remove it from the product's `inverse`."""
    multiply(to, inverse, note + NUMBERS)
    multiply(inverse, inverse, note)


@apart
def fill_tables(tables: u64, notes: u64, groups: u64) -> None:
    """Compute the remaining multiples of each table's first point, one level at a time."""
    product, inverse = scratch(NUMBERS), scratch(NUMBERS)
    left_x, left_y, x, y = scratch(NUMBERS), scratch(NUMBERS), scratch(NUMBERS), scratch(NUMBERS)
    first: u64 = 0
    for level in range(_LEVELS):
        count = _ENDS[level] - first
        set_number(product, 1)
        for index in range(groups * count):
            table, step = tables + TABLE * (index // count), first + index % count
            read_every(left_x, table + X_OF_DIGIT[_LEFT[step]], 32)
            read_every(x, table + X_OF_DIGIT[_RIGHT[step]], 32)
            note_run(notes + NOTE * index, x, left_x, product)
        invert(product, product)
        for behind in range(groups * count):
            index = groups * count - 1 - behind
            table, step = tables + TABLE * (index // count), first + index % count
            read_every(left_x, table + X_OF_DIGIT[_LEFT[step]], 32)
            read_every(left_y, table + Y_OF_DIGIT[_LEFT[step]], 32)
            read_every(x, table + X_OF_DIGIT[_RIGHT[step]], 32)
            read_every(y, table + Y_OF_DIGIT[_RIGHT[step]], 32)
            take_inverse(inverse, notes + NOTE * index, product)
            add_chord(x, y, left_x, left_y, inverse)
            put_multiple(table, step + 1, x, y)
        first = _ENDS[level]


@apart
def add_some(at: u64, x: u64, y: u64, skipped: lanes) -> None:
    """Add (x, y) to the point at `at`, except in the lanes where `skipped` has all bits set."""
    before = scratch(SUM)
    if skipped == 0:
        add_point(at, x, y)
        return
    copy(before, at, SUM)
    add_point(at, x, y)
    for place in range(SUM // 32):
        old, new = load_lanes(before + 32 * place), load_lanes(at + 32 * place)
        store_lanes(at + 32 * place, new ^ ((new ^ old) & skipped))
