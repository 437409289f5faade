"""Bounded cache of decoded transactions, so that each sender is recovered once.

Gate threads fill it and the chain reads it. It has two generations: a full young one becomes the old one, and a hit
promotes the entry. Every step is a single dictionary operation, atomic in CPython.
"""

from collections.abc import Callable, Iterator, Sequence

from raclette.chain.ledger import Transaction
from raclette.chain.transaction import recover_ahead
from raclette.primitives.units import MEBIBYTE

# Two generations of this many: enough for every transaction of the blocks in flight and of a full mempool's busy part.
GENERATION = 32_768
# ... and of about this many bytes: a transaction may be a thousand times as large as a payment.
GENERATION_BYTES = 32 * MEBIBYTE
# Senders that are recovered in a row: 3 ms.
TOGETHER = 64


class DecodeMemo:
    """Caching wrapper of a ledger's `decode`. Raises Refused as that does."""

    __slots__ = ("_bytes", "_decode", "_old", "_young")

    def __init__(self, decode: Callable[[bytes], Transaction]) -> None:
        self._decode = decode
        self._young: dict[bytes, Transaction] = {}
        self._old: dict[bytes, Transaction] = {}
        # Size of the young generation; races may undercount slightly.
        self._bytes = 0

    def __call__(self, raw: bytes) -> Transaction:
        found = self._young.get(raw)
        if found is not None:
            return found
        found = self._old.get(raw) or self._decode(raw)
        self.remember(found)
        return found

    def ahead(self, raws: Sequence[bytes]) -> Iterator[bytes]:
        """Yield `raws`, which the caller decodes in turn, and recover the senders of each few together beforehand."""
        for start in range(0, len(raws), TOGETHER):
            part = raws[start : start + TOGETHER]
            if len(part) > 1:
                recover_ahead([raw for raw in part if raw not in self._young and raw not in self._old])
            yield from part

    def known(self, raw: bytes) -> Transaction | None:
        """Return a cached transaction without promoting it."""
        return self._young.get(raw) or self._old.get(raw)

    def remember(self, transaction: Transaction) -> None:
        """Keep one that was decoded elsewhere."""
        if len(self._young) >= GENERATION or self._bytes >= GENERATION_BYTES:
            self._old, self._young, self._bytes = self._young, {}, 0
        self._young[transaction.raw] = transaction
        self._bytes += len(transaction.raw)
