"""Handling of entries in a library's node. Unlike a payment (REP-5), an entry that becomes invalid is given up.

An entry is *promised* if it is in the store, so that a restart restores it and the node sends it again.
"""

from collections.abc import Iterator, Sequence
from itertools import islice

from raclette.chain.ledger import Transaction
from raclette.gossip.events import Topic
from raclette.library.entry_pool import REPEATED_MAX, EntryPool
from raclette.library.fates import Fates
from raclette.node.node import Node
from raclette.node.pool.transactions import SWEEP, TransactionHandler
from raclette.primitives.errors import Refused

# Promised entries that are sent again after a block. A peer may have refused them for lack of an earlier record.
RESENT_MAX = 16


class EntryHandler(TransactionHandler):
    """The handler of an `EntryPool`. Each entry that it has promised is contested, or in the pool in the same order."""

    def __init__(self, node: Node, pool: EntryPool, fates: Fates) -> None:
        parts = node.store, node.decode, node.out, node.links, node.penalties, node.gossip, node.blocks
        super().__init__(node.chain, pool, *parts, node.sync.is_behind)
        self._node, self._pool, self._fates = node, pool, fates
        self._has_new_records = False
        # Entries that a proposer has skipped since the last sweep.
        self._skipped: set[bytes] = set()
        # Peers' pending entries that are not promised, in order. Without a rule, no entry depends on another.
        self._relayed_entries: dict[bytes, Transaction] = {}
        self._has_rule = "rule" in node.config.genesis.ledger_parameters

    def received(self, peer: bytes, transactions: Sequence[Transaction]) -> None:
        """Admit a peer's entries, except own ones that the program knows to be lost."""
        super().received(peer, [one for one in transactions if not self._fates.is_lost(one.hash)])
        pooled = [one for one in transactions if one.hash in self._pool]
        # A contested value is still promised, but in its former place.
        self._relayed_entries |= {one.hash: one for one in pooled if self._has_rule and self._is_out_of_place(one)}
        self._fates.revive(pooled)

    def may_be_early(self, transaction: Transaction, refusal: Refused) -> bool:
        """Return False: entries travel in their order, and their author sends the first ones again after a block."""
        return False

    def _is_out_of_place(self, transaction: Transaction) -> bool:
        return transaction.hash not in self.promises or self._fates.is_contested(transaction.hash)

    def submit_many(self, transactions: Sequence[Transaction]) -> list[Refused | None]:
        """Submit the program's entries, and promise the pending ones before them, on which they may depend."""
        earlier, self._relayed_entries = self._relayed_entries, {}
        self.promises.keep_all(map(earlier.__getitem__, self._pool.in_order(earlier)), self.age)
        refusals = super().submit_many(transactions)
        self._fates.revive(one for one in transactions if one.hash in self._pool)
        return refusals

    def head_moved(self, returned: Sequence[Transaction], included: Sequence[Transaction]) -> None:
        """Follow the head, and store the order in which a restart restores the entries."""
        super().head_moved(returned, included)
        self._has_new_records |= bool(returned or included)
        for transaction in included if self._relayed_entries else ():
            self._relayed_entries.pop(transaction.hash, None)
        if returned:
            back = {transaction.hash for transaction in returned}
            promised = [one for one, _ in self._pool.waiting() if one.hash in back or one.hash in self.promises]
            self.promises.keep_all(promised, self.age)

    def end_turn(self) -> None:
        """Drop the entries that have become invalid; after new records, send the first ones again."""
        if self._pool.needs_check:
            self._pool.check()
        if self._has_new_records and len(self._node.links):
            first = islice(self._pool.waiting(), RESENT_MAX)
            self.publish_again([one.hash for one, _ in first if one.hash in self.promises])
        self._has_new_records = False

    def doubt(self, refused: Sequence[tuple[Transaction, str]]) -> None:
        """Note the entries that a proposer has skipped, for the next sweep."""
        self._skipped.update(one.hash for one, _ in refused if one.hash in self._pool)

    def fired(self, name: str) -> None:
        """Handle a timer. Before a sweep, run the rule again if a proposer has skipped an entry."""
        if name == SWEEP:
            if any(item in self._pool for item in self._skipped):
                self._pool.check_again()
            self._skipped.clear()
            self._relayed_entries = {item: one for item, one in self._relayed_entries.items() if item in self._pool}
            self._pool.check()
        super().fired(name)

    def give_up(self, transaction: Transaction, refusal: Refused) -> None:
        """Stop trying to mine an entry."""
        self._pool.discard(transaction.hash)
        self._node.gossip.lacks(Topic.TRANSACTIONS, [transaction.hash])  # its author may repeat it
        if self._node.chain.locate(transaction.hash) is None:
            super().dropped(transaction, refusal.reason)
            self._fates.dropped(transaction, refusal)
        if not self._fates.is_contested(transaction.hash):
            self.promises.settle([transaction.hash])

    def dropped(self, transaction: Transaction, reason: str) -> None:
        """Give up an entry that the node has dropped for its age or its author's permissions."""
        self.give_up(transaction, Refused(reason, "the mempool has dropped it"))

    def left_behind(self) -> Iterator[bytes]:
        """Yield nothing: side branches hold the entries that were given up."""
        return iter(())

    def take_back(self, raw: bytes) -> Transaction | None:
        """Append a promised entry to the pool, unchecked, unless its contest is to decide that."""
        transaction = self._node.decode(raw)
        if self._fates.is_contested(transaction.hash):
            return None
        self._pool.restore(transaction, self.age)
        return transaction

    def publish_again(self, ids: Sequence[bytes]) -> None:
        """Send the first of these entries again, in their order."""
        super().publish_again(self._pool.in_order(ids)[:REPEATED_MAX])

    def sizes(self, ids: Sequence[bytes]) -> Sequence[int]:
        """Return zeros, so that all entries are pushed: a peer needs them in their order."""
        return [0] * len(ids)

    def payloads(self, ids: Sequence[bytes]) -> list[tuple[bytes, str]]:
        """Return the frames of these entries, in their order."""
        return super().payloads(self._pool.in_order(ids))
