"""The transaction handler of a `Peer` or `Blockchain` with the ledger `data`: it stores, resends and drops entries.

An *entry* is a transaction with one value. The program's *rule* validates it against all earlier entries, so their
order matters. The base class retries an invalid payment (REP-5), but an entry that becomes invalid is given up.

An entry is *promised* if it is in the store, so that a restart restores it and the node sends it again. It is
*contested* if it was dropped here but a peer may still mine it, and *lost* once that is ruled out (see `fates`). A
*turn* is the handling of one event, and a *sweep* is the periodic maintenance of the mempool.

A *record* is an entry in a block. To *revive* an entry is to clear its status as contested or lost.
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
    """The handler of an `EntryPool`.

    Invariant: each promised entry is either contested or in the pool, and the store keeps the pool's order.
    """

    def __init__(self, node: Node, pool: EntryPool, fates: Fates) -> None:
        parts = node.store, node.decode, node.out, node.links, node.penalties, node.gossip, node.blocks
        super().__init__(node.chain, pool, *parts, node.sync.is_behind)
        self._node, self._pool, self._fates = node, pool, fates
        self._has_new_records = False
        # Entries that a proposer has skipped since the last sweep.
        self._skipped: set[bytes] = set()
        # Pending entries from peers that `submit_many` has yet to promise. It stays empty on a chain without a rule,
        # where no entry depends on another.
        self._relayed_entries: dict[bytes, Transaction] = {}
        self._has_rule = "rule" in node.config.genesis.ledger_parameters

    def received(self, peer: bytes, transactions: Sequence[Transaction]) -> None:
        """Admit a peer's entries, except own ones that the program knows to be lost."""
        super().received(peer, [entry for entry in transactions if not self._fates.is_lost(entry.hash)])
        pooled = [entry for entry in transactions if entry.hash in self._pool]
        # A contested entry is promised already, but must be stored again at its new position.
        self._relayed_entries |= {
            entry.hash: entry for entry in pooled if self._has_rule and self._needs_promise(entry)
        }
        self._fates.revive(pooled)

    def may_be_early(self, transaction: Transaction, refusal: Refused) -> bool:
        """Return False: entries travel in their order, and their author sends the first ones again after a block."""
        return False

    def _needs_promise(self, transaction: Transaction) -> bool:
        return transaction.hash not in self.promises or self._fates.is_contested(transaction.hash)

    def submit_many(self, transactions: Sequence[Transaction]) -> list[Refused | None]:
        """Submit the program's entries, and promise the pending ones before them, on which they may depend."""
        earlier, self._relayed_entries = self._relayed_entries, {}
        # Store them in the pool's order. `age` is the current time on the clock by which transactions expire.
        self.promises.keep_all(map(earlier.__getitem__, self._pool.in_order(earlier)), self.age)
        refusals = super().submit_many(transactions)
        self._fates.revive(entry for entry in transactions if entry.hash in self._pool)
        return refusals

    def head_moved(self, returned: Sequence[Transaction], included: Sequence[Transaction]) -> None:
        """Follow the head, and store the order in which a restart restores the entries.

        `returned` are the entries of reverted blocks, and `included` those of the new blocks.
        """
        super().head_moved(returned, included)
        self._has_new_records |= bool(returned or included)
        for transaction in included if self._relayed_entries else ():
            self._relayed_entries.pop(transaction.hash, None)
        # Promise the returned entries, and rewrite the other promises with them to keep the pool's order.
        if returned:
            returned_hashes = {transaction.hash for transaction in returned}
            promised = [
                entry
                for entry, _ in self._pool.waiting()
                if entry.hash in returned_hashes or entry.hash in self.promises
            ]
            self.promises.keep_all(promised, self.age)

    def end_turn(self) -> None:
        """Drop the entries that have become invalid; after new records, send the first ones again."""
        if self._pool.needs_check:
            self._pool.check()
        if self._has_new_records and len(self._node.links):
            first = islice(self._pool.waiting(), RESENT_MAX)
            self.publish_again([entry.hash for entry, _ in first if entry.hash in self.promises])
        self._has_new_records = False

    def doubt(self, refused: Sequence[tuple[Transaction, str]]) -> None:
        """Note the entries that a proposer has skipped, for the next sweep."""
        self._skipped.update(entry.hash for entry, _ in refused if entry.hash in self._pool)

    def fired(self, name: str) -> None:
        """Handle a timer. Before a sweep, run the rule again if a proposer has skipped an entry."""
        if name == SWEEP:
            if any(entry_hash in self._pool for entry_hash in self._skipped):
                self._pool.check_again()
            self._skipped.clear()
            self._relayed_entries = {
                entry_hash: entry for entry_hash, entry in self._relayed_entries.items() if entry_hash in self._pool
            }
            self._pool.check()  # validates only the entries that are still unchecked
        super().fired(name)

    def give_up(self, transaction: Transaction, refusal: Refused) -> None:
        """Stop trying to mine an entry."""
        self._pool.discard(transaction.hash)
        self._node.gossip.lacks(Topic.TRANSACTIONS, [transaction.hash])  # its author may repeat it
        if self._node.chain.locate(transaction.hash) is None:  # it is not on the chain
            super().dropped(transaction, refusal.reason)
            self._fates.dropped(transaction, refusal)
        if not self._fates.is_contested(transaction.hash):
            self.promises.settle([transaction.hash])  # deletes it from the store

    def dropped(self, transaction: Transaction, reason: str) -> None:
        """Give up an entry that the node has dropped for its age or its author's permissions."""
        self.give_up(transaction, Refused(reason, "the mempool has dropped it"))

    def left_behind(self) -> Iterator[bytes]:
        """Recover no entries from side branches, since those include entries that were given up."""
        return iter(())

    def take_back(self, raw: bytes) -> Transaction | None:
        """Put a promised entry back into the pool, unchecked. Return None instead if it is contested."""
        transaction = self._node.decode(raw)
        if self._fates.is_contested(transaction.hash):
            return None
        self._pool.restore(transaction, self.age)
        return transaction

    def publish_again(self, ids: Sequence[bytes]) -> None:
        """Send the first of these entries again, in their order."""
        super().publish_again(self._pool.in_order(ids)[:REPEATED_MAX])

    def sizes(self, ids: Sequence[bytes]) -> Sequence[int]:
        """Return zeros, so that gossip sends whole entries, in order, instead of announcements."""
        return [0] * len(ids)

    def payloads(self, ids: Sequence[bytes]) -> list[tuple[bytes, str]]:
        """Return the frames of these entries, in their order."""
        return super().payloads(self._pool.in_order(ids))
