"""The block header, in Ethereum's format so that standard tools can hash it.

It has the fields of Ethereum's London upgrade, unless genesis selects a later upgrade ("fork"), which appends more.
Source: Ethereum Yellow Paper, section 4.3 and EIP-1559. Consensus data is in `extra_data`, as in QBFT. Certificates (a
quorum's signatures) are outside the header, so a block has the same hash whichever quorum has signed it.
"""

from dataclasses import dataclass, replace
from functools import cached_property
from typing import NamedTuple

from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import ZERO_HASH, keccak256
from raclette.primitives.rlp import Item, as_bytes, bytes_to_int, int_to_bytes

ADDRESS_BYTES = 20
ZERO_ADDRESS = bytes(ADDRESS_BYTES)
NONCE_BYTES = 8
ZERO_NONCE = bytes(NONCE_BYTES)
BLOOM_BYTES = 256
ZERO_BLOOM = bytes(BLOOM_BYTES)
# keccak256(rlp([])): we have no uncles, so this field never differs.
EMPTY_UNCLES_HASH = bytes.fromhex("1dcc4de8dec75d7aab85b567b6ccd41ad312451b948a7413f0a142fd40d49347")
# keccak256(rlp(b"")): root of an empty Merkle-Patricia trie.
EMPTY_ROOT = bytes.fromhex("56e81f171bcc55a6ff8345e692c0f86e5b48e01b996cadc001622fb5e363b421")
# Consensus protocols put up to a few signatures or similar proofs in `extra_data`. Ethereum's limit of 32 bytes is too
# small for that, and QBFT has no limit.
EXTRA_DATA_BYTES_MAX = 4096
# Number of fields in a London header.
HEADER_FIELDS = 16
# Empty values of the fields added after London: withdrawals root, blob gas used, excess blob gas, beacon root and
# requests hash (the SHA-256 of no bytes). Only a development chain has blobs.
LATER_FIELDS = (
    EMPTY_ROOT,
    b"",
    b"",
    ZERO_HASH,
    bytes.fromhex("e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"),
)
# Longest accepted encoding; the fields besides `extra_data` take under 1 KiB. The limit bounds the cost of decoding.
ENCODED_BYTES_MAX = EXTRA_DATA_BYTES_MAX + 1_024


# The RLP prefix of the 256-byte logs bloom, and its offset in an encoded header. Before it come the list's prefix (3
# bytes), five hashes and an address, each with a prefix of one byte. The offset is fixed: the bloom and
# `ENCODED_BYTES_MAX` keep the list's length between 256 and 65,535, so that length always takes two bytes.
_BLOOM_PREFIX = b"\xb9\x01\x00"
_BLOOM_OFFSET = 3 + 5 * (1 + len(ZERO_HASH)) + 1 + ADDRESS_BYTES


def bloom_in(encoded: bytes) -> bytes | None:
    """Return the logs bloom of an encoded header without decoding it; None if the layout is unexpected."""
    start = _BLOOM_OFFSET + len(_BLOOM_PREFIX)
    return encoded[start : start + BLOOM_BYTES] if encoded[_BLOOM_OFFSET:start] == _BLOOM_PREFIX else None


class EncodedHeader(NamedTuple):
    """A header's hash and RLP: enough to send it to a peer."""

    hash: bytes
    encoded: bytes


@dataclass(frozen=True)
class Header:
    """A block's header. Its `hash` identifies the block.

    `timestamp` is in whole seconds since 1970 (as Ethereum's); `difficulty` is the expected number of hashes for
    proof-of-work engines and 1 for the others. `nonce` is the proof of work's solution; other protocols may use it and
    `mix_hash` for their own data, such as a change of validators. Only decoding checks the sizes of fields.
    """

    parent_hash: bytes
    number: int
    timestamp: int
    beneficiary: bytes = ZERO_ADDRESS
    state_root: bytes = EMPTY_ROOT
    transactions_root: bytes = EMPTY_ROOT
    receipts_root: bytes = EMPTY_ROOT
    logs_bloom: bytes = ZERO_BLOOM
    difficulty: int = 1
    gas_limit: int = 30_000_000
    gas_used: int = 0
    extra_data: bytes = b""
    mix_hash: bytes = ZERO_HASH
    nonce: bytes = ZERO_NONCE
    base_fee: int = 0
    uncles_hash: bytes = EMPTY_UNCLES_HASH
    # How many of the `LATER_FIELDS` the header has, 0 to 5. All have their empty values, except the second, `blob_gas`.
    # Keep `blob_gas` at 0 unless `later` is at least 2: otherwise it is neither encoded nor hashed.
    later: int = 0
    blob_gas: int = 0

    def _fields(self) -> list[bytes]:
        """Return the fields in wire order, which is not the class's. `prehash` and `from_items` index into it."""
        later = list(LATER_FIELDS[: self.later])
        # Fill in the blob gas, if the header has that field. Otherwise both the slice and the new list are empty.
        later[1:2] = [int_to_bytes(self.blob_gas)] * (self.later > 1)
        return [
            self.parent_hash,
            self.uncles_hash,
            self.beneficiary,
            self.state_root,
            self.transactions_root,
            self.receipts_root,
            self.logs_bloom,
            int_to_bytes(self.difficulty),
            int_to_bytes(self.number),
            int_to_bytes(self.gas_limit),
            int_to_bytes(self.gas_used),
            int_to_bytes(self.timestamp),
            self.extra_data,
            self.mix_hash,
            self.nonce,
            int_to_bytes(self.base_fee),
            *later,
        ]

    @cached_property
    def encoded(self) -> bytes:
        """The header's RLP."""
        return rlp.encode(self._fields())

    @cached_property
    def hash(self) -> bytes:
        """keccak256 of the RLP: the block's identifier."""
        return keccak256(self.encoded)

    @cached_property
    def prehash(self) -> bytes:
        """keccak256 of the header without mix_hash and nonce: what proof of work seals."""
        fields = self._fields()
        return keccak256(rlp.encode(fields[:13] + fields[15:]))  # 13 is `mix_hash`, and 14 is `nonce`

    def sealed_with(self, nonce: bytes) -> Header:
        """Return a copy with another nonce (8 bytes)."""
        return replace(self, nonce=nonce)

    def known_as(self, name: bytes) -> Header:
        """Return a copy whose `hash` is `name`, whatever its fields hash to.

        A development chain that continues another chain uses this, so that its first block keeps the original's hash.
        Only the cached property is set, so `==` ignores `name`, and `replace` or encoding and decoding loses it.
        """
        copy = replace(self)
        vars(copy)["hash"] = name
        return copy

    @classmethod
    def decode(cls, data: bytes) -> Header:
        """Decode a header from RLP. Raises DecodeError."""
        if len(data) > ENCODED_BYTES_MAX:
            raise DecodeError("header-size", f"{len(data)} bytes, at most {ENCODED_BYTES_MAX}")
        header = cls.from_items(rlp.decode_list(data))
        vars(header)["encoded"] = data  # fills the cached property; safe, since only canonical RLP decodes
        return header

    @classmethod
    def from_items(cls, items: list[Item]) -> Header:
        """Build a header from RLP items, checking their sizes. Raises DecodeError."""
        later = len(items) - HEADER_FIELDS
        blob_gas = items[HEADER_FIELDS + 1] if later > 1 else b""
        # The fields after London's must have their empty values, except for the blob gas. Too many fields also fail
        # the comparison, since its right side has at most five.
        if later < 0 or items[HEADER_FIELDS:] != [*LATER_FIELDS[:1], blob_gas, *LATER_FIELDS[2:]][:later]:
            raise DecodeError("header-fields", f"{len(items)} fields, or later forks' fields with unsupported values")
        extra_data = as_bytes(items[12])
        if len(extra_data) > EXTRA_DATA_BYTES_MAX:
            raise DecodeError("header-extra", f"{len(extra_data)} bytes, at most {EXTRA_DATA_BYTES_MAX}")
        return cls(
            parent_hash=as_bytes(items[0], 32),
            uncles_hash=as_bytes(items[1], 32),
            beneficiary=as_bytes(items[2], ADDRESS_BYTES),
            state_root=as_bytes(items[3], 32),
            transactions_root=as_bytes(items[4], 32),
            receipts_root=as_bytes(items[5], 32),
            logs_bloom=as_bytes(items[6], BLOOM_BYTES),
            difficulty=bytes_to_int(items[7]),
            number=bytes_to_int(items[8], size_max=8),
            gas_limit=bytes_to_int(items[9], size_max=8),
            gas_used=bytes_to_int(items[10], size_max=8),
            timestamp=bytes_to_int(items[11], size_max=8),
            extra_data=extra_data,
            mix_hash=as_bytes(items[13], 32),
            nonce=as_bytes(items[14], NONCE_BYTES),
            base_fee=bytes_to_int(items[15]),
            later=later,
            blob_gas=bytes_to_int(blob_gas, size_max=8),
        )
