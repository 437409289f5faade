"""Encoding of an account in the state: Ethereum's RLP of [nonce, balance, storage root, code hash].

The last two are constants for accounts without a contract. They are kept so that state roots and `eth_getProof` match
Ethereum's. Source: Ethereum Yellow Paper, section 4.1.
"""

from raclette.chain.header import EMPTY_ROOT
from raclette.primitives.errors import StoreDamaged
from raclette.primitives.rlp import STRING_PREFIXES

# keccak256(b""): the code of an account without code.
EMPTY_CODE_HASH = bytes.fromhex("c5d2460186f7233c927e7db2dcc703c0e500b653ca82273b7bfad8045d85a470")
# The encoded last two fields, the same in every record.
_TAIL = b"\xa0" + EMPTY_ROOT + b"\xa0" + EMPTY_CODE_HASH


def encode_account(nonce: int, balance: int, tail: bytes = _TAIL) -> bytes:
    """Encode an account; `tail` holds its last two fields, encoded.

    A nonce below 2**64 and a balance below 2**256 keep the payload under 256 bytes, so the prefix has two bytes.
    """
    payload = encode_integer(nonce) + encode_integer(balance) + tail
    return b"\xf8" + len(payload).to_bytes(1) + payload


def decode_account(record: bytes | None) -> tuple[int, int]:
    """Return (nonce, balance), or (0, 0) for None. Raises StoreDamaged, since records come from the local store."""
    if record is None:
        return 0, 0
    end = len(record) - len(_TAIL)
    prefix = record[2] if end > 3 else 0xFF
    if prefix < 0x80:
        nonce, at = prefix, 3
    else:
        at = prefix - 0x80 + 3
        nonce = int.from_bytes(record[3:at])
    prefix = record[at] if at < end else 0xFF
    if prefix < 0x80:
        balance, stop = prefix, at + 1
    else:
        stop = at + 1 + prefix - 0x80
        balance = int.from_bytes(record[at + 1 : stop])
    if stop != end or record[0] != 0xF8 or not (record.endswith(_TAIL) or _ends_with_hashes(record)):
        raise StoreDamaged(f"not an account record: {record[:120].hex()}")
    return nonce, balance


def _ends_with_hashes(record: bytes) -> bool:
    return record[-len(_TAIL)] == record[-len(_TAIL) // 2] == _TAIL[0]


def encode_integer(value: int) -> bytes:
    """Return the RLP of an integer below 2**256."""
    if value < 0x80:
        return value.to_bytes(1) if value else b"\x80"
    size = (value.bit_length() + 7) >> 3
    return STRING_PREFIXES[size] + value.to_bytes(size)
