"""Kernel that decodes a plain EIP-1559 transfer in half of Python's time.

It duplicates `transaction.decode_authored`, so change both together. It reads only the common, canonical form and
leaves all errors to Python. The result has big-endian numbers:

    digest (32)  r (32)  s (32)  parity (1)  hash (32)  chain id (8)  nonce (8)  gas (8)
    max priority fee (32)  max fee (32)  value (32)  receiver (20)  start and end of data (2 each)

`digest` is what the sender signed; `hash` covers the signature too, and identifies the transaction. The data is not
copied: its bounds are offsets in the input. The caller still checks the chain id, the nonce and the signature.

A *kernel* never runs as Python: `raclette.compiler` translates it to machine code. `raw` is the memory address of the
raw transaction, `offset` an offset in it, and `out` the address to write to. The offset 0 means failure. The helpers
pass it on, so a series of reads needs only one check at its end. No field starts at 0, where the type byte is.
"""

from __future__ import annotations

from raclette.chain.trie.subtree_kernel import LIST, put_prefix
from raclette.primitives.kernel import copy, exported, fill, load8, scratch, store8, u64
from raclette.primitives.kernel.keccak import keccak

# Longer raw transactions are left to Python: hashing dominates their cost. Every offset thus fits in two bytes.
TEXT_BYTES_MAX = 2_048
# The type byte of EIP-1559.
_TYPE = 2
# Offsets of the result's fields, and its total size. The digest is at 0; `_TIP` is the max priority fee.
_R, _S, _PARITY, _HASH, _CHAIN, _NONCE, _GAS = 32, 64, 96, 97, 129, 137, 145
_TIP, _FEE, _VALUE, _TO, _DATA, _DATA_END, ANSWER_BYTES = 153, 185, 217, 249, 269, 271, 273
# Most bytes before the first field: the type and the RLP list header.
_HEAD_MAX = 4


@exported
def read_transfer(raw: u64, size: u64, out: u64) -> u64:
    """Decode the `size` bytes at `raw` into `out`, and return ANSWER_BYTES, for which `out` must have room.

    Returns 0 for another type, a contract creation, an access list or an unusual encoding; `out` is then undefined.
    """
    if size < _HEAD_MAX or size > TEXT_BYTES_MAX or load8(raw) != _TYPE:
        return 0
    # The list header is 0xF8 and one length byte, or 0xF9 and two. RLP allows only the shortest form.
    fields_start = _HEAD_MAX - 1
    length = load8(raw + 2)
    if load8(raw + 1) == 0xF9:
        fields_start, length = _HEAD_MAX, length << 8 | load8(raw + 3)
    elif load8(raw + 1) != 0xF8:
        return 0
    # Fewer than 56 bytes need no length byte, and fewer than 256 only one.
    if length < 56 or (fields_start == _HEAD_MAX and length < 256) or fields_start + length != size:
        return 0
    # Zero the result, which pads the numbers. The last argument of `_copy_number` is the field's width in bytes.
    fill(out, 0, ANSWER_BYTES)
    offset = _copy_number(raw, fields_start, size, out + _CHAIN, 8)
    offset = _copy_number(raw, offset, size, out + _NONCE, 8)
    offset = _copy_number(raw, offset, size, out + _TIP, 32)
    offset = _copy_number(raw, offset, size, out + _FEE, 32)
    offset = _copy_number(raw, offset, size, out + _GAS, 8)
    receiver, offset = _string_bounds(raw, offset, size)
    # This also catches any failure so far, which makes both bounds 0.
    if offset - receiver != 20:
        return 0
    copy(out + _TO, raw + receiver, 20)
    offset = _copy_number(raw, offset, size, out + _VALUE, 32)
    data, offset = _string_bounds(raw, offset, size)
    # The access list must be empty, which is the single byte `LIST`.
    if offset == 0 or offset >= size or load8(raw + offset) != LIST:
        return 0
    _store16(out + _DATA, data)
    _store16(out + _DATA_END, offset)
    unsigned_end = offset + 1
    offset = _copy_number(raw, unsigned_end, size, out + _PARITY, 1)
    offset = _copy_number(raw, offset, size, out + _R, 32)
    offset = _copy_number(raw, offset, size, out + _S, 32)
    if offset != size:
        return 0
    _hash_unsigned(raw + fields_start, unsigned_end - fields_start, out)
    keccak(raw, size, out + _HASH)
    return ANSWER_BYTES


def _string_bounds(raw: u64, offset: u64, end: u64) -> tuple[u64, u64]:
    """Return the payload's bounds for the canonical RLP string at `offset`; zeros if there is none or `offset` is 0."""
    if offset == 0 or offset >= end:
        return 0, 0
    prefix = load8(raw + offset)
    if prefix < 0x80:
        return offset, offset + 1
    offset += 1
    length = prefix - 0x80
    if prefix >= 0xB8:
        # A string of more than 55 bytes: one length byte (0xB8) or two follow. Higher prefixes mean lists or oversized
        # strings. Demanding two more bytes rejects nothing valid, since the payload follows as well.
        if prefix > 0xB9 or offset + 2 > end:
            return 0, 0
        length = load8(raw + offset)
        if prefix == 0xB9:
            length = length << 8 | load8(raw + offset + 1)
        if length < 56 or (prefix == 0xB9 and length < 256):
            return 0, 0
        offset += prefix - 0xB7
    # A single byte below 0x80 must be encoded as itself, without a prefix.
    if offset + length > end or (length == 1 and load8(raw + offset) < 0x80):
        return 0, 0
    return offset, offset + length


def _copy_number(raw: u64, offset: u64, end: u64, out: u64, width: u64) -> u64:
    """Copy a number, right-aligned in `width` bytes. Return the next item's offset; 0 if invalid or too large."""
    start, stop = _string_bounds(raw, offset, end)
    size = stop - start
    # RLP forbids leading zeros. The number 0 is the empty string: nothing is copied, and `out` is already zeroed.
    if stop == 0 or size > width or (size > 0 and load8(raw + start) == 0):
        return 0
    copy(out + width - size, raw + start, size)
    return stop


def _store16(out: u64, number: u64) -> None:
    store8(out, number >> 8)
    store8(out + 1, number)


def _hash_unsigned(fields: u64, size: u64, out: u64) -> None:
    """Write the signing hash of the type and these fields."""
    # `scratch` reserves that many bytes of temporary memory. The signed payload is the type byte, an RLP list prefix
    # and the fields; `put_prefix` returns the address after the prefix.
    signed = scratch(TEXT_BYTES_MAX + _HEAD_MAX)
    store8(signed, _TYPE)
    start = put_prefix(signed + 1, size, LIST)
    copy(start, fields, size)
    keccak(signed, start + size - signed, out)
