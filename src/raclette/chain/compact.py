"""Compact blocks: a body is sent as short ids and rebuilt from the mempool; missing transactions are requested.

Source: BIP 152, "Compact Block Relay" (the idea; the encoding differs).

A short id is the first SHORT_ID_BYTES of the transaction hash. BIP 152 salts its ids per block against prepared
collisions, which makes the receiver hash its whole pool for every block. Unsalted ids use the pool's existing index. A
prepared collision (2**32 hashes) only causes a root mismatch and a request for the whole body.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from copy import copy
from typing import TypeAlias

from raclette.chain.block import BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX, Block
from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.chain.mempool import SHORT_ID_BYTES
from raclette.chain.roots import ordered_root
from raclette.primitives.errors import DecodeError, InvalidBlock
from raclette.primitives.hashing import keccak256

# Finds a mempool transaction by its short id.
Lookup: TypeAlias = Callable[[bytes], Transaction | None]
# Computes the transactions root of raw transactions.
Root: TypeAlias = Callable[[Sequence[bytes]], bytes]


def encode_short_ids(transaction_hashes: Iterable[bytes]) -> bytes:
    """Return the concatenated short ids of a body."""
    return b"".join([transaction_hash[:SHORT_ID_BYTES] for transaction_hash in transaction_hashes])


class Reassembly:
    """A block being rebuilt from short ids.

    Request the `missing` transactions, `fill` them in, and call `block`; repeat while that returns None. `_ids`,
    `_raws` and `_hashes` have one entry for each transaction, in block order. `_ids` never changes.
    """

    __slots__ = ("_compute_root", "_hashes", "_ids", "_needs_whole_body", "_raws", "_total_bytes", "header")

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
        self._total_bytes = 0
        # True once the mempool's matches were discarded: the peer supplies the whole body, and a mismatch is its fault.
        self._needs_whole_body = False
        # None stands for a missing transaction. `_total_bytes` is the size of the others. Only `fill` checks it against
        # BLOCK_BYTES_MAX; a match from the mempool shares its bytes with the pool.
        self._raws: list[bytes | None] = []
        # The full hash wherever `_raws` has a transaction; elsewhere the short id, as a placeholder that is never read.
        self._hashes = self._ids.copy()
        for index, pooled in enumerate(map(lookup, self._ids)):
            self._raws.append(None if pooled is None else pooled.raw)
            if pooled is not None:
                self._hashes[index] = pooled.hash
                self._total_bytes += len(pooled.raw)

    def __len__(self) -> int:
        return len(self._ids)

    @property
    def ids(self) -> list[bytes]:
        """The short ids, in order."""
        return self._ids

    def missing(self) -> tuple[int, ...]:
        """Return the indexes still to request, in order; all of them after a root mismatch."""
        return tuple(index for index, raw in enumerate(self._raws) if raw is None)

    def missing_ids(self) -> dict[bytes, int]:
        """Return the index of each missing transaction by its short id; the last index if an id is repeated."""
        return {self._ids[index]: index for index in self.missing()}

    def fill(self, items: Mapping[int, bytes]) -> None:
        """Add raw transactions from a peer, by their index in the block. Those already present are ignored.

        Raises InvalidBlock (bad-index, wrong-transaction, block-too-large); the items before the bad one stay.
        """
        for index, raw in items.items():
            if not 0 <= index < len(self._ids):
                raise InvalidBlock("bad-index", f"{index} of {len(self._ids)} transactions")
            if self._raws[index] is not None:
                continue
            full_hash = keccak256(raw)
            if full_hash[:SHORT_ID_BYTES] != self._ids[index]:
                raise InvalidBlock("wrong-transaction", f"the one at {index} does not have the id announced")
            if self._total_bytes + len(raw) > BLOCK_BYTES_MAX:
                raise InvalidBlock("block-too-large", f"more than {BLOCK_BYTES_MAX} bytes")
            self._raws[index], self._hashes[index] = raw, full_hash
            self._total_bytes += len(raw)

    def block(self) -> Block | None:
        """Return the block if complete, else None. The first root mismatch discards all transactions.

        Raises InvalidBlock (body-root) for a mismatch once `is_whole` holds, or if the body is empty.
        """
        raws = [raw for raw in self._raws if raw is not None]
        if len(raws) < len(self._raws):
            return None
        if self._compute_root(raws) == self.header.transactions_root:
            return Block.with_hashes(self.header, tuple(raws), tuple(self._hashes))
        # A mempool transaction with a colliding short id may have caused the mismatch. Origins are not tracked, so only
        # two cases rule that out: the mempool's matches were discarded, or there are no transactions.
        is_peers_fault = self._needs_whole_body or not raws
        self._forget_all()
        if is_peers_fault:
            raise InvalidBlock("body-root", f"of block {self.header.number}")
        return None

    @property
    def is_whole(self) -> bool:
        """Whether the whole body must come from the peer. For whether it is complete, see `missing`."""
        return self._needs_whole_body

    def _forget_all(self) -> None:
        self._raws, self._hashes = [None] * len(self._ids), self._ids.copy()
        self._total_bytes = 0
        self._needs_whole_body = True

    def anew(self) -> "Reassembly":
        """Return a copy with all transactions missing, for another peer's answers."""
        # A shallow copy is safe: `_forget_all` replaces both lists that `fill` changes.
        other = copy(self)
        other._forget_all()
        return other


__all__ = ["SHORT_ID_BYTES", "Lookup", "Reassembly", "Root", "encode_short_ids"]
