"""Decoders of the lists inside an Ethereum transaction, which `transaction` calls. Each raises DecodeError.

They read a list's payload in place, at raw[position:end]. `header_at` returns whether an RLP item is a list, and the
start and end of its payload.

Source: EIP-2930 (access list), EIP-4844 (blobs), EIP-7702 (authorizations).
"""

from typing import NamedTuple

from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.keys import ADDRESS_BYTES
from raclette.primitives.rlp import as_bytes, bytes_to_int, header_at, int_to_bytes

AccessList = tuple[tuple[bytes, tuple[bytes, ...]], ...]


class SignedAuthorization(NamedTuple):
    """An EIP-7702 delegation of the signer's account to the code at `address`. `chain_id` 0: every chain."""

    chain_id: int
    address: bytes
    nonce: int
    y_parity: int
    r: int
    s: int

    def items(self) -> list[bytes]:
        """Return the fields as RLP items."""
        numbers = (self.nonce, self.y_parity, self.r, self.s)
        return [int_to_bytes(self.chain_id), self.address, *map(int_to_bytes, numbers)]


def read_access_list(raw: bytes, position: int, end: int) -> AccessList:
    """Read (address, 32-byte slots) entries from raw[position:end]."""
    entries: list[tuple[bytes, tuple[bytes, ...]]] = []
    while position < end:
        is_list, body, position = header_at(raw, position, end)
        if not is_list:
            raise DecodeError("rlp-type", "an access list entry must be a list")
        is_list, start, stop = header_at(raw, body, position)
        if is_list or stop - start != ADDRESS_BYTES:
            raise DecodeError("rlp-size", "an access list entry must begin with an address of 20 bytes")
        is_list, slot, slots_end = header_at(raw, stop, position)
        if not is_list or slots_end != position:
            raise DecodeError("rlp-type", "an access list entry must be an address and a list of slots")
        entries.append((raw[start:stop], read_hashes(raw, slot, slots_end)))
    return tuple(entries)


def read_hashes(raw: bytes, position: int, end: int) -> tuple[bytes, ...]:
    """Read 32-byte strings from raw[position:end]."""
    hashes: list[bytes] = []
    while position < end:
        is_list, start, position = header_at(raw, position, end)
        if is_list or position - start != 32:
            raise DecodeError("rlp-size", "each access list slot and each blob hash must have 32 bytes")
        hashes.append(raw[start:position])
    return tuple(hashes)


def read_authorizations(raw: bytes, position: int, end: int) -> tuple[SignedAuthorization, ...]:
    """Read six-field authorizations from raw[position:end]."""
    authorizations: list[SignedAuthorization] = []
    while position < end:
        _, _, stop = header_at(raw, position, end)
        chain_id, address, nonce, y_parity, r, s = rlp.decode_list(raw[position:stop], 6)
        authorizations.append(
            SignedAuthorization(
                bytes_to_int(chain_id),
                as_bytes(address, ADDRESS_BYTES),
                bytes_to_int(nonce, size_max=8),
                bytes_to_int(y_parity, size_max=1),
                bytes_to_int(r),
                bytes_to_int(s),
            )
        )
        position = stop
    return tuple(authorizations)
