"""The branch to which a replica's SEALs bind it, where users' code can make replicas compute different blocks.

A SEAL also counts for the block's ancestors. So a replica seals blocks of one branch only, until a certificate shows
that this branch has lost. Even then it seals no number twice, which would be an equivocation (MYS-46).
"""

from typing import NamedTuple

from raclette.chain.header import Header
from raclette.engine.contract import ChainView
from raclette.primitives import rlp
from raclette.primitives.rlp import as_bytes, bytes_to_int, int_to_bytes

# The key of the record.
SEALED = b"sealed"


def ancestor_at(chain: ChainView, header: Header | None, number: int) -> Header | None:
    """Return the block of this number on the header's branch, or the header itself if it is lower."""
    while header is not None and header.number > number:
        header = chain.header(header.parent_hash)
    return header


def descends(chain: ChainView, header: Header, number: int, block_hash: bytes) -> bool:
    """Return whether a header is that of the named block, or of one of its descendants."""
    ancestor = ancestor_at(chain, header, number)
    return ancestor is not None and ancestor.hash == block_hash


class SealedBranch(NamedTuple):
    """The highest block that a replica has sealed. Its SEALs up to number `floor` may be for other branches."""

    floor: int = 0
    number: int = 0
    block_hash: bytes = b""

    def encode(self) -> bytes:
        """Encode the record."""
        return rlp.encode([int_to_bytes(self.floor), int_to_bytes(self.number), self.block_hash])

    @classmethod
    def decode(cls, value: bytes) -> SealedBranch:
        """Decode the record. Raises DecodeError."""
        floor, number, block_hash = rlp.decode_list(value, 3)
        return cls(bytes_to_int(floor), bytes_to_int(number), as_bytes(block_hash))

    def open_tip(self, chain: ChainView, final: Header) -> Header | None:
        """Return the highest sealed block if it can still become final after `final`."""
        tip = chain.header(self.block_hash) if self.number > final.number else None
        return tip if tip is not None and descends(chain, tip, final.number, final.hash) else None

    def with_seal(self, chain: ChainView, final: Header, header: Header) -> SealedBranch | None:
        """Return the record after a SEAL of this block; None if the replica must not seal it."""
        if (tip := self.open_tip(chain, final)) is None:
            return SealedBranch(self.number, header.number, header.hash) if header.number > self.number else None
        if header.number <= self.number:
            return self if header.number > self.floor and descends(chain, tip, header.number, header.hash) else None
        return SealedBranch(self.floor, header.number, header.hash) if descends(chain, header, *self[1:]) else None
