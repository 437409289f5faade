"""The transaction handler of a `Peer` or `Blockchain` with the ledger `data`: it stores, resends and drops entries.

An *entry* is a transaction with one value. The *program*, which uses this library, may give a *rule* that validates
each entry against all earlier ones: a move in a game, say, is valid only after the previous move. So pending entries
must keep their order in the pool, on disk and in gossip. And while the base class retries an invalid payment (REP-5),
an entry that becomes invalid is given up.

`Fates` tracks the program's own entries that were given up. Such an entry is *contested* while a peer may still mine
it, and *lost* afterwards. `revive` clears both states when it is back in the pool.
"""

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import islice

from raclette.chain.ledger import Transaction
from raclette.gossip.events import Topic
from raclette.library.entry_pool import REPEATED_MAX, EntryPool
from raclette.library.fates import Fates
from raclette.node.node import Node
from raclette.node.pool.transactions import SWEEP, TransactionHandler
from raclette.primitives.errors import Refused

# After a block, the promised ones among this many entries at the pool's front are sent again: a peer may have refused
# them because it lacked an entry of that block. REPEATED_MAX is the wider limit on any resending, as by a sweep.
RESENT_MAX = 16


class EntryHandler(TransactionHandler):
    """The handler of an `EntryPool`.

    All public methods but `end_turn` and `give_up` override the base class, which also provides:

    - `promises`: the *promised* entries, stored on disk to be restored after a restart and sent again until mined.
      `keep_all` stores entries at the end of the order, and `settle` deletes them.
    - `age`: the current time on the clock by which entries expire.
    - The *sweep*: a periodic timer that expires old entries and sends waiting ones again.

    Invariant: each promised entry is either contested or in the pool, and the store keeps the pool's order.
    """

    def __init__(self, node: Node, pool: EntryPool, fates: Fates) -> None:
        parts = node.store, node.decode, node.out, node.links, node.penalties, node.gossip, node.bodies
        # An entry may depend on any earlier one, so each node relays all, in order, and refuses none for load.
        flood = partial(node.gossip.publish, Topic.TRANSACTIONS)
        super().__init__(node.chain, pool, *parts, node.sync.is_behind, lambda: node.engine.validators(), flood, None)
        self._node, self._pool, self._fates = node, pool, fates
        self._is_resend_due = False  # the chain has gained or lost entries since the last `end_turn`
        # Hashes of the entries that were refused while a block was built, since the last sweep.
        self._skipped: set[bytes] = set()
        # Pending entries from peers that `submit_many` has yet to promise. It stays empty on a chain without a rule,
        # where no entry depends on another.
        self._relayed_entries: dict[bytes, Transaction] = {}
        self._has_rule = "rule" in node.config.genesis.ledger_parameters

    def received(self, peer: bytes, transactions: Sequence[Transaction]) -> None:
        """Admit a peer's entries, except own ones that the program knows to be lost."""
        super().received(peer, [entry for entry in transactions if not self._fates.is_lost(entry.hash)])
        pooled = [entry for entry in transactions if entry.hash in self._pool]
        if self._has_rule:  # before `revive`, which erases what `_needs_promise` reads
            self._relayed_entries |= {entry.hash: entry for entry in pooled if self._needs_promise(entry)}
        self._fates.revive(pooled)

    def may_be_early(self, transaction: Transaction, refusal: Refused) -> bool:
        """Never hold a refused entry for a retry: entries travel in order, and their author resends after a block."""
        return False

    def _needs_promise(self, transaction: Transaction) -> bool:
        """Return whether the entry is not stored, or is contested and so stored at its former position."""
        return transaction.hash not in self.promises or self._fates.is_contested(transaction.hash)

    def submit_many(self, transactions: Sequence[Transaction]) -> list[Refused | None]:
        """Submit the program's entries, and promise the pending ones before them, on which they may depend."""
        earlier, self._relayed_entries = self._relayed_entries, {}
        self.promises.keep_all((earlier[entry_hash] for entry_hash in self._pool.in_order(earlier)), self.age)
        refusals = super().submit_many(transactions)
        self._fates.revive(entry for entry in transactions if entry.hash in self._pool)
        return refusals

    def head_moved(self, returned: Sequence[Transaction], included: Sequence[Transaction]) -> None:
        """Follow the head, and store the order in which a restart restores the entries.

        `returned` are the entries of reverted blocks, and `included` those of the new blocks.
        """
        super().head_moved(returned, included)
        self._is_resend_due |= bool(returned or included)
        if self._relayed_entries:
            for transaction in included:
                self._relayed_entries.pop(transaction.hash, None)
        # The pool puts returned entries first, but the base class has stored them last. Store all in the pool's order.
        if returned:
            returned_hashes = {transaction.hash for transaction in returned}
            promised = [
                entry
                for entry, _ in self._pool.waiting()
                if entry.hash in returned_hashes or entry.hash in self.promises
            ]
            self.promises.keep_all(promised, self.age)

    def end_turn(self) -> None:
        """After each event of the node, drop the entries that have become invalid, and resend if that is due."""
        if self._pool.needs_check:
            self._pool.check()  # runs the rule; each invalid entry ends in `give_up`
        if self._is_resend_due and len(self._node.links):  # some peer is connected
            first = islice(self._pool.waiting(), RESENT_MAX)
            self.publish_again([entry.hash for entry, _ in first if entry.hash in self.promises])
        self._is_resend_due = False

    def doubt(self, refused: Sequence[tuple[Transaction, str]]) -> None:
        """Note the (entry, reason) pairs that were skipped while a block was built, for the next sweep."""
        self._skipped.update(entry.hash for entry, _ in refused if entry.hash in self._pool)

    def fired(self, name: str) -> None:
        """Handle a timer. Before a sweep, run the rule again if a proposer has skipped an entry."""
        if name == SWEEP:
            if any(entry_hash in self._pool for entry_hash in self._skipped):
                self._pool.check_again()  # discards the cached verdicts
            self._skipped.clear()
            self._relayed_entries = {
                entry_hash: entry for entry_hash, entry in self._relayed_entries.items() if entry_hash in self._pool
            }
            self._pool.check()  # validates only the entries that are still unchecked
        super().fired(name)

    def give_up(self, transaction: Transaction, refusal: Refused) -> None:
        """Stop trying to mine an entry. It stays promised only if it is now contested."""
        self._pool.discard(transaction.hash)
        self._node.gossip.lacks(Topic.TRANSACTIONS, [transaction.hash])  # lets gossip fetch it again if it is offered
        if self._node.chain.locate(transaction.hash) is None:  # it is not on the chain
            super().dropped(transaction, refusal.reason)  # only reports it; `self.dropped` would recurse
            self._fates.dropped(transaction, refusal)
        if not self._fates.is_contested(transaction.hash):
            self.promises.settle([transaction.hash])  # deletes it from the store

    def dropped(self, transaction: Transaction, reason: str) -> None:
        """Give up an entry that the node has dropped for its age or its author's permissions."""
        self.give_up(transaction, Refused(reason, "this entry was dropped from the pending transactions"))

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
        """Send the entries with these hashes again, in the pool's order, up to REPEATED_MAX."""
        super().publish_again(self._pool.in_order(ids)[:REPEATED_MAX])

    def sizes(self, ids: Sequence[bytes]) -> Sequence[int]:
        """Report each size as 0. Gossip sends small entries whole and in order, but only announces large ones."""
        return [0] * len(ids)

    def payloads(self, ids: Sequence[bytes]) -> list[tuple[bytes, str]]:
        """Return these entries for gossip as (encoded frame, kind of message), in the pool's order."""
        return super().payloads(self._pool.in_order(ids))
