"""KZG point evaluation precompile (EIP-4844): verifies p(z) = y from a commitment to a blob's polynomial p.

The commitment is [p(tau)] on BLS12-381, for a secret tau. If p(z) = y, then x - z divides p(x) - y, and the proof
commits to the quotient: a pairing compares (tau - z) * quotient(tau) with p(tau) - y. That needs one point of the
trusted setup; the library ckzg would load all 4,096. [n] stands for n times a group's generator.

Source: Kate, Zaverucha, Goldberg, Constant-Size Commitments to Polynomials and Their Applications (ASIACRYPT 2010).
"""

from py_arkworks_bls12381 import GT, G1Point, G2Point, Scalar

from raclette.primitives.hashing import sha256

# [tau] on the curve's second group, from Ethereum's ceremony of 2023: ethereum/consensus-specs,
# presets/mainnet/trusted_setups/trusted_setup_4096.json, g2_monomial[1].
_TAU = G2Point.from_compressed_bytes(
    bytes.fromhex(
        "b5bfd7dd8cdeb128843bc287230af38926187075cbfbefa81009a2ce615ac53d2914e5870cb452d2afaaab24f3499f72"
        "185cbfee53492714734429b7b38608e23926c911cceceac9a36851477ba4c60b087041de621000edc98edada20c1def2"
    )
)
# The generators of the two groups.
_G1, _G2 = G1Point(), G2Point()
# The order of both groups, which is the modulus for z and y.
_ORDER = 0x73EDA753299D7D483339D80809A1D80553BDA402FFFE5BFEFFFFFFFF00000001
_VERSION = b"\x01"  # replaces the first byte of a commitment's SHA-256 to give its versioned hash
# Output on success: the number of field elements in a blob, and their modulus.
_SUCCESS_OUTPUT = (4096).to_bytes(32) + _ORDER.to_bytes(32)


def verify_point(data: bytes) -> bytes | None:
    """Verify the proof and the commitment's versioned hash; return None if either is wrong."""
    if len(data) != 192:
        return None
    versioned_hash, z, y, commitment, proof = data[:32], data[32:64], data[64:96], data[96:144], data[144:]
    if _VERSION + sha256(commitment)[1:] != versioned_hash:
        return None
    if int.from_bytes(z) >= _ORDER or int.from_bytes(y) >= _ORDER:
        return None
    try:
        polynomial, quotient = _decode_point(commitment), _decode_point(proof)
    except ValueError:
        return None
    # The equation, rearranged: p(tau) + z * quotient(tau) - y = tau * quotient(tau).
    # `multiexp_unchecked` sums points times scalars; `pairing_check` tests that the pairings multiply to one.
    left = polynomial + G1Point.multiexp_unchecked([quotient, _G1], [Scalar.from_be_bytes(z), -Scalar.from_be_bytes(y)])
    return _SUCCESS_OUTPUT if GT.pairing_check([left, -quotient], [_G2, _TAU]) else None


def _decode_point(data: bytes) -> G1Point:
    point = G1Point.from_compressed_bytes(data)
    if point.to_compressed_bytes() != data:
        raise ValueError("non-canonical encoding of a point")
    return point
