"""Bounded cache of decoded transactions, so that each sender is recovered from its signature only once.

The threads that decode peers' frames (`gate.py`) fill it, and the chain reads it when it executes blocks. It has two
generations, keyed by the raw transaction: a full young one replaces the old one, and a hit in the old one copies the
entry to the young one. It needs no lock, since every step is a single dictionary operation, atomic in CPython.
"""

from collections.abc import Callable, Iterator, Sequence

from raclette.chain.ledger import Transaction
from raclette.chain.transaction import recover_ahead
from raclette.primitives.units import MEBIBYTE

# Most transactions in one generation: enough for the blocks in flight and the busy part of a full mempool.
GENERATION = 32_768
# Approximate limit of one generation in bytes, since a transaction may be a thousand times as large as a payment.
GENERATION_BYTES = 32 * MEBIBYTE
# The number of senders that `ahead` recovers in one batch, which takes 3 ms.
BATCH_SIZE = 64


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
        transaction = self._young.get(raw)
        if transaction is not None:
            return transaction
        transaction = self._old.get(raw) or self._decode(raw)
        self.remember(transaction)
        return transaction

    def ahead(self, raws: Sequence[bytes]) -> Iterator[bytes]:
        """Yield `raws` unchanged, for the caller to decode.

        Before each batch, `recover_ahead` recovers its uncached senders and keeps them for the decoder. Recoveries are
        faster in a row than between other work.
        """
        for start in range(0, len(raws), BATCH_SIZE):
            batch = raws[start : start + BATCH_SIZE]
            if len(batch) > 1:
                recover_ahead([raw for raw in batch if raw not in self._young and raw not in self._old])
            yield from batch

    def known(self, raw: bytes) -> Transaction | None:
        """Return a cached transaction without promoting it."""
        return self._young.get(raw) or self._old.get(raw)

    def remember(self, transaction: Transaction) -> None:
        """Cache a decoded transaction. A full young generation first replaces the old one."""
        if len(self._young) >= GENERATION or self._bytes >= GENERATION_BYTES:
            self._old, self._young, self._bytes = self._young, {}, 0
        self._young[transaction.raw] = transaction
        self._bytes += len(transaction.raw)

    def remember_all(self, transactions: Sequence[Transaction]) -> None:
        """Cache the transactions of one frame so that none displaces another, even if they overfill a generation."""
        displaced = {tx.raw: tx for tx in transactions if tx.raw not in self._young}
        self._young.update(displaced)
        self._bytes += sum(map(len, displaced))
