"""The prime-order subgroup of Ed25519, and the encodings and hashes of the Belenios voting protocol.

A point is libsodium's 32 bytes. The operations expect points that passed `check_point`, or results of operations. The
rules SEC-1 and SEC-2 of spec/belenios.md define the formats.
"""

import json
from base64 import b64encode
from collections.abc import Callable, Iterable
from functools import lru_cache, reduce
from hashlib import sha256
from typing import Any

from nacl import bindings as sodium

from raclette.primitives.errors import Refused

GROUP = "Ed25519"
ORDER = 2**252 + 27742317777372353535851937790883648493
POINT_BYTES = 32
IDENTITY = (1).to_bytes(POINT_BYTES, "little")
BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
# Base58 characters of a voter's or trustee's secret, which give 128 bits.
SECRET_LETTERS = 22

# A function that returns the given number of unpredictable bytes, like `os.urandom`.
type Entropy = Callable[[int], bytes]


def invalid(detail: str) -> Refused:
    """Return the error for a false proof or a malformed message."""
    return Refused("bad-proof", detail)


def check_point(point: bytes, what: str) -> bytes:
    """Return `point` if it is canonical, in the subgroup and not the identity. Else raise Refused, naming it `what`."""
    if len(point) != POINT_BYTES or not sodium.crypto_core_ed25519_is_valid_point(point):
        raise invalid(f"{what} is {text_of(point):.64}; accepted: a point of Ed25519 with prime order")
    return point


def times(scalar: int, point: bytes) -> bytes:
    """Return scalar * point. A zero scalar and the identity are handled here, since libsodium raises for them."""
    scalar %= ORDER
    if not scalar or point == IDENTITY:
        return IDENTITY
    if scalar == 1:
        return point
    return sodium.crypto_scalarmult_ed25519_noclamp(scalar.to_bytes(32, "little"), point)


def base_times(scalar: int) -> bytes:
    """Multiply the generator."""
    scalar %= ORDER
    return sodium.crypto_scalarmult_ed25519_base_noclamp(scalar.to_bytes(32, "little")) if scalar else IDENTITY


# `base_times` with a cache, for the small plaintexts that recur in every ballot.
small_multiple = lru_cache(maxsize=64)(base_times)
add = sodium.crypto_core_ed25519_add
subtract = sodium.crypto_core_ed25519_sub


def total(points: Iterable[bytes]) -> bytes:
    """Return the sum of the points; the identity if there are none."""
    first, *others = [*points] or [IDENTITY]
    return reduce(add, others, first)


def text_of(point: bytes) -> str:
    """Format a point as Belenios does: big-endian hex, the reverse of its bytes."""
    return point[::-1].hex()


def point_of(text: str) -> bytes:
    """Reverse `text_of`, without checking the point. Raises ValueError, TypeError."""
    return bytes.fromhex(text)[::-1]


def cut(data: bytes, size: int) -> list[bytes]:
    """Split bytes into parts of `size`."""
    return [data[offset : offset + size] for offset in range(0, len(data), size)]


def hash_to_scalar(text: str) -> int:
    """Return the SHA-256 of a text as a big-endian number modulo the order."""
    return int.from_bytes(sha256(text.encode()).digest()) % ORDER


def fingerprint(text: str) -> str:
    """Return the SHA-256 of a text in Base64 without padding."""
    return b64encode(sha256(text.encode()).digest()).decode().rstrip("=")


def compact(value: Any) -> str:
    """Serialise as Belenios does: JSON without spaces, fields in the given order, UTF-8 unescaped."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def random_scalar(entropy: Entropy) -> int:
    """Draw a scalar. Reducing 64 bytes modulo the order leaves a negligible bias."""
    return int.from_bytes(entropy(64)) % ORDER


def base58(data: bytes, letters: int = SECRET_LETTERS) -> str:
    """Return the lowest digits of a big-endian number in base 58, lowest first."""
    number = int.from_bytes(data)
    return "".join(BASE58[number // 58**power % 58] for power in range(letters))
