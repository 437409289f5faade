"""Batch recovery of signers' addresses, four signatures per SIMD vector.

A signature (r, s) of a digest z defines a point R with x = r. The public key is s/r * R - z/r * G, for the generator G
(SEC 1 v2.0, section 4.1.6). The batch shares all inversions. The address is left zero, and the caller falls back to
libsecp256k1, if a number is out of range, R does not exist, or a sum meets equal or opposite points. The last needs a
crafted signature, which then costs a third more than with the library alone.
"""

from __future__ import annotations

from raclette.primitives.kernel import (
    Record,
    address_of,
    apart,
    copy,
    exported,
    fill,
    lanes,
    load8,
    load32,
    load256,
    load_lanes,
    scratch,
    shift_signed,
    store8,
    store32,
    store64,
    store256,
    store_lanes,
    swap_bytes,
    u64,
    u256,
    unrolled,
)
from raclette.primitives.kernel.keccak import keccak
from raclette.primitives.secp256k1 import SIGNATURES_MAX, digits, generator, order
from raclette.primitives.secp256k1.field import (
    LIMBS,
    NUMBERS,
    PRIME,
    invert,
    multiply,
    read_every,
    read_rows,
    root,
    square,
    square_less,
    write_rows,
)
from raclette.primitives.secp256k1.generator import coordinates
from raclette.primitives.secp256k1.points import (
    NOTES,
    SUM,
    TABLE,
    X_OF_DIGIT,
    Y_OF_DIGIT,
    add_some,
    double,
    fill_tables,
    put_multiple,
    set_number,
)

# A digest, r, s and the parity of R's y, as they arrive; and the address that is found for them.
CLAIM_BYTES = 32 + 65
ADDRESS_BYTES = 20
ENTRY_BYTES = CLAIM_BYTES + ADDRESS_BYTES
_GROUPS_MAX = SIGNATURES_MAX // 4
_DOUBLINGS = digits.BASE_BITS * (digits.COUNT - 1)


_GENERATOR_X, _GENERATOR_Y = coordinates(1)
# The accumulator's start, which avoids the point at infinity; the doublings turn it into one extra generator.
_START_X, _START_Y = coordinates(pow(2, -_DOUBLINGS, order.ORDER))
# A digit's carry into the next ones: (a - digit) / 8, in non-negative numbers.
_REST_A = tuple(digits.BASE - a for a, _ in digits.make_plan().digits)
_REST_B = tuple(digits.BASE - b for _, b in digits.make_plan().digits)


class Claim(Record):
    """A signature, its point R, and the product of r of all before it."""

    r: u256
    s: u256
    digest: u256
    x: u256
    y: u256
    before: u256
    parity: u64
    is_open: u64


_DIGITS = Claim.size
_OWN_DIGITS = _DIGITS + digits.COUNT
_CLAIM = -(-(_OWN_DIGITS + 2 * digits.COUNT) // 32) * 32
_CLAIMS_AT = 0
_TABLES_AT = _CLAIMS_AT + SIGNATURES_MAX * _CLAIM
_NOTES_AT = _TABLES_AT + _GROUPS_MAX * TABLE
_SUMS_AT = _NOTES_AT + _GROUPS_MAX * NOTES
ROOM_BYTES = _SUMS_AT + _GROUPS_MAX * (SUM + NUMBERS)


@exported
def recover(entries: u64, count: u64, room: u64, own_table: u64) -> None:
    """Write the address after each of up to SIGNATURES_MAX claims. `room` is ROOM_BYTES, aligned to 32."""
    groups = (count + 3) // 4
    _read_claims(entries, count, room, 4 * groups)
    for group in range(groups):
        _find_points(room + 4 * _CLAIM * group, room + _TABLES_AT + TABLE * group)
    fill_tables(room + _TABLES_AT, room + _NOTES_AT, groups)
    for group in range(groups):
        at = room + _SUMS_AT + (SUM + NUMBERS) * group
        _find_keys(at, room + 4 * _CLAIM * group, room + _TABLES_AT + TABLE * group, own_table)
    _write_addresses(room, groups, entries, count)


@apart
def _read_claims(entries: u64, count: u64, room: u64, all_count: u64) -> None:
    """Parse the claims and compute their scalars' digits. Invalid or missing claims are replaced by ones."""
    product: u256 = 1
    for index in range(all_count):
        one, source = Claim(room + _CLAIM * index), entries + ENTRY_BYTES * index
        one.r, one.s, one.digest, one.parity, one.is_open = 1, 1, 0, 0, 1
        if index < count:
            r, s = swap_bytes(load256(source + 32)), swap_bytes(load256(source + 64))
            if 0 < r < order.ORDER and 0 < s < order.ORDER and load8(source + 96) < 2:
                one.r, one.s, one.digest = r, s, order.reduce(swap_bytes(load256(source)))
                one.parity, one.is_open = load8(source + 96), 0
        fill(u64(one) + _DIGITS, 0, _CLAIM - _DIGITS)
        one.before = product
        product = order.multiply(product, one.r)
    inverse = order.invert(product)
    for behind in range(all_count):
        one = Claim(room + _CLAIM * (all_count - 1 - behind))
        share = order.multiply(inverse, one.before)
        inverse = order.multiply(inverse, one.r)
        _write_digits(u64(one) + _DIGITS, order.multiply(one.s, share))
        _write_own_digits(u64(one) + _OWN_DIGITS, order.negate(order.multiply(one.digest, share)))


@apart
def _write_digits(to: u64, factor: u256) -> None:
    """Write a scalar's digits into zeroed memory, lowest first."""
    a, b = order.halves(factor)
    while a != 0 or b != 0:
        residue = u64(a) % digits.BASE + digits.BASE * (u64(b) % digits.BASE)
        store8(to, residue)
        to += 1
        a = shift_signed(a + u256(_REST_A[residue]), digits.BASE_BITS) - 1
        b = shift_signed(b + u256(_REST_B[residue]), digits.BASE_BITS) - 1


@apart
def _write_own_digits(to: u64, factor: u256) -> None:
    """Write the generator's digits of factor - 1, since the accumulator contributes one generator."""
    a, b = order.halves(factor - 1 if factor else order.ORDER - 1)
    while a != 0 or b != 0:
        store32(to, u64(a) % generator.BASE + generator.BASE * (u64(b) % generator.BASE))
        to += 4
        a >>= 2 * digits.BASE_BITS
        b >>= 2 * digits.BASE_BITS


@apart
def _find_points(first: u64, table: u64) -> None:
    """Compute R of four claims as their table's first multiple; the generator if R does not exist."""
    x, y, power, rows = scratch(NUMBERS), scratch(NUMBERS), scratch(NUMBERS), scratch(256)
    read_every(x, address_of(Claim(first).r), _CLAIM)
    square(power, x, x)
    multiply(power, power, x)
    store_lanes(power, load_lanes(power) + 7)
    root(y, power)
    write_rows(rows, y)
    square_less(power, y, power)
    write_rows(rows + 128, power)
    for lane in range(4):
        one = Claim(first + _CLAIM * lane)
        one.x, one.y = one.r, load256(rows + 32 * lane)
        if load256(rows + 128 + 32 * lane) != 0:
            one.x, one.y, one.is_open = _GENERATOR_X, _GENERATOR_Y, 1
        elif u64(one.y) & 1 != one.parity:
            one.y = PRIME - one.y
    read_every(x, address_of(Claim(first).x), _CLAIM)
    read_every(y, address_of(Claim(first).y), _CLAIM)
    put_multiple(table, 0, x, y)


@apart
def _find_keys(at: u64, first: u64, table: u64, own_table: u64) -> None:
    """Compute the public keys of four claims in Jacobian coordinates."""
    for place in unrolled(LIMBS):
        store_lanes(at + 32 * place, lanes(_START_X >> 29 * place & 2**29 - 1))
        store_lanes(at + NUMBERS + 32 * place, lanes(_START_Y >> 29 * place & 2**29 - 1))
    set_number(at + 2 * NUMBERS, 1)
    for behind in range(digits.COUNT):
        place = digits.COUNT - 1 - behind
        if behind:
            for _ in range(digits.BASE_BITS):
                double(at)
        _add_digits(at, first + _DIGITS + place, table)
        if place % 2 == 0:
            _add_own_digits(at, first + _OWN_DIGITS + 2 * place, own_table)


@apart
def _add_digits(at: u64, source: u64, table: u64) -> None:
    """Add each claim's digit times its R."""
    x, y, skipped = scratch(NUMBERS), scratch(NUMBERS), scratch(32)
    x_at = [0] * 4
    y_at = [0] * 4
    for lane in unrolled(4):
        digit = load8(source + _CLAIM * lane)
        x_at[lane] = table + X_OF_DIGIT[digit] + 32 * lane
        y_at[lane] = table + Y_OF_DIGIT[digit] + 32 * lane
        store64(skipped + 8 * lane, 0 - u64(digit == 0))
    read_rows(x, x_at[0], x_at[1], x_at[2], x_at[3])
    read_rows(y, y_at[0], y_at[1], y_at[2], y_at[3])
    add_some(at, x, y, load_lanes(skipped))


@apart
def _add_own_digits(at: u64, source: u64, own_table: u64) -> None:
    """Add each claim's digit times the generator."""
    x, y, skipped = scratch(NUMBERS), scratch(NUMBERS), scratch(32)
    place = [0] * 4
    for lane in unrolled(4):
        digit = load32(source + _CLAIM * lane)
        place[lane] = own_table + generator.POINT_BYTES * digit
        store64(skipped + 8 * lane, 0 - u64(digit == 0))
    read_rows(x, place[0], place[1], place[2], place[3])
    read_rows(y, place[0] + 32, place[1] + 32, place[2] + 32, place[3] + 32)
    add_some(at, x, y, load_lanes(skipped))


@apart
def _write_addresses(room: u64, groups: u64, entries: u64, count: u64) -> None:
    """Convert all keys to affine coordinates with one inversion, and write their addresses."""
    inverse, power, x, y = scratch(NUMBERS), scratch(NUMBERS), scratch(NUMBERS), scratch(NUMBERS)
    rows, key = scratch(256), scratch(64)
    set_number(inverse, 1)
    for group in range(groups):
        at = room + _SUMS_AT + (SUM + NUMBERS) * group
        write_rows(rows, at + 2 * NUMBERS)
        for lane in range(4):
            if load256(rows + 32 * lane) == 0:
                Claim(room + _CLAIM * (4 * group + lane)).is_open = 1
                store256(rows + 32 * lane, 1)
        read_every(at + 2 * NUMBERS, rows, 32)
        copy(at + SUM, inverse, NUMBERS)
        multiply(inverse, inverse, at + 2 * NUMBERS)
    invert(inverse, inverse)
    for behind in range(groups):
        group = groups - 1 - behind
        at = room + _SUMS_AT + (SUM + NUMBERS) * group
        multiply(y, inverse, at + SUM)
        multiply(inverse, inverse, at + 2 * NUMBERS)
        square(power, y, y)
        multiply(x, at, power)
        multiply(y, y, power)
        multiply(y, y, at + NUMBERS)
        write_rows(rows, x)
        write_rows(rows + 128, y)
        for lane in range(4):
            index = 4 * group + lane
            if index < count:
                store256(key, swap_bytes(load256(rows + 32 * lane)))
                store256(key + 32, swap_bytes(load256(rows + 128 + 32 * lane)))
                keccak(key, 64, key)
                if Claim(room + _CLAIM * index).is_open:
                    fill(key, 0, 32)
                copy(entries + ENTRY_BYTES * index + CLAIM_BYTES, key + 12, ADDRESS_BYTES)
