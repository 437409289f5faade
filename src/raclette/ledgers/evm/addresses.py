"""Derivation of contract addresses, and parsing of EIP-7702 delegation designators."""

from raclette.primitives import rlp
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import ADDRESS_BYTES
from raclette.primitives.rlp import int_to_bytes

# EIP-7702: an account whose code is this prefix followed by an address runs the code at that address.
DELEGATION = b"\xef\x01\x00"


def created_address(sender: bytes, nonce: int) -> bytes:
    """Return the address of the contract that `sender` creates at `nonce` (Yellow Paper, 7)."""
    return keccak256(rlp.encode([sender, int_to_bytes(nonce)]))[12:]


def salted_address(sender: bytes, salt: int, initcode: bytes) -> bytes:
    """Return the address of the contract that CREATE2 creates (EIP-1014)."""
    return keccak256(b"\xff" + sender + salt.to_bytes(32) + keccak256(initcode))[12:]


def delegate_of(code: bytes) -> bytes | None:
    """Return the address to which this code delegates (EIP-7702), or None."""
    is_delegation = len(code) == len(DELEGATION) + ADDRESS_BYTES and code.startswith(DELEGATION)
    return code[len(DELEGATION) :] if is_delegation else None
