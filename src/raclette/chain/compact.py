"""Compact blocks: a body is sent as short ids and rebuilt from the mempool; missing transactions are requested.

Source: BIP 152, "Compact Block Relay" (the idea; the encoding differs).

A short id is the first SHORT_ID_BYTES of the transaction hash. BIP 152 salts its ids per block against prepared
collisions, which makes the receiver hash its whole pool for every block. Unsalted ids use the pool's existing index. A
prepared collision (2**32 hashes) only causes a request for the whole body.

Equal short ids only suggest equal transactions. So a wrong root or an oversized body is a peer's fault only if that
peer has supplied every transaction; until then, the failure discards the suggestions (`Stage`).
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from copy import copy
from enum import IntEnum

from raclette.chain.block import BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX, Block
from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.chain.mempool import SHORT_ID_BYTES
from raclette.chain.roots import ordered_root
from raclette.primitives.errors import DecodeError, InvalidBlock
from raclette.primitives.hashing import keccak256

# Finds a mempool transaction by its short id.
type Lookup = Callable[[bytes], Transaction | None]
# Computes the transactions root of raw transactions.
type Root = Callable[[Sequence[bytes]], bytes]


def encode_short_ids(transaction_hashes: Iterable[bytes]) -> bytes:
    """Return the concatenated short ids of a body."""
    return b"".join([transaction_hash[:SHORT_ID_BYTES] for transaction_hash in transaction_hashes])


class Stage(IntEnum):
    """Where a `Reassembly` takes transactions from. Each failure empties it, and leads to the next stage."""

    POOLED = 0  # from the mempool, and the rest as in DISTINCT
    DISTINCT = 1  # from the peer, one for each short id; skipped unless an id is repeated
    WHOLE = 2  # from the peer, one for each index


class Reassembly:
    """A block being rebuilt from short ids.

    Request the `missing` transactions, `fill` them in, and call `block`; repeat while that returns None. `_ids`,
    `_raws` and `_hashes` have one entry for each transaction, in block order. `_ids` never changes.
    """

    __slots__ = ("_compute_root", "_hashes", "_ids", "_indexes", "_raws", "header", "size", "stage")

    def __init__(self, header: Header, ids: bytes, lookup: Lookup, root: Root = ordered_root) -> None:
        """Start from the output of `encode_short_ids`; `lookup` is `Mempool.by_short_id`. Raises DecodeError."""
        if len(ids) % SHORT_ID_BYTES:
            raise DecodeError("short-id-size", f"{len(ids)} bytes are not whole ids")
        count = len(ids) // SHORT_ID_BYTES
        if count > BLOCK_TRANSACTIONS_MAX:
            raise DecodeError("short-id-count", f"{count}, at most {BLOCK_TRANSACTIONS_MAX}")
        self.header = header
        self._compute_root = root
        self._ids = [ids[i : i + SHORT_ID_BYTES] for i in range(0, len(ids), SHORT_ID_BYTES)]
        self._indexes: dict[bytes, list[int]] | None = None  # the cache of `_indexes_by_id`
        self.stage = Stage.POOLED
        # None stands for a missing transaction. `size` is the bytes of the others, never above BLOCK_BYTES_MAX.
        self.size = 0
        self._raws: list[bytes | None] = []
        # The full hash wherever `_raws` has a transaction; elsewhere the short id, as a placeholder that is never read.
        self._hashes = self._ids.copy()
        for index, pooled in enumerate(map(lookup, self._ids)):
            self._raws.append(None if pooled is None else pooled.raw)
            if pooled is not None:
                self._hashes[index] = pooled.hash
                self.size += len(pooled.raw)
        if self.size > BLOCK_BYTES_MAX:
            self._fall_back()

    def __len__(self) -> int:
        return len(self._ids)

    @property
    def ids(self) -> list[bytes]:
        """The short ids, in order."""
        return self._ids

    def missing(self) -> tuple[int, ...]:
        """Return the indexes still to request, in order."""
        if self.stage is Stage.WHOLE:
            return tuple(index for index, raw in enumerate(self._raws) if raw is None)
        return tuple(sorted(self.missing_ids().values()))

    def missing_ids(self) -> dict[bytes, int]:
        """Return the index of each missing transaction by its short id; the last index if an id is repeated."""
        return {self._ids[index]: index for index, raw in enumerate(self._raws) if raw is None}

    def fill(self, items: Mapping[int, bytes]) -> None:
        """Add raw transactions from a peer, by their index in the block. Those already present are ignored.

        Raises InvalidBlock (bad-index, wrong-transaction; block-too-large only in the last stage).
        """
        by_index: dict[int, tuple[bytes, bytes]] = {}  # (raw transaction, hash)
        for index, raw in items.items():
            if not 0 <= index < len(self._ids):
                raise InvalidBlock("bad-index", f"{index} of {len(self._ids)} transactions")
            if self._raws[index] is None:
                by_index[index] = raw, keccak256(raw)
                if by_index[index][1][:SHORT_ID_BYTES] != self._ids[index]:
                    raise InvalidBlock("wrong-transaction", f"the one at {index} does not have the id announced")
        if by_index and self.stage is not Stage.WHOLE:
            by_id, indexes = {self._ids[index]: item for index, item in by_index.items()}, self._indexes_by_id()
            by_index = {index: item for short_id, item in by_id.items() for index in indexes[short_id]}
        self.size += sum(len(raw) for raw, _ in by_index.values())
        if self.size > BLOCK_BYTES_MAX:
            self._fail(InvalidBlock("block-too-large", f"more than {BLOCK_BYTES_MAX} bytes"))
            return
        for index, (raw, full_hash) in by_index.items():
            self._raws[index], self._hashes[index] = raw, full_hash

    def block(self) -> Block | None:
        """Return the block if complete, else None. Raises InvalidBlock (body-root) in the last stage, or if empty."""
        raws = [raw for raw in self._raws if raw is not None]
        if len(raws) < len(self._raws):
            return None
        if self._compute_root(raws) == self.header.transactions_root:
            return Block.with_hashes(self.header, tuple(raws), tuple(self._hashes))
        self._fail(InvalidBlock("body-root", f"of block {self.header.number}"))
        return None

    def _indexes_by_id(self) -> dict[bytes, list[int]]:
        if self._indexes is None:
            self._indexes = {}
            for index, short_id in enumerate(self._ids):
                self._indexes.setdefault(short_id, []).append(index)
        return self._indexes

    def _fail(self, fault: InvalidBlock) -> None:
        """Discard all transactions; raise `fault` if no collision of short ids can have caused it."""
        is_peers_fault = self.stage is Stage.WHOLE or not self._ids
        self._fall_back()
        if is_peers_fault:
            raise fault

    def _fall_back(self) -> None:
        has_repeats = len(self._indexes_by_id()) < len(self._ids)
        self.stage = Stage.DISTINCT if self.stage is Stage.POOLED and has_repeats else Stage.WHOLE
        self._empty()

    def _empty(self) -> None:
        self._raws, self._hashes, self.size = [None] * len(self._ids), self._ids.copy(), 0

    def for_peer(self) -> Reassembly:
        """Return a copy for one peer's answers. After the first stage it is empty, so that it can prove a fault."""
        other = copy(self)
        other._raws, other._hashes = self._raws.copy(), self._hashes.copy()
        if self.stage is not Stage.POOLED:
            other._empty()
        return other


__all__ = ["Lookup", "Reassembly", "Root", "Stage", "encode_short_ids"]
