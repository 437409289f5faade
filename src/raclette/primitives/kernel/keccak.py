"""Keccak-256 as in Ethereum: the permutation of FIPS 202 with Keccak's original padding, not that of SHA-3.

This is a *kernel*: `permute` and the functions below it are compiled to machine code and never run as Python (see this
package's `__init__.py`). Their arguments `state`, `block`, `source` and `to` are memory addresses. The state has 25
*lanes* of 64 bits, 200 bytes in all. `scratch` allocates on the stack, and `unrolled` is an unrolled `range`.
"""

from __future__ import annotations

from raclette.primitives.kernel import (
    copy,
    exported,
    fill,
    load8,
    load64,
    rotate_left,
    scratch,
    store8,
    store64,
    u64,
    unrolled,
)

# Bytes that one permutation takes in.
RATE = 136


def _round_constants() -> tuple[int, ...]:
    """Compute the round constants from a shift register (FIPS 202, 3.2.5)."""
    constants, register = [], 1
    for _ in range(24):
        constant = 0
        for bit in range(7):
            constant |= (register & 1) << ((1 << bit) - 1)
            # 0x171 is the register's feedback polynomial, x^8 + x^6 + x^5 + x^4 + 1.
            register = (register << 1) ^ ((register >> 7) * 0x171)
        constants.append(constant)
    return tuple(constants)


def _rotations() -> tuple[int, ...]:
    """Compute the rotation of each lane x + 5y (FIPS 202, 3.2.2)."""
    offsets, x, y = [0] * 25, 1, 0
    for step in range(24):
        offsets[x + 5 * y] = (step + 1) * (step + 2) // 2 % 64
        x, y = y, (2 * x + 3 * y) % 5
    return tuple(offsets)


_ROUND_CONSTANTS = _round_constants()
_ROTATIONS = _rotations()


def permute(state: u64) -> None:
    """Apply Keccak-f[1600] to the 25 lanes at `state`."""
    lanes = [0] * 25
    moved = [0] * 25
    columns = [0] * 5
    for lane in unrolled(25):
        lanes[lane] = load64(state + 8 * lane)
    for round_index in range(24):
        # Theta
        for x in unrolled(5):
            columns[x] = lanes[x] ^ lanes[x + 5] ^ lanes[x + 10] ^ lanes[x + 15] ^ lanes[x + 20]
        for lane in unrolled(25):
            lanes[lane] ^= columns[(lane + 4) % 5] ^ rotate_left(columns[(lane + 1) % 5], 1)
        # Rho and pi
        for x in unrolled(5):
            for y in unrolled(5):
                moved[y + 5 * ((2 * x + 3 * y) % 5)] = rotate_left(lanes[x + 5 * y], _ROTATIONS[x + 5 * y])
        # Chi
        for y in unrolled(5):
            for x in unrolled(5):
                lanes[x + 5 * y] = moved[x + 5 * y] ^ (~moved[(x + 1) % 5 + 5 * y] & moved[(x + 2) % 5 + 5 * y])
        # Iota
        lanes[0] ^= _ROUND_CONSTANTS[round_index]
    for lane in unrolled(25):
        store64(state + 8 * lane, lanes[lane])


def _absorb(state: u64, block: u64) -> None:
    # A block of RATE bytes covers 17 lanes.
    for lane in unrolled(17):
        store64(state + 8 * lane, load64(state + 8 * lane) ^ load64(block + 8 * lane))
    permute(state)


def keccak(source: u64, count: u64, to: u64) -> None:
    """Write the 32-byte hash of `count` bytes at `source` to `to`."""
    state = scratch(200)
    last_block = scratch(RATE)
    fill(state, 0, 200)
    while count >= RATE:
        _absorb(state, source)
        source += RATE
        count -= RATE
    # Pad the last block: 0x01 after the data, then zeros, and the top bit of its last byte.
    fill(last_block, 0, RATE)
    copy(last_block, source, count)
    store8(last_block + count, 1)
    store8(last_block + RATE - 1, load8(last_block + RATE - 1) | 0x80)
    _absorb(state, last_block)
    copy(to, state, 32)


@exported
def keccak256(source: u64, count: u64, to: u64) -> u64:
    """Hash as `keccak` does, and return the result's size in bytes, as `compiler.bytes_code` requires."""
    keccak(source, count, to)
    return 32
