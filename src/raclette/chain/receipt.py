"""Transaction receipts (EIP-658, typed as in EIP-2718), logs and bloom filters.

A receipt records a transaction's outcome and the events (*logs*) that it emitted. A bloom filter of 2,048 bits sums up
the logs' addresses and topics (its *entries*), so that a search can skip blocks without reading their receipts.
"""

from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import NamedTuple

from raclette.chain.header import ADDRESS_BYTES, BLOOM_BYTES, ZERO_BLOOM
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import HASH_BYTES, keccak256
from raclette.primitives.rlp import Item, as_bytes, as_list, bytes_to_int, int_to_bytes

TOPICS_MAX = 4


class Log(NamedTuple):
    """An event: the emitting address, up to four topics of 32 bytes, and data."""

    address: bytes
    topics: tuple[bytes, ...]
    data: bytes

    def fields(self) -> list[bytes | Sequence[bytes]]:
        """Return the fields as RLP items."""
        return [self.address, self.topics, self.data]

    @classmethod
    def from_fields(cls, item: Item) -> Log:
        """Build a log from RLP items. Raises DecodeError."""
        parts = as_list(item)
        if len(parts) != 3 or len(as_list(parts[1])) > TOPICS_MAX:
            raise DecodeError("log", "expected an address, up to four topics and data")
        topics = tuple(as_bytes(topic, HASH_BYTES) for topic in as_list(parts[1]))
        return cls(as_bytes(parts[0], ADDRESS_BYTES), topics, as_bytes(parts[2]))


# Kinds of `Move`. Source of the numbers: Otterscan, ots_getInternalOperations.
TRANSFER, SELF_DESTRUCT, CREATE, CREATE2 = range(4)


class Move(NamedTuple):
    """An internal transfer or contract creation (`kind`) within a transaction. Reverted calls leave none."""

    kind: int
    sender: bytes
    receiver: bytes
    value: int

    def fields(self) -> list[bytes]:
        """Return the fields as RLP items."""
        return [int_to_bytes(self.kind), self.sender, self.receiver, int_to_bytes(self.value)]

    @classmethod
    def from_fields(cls, item: Item) -> Move:
        """Build a move from RLP items. Raises DecodeError."""
        parts = [as_bytes(part) for part in as_list(item)]
        if len(parts) != 4:
            raise DecodeError("move", "expected a kind, two addresses and a value")
        kind, sender, receiver, value = parts
        return cls(bytes_to_int(kind), sender, receiver, bytes_to_int(value))


@lru_cache(maxsize=4_096)
def _bloom_bits(entry: bytes) -> int:
    """Return the three bloom bits of an entry (Yellow Paper, 4.3.1: M3:2048)."""
    hashed = keccak256(entry)
    bits = 0
    for offset in (0, 2, 4):
        bits |= 1 << (int.from_bytes(hashed[offset : offset + 2]) & (8 * BLOOM_BYTES - 1))  # the low 11 bits
    return bits


def bloom_of(logs: Iterable[Log]) -> bytes:
    """Return the bloom filter of the logs' addresses and topics."""
    bits = 0
    for log in logs:
        bits |= _bloom_bits(log.address)
        for topic in log.topics:
            bits |= _bloom_bits(topic)
    return bits.to_bytes(BLOOM_BYTES) if bits else ZERO_BLOOM


def may_have(bloom: bytes, entry: bytes) -> bool:
    """Return whether the bloom filter may contain this address or topic. Only False is certain."""
    bits = _bloom_bits(entry)
    return int.from_bytes(bloom) & bits == bits


# The RLP of the bloom filter and the log list of a receipt without logs.
_NO_LOGS = rlp.encode_bytes(ZERO_BLOOM) + b"\xc0"  # 0xc0 is the empty list
# Size of the cache of encoded receipts without logs: those of plain transfers are the same in every block.
ENCODINGS_CACHED = 4_096


def _encode_receipt(succeeded: bool, cumulative_gas: int, kind: int, logs: bytes = _NO_LOGS) -> bytes:
    """Encode a receipt. `kind` is `Receipt.type`, not a `Move` kind; `logs` is the RLP of bloom and log list."""
    # 0x01 and 0x80 are the RLP of the statuses 1 and 0.
    body = rlp.wrap_list((b"\x01" if succeeded else b"\x80", rlp.encode_bytes(int_to_bytes(cumulative_gas)), logs))
    return bytes((kind,)) + body if kind else body


_encode_cached = lru_cache(ENCODINGS_CACHED)(_encode_receipt)


class Receipt(NamedTuple):
    """A transaction's result. `cumulative_gas` includes this transaction; `type` is 0 for legacy ones.

    `moves` are recorded while this node executes the transaction, because tracing it later costs 100 times more and
    needs the old state. They are not part of the consensus encoding, so a receipt that is decoded from it has none.
    """

    succeeded: bool
    cumulative_gas: int
    type: int = 0
    logs: tuple[Log, ...] = ()
    moves: tuple[Move, ...] = ()

    def encode(self) -> bytes:
        """Return the consensus encoding, to which the receipts root commits."""
        if not self.logs:
            return _encode_cached(self.succeeded, self.cumulative_gas, self.type)
        logs = rlp.encode_bytes(bloom_of(self.logs)) + rlp.encode([log.fields() for log in self.logs])
        return _encode_receipt(self.succeeded, self.cumulative_gas, self.type, logs)

    @classmethod
    def decode(cls, data: bytes) -> Receipt:
        """Decode the consensus encoding. Raises DecodeError.

        The bloom filter is neither checked nor kept: `encode` derives it from the logs again.
        """
        # EIP-2718: a first byte below 0x80 is the transaction's type. A legacy receipt has no such byte. Empty data and
        # an explicit type 0 are read as legacy, and rejected because they are no RLP list.
        kind = data[0] if data and data[0] < 0x80 else 0
        items = rlp.decode_list(data[1:] if kind else data, 4)  # status, cumulative gas, bloom, logs
        status = as_bytes(items[0])
        if status not in (b"", b"\x01"):
            raise DecodeError("receipt-status", status.hex())
        logs = tuple(map(Log.from_fields, as_list(items[3])))
        return cls(status == b"\x01", bytes_to_int(items[1], size_max=8), kind, logs)


def bloom_of_receipts(receipts: Iterable[Receipt]) -> bytes:
    """Return the bloom filter of all logs of a block."""
    return bloom_of(log for receipt in receipts for log in receipt.logs)
