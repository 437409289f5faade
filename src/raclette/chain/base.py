"""The base: the block whose state and trie are persisted, and the operations that move it forward or back.

The store holds the full state of just one block, the *base*, in two forms: a *flat* key-value table for reads, and a
Merkle trie for the state root. The states of other blocks are derived from it:

- Newer blocks are in the chain's block *tree*. Their states are in-memory *layers* of changes over the base.
- Up to `limits.undo_depth` blocks below the base, a state is rebuilt from *undo records*. If block 8 changes a key
  from A to B, its undo record holds A, and so leads back to the state after block 7.
- Deeper states are read from the *history*, which holds the same old values by key instead of by block.
  `limits.history_depth` bounds how far back any state is served.

The chain decides when the base moves: up as blocks accumulate, and down for a reorganisation. Each move is one atomic
write. It returns the *overwritten* values, which the changed keys had before the move, since layers that were built on
the old base still need them. `Changes` maps state keys to values; None means that the key is absent.

*Idle* blocks are empty blocks without reward that a development chain appends in bulk, bypassing the tree.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import repeat

from raclette.chain.archive import BASE_KEY, UNDO_FROM_KEY, Archive, damaged, number_key, put_tree, tree_key
from raclette.chain.execution import Executor
from raclette.chain.header import EMPTY_ROOT, Header
from raclette.chain.history import History, OldState, changed_since
from raclette.chain.limits import ChainLimits
from raclette.chain.rewards import Reward
from raclette.chain.state import Changes, FlatState, StateLayer
from raclette.chain.tree import TreeNode
from raclette.chain.trie.state_trie import StateTrie
from raclette.chain.trie.table import TrieTable
from raclette.chain.undo import encode_undo
from raclette.primitives.errors import InvariantBroken
from raclette.store.contract import Batch, Table

# The most blocks that the chain passes to one `retreat`, so that a deep reorganisation is written in bounded pieces.
RETREAT_BLOCKS_MAX = 256


@dataclass(frozen=True, slots=True)
class HistoricalState:
    """The state of a block below the base; `before` holds the values that have been overwritten since."""

    layer: StateLayer
    before: Changes


class Base:
    """The base block's `header` and its state as `flat` and `trie`. `_write_move` changes the three together."""

    def __init__(self, archive: Archive, header: Header, executor: Executor, limits: ChainLimits) -> None:
        """Open the stored state. Raises StoreDamaged if the trie does not match the header."""
        self._archive = archive  # the stored headers and undo records
        self._executor = executor  # used only for `update(trie, changes)`, which returns a new trie
        self._limits = limits
        self._trie_table = TrieTable(archive.store)
        self.flat = FlatState(archive.store)
        self.header = header
        self.trie = self._trie_table.open(header.state_root, EMPTY_ROOT)
        # Number of the lowest block whose undo record is kept. It starts at 1, since genesis cannot be undone.
        self.undo_from = int.from_bytes(archive.store.get(Table.META, UNDO_FROM_KEY) or b"\x01", "big")
        self.history = History(archive, header, limits)

    @property
    def number(self) -> int:
        """The base block's number."""
        return self.header.number

    def layer(self) -> StateLayer:
        """Return the base's state as a layer."""
        return StateLayer(self.flat)

    @property
    def oldest_state(self) -> int:
        """The number of the lowest block whose state is available."""
        limits, first_row = self._limits, self.history.first  # the history's lowest block; None without a history
        # The undo record or history rows of block N give the state after block N - 1.
        by_undo = max(self.undo_from - 1, self.number - min(limits.undo_depth, limits.history_depth), 0)
        return by_undo if first_row is None else min(by_undo, max(first_row - 1, self.number - limits.history_depth))

    def state_from_history(self, header: Header) -> OldState | None:
        """Return an ancestor's state from the per-key history, or None if it is recent enough for undo records."""
        if self.number - header.number <= self._limits.undo_depth:
            return None
        return OldState(self._archive.store, self.flat, header.number)

    def layer_from_history(self, header: Header) -> StateLayer | None:
        """Return an old state as a layer over the base, or None if the history exceeds `proof_rows_max`.

        Merkle proofs need this form. Building it scans every row of the per-key history, hence the limit.
        """
        if not self.history.has_fewer_rows(self._limits.proof_rows_max):
            return None
        return StateLayer(self.flat, (), preserved=changed_since(self._archive.store, header.number))

    def begin_history(self) -> None:
        """Initialise the history, giving it the undo records' old values. Call once, before the base moves."""
        self.history.begin(self.header, self.undo_from, lambda header: self.need_undo(header)[1])

    def advance(self, path: Sequence[TreeNode], trie: StateTrie, expired: Sequence[bytes], undo_from: int) -> Changes:
        """Move the base up along the executed blocks `path`, oldest first. Return the overwritten values.

        `trie` is the state trie after the last block. `expired` holds the hashes of the blocks whose undo records are
        deleted, which leaves the records from block `undo_from` on.
        """
        batch, merged = Batch(), Changes()
        overwritten = self.flat.get_many(dict.fromkeys(key for node in path for key in node.changes or {}))
        # `latest` follows the values from block to block, so that each block gets its own undo record.
        latest = overwritten.copy()
        for node in path:
            changes = node.changes or {}
            undo = {key: latest[key] for key in changes}
            batch.put(Table.UNDO, node.header.hash, encode_undo(node.reward, undo))
            self.history.add(batch, node.header.number, undo)
            batch.delete(Table.META, tree_key(node.header))  # the block leaves the stored list of the tree's blocks
            latest.update(changes)
            merged.update(changes)
        for block_hash in expired:
            batch.delete(Table.UNDO, block_hash)
        if expired:
            batch.put(Table.META, UNDO_FROM_KEY, number_key(undo_from))
        self._write_move(batch, path[-1].header, merged, trie)
        self.undo_from = undo_from
        return overwritten

    def retreat(self, blocks: Sequence[Header]) -> tuple[Changes, list[TreeNode]]:
        """Revert `blocks`, given from the base downwards. Return the overwritten values and the blocks' tree nodes."""
        batch, merged, nodes = Batch(), Changes(), list[TreeNode]()
        for header in blocks:
            reward, undo = self.need_undo(header)
            merged.update(undo)  # older blocks come later, so the oldest value of each key remains
            nodes.append(TreeNode(header, reward))
            batch.delete(Table.UNDO, header.hash)
            self.history.revert_block(batch, header.number, undo)
            put_tree(batch, header, reward)  # lists the block in the stored tree again
        oldest = blocks[-1]
        parent = self._archive.need_header(oldest.parent_hash)
        overwritten = self.flat.get_many(merged)
        trie = self._executor.update(self.trie, merged)
        if trie.root_hash != parent.state_root:
            raise damaged(Table.UNDO, oldest.hash, "does not lead back to the parent's state root")
        self._write_move(batch, parent, merged, trie)
        return overwritten, nodes

    def advance_idle(self, batch: Batch, hashes: Sequence[bytes], changes: Sequence[Changes], last: Header) -> Changes:
        """Move the base up to `last` along the idle blocks `hashes`, oldest first. Return the overwritten values.

        `batch` has the blocks' own records, and is written atomically with the move. `changes[i]` is what block
        `hashes[i]` writes to the state; `changes` may be empty if no block writes anything.
        """
        overwritten = self.flat.get_many(dict.fromkeys(key for written in changes for key in written))
        latest = overwritten.copy()
        if not changes:  # every block needs an undo record, even an empty one
            batch.put_all(Table.UNDO, zip(hashes, repeat(encode_undo(reward=0, before={}))))
        for index, written in enumerate(changes):
            undo = {key: latest[key] for key in written}
            batch.put(Table.UNDO, hashes[index], encode_undo(reward=0, before=undo))
            self.history.add(batch, self.number + 1 + index, undo)
            latest.update(written)
        self._write_move(batch, last, latest, self._executor.update(self.trie, latest))
        return overwritten

    def retreat_idle(self, batch: Batch, hashes: Sequence[bytes], parent: Header) -> Changes:
        """Revert the idle blocks `hashes`, oldest first, so that `parent` is the base. Return the overwritten values.

        `batch` must already delete the blocks and their undo records; it is written atomically with the move.
        """
        merged = Changes()
        # Lower the start of the history even if the blocks have no rows in it.
        self.history.revert_block(batch, parent.number + 1, {})
        if parent.state_root != self.header.state_root:  # with equal roots there is nothing to restore
            for number, block_hash in enumerate(hashes, parent.number + 1):
                _, undo = self._need_undo(block_hash)
                self.history.revert_block(batch, number, undo)
                for key, value in undo.items():
                    merged.setdefault(key, value)  # the oldest block overwrote the value that `parent` had
        overwritten = self.flat.get_many(merged)
        self._write_move(batch, parent, merged, self._executor.update(self.trie, merged))
        return overwritten

    def _write_move(self, batch: Batch, header: Header, changes: Changes, trie: StateTrie) -> None:
        """Add the new state to `batch`, write it, and make `header` the base."""
        if trie.root_hash != header.state_root:
            raise InvariantBroken(f"the base would move to block {header.number} with another state root")
        for key, value in changes.items():
            if value is None:
                batch.delete(Table.STATE, key)
            else:
                batch.put(Table.STATE, key, value)
        self._trie_table.write(batch, self.trie, trie)
        batch.put(Table.META, BASE_KEY, header.hash)
        self.history.on_base_moved(batch, header)  # records the history's new end and deletes some expired rows
        self._archive.store.write(batch)
        self.flat.update_caches(changes)
        self.header = header
        self.trie = trie
        self._trie_table.trim(trie, self._limits.trie_nodes_max)  # unloads trie nodes if too many are in memory

    def parent_trie(self, trie: StateTrie, overwritten: Changes) -> StateTrie:
        """Return the parent's trie from a block's `trie` and its undo values. Raises StoreDamaged."""
        return self._executor.update(trie, overwritten)

    def need_undo(self, header: Header) -> tuple[Reward, Changes]:
        """Return the reward and the overwritten values of a block at or below the base.

        The record includes the reward so that a reverted block can be executed again. Raises StoreDamaged if missing.
        """
        return self._need_undo(header.hash)

    def _need_undo(self, block_hash: bytes) -> tuple[Reward, Changes]:
        record = self._archive.undo(block_hash)
        if record is None:
            raise damaged(Table.UNDO, block_hash, "missing")
        return record

    def state_from_undo(self, header: Header) -> HistoricalState | None:
        """Return the state after `header`; None if it is not on the base's branch, or an undo record is pruned."""
        merged: Changes = {}
        cursor = self.header
        while cursor.number > header.number:
            record = self._archive.undo(cursor.hash)
            if record is None:
                return None
            _, undo = record
            merged.update(undo)
            cursor = self._archive.need_header(cursor.parent_hash)
        # The layer has no changes of newer blocks, only the old values that hide those of the base.
        return HistoricalState(StateLayer(self.flat, (), merged), merged) if cursor.hash == header.hash else None
