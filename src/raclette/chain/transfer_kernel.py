"""Kernel that decodes a plain EIP-1559 transfer in half of Python's time.

It duplicates `transaction.decode_authored`, so change both together. It reads only the common, canonical form and
leaves all errors to Python. The result has big-endian numbers:

    digest (32)  r (32)  s (32)  parity (1)  hash (32)  chain id (8)  nonce (8)  gas (8)
    max priority fee (32)  max fee (32)  value (32)  receiver (20)  start and end of data (2 each)

A *kernel* never runs as Python: `raclette.compiler` translates it to machine code. `text` is the memory address of the
raw transaction, `at` an offset in it, and `to` the address to write to. The offset 0 means failure. The helpers pass it
on, so a series of reads needs only one check at its end.
"""

from __future__ import annotations

from raclette.chain.trie.subtree_kernel import LIST, put_prefix
from raclette.primitives.kernel import copy, exported, fill, load8, scratch, store8, u64
from raclette.primitives.kernel.keccak import keccak

# Longer transactions are skipped: hashing dominates their cost.
TEXT_BYTES_MAX = 2_048
# The type byte of EIP-1559.
_TYPE = 2
# Offsets of the result's fields, and its total size.
_R, _S, _PARITY, _HASH, _CHAIN, _NONCE, _GAS = 32, 64, 96, 97, 129, 137, 145
_TIP, _FEE, _VALUE, _TO, _DATA, _END, ANSWER_BYTES = 153, 185, 217, 249, 269, 271, 273
# Most bytes before the first field: the type and the RLP list header.
_HEAD_MAX = 4


@exported
def read_transfer(text: u64, size: u64, to: u64) -> u64:
    """Write the fields and return their size; 0 for another type, an access list or an unusual encoding."""
    if size < _HEAD_MAX or size > TEXT_BYTES_MAX or load8(text) != _TYPE:
        return 0
    # The list header is 0xF8 and one length byte, or 0xF9 and two. RLP allows only the shortest form.
    fields_start = _HEAD_MAX - 1
    length = load8(text + 2)
    if load8(text + 1) == 0xF9:
        fields_start, length = _HEAD_MAX, length << 8 | load8(text + 3)
    elif load8(text + 1) != 0xF8:
        return 0
    if length < 56 or (fields_start == _HEAD_MAX and length < 256) or fields_start + length != size:
        return 0
    # Zero the result, which pads the numbers. The last argument of `_number` is the field's width in bytes.
    fill(to, 0, ANSWER_BYTES)
    at = _number(text, fields_start, size, to + _CHAIN, 8)
    at = _number(text, at, size, to + _NONCE, 8)
    at = _number(text, at, size, to + _TIP, 32)
    at = _number(text, at, size, to + _FEE, 32)
    at = _number(text, at, size, to + _GAS, 8)
    receiver, at = _string(text, at, size)
    if at - receiver != 20:
        return 0
    copy(to + _TO, text + receiver, 20)
    at = _number(text, at, size, to + _VALUE, 32)
    data, at = _string(text, at, size)
    # The access list must be empty, which is the single byte `LIST`.
    if at == 0 or at >= size or load8(text + at) != LIST:
        return 0
    _store16(to + _DATA, data)
    _store16(to + _END, at)
    unsigned_end = at + 1
    at = _number(text, unsigned_end, size, to + _PARITY, 1)
    at = _number(text, at, size, to + _R, 32)
    at = _number(text, at, size, to + _S, 32)
    if at != size:
        return 0
    _hash_unsigned(text + fields_start, unsigned_end - fields_start, to)
    keccak(text, size, to + _HASH)
    return ANSWER_BYTES


def _string(text: u64, at: u64, end: u64) -> tuple[u64, u64]:
    """Return the start and end of a canonical string; zeros if there is none or `at` is 0."""
    if at == 0 or at >= end:
        return 0, 0
    prefix = load8(text + at)
    if prefix < 0x80:
        return at, at + 1
    at += 1
    length = prefix - 0x80
    if prefix >= 0xB8:
        # A string of more than 55 bytes: one or two length bytes follow the prefix.
        if prefix > 0xB9 or at + 2 > end:
            return 0, 0
        length = load8(text + at)
        if prefix == 0xB9:
            length = length << 8 | load8(text + at + 1)
        if length < 56 or (prefix == 0xB9 and length < 256):
            return 0, 0
        at += prefix - 0xB7
    # A single byte below 0x80 must be encoded as itself, without a prefix.
    if at + length > end or (length == 1 and load8(text + at) < 0x80):
        return 0, 0
    return at, at + length


def _number(text: u64, at: u64, end: u64, to: u64, room: u64) -> u64:
    """Copy a number, right-aligned in `room` bytes. Return the next item's offset; 0 if invalid or too large."""
    start, stop = _string(text, at, end)
    size = stop - start
    if stop == 0 or size > room or (size > 0 and load8(text + start) == 0):
        return 0
    copy(to + room - size, text + start, size)
    return stop


def _store16(to: u64, number: u64) -> None:
    store8(to, number >> 8)
    store8(to + 1, number)


def _hash_unsigned(fields: u64, size: u64, to: u64) -> None:
    """Write the signing hash of the type and these fields."""
    # `scratch` reserves that many bytes of temporary memory. The signed text is the type byte, an RLP list prefix and
    # the fields; `put_prefix` returns the address after the prefix.
    signed = scratch(TEXT_BYTES_MAX + _HEAD_MAX)
    store8(signed, _TYPE)
    start = put_prefix(signed + 1, size, LIST)
    copy(start, fields, size)
    keccak(signed, start + size - signed, to)
