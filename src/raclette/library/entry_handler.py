"""Handling of entries in a library's node. Unlike a payment (REP-5), an entry that becomes invalid is given up."""

from collections.abc import Iterator, Sequence
from itertools import islice

from raclette.chain.ledger import Transaction
from raclette.gossip.events import Topic
from raclette.library.entry_pool import REPEATED_MAX, EntryPool
from raclette.library.fates import Fates
from raclette.node.pool.transactions import TransactionHandler
from raclette.primitives.errors import Refused

# Promised entries that are sent again after a block. A peer may have refused them for lack of an earlier record.
RESENT_MAX = 16


class EntryHandler(TransactionHandler):
    """The handler of an `EntryPool`. Each entry that it has promised is in the pool, in the same order."""

    _mempool: EntryPool
    fates: Fates
    _has_new_records = False

    def received(self, peer: bytes, transactions: Sequence[Transaction]) -> None:
        """Admit a peer's entries, except own ones that the program knows to be lost."""
        super().received(peer, [one for one in transactions if not self.fates.is_lost(one.hash)])

    def head_moved(self, returned: Sequence[Transaction], included: Sequence[Transaction]) -> None:
        """Follow the head, and store the order in which a restart restores the entries."""
        super().head_moved(returned, included)
        self._has_new_records |= bool(returned or included)
        if returned:
            back = {transaction.hash for transaction in returned}
            promised = [one for one, _ in self._mempool.waiting() if one.hash in back or one.hash in self._promises]
            self._promises.keep_all(promised, self._age)

    def end_turn(self) -> None:
        """Drop the entries that have become invalid; after new records, send the first ones again."""
        if self._mempool.needs_check:
            self._mempool.check()
        if self._has_new_records and len(self._links):
            first = islice(self._mempool.waiting(), RESENT_MAX)
            self._publish_again([one.hash for one, _ in first if one.hash in self._promises])
        self._has_new_records = False

    def give_up(self, transaction: Transaction, refusal: Refused) -> None:
        """Stop trying to mine an entry."""
        self._mempool.discard(transaction.hash)
        self._promises.settle([transaction.hash])
        self._gossip.lacks(Topic.TRANSACTIONS, [transaction.hash])  # its author may repeat it
        if self._chain.locate(transaction.hash) is None:
            super()._dropped(transaction, refusal.reason)
            self.fates.dropped(transaction, refusal)

    def _dropped(self, transaction: Transaction, reason: str) -> None:
        self.give_up(transaction, Refused(reason, "the mempool has dropped it"))

    def _accepted(
        self, taken: Sequence[Transaction], replaced: Sequence[tuple[Transaction, Transaction]], origin: bytes | None
    ) -> int:
        self.fates.revive(taken)
        return super()._accepted(taken, replaced, origin)

    def _left_behind(self) -> Iterator[bytes]:
        """Yield nothing: side branches hold the entries that were given up."""
        return iter(())

    def _clear_doubts(self) -> None:
        if any(item in self._mempool for item in self._doubtful):
            self._mempool.check_again()
        self._doubtful.clear()
        self._mempool.check()

    def _take_back(self, raw: bytes) -> Transaction:
        transaction = self._decode(raw)
        self._mempool.restore(transaction, self._age)
        return transaction

    def _publish_again(self, ids: Sequence[bytes]) -> None:
        super()._publish_again(self._mempool.in_order(ids)[:REPEATED_MAX])

    def _sizes(self, ids: Sequence[bytes]) -> Sequence[int]:
        """Return zeros, so that all entries are pushed: a peer needs them in their order."""
        return [0] * len(ids)

    def _payloads(self, ids: Sequence[bytes]) -> list[tuple[bytes, str]]:
        return super()._payloads(self._mempool.in_order(ids))
