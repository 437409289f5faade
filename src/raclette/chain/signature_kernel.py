"""Kernel that extracts the signature claim (digest, r, s, parity) of Ethereum transactions and recovers the senders.

It validates nothing: malformed input may give any claim or none, and `transaction.decode_authored` decides validity.
"""

from __future__ import annotations

from raclette.primitives.kernel import copy, exported, fill, load8, load32, scratch, store8, u64
from raclette.primitives.kernel.keccak import keccak
from raclette.primitives.secp256k1.recovery import ENTRY_BYTES, recover

# Longer transactions are skipped: hashing dominates their cost.
TEXT_BYTES_MAX = 2_048
# Legacy transactions have the fewest items.
ITEMS_MIN = 9
# Room for a type and the header of a list, and as much for what EIP-155 appends.
_SPARE = 16


@exported
def recover_senders(texts: u64, ends: u64, count: u64, entries: u64, room: u64, own_table: u64) -> u64:
    """Write claim and address for each transaction; return the number of claims.

    `texts` holds the concatenated transactions, `ends` the four-byte end offset of each.
    """
    start: u64 = 0
    found: u64 = 0
    fill(entries, 0, ENTRY_BYTES * count)
    for index in range(count):
        end = load32(ends + 4 * index)
        if 0 < end - start <= TEXT_BYTES_MAX and _read_claim(texts + start, end - start, entries + ENTRY_BYTES * index):
            found += 1
        start = end
    if found:
        recover(entries, count, room, own_table)
    return found


def _read_claim(text: u64, size: u64, to: u64) -> bool:
    """Write the claim, taking the last three items as the signature. Return False for malformed input."""
    is_typed = load8(text) < 0x80
    first, at = _item(text, u64(is_typed), size)
    v_at, r_at, s_at = first, first, first
    if at != size:
        return False
    at = first
    count: u64 = 0
    while at < size:
        v_at, r_at, s_at = r_at, s_at, at
        _, at = _item(text, at, size)
        count += 1
    if at != size or count < ITEMS_MIN or not _copy_number(to + 32, text, r_at, size):
        return False
    if not _copy_number(to + 64, text, s_at, size):
        return False
    v = _number(text, v_at, size)
    signed = scratch(TEXT_BYTES_MAX + 2 * _SPARE)
    end = _SPARE + v_at - first
    copy(signed + _SPARE, text + first, v_at - first)
    if not is_typed and v >= 35:  # EIP-155
        end = _append_chain(signed, end, (v - 35) // 2)
        v = (v - 35) % 2
    elif not is_typed:
        v -= 27
    begin = _put_header(signed, _SPARE, end - _SPARE)
    if is_typed:
        begin -= 1
        store8(signed + begin, load8(text))
    keccak(signed + begin, end - begin, to)
    store8(to + 96, v if v < 2 else 2)
    return True


def _item(text: u64, at: u64, size: u64) -> tuple[u64, u64]:
    """Return the start and end of an item's payload; the end exceeds `size` if the item is malformed."""
    if at >= size:
        return at, size + 1
    prefix = load8(text + at)
    if prefix < 0x80:
        return at, at + 1
    first, length = at + 1, prefix % 64
    if length > 55:
        count = length - 55
        if first + count > size:
            return first, size + 1
        length = 0
        for place in range(count):
            length = length << 8 | load8(text + first + place)
        first += count
    return first, size + 1 if length > size - first else first + length


def _number(text: u64, at: u64, size: u64) -> u64:
    first, end = _item(text, at, size)
    number: u64 = 0
    for place in range(first, end):
        number = number << 8 | load8(text + place)
    return number


def _copy_number(to: u64, text: u64, at: u64, size: u64) -> bool:
    """Copy a number, left-padded to 32 bytes. Return False if it is a list or too long."""
    first, end = _item(text, at, size)
    if load8(text + at) >= 0xC0 or end - first > 32:
        return False
    copy(to + 32 - (end - first), text + first, end - first)
    return True


def _append_chain(to: u64, at: u64, chain: u64) -> u64:
    """Append the chain id and two empty strings (EIP-155). Return their end."""
    if chain >= 0x80:
        count: u64 = 0
        while chain >> 8 * count:
            count += 1
        store8(to + at, 0x80 + count)
        at += 1
        while count:
            count -= 1
            store8(to + at, chain >> 8 * count)
            at += 1
    else:
        store8(to + at, chain if chain else 0x80)
        at += 1
    store8(to + at, 0x80)
    store8(to + at + 1, 0x80)
    return at + 2


def _put_header(to: u64, before: u64, length: u64) -> u64:
    """Write a list prefix that ends at `before`. Return its start."""
    if length < 56:
        store8(to + before - 1, 0xC0 + length)
        return before - 1
    store8(to + before - 1, length)
    if length < 256:
        store8(to + before - 2, 0xF8)
        return before - 2
    store8(to + before - 2, length >> 8)
    store8(to + before - 3, 0xF9)
    return before - 3
