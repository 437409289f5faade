"""Point addition and scalar multiplication on BN254, y**2 = x**3 + 3, for the EVM's precompiles (EIP-196).

These functions are compiled to machine code (`raclette.primitives.kernel`); `precompiles.bn254.curve` is the Python
reference. `source` and `to` are the memory addresses of input and output, where a point is two big-endian 32-byte
words, both zero for infinity. Intermediate values are in Montgomery form (see `bn254_field`).

`add`, `subtract`, `multiply` and `invert` work modulo PRIME, and ONE is 1 in Montgomery form. Loads and stores are
little-endian, hence `swap_bytes`.
"""

from __future__ import annotations

from raclette.ledgers.evm.native.bn254_field import (
    ONE,
    PRIME,
    add,
    from_montgomery,
    invert,
    multiply,
    subtract,
    to_montgomery,
)
from raclette.ledgers.evm.precompiles.bn254 import field
from raclette.primitives.kernel import fill, inline, leading_zeros, load256, store256, swap_bytes, u64, u256

_ORDER = field.ORDER  # the number of points on the curve, a prime


def is_valid_point(x: u256, y: u256) -> bool:
    """Return whether the coordinates, not in Montgomery form, are on the curve or infinity."""
    if x >= PRIME or y >= PRIME:
        return False
    if x == 0 and y == 0:
        return True
    mont_x, mont_y = to_montgomery(x), to_montgomery(y)
    three = add(ONE, add(ONE, ONE))
    return multiply(mont_y, mont_y) == add(multiply(multiply(mont_x, mont_x), mont_x), three)


def add_points(source: u64, to: u64) -> bool:
    """Add the two points at `source` and store the sum at `to`. Return False if one is invalid."""
    ax, ay = swap_bytes(load256(source)), swap_bytes(load256(source + 32))
    bx, by = swap_bytes(load256(source + 64)), swap_bytes(load256(source + 96))
    if not is_valid_point(ax, ay) or not is_valid_point(bx, by):
        return False
    fill(to, 0, 64)  # start with 64 zero bytes, the point at infinity
    if ax == 0 and ay == 0:
        _store_point(to, bx, by)
    elif bx == 0 and by == 0:
        _store_point(to, ax, ay)
    elif ax != bx or ay == by:  # otherwise the points are inverses, and the sum stays infinity
        _add_finite_points(to, to_montgomery(ax), to_montgomery(ay), to_montgomery(bx), to_montgomery(by))
    return True


def _store_point(to: u64, x: u256, y: u256) -> None:
    store256(to, swap_bytes(x))
    store256(to + 32, swap_bytes(y))


def _add_finite_points(to: u64, ax: u256, ay: u256, bx: u256, by: u256) -> None:
    """Store the sum of two finite points, by chord or tangent. They may be equal, but must not be inverses."""
    rise, run = subtract(by, ay), subtract(bx, ax)
    if ax == bx:
        square = multiply(ax, ax)
        rise, run = add(square, add(square, square)), add(ay, ay)
    slope = multiply(rise, invert(run))
    x = subtract(subtract(multiply(slope, slope), ax), bx)
    _store_point(to, from_montgomery(x), from_montgomery(subtract(multiply(slope, subtract(ax, x)), ay)))


def multiply_point(source: u64, to: u64) -> bool:
    """Multiply the point at `source` by the scalar after it. Return False if the point is invalid."""
    x, y = swap_bytes(load256(source)), swap_bytes(load256(source + 32))
    scalar = swap_bytes(load256(source + 64))
    if not is_valid_point(x, y):
        return False
    while scalar >= _ORDER:
        scalar -= _ORDER
    fill(to, 0, 64)
    if scalar != 0 and (x != 0 or y != 0):
        x, y, z = _multiply_jacobian(to_montgomery(x), to_montgomery(y), scalar)
        z_inverse = invert(z)
        square = multiply(z_inverse, z_inverse)
        _store_point(
            to, from_montgomery(multiply(x, square)), from_montgomery(multiply(y, multiply(square, z_inverse)))
        )
    return True


def _multiply_jacobian(px: u256, py: u256, scalar: u256) -> tuple[u256, u256, u256]:
    """Double and add in Jacobian coordinates (x = X / Z**2, y = Y / Z**3), which need only one inversion.

    Requires a finite point and 0 < scalar < group order, so that no step meets infinity or adds equal points. Source:
    Bernstein, Lange, Explicit-Formulas Database, dbl-2009-l and madd-2007-bl.
    """
    x, y = px, py
    z: u256 = ONE
    bit = 255 - u64(leading_zeros(scalar))  # the highest set bit, which the initial value accounts for
    while bit > 0:
        bit -= 1
        # Double (x, y, z). `scaled_x` is the old x over the new denominator, and `slope` the tangent's numerator.
        square = multiply(y, y)
        scaled_x = _quadruple(multiply(x, square))
        slope = multiply(x, x)
        slope = add(slope, add(slope, slope))
        z = multiply(add(y, y), z)
        x = subtract(multiply(slope, slope), add(scaled_x, scaled_x))
        square = multiply(square, square)
        y = subtract(multiply(slope, subtract(scaled_x, x)), _quadruple(add(square, square)))
        if (scalar >> bit) & 1:
            # Add the affine point (px, py).
            square = multiply(z, z)
            run, rise = subtract(multiply(px, square), x), subtract(multiply(py, multiply(square, z)), y)
            square = multiply(run, run)
            cube, scaled_x = multiply(square, run), multiply(x, square)
            z = multiply(z, run)
            x = subtract(subtract(multiply(rise, rise), cube), add(scaled_x, scaled_x))
            y = subtract(multiply(rise, subtract(scaled_x, x)), multiply(y, cube))
    return x, y, z


@inline
def _quadruple(a: u256) -> u256:
    return add(add(a, a), add(a, a))
