"""A block: header and body. The body is a list of transactions, opaque bytes to all but the ledger."""

from dataclasses import dataclass
from functools import cached_property

from raclette.chain.header import Header
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import keccak256

# Largest body, as the sum of its transactions' bytes. A full block then crosses a 20 Mbit/s uplink in under a second.
BLOCK_BYTES_MAX = 2 * 1024 * 1024
# Most transactions in a body, whatever the chain's own smaller limit.
BLOCK_TRANSACTIONS_MAX = 20_000


@dataclass(frozen=True)
class Block:
    """A header and its raw transactions in order.

    Neither construction nor decoding checks the body against the header or BLOCK_BYTES_MAX; `Chain.check` does. Until
    then, two blocks with the same `hash` may have different bodies.
    """

    header: Header
    transactions: tuple[bytes, ...] = ()

    @classmethod
    def with_hashes(cls, header: Header, transactions: tuple[bytes, ...], hashes: tuple[bytes, ...]) -> Block:
        """Create a block without hashing its body. The caller guarantees that `hashes` match `transactions`."""
        block = cls(header, transactions)
        block.__dict__["transaction_hashes"] = hashes  # `cached_property` looks here; `frozen` does not guard it
        return block

    @property
    def hash(self) -> bytes:
        """The header's hash."""
        return self.header.hash

    @property
    def number(self) -> int:
        """The header's height: the number of blocks before this one."""
        return self.header.number

    @property
    def parent_hash(self) -> bytes:
        """The hash of the previous block's header."""
        return self.header.parent_hash

    @cached_property
    def transaction_hashes(self) -> tuple[bytes, ...]:
        """The transactions' hashes in order; cached, since a full body takes milliseconds."""
        return tuple(map(keccak256, self.transactions))

    @cached_property
    def encoded_body(self) -> bytes:
        """RLP list of the raw transactions, as kept in the store."""
        return rlp.encode(self.transactions)

    @property
    def encoded(self) -> bytes:
        """The whole block: an RLP list of two byte strings, each of which holds RLP itself."""
        return rlp.encode([self.header.encoded, self.encoded_body])

    @classmethod
    def decode(cls, data: bytes) -> Block:
        """Decode the output of `encoded`. Raises DecodeError."""
        header, body = rlp.decode_list(data, 2)
        return cls(Header.decode(rlp.as_bytes(header)), cls.decode_body(rlp.as_bytes(body)))

    @staticmethod
    def decode_body(data: bytes) -> tuple[bytes, ...]:
        """Return the transactions of an encoded body. Raises DecodeError.

        Stops at the first nested item or beyond BLOCK_TRANSACTIONS_MAX, which bounds the cost of hostile input.
        """
        # `header_at(data, offset, limit)` reads an RLP prefix, not a block header: whether the item is a list, and
        # where its payload starts and ends. It raises if the item passes the limit, so no slice below is cut short.
        is_list, offset, end = rlp.header_at(data, 0, len(data))
        if not is_list or end != len(data):
            raise DecodeError("body-shape", "not one list and nothing else")
        raws: list[bytes] = []
        while offset < end:
            nested, start, offset = rlp.header_at(data, offset, end)
            if nested:
                raise DecodeError("rlp-type", "expected a string, got a list")
            if len(raws) == BLOCK_TRANSACTIONS_MAX:
                raise DecodeError("transaction-count", f"at most {BLOCK_TRANSACTIONS_MAX}")
            raws.append(data[start:offset])
        return tuple(raws)
