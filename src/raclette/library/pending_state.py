"""The state after the head and the mempool, on which the library checks a new transaction.

For the ledger `data` it is kept and extended, since a verdict depends only on the entries before it. Other ledgers may
act once per block or read its number, so their pending transactions are executed anew, as one block.
"""

from collections.abc import Iterator
from functools import partial
from itertools import islice
from weakref import WeakKeyDictionary

from raclette.chain.ledger import BlockContext, StateReader, Transaction
from raclette.chain.next_block_fees import terms_after
from raclette.chain.state import Changes, StateJournal, keys_over
from raclette.chain.state_index import Indexer, Indexes, candidates_in
from raclette.ledgers.data import Data
from raclette.node.node import Node

# Pending transactions of other ledgers that are executed: about a second's worth for a small program.
WAITING_TRIED_MAX = 1_000


class _PendingEntries:
    """The head's state with the valid entries of the mempool appended. Readable until the chain changes."""

    def __init__(self, node: Node) -> None:
        self._head = node.chain.head
        self._state = node.chain.state(self._head.hash)
        self._changes: Changes = {}
        self._indexes = Indexes()
        # Whether each executed entry was valid, by hash, in the mempool's order.
        self._verdicts: dict[bytes, bool] = {}
        # The entry that was checked last, and the mempool's version once only that has been added.
        self._expected: tuple[Transaction, int] | None = None

    def get(self, key: bytes) -> bytes | None:
        return self._changes[key] if key in self._changes else self._state.get(key)

    def keys(self, prefix: bytes) -> list[bytes]:
        return keys_over(self._state.keys(prefix), self._changes, prefix)

    def candidates(self, indexer: Indexer, term: int) -> Iterator[bytes]:
        """Iterate over the keys whose records may have the term."""
        yield from self._indexes.candidates(indexer, term, self._changes.items)
        yield from candidates_in(self._state, indexer, term)

    def update(self, node: Node, new: Transaction) -> None:
        """Follow the head and the mempool, which `new` may enter next."""
        self._state = node.chain.state(node.chain.head.hash)
        if node.chain.head.hash != self._head.hash:
            self._follow_head(node)
        context = _next_context(node)
        for transaction in self._unexecuted(node):
            journal = StateJournal(self)
            result = node.ledger.execute(context, [transaction], journal, strict=False)
            self._verdicts[transaction.hash] = bool(result.included)
            self._changes |= journal.changes()
            self._indexes.add(journal.changes())
        self._expected = new, node.mempool.version + 1

    def _follow_head(self, node: Node) -> None:
        """Keep the remaining verdicts if the new blocks hold exactly the first entries; otherwise start over."""
        if self._remove_mined(node):
            self._changes = {key: value for key, value in self._changes.items() if value != self._state.get(key)}
        else:
            self._verdicts, self._changes = {}, {}
        self._head, self._expected = node.chain.head, None
        self._indexes = Indexes()

    def _remove_mined(self, node: Node) -> bool:
        """Remove the verdicts of the new blocks' entries; return False at the first that was not foreseen."""
        if not self._verdicts or not node.chain.is_canonical(self._head):
            return False
        verdicts = iter(self._verdicts.items())
        for number in range(self._head.number + 1, node.chain.head.number + 1):
            header = node.chain.canonical(number)
            block = None if header is None else node.chain.block(header.hash)
            if block is None or any(
                next(verdicts, None) != (node.decode(raw).hash, True) for raw in block.transactions
            ):
                return False
        self._verdicts = dict(verdicts)
        return True

    def _unexecuted(self, node: Node) -> list[Transaction]:
        """Return the pending entries after the executed ones. Starts over if one of those has left the mempool."""
        if self._expected is not None:
            transaction, version = self._expected
            if node.mempool.version < version:
                return []
            if node.mempool.version == version and transaction.hash in node.mempool:
                return [transaction]  # without fees, entries are ordered by arrival
        waiting = list(node.mempool.candidates())
        if [transaction.hash for transaction in waiting[: len(self._verdicts)]] != list(self._verdicts):
            self._verdicts, self._changes = {}, {}
            self._indexes = Indexes()
        return waiting[len(self._verdicts) :]


_KEPT: WeakKeyDictionary[Node, _PendingEntries] = WeakKeyDictionary()


def state_before(node: Node, new: Transaction) -> StateReader:
    """Return the state that a transaction which is not in the mempool would follow. Call it on the node's thread."""
    if node.ledger.name != Data.name:
        journal = StateJournal(node.chain.state(node.chain.head.hash))
        waiting = list(islice(node.mempool.candidates(), WAITING_TRIED_MAX))
        node.ledger.execute(_next_context(node), waiting, journal, strict=False)
        return journal
    # Taken out meanwhile, so that an interrupted update is not kept.
    pending = _KEPT.pop(node, None) or _PendingEntries(node)
    pending.update(node, new)
    _KEPT[node] = pending
    return pending


def _next_context(node: Node) -> BlockContext:
    head = node.chain.head
    return BlockContext(
        head.number + 1,
        head.timestamp,
        head.beneficiary,
        *terms_after(node.ledger, head),
        parent_hash=head.hash,
        block_hash=partial(node.chain.hash_before, head.hash),
        is_ordered=True,  # all of them, also those that a proposer would leave for later blocks
    )
