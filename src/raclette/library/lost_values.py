"""Durable, bounded list of a program's values that its node has given up. Its rows are in the table outbox:

    "lost/1/" | hash -> sequence (8 bytes) | reason (UTF-8)

The 1 is the number of this format. Earlier releases ignore the rows.
"""

from raclette.chain.state import end_of
from raclette.store.contract import Batch, Store, Table

PREFIX = b"lost/1/"
# As many values as a full mempool has. Beyond that, the earliest are forgotten.
COUNT_MAX = 10_000
_SEQUENCE_BYTES = 8


class LostValues:
    """The list of one store. `reasons` is by transaction hash, in order of loss."""

    def __init__(self, store: Store) -> None:
        self._store = store
        rows = sorted((row, key) for key, row in store.scan(Table.OUTBOX, PREFIX, end_of(PREFIX)))
        self.reasons = {key.removeprefix(PREFIX): row[_SEQUENCE_BYTES:].decode(errors="replace") for row, key in rows}
        self._sequence = int.from_bytes(rows[-1][0][:_SEQUENCE_BYTES]) if rows else 0

    def add(self, tx_hash: bytes, reason: str) -> None:
        """Record a loss."""
        self._sequence += 1
        self.reasons[tx_hash] = reason
        batch = Batch()
        batch.put(
            Table.OUTBOX, PREFIX + tx_hash, self._sequence.to_bytes(_SEQUENCE_BYTES) + reason.encode(errors="replace")
        )
        self._store.write(batch)
        if len(self.reasons) > COUNT_MAX:
            self.forget(next(iter(self.reasons)))

    def forget(self, tx_hash: bytes) -> None:
        """Remove a value from the list, if it is there."""
        if self.reasons.pop(tx_hash, None) is not None:
            batch = Batch()
            batch.delete(Table.OUTBOX, PREFIX + tx_hash)
            self._store.write(batch)
