"""The verifiable random function ECVRF-EDWARDS25519-SHA512-TAI, on nodes' signing keys.

Only the key holder can compute the output for an input. The output is unique and publicly verifiable, so a lottery
based on it can be neither predicted nor redrawn.

With the curve's base point B, the secret scalar a and the public key Y = a·B, it works as follows:

1. Hash Y and the input `alpha` to a curve point H (`point` in the code). The output is a hash of `gamma` = a·H.
2. Prove that gamma and Y share the factor a, as in Schnorr signatures: take a `nonce` k, and commit to u = k·B and
   v = k·H. The `challenge` c is a hash of (Y, H, gamma, u, v), and the `response` is s = k + c·a.
3. The verifier recomputes u = s·B - c·Y and v = s·H - c·gamma, and checks that they give the same challenge.

The curve has 8 (the *cofactor*) times as many points as the prime-order group that B generates. Multiplying by 8 maps
any point into that group, which *clears the cofactor*. Points are 32-byte encodings, and scalars are little-endian.
libsodium's `noclamp` functions use a scalar as given, without forcing some of its bits as `vrf_key` does.

Source: RFC 9381, sections 5.1 to 5.5 (suite 0x03); the curve arithmetic is libsodium's. Deviation: a `gamma` or public
key that is not canonical or not in the prime-order group is rejected (the RFC clears the cofactor instead; the output
would be the same). The running time of `_encode_to_curve` varies, but only with the input and the public key.

Using one nonce twice would reveal `a`. An Ed25519 signature's nonce is a hash of `nonce_key` and the message, and a
proof's of `nonce_key` and H, so a node must never sign the bytes of an H. Nodes sign only SHA-256 digests and TLS
transcripts, so an attacker would need a hash preimage to make one do that.
"""

from hashlib import sha512
from typing import NamedTuple

from nacl.bindings import (
    crypto_core_ed25519_add,
    crypto_core_ed25519_is_valid_point,
    crypto_core_ed25519_sub,
    crypto_scalarmult_ed25519_base_noclamp,
    crypto_scalarmult_ed25519_noclamp,
    crypto_sign_seed_keypair,
)
from nacl.exceptions import RuntimeError as SodiumRefused

from raclette.primitives.errors import Misuse

SEED_BYTES = 32
POINT_BYTES = 32
CHALLENGE_BYTES = 16
SCALAR_BYTES = 32
# A proof consists of gamma, the challenge (the RFC's c) and the response (the RFC's s).
PROOF_BYTES = POINT_BYTES + CHALLENGE_BYTES + SCALAR_BYTES
OUTPUT_BYTES = 64

# Domain separation: the hashes for H, the challenge and the output are of `_SUITE`, a purpose, data and `_DOMAIN_BACK`.
_SUITE = b"\x03"
_ENCODE, _CHALLENGE, _OUTPUT = b"\x01", b"\x02", b"\x03"
_DOMAIN_BACK = b"\x00"
# The field's prime and the order of the prime-order group (RFC 7748, section 4.1).
_PRIME = 2**255 - 19
_ORDER = 2**252 + 27742317777372353535851937790883648493
_Y_MASK = 2**255 - 1  # an encoded point has its y coordinate in these bits, and the sign of its x coordinate in bit 255
# The y of the two points with x = 0. Since -0 = 0, setting their sign bit would give a second encoding of each.
_X_IS_ZERO = (1, _PRIME - 1)
_TRIES_MAX = 256  # the counter of `_encode_to_curve` is one byte; about every second try succeeds


class VrfKey(NamedTuple):
    """A node's secret scalar and nonce key, with the public key (32 bytes)."""

    public_key: bytes
    scalar: int
    nonce_key: bytes


def vrf_key(seed: bytes) -> VrfKey:
    """Derive the key from a 32-byte Ed25519 seed (RFC 8032, section 5.1.5). Raises Misuse."""
    if len(seed) != SEED_BYTES:
        raise Misuse(f"a node's secret is {SEED_BYTES} bytes, not {len(seed)}")
    public_key, _ = crypto_sign_seed_keypair(seed)
    hashed = sha512(seed).digest()
    # Clamp the scalar: clear the lowest three bits and bit 255, and set bit 254.
    scalar = int.from_bytes(hashed[:32], "little") & ~7 & ((1 << 254) - 1) | (1 << 254)
    return VrfKey(public_key, scalar, hashed[32:])


def prove(key: VrfKey, alpha: bytes) -> bytes:
    """Return the deterministic 80-byte proof for `alpha` (RFC 9381, section 5.1)."""
    point = _encode_to_curve(key.public_key, alpha)
    gamma = _multiply(key.scalar % _ORDER, point)
    # The nonce is secret but deterministic (RFC 9381, section 5.4.2.2).
    nonce = int.from_bytes(sha512(key.nonce_key + point).digest(), "little") % _ORDER
    u = crypto_scalarmult_ed25519_base_noclamp(nonce.to_bytes(SCALAR_BYTES, "little"))
    challenge = _challenge(key.public_key, point, gamma, u, _multiply(nonce, point))
    response = (nonce + int.from_bytes(challenge, "little") * key.scalar) % _ORDER
    return gamma + challenge + response.to_bytes(SCALAR_BYTES, "little")


def proof_to_hash(proof: bytes) -> bytes | None:
    """Return a proof's 64-byte output without verifying it; None if malformed (RFC 9381, section 5.2)."""
    parts = _split(proof)
    if parts is None:
        return None
    return sha512(_SUITE + _OUTPUT + _times_eight(parts[0]) + _DOMAIN_BACK).digest()  # parts[0] is gamma


def verify(public_key: bytes, alpha: bytes, proof: bytes) -> bytes | None:
    """Return the 64-byte output of `public_key` for `alpha`; None if the proof is invalid (RFC 9381, 5.3)."""
    parts = _split(proof)
    if parts is None or not is_valid_key(public_key):
        return None
    gamma, challenge, response = parts
    point = _encode_to_curve(public_key, alpha)
    # Step 3 above. Trailing zeros extend the challenge to a scalar of the same value.
    c = challenge + bytes(SCALAR_BYTES - CHALLENGE_BYTES)
    try:
        u = crypto_core_ed25519_sub(
            crypto_scalarmult_ed25519_base_noclamp(response), crypto_scalarmult_ed25519_noclamp(c, public_key)
        )
        v = crypto_core_ed25519_sub(
            crypto_scalarmult_ed25519_noclamp(response, point), crypto_scalarmult_ed25519_noclamp(c, gamma)
        )
    except SodiumRefused:
        # libsodium refuses to multiply by zero. An honest proof has a zero scalar only with negligible probability.
        return None
    if _challenge(public_key, point, gamma, u, v) != challenge:
        return None
    return proof_to_hash(proof)


def is_valid_key(public_key: bytes) -> bool:
    """Return whether the key is a canonical point of the prime-order group (RFC 9381, section 5.4.5).

    Any other key could have several outputs for one input.
    """
    return _is_point(public_key)


def _split(proof: bytes) -> tuple[bytes, bytes, bytes] | None:
    """Decode a proof into gamma, challenge and response (RFC 9381, section 5.4.4)."""
    if len(proof) != PROOF_BYTES:
        return None
    gamma, rest = proof[:POINT_BYTES], proof[POINT_BYTES:]
    response = rest[CHALLENGE_BYTES:]
    if int.from_bytes(response, "little") >= _ORDER or not _is_point(gamma):
        return None
    return gamma, rest[:CHALLENGE_BYTES], response


def _is_point(data: bytes) -> bool:
    """Return whether `data` is a canonical point of the prime-order group other than the identity."""
    return len(data) == POINT_BYTES and _is_canonical(data) and bool(crypto_core_ed25519_is_valid_point(data))


def _is_canonical(data: bytes) -> bool:
    """Return whether `data` is no alternative encoding: its y is below the prime, and its x is not "minus zero"."""
    encoded = int.from_bytes(data, "little")
    return (encoded & _Y_MASK) < _PRIME and not (encoded >> 255 and (encoded & _Y_MASK) in _X_IS_ZERO)


def _encode_to_curve(salt: bytes, alpha: bytes) -> bytes:
    """Return H: hash with a rising counter until the hash is a point ("try and increment", RFC 9381, 5.4.1.1)."""
    # `salt` is the public key Y.
    for counter in range(_TRIES_MAX):
        candidate = sha512(_SUITE + _ENCODE + salt + alpha + bytes((counter,)) + _DOMAIN_BACK).digest()[:POINT_BYTES]
        if not _is_canonical(candidate):
            continue
        try:
            point = _times_eight(candidate)
        except SodiumRefused:
            continue  # no point of the curve has this y
        if _is_point(point):  # rules out the identity, which a candidate of small order gives
            return point
    raise Misuse("the VRF input could not be hashed to a curve point in 256 tries; report this as a bug")


def _times_eight(point: bytes) -> bytes:
    """Multiply a point by the cofactor. Raises SodiumRefused if it is not on the curve."""
    # Double three times, since libsodium's multiplication refuses points outside the prime-order group.
    for _ in range(3):
        point = crypto_core_ed25519_add(point, point)
    return point


def _multiply(scalar: int, point: bytes) -> bytes:
    product: bytes = crypto_scalarmult_ed25519_noclamp(scalar.to_bytes(SCALAR_BYTES, "little"), point)
    return product


def _challenge(*points: bytes) -> bytes:
    """Compute the challenge (RFC 9381, section 5.4.3)."""
    return sha512(_SUITE + _CHALLENGE + b"".join(points) + _DOMAIN_BACK).digest()[:CHALLENGE_BYTES]
