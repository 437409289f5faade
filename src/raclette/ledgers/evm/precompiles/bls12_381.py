"""BLS12-381 precompiles (EIP-2537): point addition, multi-scalar multiplication, pairing and mapping to the curve.

A field element takes 64 bytes, of which the first 16 are zero; a point is x and y, all zeros for infinity. Arkworks
does the arithmetic and validates points.

The helpers raise ValueError for invalid input. Their `group` is the class of points, G1 or G2, and `size` is a length
in bytes of the padded encoding.
"""

from collections.abc import Callable

from py_arkworks_bls12381 import GT, G1Point, G2Point, Scalar

from raclette.ledgers.evm.precompiles.contract import Precompile, fixed_gas

_PADDING = bytes(16)
_FIELD_BYTES = 64
_G1_BYTES, _G2_BYTES, _SCALAR_BYTES = 2 * _FIELD_BYTES, 4 * _FIELD_BYTES, 32
_PAIR_BYTES = _G1_BYTES + _G2_BYTES
_G1_MUL_GAS, _G2_MUL_GAS = 12_000, 22_500
# Thousandths of the full price that are charged for 1, 2, 3 ... multiplications; constant beyond 128.
# fmt: off
_G1_DISCOUNTS = (
    1000, 949, 848, 797, 764, 750, 738, 728, 719, 712, 705, 698, 692, 687, 682, 677, 673, 669, 665, 661, 658, 654,
    651, 648, 645, 642, 640, 637, 635, 632, 630, 627, 625, 623, 621, 619, 617, 615, 613, 611, 609, 608, 606, 604,
    603, 601, 599, 598, 596, 595, 593, 592, 591, 589, 588, 586, 585, 584, 582, 581, 580, 579, 577, 576, 575, 574,
    573, 572, 570, 569, 568, 567, 566, 565, 564, 563, 562, 561, 560, 559, 558, 557, 556, 555, 554, 553, 552, 551,
    550, 549, 548, 547, 547, 546, 545, 544, 543, 542, 541, 540, 540, 539, 538, 537, 536, 536, 535, 534, 533, 532,
    532, 531, 530, 529, 528, 528, 527, 526, 525, 525, 524, 523, 522, 522, 521, 520, 520, 519,
)
_G2_DISCOUNTS = (
    1000, 1000, 923, 884, 855, 832, 812, 796, 782, 770, 759, 749, 740, 732, 724, 717, 711, 704, 699, 693, 688, 683,
    679, 674, 670, 666, 663, 659, 655, 652, 649, 646, 643, 640, 637, 634, 632, 629, 627, 624, 622, 620, 618, 615,
    613, 611, 609, 607, 606, 604, 602, 600, 598, 597, 595, 593, 592, 590, 589, 587, 586, 584, 583, 582, 580, 579,
    578, 576, 575, 574, 573, 571, 570, 569, 568, 567, 566, 565, 563, 562, 561, 560, 559, 558, 557, 556, 555, 554,
    553, 552, 552, 551, 550, 549, 548, 547, 546, 545, 545, 544, 543, 542, 541, 541, 540, 539, 538, 537, 537, 536,
    535, 535, 534, 533, 532, 532, 531, 530, 530, 529, 528, 528, 527, 526, 526, 525, 524, 524,
)
# fmt: on


def _unpad(data: bytes) -> bytes:
    """Strip the padding of field elements. Raises ValueError if it is not zero."""
    offsets = range(0, len(data), _FIELD_BYTES)
    if not all(data.startswith(_PADDING, at) for at in offsets):
        raise ValueError("too large for the field")
    return b"".join([data[at + len(_PADDING) : at + _FIELD_BYTES] for at in offsets])


def _pad(data: bytes) -> bytes:
    """Pad each of Arkworks' 48-byte field elements to 64 bytes."""
    return b"".join([_PADDING + data[at : at + 48] for at in range(0, len(data), 48)])


def _split(data: bytes, size: int) -> list[bytes]:
    """Split data into pieces of `size`. Raises ValueError if it is empty or has a partial piece."""
    if not data or len(data) % size:
        raise ValueError("cut short")
    return [data[at : at + size] for at in range(0, len(data), size)]


def _unpad_exact(data: bytes, size: int) -> bytes:
    if len(data) != size:
        raise ValueError("another length")
    return _unpad(data)


def _add[Point: (G1Point, G2Point)](group: type[Point], size: int) -> Callable[[bytes], bytes]:
    """Build the addition precompile. EIP-2537 omits its subgroup check, hence the `unchecked` decoder."""

    def run(data: bytes) -> bytes:
        points = _unpad_exact(data, 2 * size)
        first, second = points[: len(points) // 2], points[len(points) // 2 :]
        return _pad(
            (group.from_xy_bytes_unchecked_be(first) + group.from_xy_bytes_unchecked_be(second)).to_xy_bytes_be()
        )

    return run


def _msm[Point: (G1Point, G2Point)](group: type[Point], size: int) -> Callable[[bytes], bytes]:
    """Build the precompile for multi-scalar multiplication: the sum of point * scalar over the input's pairs."""

    def run(data: bytes) -> bytes:
        pieces = _split(data, size + _SCALAR_BYTES)
        points = [group.from_xy_bytes_be(_unpad(piece[:size])) for piece in pieces]
        scalars = [Scalar.from_be_bytes_mod_order(piece[size:]) for piece in pieces]
        # For a single point, a plain multiplication takes two thirds of the time of `multiexp_unchecked`.
        total = group.multiexp_unchecked(points, scalars) if len(points) > 1 else points[0] * scalars[0]
        return _pad(total.to_xy_bytes_be())

    return run


def _check_pairing(data: bytes) -> bytes:
    """Return 1 in 32 bytes if the pairings of the input's (G1, G2) pairs multiply to one, else 0."""
    pieces = _split(data, _PAIR_BYTES)
    g1_points = [G1Point.from_xy_bytes_be(_unpad(piece[:_G1_BYTES])) for piece in pieces]
    g2_points = [G2Point.from_xy_bytes_be(_unpad(piece[_G1_BYTES:])) for piece in pieces]
    return int(GT.pairing_check(g1_points, g2_points)).to_bytes(32)


def _msm_gas(size: int, mul_gas: int, discounts: tuple[int, ...]) -> Callable[[bytes], int]:
    def gas(data: bytes) -> int:
        count = len(data) // (size + _SCALAR_BYTES)
        return count * mul_gas * discounts[min(count, len(discounts)) - 1] // 1000 if count else 0

    return gas


def _none_if_invalid(run: Callable[[bytes], bytes]) -> Callable[[bytes], bytes | None]:
    """Wrap `run` so that invalid input returns None, which makes the precompile's call fail."""

    def guarded(data: bytes) -> bytes | None:
        try:
            return run(data)
        except ValueError:
            return None

    return guarded


# (gas function, implementation) by address, with the prices of EIP-2537. The last two map a field
# element to a point of G1 and of G2.
PRECOMPILES = {
    0x0B: Precompile(fixed_gas(375), _none_if_invalid(_add(G1Point, _G1_BYTES))),
    0x0C: Precompile(_msm_gas(_G1_BYTES, _G1_MUL_GAS, _G1_DISCOUNTS), _none_if_invalid(_msm(G1Point, _G1_BYTES))),
    0x0D: Precompile(fixed_gas(600), _none_if_invalid(_add(G2Point, _G2_BYTES))),
    0x0E: Precompile(_msm_gas(_G2_BYTES, _G2_MUL_GAS, _G2_DISCOUNTS), _none_if_invalid(_msm(G2Point, _G2_BYTES))),
    0x0F: Precompile(lambda data: 37_700 + 32_600 * (len(data) // _PAIR_BYTES), _none_if_invalid(_check_pairing)),
    0x10: Precompile(
        fixed_gas(5_500),
        _none_if_invalid(lambda data: _pad(G1Point.map_from_fp_be(_unpad_exact(data, _FIELD_BYTES)).to_xy_bytes_be())),
    ),
    0x11: Precompile(
        fixed_gas(23_800),
        _none_if_invalid(
            lambda data: _pad(G2Point.map_from_fp2_be(_unpad_exact(data, 2 * _FIELD_BYTES)).to_xy_bytes_be())
        ),
    ),
}
