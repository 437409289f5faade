"""Durable, bounded list of the transactions that reorganisations have removed and no block has included since.

A payment that was in a block can vanish when the chain switches branches. This list lets payer and payee see that.
It only informs, so evicting an entry loses no transaction: retries are the job of `promised_transactions`.

*Removed* and *included* always refer to the chain: a removed transaction enters this list, and an included one leaves
it (is *forgotten*). The rows are in the table outbox:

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
    """A removed transaction (`raw`), with the block that had it and the `accounts` that it involves."""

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
    """The list of one node, which must call `head_moved` for every change of the head, in order.

    Between calls, `by_hash` equals the stored rows, in order of `sequence`, and has no transaction of the head's
    branch. `_bytes` is the sum of its entries' sizes.
    """

    def __init__(self, chain: Chain, store: Store) -> None:
        """Load the list. Raises StoreDamaged."""
        self._store, self._mentions = store, mention_finder(chain.ledger)
        # Removals sort by their first field, `sequence`.
        stored = sorted(_decode_row(*row) for row in store.scan(Table.OUTBOX, PREFIX, end_of(PREFIX)))
        self.by_hash = {keccak256(removal.raw): removal for removal in stored}
        self._bytes = sum(removal.size for removal in stored)
        # The last number given out. A restart may reuse those of forgotten entries; only the order matters.
        self._sequence = stored[-1].sequence if stored else 0
        # Drop the entries that are in the chain again. A crash, or an earlier release, may have left their rows behind.
        self._update({}, [item for item in self.by_hash if chain.locate(item) is not None])

    def head_moved(self, moved: Reorganisation) -> list[bytes]:
        """Forget the included transactions, and record the removed ones. Return the latter's hashes, evicted or not."""
        if not moved.removed and not self.by_hash:
            return []
        included = [transaction.hash for transaction in moved.included]
        removed = dict(self._removals(moved, frozenset(included)))
        self._update(removed, included)
        return list(removed)

    def _removals(self, moved: Reorganisation, included: frozenset[bytes]) -> Iterator[tuple[bytes, Removal]]:
        """Yield (hash, entry) for each transaction that only the old branch has. Each advances `_sequence`."""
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
        # These were on the chain until now, so none is listed yet: they go to the end, and no size counts twice.
        self.by_hash |= removed
        self._bytes += sum(removal.size for removal in removed.values())
        # Go from the oldest entry on: evict until the limits hold, and then write the new entries that remain.
        # Without new entries there is nothing to do. A new entry may be evicted too; deleting an absent row is safe.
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
