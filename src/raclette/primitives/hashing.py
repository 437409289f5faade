"""Hash functions from bytes to 32 bytes."""

from collections.abc import Callable
from hashlib import sha256 as _sha256
from typing import TypeAlias

from sha3 import keccak_256 as _keccak_256

HASH_BYTES = 32
ZERO_HASH = bytes(HASH_BYTES)


Hash: TypeAlias = Callable[[bytes], bytes]


def _by_library(data: bytes) -> bytes:
    digest: bytes = _keccak_256(data).digest()
    return digest


_keccak256: Hash = _by_library


def keccak256(data: bytes) -> bytes:
    """Return Keccak-256 with the original padding, as in Ethereum (not NIST SHA3-256)."""
    return _keccak256(data)


def keccak256_by(function: Hash) -> None:
    """Install a faster implementation of `keccak256` for this process (see `chain.compiled_functions`)."""
    global _keccak256
    _keccak256 = function


def sha256(data: bytes) -> bytes:
    """Return SHA-256 (FIPS 180-4)."""
    return _sha256(data).digest()


def sha256d(data: bytes) -> bytes:
    """Return double SHA-256, as in Bitcoin's proof of work."""
    return _sha256(_sha256(data).digest()).digest()
