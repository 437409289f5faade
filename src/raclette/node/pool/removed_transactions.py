"""Durable, bounded list of the transactions that reorganisations have removed and no block has included since.

It only informs payers and payees; `promised_transactions` retries the transactions. The rows are in the table outbox:

    "removed/1/" | hash -> RLP [sequence, block number, block timestamp, [account, ...], transaction]

The 1 is the number of this format. Earlier releases ignore the rows.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple, Protocol, runtime_checkable

from raclette.chain.address_index import HOLDER, MET, SENT, mention_finder
from raclette.chain.archive import damaged
from raclette.chain.chain import Chain, Reorganisation
from raclette.chain.state import end_of
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import keccak256
from raclette.primitives.units import MEBIBYTE
from raclette.store.contract import Batch, Store, Table

PREFIX = b"removed/1/"
# The limits on the list; COUNT_MAX is the size of a full mempool. Beyond either, the earliest removals are forgotten.
COUNT_MAX = 10_000
BYTES_MAX = 8 * MEBIBYTE


class Removal(NamedTuple):
    """A removed transaction, with the block that had it and the accounts whose histories listed it."""

    # A counter that orders the removals. `number` and `timestamp` are those of the block.
    sequence: int
    number: int
    timestamp: int
    accounts: tuple[bytes, ...]
    raw: bytes

    @property
    def size(self) -> int:
        """The bytes that count against `BYTES_MAX`."""
        return len(self.raw) + sum(map(len, self.accounts))

    def encode(self) -> bytes:
        """Return the value of its row."""
        numbers = map(rlp.int_to_bytes, (self.sequence, self.number, self.timestamp))
        return rlp.encode([*numbers, self.accounts, self.raw])


@runtime_checkable
class KeepsRemovals(Protocol):
    """A view of a node that has this list."""

    def removals(self) -> Mapping[bytes, Removal]:
        """Return the removed transactions by hash, in order of removal."""


def _decode_row(key: bytes, value: bytes) -> Removal:
    try:
        *numbers, accounts, raw = rlp.decode_list(value, len(Removal._fields))
        sequence, number, timestamp = (rlp.bytes_to_int(rlp.as_bytes(item)) for item in numbers)
        entry = Removal(sequence, number, timestamp, tuple(map(rlp.as_bytes, rlp.as_list(accounts))), rlp.as_bytes(raw))
    except DecodeError as error:
        raise damaged(Table.OUTBOX, key, str(error)) from error
    if key != PREFIX + keccak256(entry.raw):
        raise damaged(Table.OUTBOX, key, "the transaction has another hash")
    return entry


class RemovedTransactions:
    """The list of one node. `by_hash` is in order of removal."""

    def __init__(self, chain: Chain, store: Store) -> None:
        """Load the list. Raises StoreDamaged."""
        self._store, self._mentions = store, mention_finder(chain.ledger)
        # Removals sort by their first field, `sequence`.
        stored = sorted(_decode_row(*row) for row in store.scan(Table.OUTBOX, PREFIX, end_of(PREFIX)))
        self.by_hash = {keccak256(removal.raw): removal for removal in stored}
        self._bytes = sum(removal.size for removal in stored)
        self._sequence = stored[-1].sequence if stored else 0
        # Drop the entries that are in the chain again. A crash, or an earlier release, may have left their rows behind.
        self._update({}, [item for item in self.by_hash if chain.locate(item) is not None])

    def head_moved(self, moved: Reorganisation) -> list[bytes]:
        """Record the transactions that have left the chain, and return their hashes. Forget the included ones."""
        if not moved.removed and not self.by_hash:
            return []
        included = [transaction.hash for transaction in moved.included]
        removed = dict(self._removals(moved, frozenset(included)))
        self._update(removed, included)
        return list(removed)

    def _removals(self, moved: Reorganisation, included: frozenset[bytes]) -> Iterator[tuple[bytes, Removal]]:
        # `moved.removed` has the blocks that left the chain, newest first.
        for block in reversed(moved.removed):
            number, timestamp = block.header.number, block.header.timestamp
            for transaction, receipt in zip(block.transactions, block.receipts, strict=True):
                if transaction.hash in included:
                    continue
                # Mentions are the transaction's entries in the address index. These kinds name its sender, the other
                # accounts involved, and token holders.
                mentions = self._mentions(transaction, receipt)
                accounts = tuple(sorted({one.subject for one in mentions if one.kind in (SENT, MET, HOLDER)}))
                self._sequence += 1
                yield transaction.hash, Removal(self._sequence, number, timestamp, accounts, transaction.raw)

    def _update(self, removed: dict[bytes, Removal], included: list[bytes]) -> None:
        """Forget the `included` hashes, add the `removed` entries, and evict the oldest beyond the limits."""
        batch = Batch()
        for transaction_hash in included:
            self._forget(transaction_hash, batch)
        self.by_hash |= removed
        self._bytes += sum(removal.size for removal in removed.values())
        # Go from the oldest entry on: evict until the limits hold, and then write the new entries that remain.
        for transaction_hash in tuple(self.by_hash) if removed else ():
            if len(self.by_hash) > COUNT_MAX or self._bytes > BYTES_MAX:
                self._forget(transaction_hash, batch)
            elif transaction_hash in removed:
                batch.put(Table.OUTBOX, PREFIX + transaction_hash, removed[transaction_hash].encode())
        if len(batch):
            self._store.write(batch)

    def _forget(self, transaction_hash: bytes, batch: Batch) -> None:
        if (removal := self.by_hash.pop(transaction_hash, None)) is not None:
            self._bytes -= removal.size
            batch.delete(Table.OUTBOX, PREFIX + transaction_hash)
