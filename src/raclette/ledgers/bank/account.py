"""Encoding of an account in the state: Ethereum's RLP of [nonce, balance, storage root, code hash].

The last two are constants for accounts without a contract. They are kept so that state roots and `eth_getProof` match
Ethereum's. Source: Ethereum Yellow Paper, section 4.1.
"""

from raclette.chain.header import EMPTY_ROOT
from raclette.primitives.errors import StoreDamaged
from raclette.primitives.rlp import STRING_PREFIXES

# keccak256(b""): the code of an account without code.
EMPTY_CODE_HASH = bytes.fromhex("c5d2460186f7233c927e7db2dcc703c0e500b653ca82273b7bfad8045d85a470")
# The encoded last two fields of an account without a contract. In RLP, 0xa0 announces a string of 32 bytes.
_TAIL = b"\xa0" + EMPTY_ROOT + b"\xa0" + EMPTY_CODE_HASH


def encode_account(nonce: int, balance: int, tail: bytes = _TAIL) -> bytes:
    """Encode an account; `tail` holds its last two fields, encoded.

    A nonce below 2**64 and a balance below 2**256 keep the payload under 256 bytes, so the prefix has two bytes.
    """
    payload = encode_integer(nonce) + encode_integer(balance) + tail
    # 0xf8 announces an RLP list whose length follows in one byte.
    return b"\xf8" + len(payload).to_bytes(1) + payload


def decode_account(record: bytes | None) -> tuple[int, int]:
    """Return (nonce, balance), or (0, 0) for None. Raises StoreDamaged, since records come from the local store."""
    if record is None:
        return 0, 0
    tail_start = len(record) - len(_TAIL)
    # The nonce follows the list's two-byte prefix. In RLP, a byte below 0x80 is its own value, and 0x80 + n announces n
    # bytes. A record that is too short gets the prefix 0xFF, which fails the length check below.
    prefix = record[2] if tail_start > 3 else 0xFF
    if prefix < 0x80:
        nonce, balance_start = prefix, 3
    else:
        balance_start = prefix - 0x80 + 3
        nonce = int.from_bytes(record[3:balance_start])
    prefix = record[balance_start] if balance_start < tail_start else 0xFF
    if prefix < 0x80:
        balance, balance_end = prefix, balance_start + 1
    else:
        balance_end = balance_start + 1 + prefix - 0x80
        balance = int.from_bytes(record[balance_start + 1 : balance_end])
    if balance_end != tail_start or record[0] != 0xF8 or not (record.endswith(_TAIL) or _ends_with_hashes(record)):
        raise StoreDamaged(f"not an account record: {record[:120].hex()}")
    return nonce, balance


def _ends_with_hashes(record: bytes) -> bool:
    """Return whether the record ends with any two 32-byte RLP strings, as a contract's account does."""
    return record[-len(_TAIL)] == record[-len(_TAIL) // 2] == _TAIL[0]


def encode_integer(value: int) -> bytes:
    """Return the RLP of an integer below 2**256."""
    if value < 0x80:
        return value.to_bytes(1) if value else b"\x80"
    size = (value.bit_length() + 7) >> 3
    return STRING_PREFIXES[size] + value.to_bytes(size)
