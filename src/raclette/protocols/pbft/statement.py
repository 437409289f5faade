"""The fields that a PBFT vote signs, and their encoding in votes, certificates and evidence.

To add a field, change three places: `Statement` here (after `block_hash`, with a default); `Vote` and `PrePrepare` in
messages.py, which repeat the fields because the simulator accesses them by name; and `Core.statement`, which supplies
the value. All other modules pass a statement on whole. A new field changes the wire format and the databases.

The *short* encoding omits height and hash, which an accompanying header supplies. PBFT-n are rules of spec/pbft.md.
"""

from collections.abc import Sequence
from functools import lru_cache
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.primitives.rlp import Item, as_bytes, encode_bytes, int_to_bytes
from raclette.protocols.wire import u64

# The encoded fields with their RLP prefixes: two 8-byte integers and a hash.
STATEMENT_BYTES_MAX = 9 + 9 + 33


class Statement(NamedTuple):
    """What a PREPARE or COMMIT signs besides its phase and the chain id (PBFT-3)."""

    view: int
    height: int
    block_hash: bytes

    def encode(self) -> list[bytes]:
        """Return one RLP item for each field."""
        return [int_to_bytes(self.view), int_to_bytes(self.height), self.block_hash]

    @classmethod
    def decode(cls, items: Sequence[Item]) -> Statement:
        """Invert `encode`, given `ITEMS` items. Raises DecodeError."""
        view, height, block_hash = items
        return cls(u64(view), u64(height), as_bytes(block_hash, 32))

    def encode_short(self) -> list[bytes]:
        """Return the items without height and hash, for a message that also contains the header."""
        items = self.encode()
        del items[1:3]
        return items

    @classmethod
    def decode_short(cls, items: Sequence[Item], header: Header) -> Statement:
        """Invert `encode_short`, given `SHORT_ITEMS` items. Raises DecodeError."""
        # The empty item is a placeholder for the height, which `for_block` fills in.
        return cls.decode([items[0], b"", header.hash, *items[1:]]).for_block(header)

    def for_block(self, header: Header) -> Statement:
        """Return a copy with the height and hash of `header`."""
        return self._replace(height=header.number, block_hash=header.hash)


@lru_cache(maxsize=64)
def joined_items(statement: Statement, short: bool = False) -> bytes:
    """Return the RLP items of `encode` or `encode_short`, concatenated. Cached: simulated replicas share them."""
    return b"".join(map(encode_bytes, statement.encode_short() if short else statement.encode()))


# Numbers of RLP items in the full and in the short encoding.
ITEMS = len(Statement._fields)
SHORT_ITEMS = ITEMS - 2
