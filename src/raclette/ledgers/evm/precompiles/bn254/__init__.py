"""BN254 (alt_bn128) precompiles: point addition, scalar multiplication and pairing check (EIP-196, EIP-197).

The library py-ecc is not used: it takes 1.6 s for a pairing of 79,000 gas, a hundred times as long as this code, which
is also the reference for the compiled versions in the interpreter `evm.native`.

Inputs and outputs consist of 32-byte words. A pairing takes a point of the curve (group G1, two words) and a point of
its *twist* over the extension field Fp2 (group G2, four words).
"""

from collections.abc import Callable

from raclette.ledgers.evm.precompiles.bn254 import curve
from raclette.ledgers.evm.precompiles.bn254.curve import Point
from raclette.ledgers.evm.precompiles.bn254.field import PRIME
from raclette.ledgers.evm.precompiles.bn254.pairing import Twist, is_in_subgroup, is_on_twist, is_product_one
from raclette.ledgers.evm.precompiles.contract import read_words

_PAIR_BYTES = 192


def _validated_point(x: int, y: int) -> Point:
    """Validate a point; zeros mean infinity, for which None is returned. Raises ValueError."""
    if x >= PRIME or y >= PRIME or not (curve.is_on_curve(x, y) or x == y == 0):
        raise ValueError("not on the curve")
    return (x, y) if x or y else None


def _validated_twist_point(x1: int, x0: int, y1: int, y0: int) -> Twist | None:
    """Validate a point of the twist, with imaginary parts first. Raises ValueError."""
    point = (x0, x1), (y0, y1)
    if not (x0 or x1 or y0 or y1):
        return None
    if max(x0, x1, y0, y1) >= PRIME or not is_on_twist(point) or not is_in_subgroup(point):
        raise ValueError("not in the group")
    return point


def _encode(point: Point) -> bytes:
    x, y = point or (0, 0)
    return x.to_bytes(32) + y.to_bytes(32)


def add(data: bytes) -> bytes | None:
    """Add two points; return None for invalid input."""
    ax, ay, bx, by = read_words(data, count=4)  # short input is padded with zeros
    try:
        return _encode(curve.add(_validated_point(ax, ay), _validated_point(bx, by)))
    except ValueError:
        return None


def multiply(data: bytes) -> bytes | None:
    """Multiply a point by a scalar; return None for invalid input."""
    x, y, factor = read_words(data, count=3)
    try:
        return _encode(curve.multiply(_validated_point(x, y), factor))
    except ValueError:
        return None


def pairing_gas(base_gas: int, gas_per_pair: int) -> Callable[[bytes], int]:
    """Build a gas function for the pairing check."""
    return lambda data: base_gas + gas_per_pair * (len(data) // _PAIR_BYTES)


def check_pairing(data: bytes) -> bytes | None:
    """Return the word 1 if the product of all pairings is one, else 0; None for invalid input."""
    if len(data) % _PAIR_BYTES:
        return None
    pairs = []
    try:
        for at in range(0, len(data), _PAIR_BYTES):
            x, y, *g2_words = read_words(data[at : at + _PAIR_BYTES], count=6)
            g1_point, g2_point = _validated_point(x, y), _validated_twist_point(*g2_words)
            # A pairing with the point at infinity (None) is one, and does not change the product.
            if g1_point is not None and g2_point is not None:
                pairs.append((g1_point, g2_point))
    except ValueError:
        return None
    return int(is_product_one(pairs)).to_bytes(32)
