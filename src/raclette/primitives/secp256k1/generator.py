"""The table of 4,096 generator multiples for `recovery`, computed in a millisecond."""

from __future__ import annotations

from btclib_secp256k1.keys import pubkey_from_prvkey

from raclette.primitives.kernel import copy, exported, scratch, u64
from raclette.primitives.secp256k1 import order
from raclette.primitives.secp256k1.digits import BASE_BITS
from raclette.primitives.secp256k1.field import NUMBERS, invert, read_every, write_rows
from raclette.primitives.secp256k1.points import NOTE, add_chord, note_run, set_number, take_inverse

# Digits of the generator's scalars are non-negative and have twice as many bits as others.
BASE = 1 << 2 * BASE_BITS
POINT_BYTES = 64
TABLE_BYTES = BASE * BASE * POINT_BYTES
_STEPS = 4 * BASE_BITS
ROOM_BYTES = BASE * BASE // 8 * NOTE


def coordinates(factor: int) -> tuple[int, int]:
    """Return the affine coordinates of `factor` times the generator."""
    point = pubkey_from_prvkey(factor % order.ORDER, compressed=False)
    return int.from_bytes(point[1:33]), int.from_bytes(point[33:])


def steps() -> bytes:
    """Return the table entries at power-of-two indexes, from which `fill_own_table` computes the rest."""
    factors = [turn << place for turn in (1, order.TURN) for place in range(2 * BASE_BITS)]
    return b"".join(number.to_bytes(32, "little") for factor in factors for number in coordinates(factor))


@exported
def fill_own_table(table: u64, points: u64, room: u64) -> None:
    """Fill the zeroed `table` from `steps()`: entry a + 64 * b is (a + b * TURN) times the generator.

    An entry is x and y, 32 bytes each. Each step doubles the filled part.
    """
    product, inverse, rows = scratch(NUMBERS), scratch(NUMBERS), scratch(256)
    step_x, step_y, x, y = scratch(NUMBERS), scratch(NUMBERS), scratch(NUMBERS), scratch(NUMBERS)
    for step in range(_STEPS):
        count, point = u64(1) << step, points + POINT_BYTES * step
        groups = (count + 3) // 4
        read_every(step_x, point, 0)
        read_every(step_y, point + 32, 0)
        set_number(product, 1)
        for group in range(groups):
            read_every(x, table + 4 * POINT_BYTES * group, POINT_BYTES)
            note_run(room + NOTE * group, x, step_x, product)
        invert(product, product)
        for behind in range(groups):
            group = groups - 1 - behind
            at = table + 4 * POINT_BYTES * group
            read_every(x, at, POINT_BYTES)
            read_every(y, at + 32, POINT_BYTES)
            take_inverse(inverse, room + NOTE * group, product)
            add_chord(x, y, step_x, step_y, inverse)
            write_rows(rows, x)
            write_rows(rows + 128, y)
            for lane in range(4):
                copy(at + POINT_BYTES * (count + lane), rows + 32 * lane, 32)
                copy(at + POINT_BYTES * (count + lane) + 32, rows + 128 + 32 * lane, 32)
        copy(table + POINT_BYTES * count, point, POINT_BYTES)
