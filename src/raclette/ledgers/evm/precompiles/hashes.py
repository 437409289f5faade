"""Precompiles SHA-256, RIPEMD-160 and identity. Source: Ethereum Yellow Paper, appendix E."""

import hashlib
from collections.abc import Callable


def per_word(base_gas: int, gas_per_word: int) -> Callable[[bytes], int]:
    """Build a gas function that rounds the input's length up to whole 32-byte words."""
    return lambda data: base_gas + gas_per_word * ((len(data) + 31) >> 5)


def sha256(data: bytes) -> bytes:
    """Return the SHA-256 digest."""
    return hashlib.sha256(data).digest()


def ripemd160(data: bytes) -> bytes:
    """Return the RIPEMD-160 digest padded to 32 bytes. Uses pycryptodome where hashlib's OpenSSL lacks it."""
    try:
        digest = hashlib.new("ripemd160", data).digest()
    except ValueError:
        from Crypto.Hash import RIPEMD160

        digest = RIPEMD160.new(data).digest()
    return digest.rjust(32, b"\0")


def identity(data: bytes) -> bytes:
    """Return the data unchanged."""
    return data
