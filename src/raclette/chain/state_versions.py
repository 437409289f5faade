"""Lookup of a block's state: from memory, else by re-execution or from undo records.

The disk holds the full state of only one block, the *base*. Every other state is derived from it on demand:

    genesis ... A -- B -- base -- C -- head      A, B and the base are *settled*.
                      `-- S                      All others are in the *tree*: the *line* (C, head) and side blocks (S).

- A block of the tree has a `TreeNode`, which caches its state and its `changes`, the values that it wrote. A cached
  field is None if it was dropped or never computed; executing the block again restores it.
- A settled block's state comes from *undo records*, the values that each settled block overwrote. For blocks too old
  for those, `proof_trie` uses the *per-key history*, a table of each key's former values.

A state has two forms. A *layer* is an overlay on the base's state, for reading values. A *trie* is its Merkle trie, for
roots and proofs, and loads unchanged parts from disk. Both read the disk, so `on_base_moved` must repair them.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterator, Set

from raclette.chain.archive import Archive, damaged
from raclette.chain.base import Base
from raclette.chain.block import Block
from raclette.chain.execution import Executor, Outcome
from raclette.chain.header import Header
from raclette.chain.limits import ChainLimits
from raclette.chain.results import stored_results
from raclette.chain.roots import ordered_root
from raclette.chain.state import Changes, MergeMemo, StateLayer
from raclette.chain.tree import BlockTree, TreeNode
from raclette.chain.trie.state_trie import StateTrie
from raclette.primitives.errors import InvalidBlock, StoreDamaged, StoreRefused
from raclette.store.contract import Table

# How many states below the base are cached, for side branches and queries.
PAST_KEPT_MAX = 4


class BlockStates:
    """Gives `Chain` the layer or trie of any known block, and keeps them valid when the base moves."""

    def __init__(self, archive: Archive, tree: BlockTree, base: Base, executor: Executor, limits: ChainLimits) -> None:
        self._archive = archive  # the stored blocks; its `need_header` raises StoreDamaged for a missing one
        self._tree = tree
        self._base = base
        self._executor = executor  # `execute` runs a block; `update` returns a new trie with changes applied
        self._limits = limits
        # Whether blocks are restored from their stored results, since the ledger runs users' code. `Chain` sets it.
        self.uses_results = False
        # Hash of an ancestor of the base -> (layer, trie or None until needed), in the order of insertion.
        self._past: OrderedDict[bytes, tuple[StateLayer, StateTrie | None]] = OrderedDict()

    def layer(self, header: Header) -> StateLayer | None:
        """Return the state after a known block, or None if it is pruned. Raises StoreDamaged."""
        node = self._tree.get(header.hash)
        if node is None:
            return self._settled_layer(header)
        if node.layer is None:
            self._replay(node)
        return node.layer

    def trie(self, header: Header) -> StateTrie | None:
        """Return the state trie after a known block, or None if it is pruned. Raises StoreDamaged."""
        node = self._tree.get(header.hash)
        if node is None:
            return self._settled_trie(header)
        if node.trie is None:
            # Getting the layer may re-execute the block, which also sets its trie.
            layer = self.layer(header)
            if node.trie is None and layer is not None and not self._build_trie_stepwise(node):
                node.trie = self.trie_from_layer(header, layer)
        return node.trie

    def _build_trie_stepwise(self, node: TreeNode) -> bool:
        """Set the tries up to `node` block by block; return False if its changes or the trie to start from are gone.

        This is safer than applying all changes to the base's trie at once. Suppose that one block changes a trie node
        and a later block restores it. A trie built in one step sees no change, and relies on the copy on disk. But that
        copy is overwritten when the base advances to the first of the two blocks.
        """
        path: list[TreeNode] = []
        cursor: TreeNode | None = node
        while cursor is not None and cursor.trie is None and cursor.changes is not None:
            path.append(cursor)
            cursor = self._tree.get(cursor.header.parent_hash)
        # `path` runs from `node` backwards, so start with the trie of its last entry's parent.
        trie = self.trie(self._archive.need_header(path[-1].header.parent_hash)) if path else None
        if trie is None:
            return False
        for step in reversed(path):
            trie = step.trie = self._with_verified_root(step.header, self._executor.update(trie, step.changes or {}))
        return True

    def proof_trie(self, header: Header) -> StateTrie | None:
        """Return the trie like `trie`, or None if that would read too much history."""
        # `state_from_history` serves as a test of age: it returns None for a block within reach of undo records.
        if header.hash in self._tree or self._base.state_from_history(header) is None:
            return self.trie(header)
        cached = self._past.get(header.hash)
        if cached is None:
            # This scans the whole per-key history, and returns None if that has too many rows.
            layer = self._base.layer_from_history(header)
            if layer is None:
                return None
            cached = layer, self.trie_from_layer(header, layer)
            self._cache_past(header, cached)
        return cached[1] or self.trie(header)  # the cached trie, if it has been built

    def ensure_changes(self, node: TreeNode) -> None:
        """Make sure that `node.changes` is set, by executing the block again if necessary."""
        if node.changes is None:
            node.layer = None  # `_replay` executes only blocks without a layer
            self._replay(node)

    def verify(self, is_chosen: Callable[[Header], bool]) -> Iterator[str]:
        """Re-execute the chosen blocks of the tree and yield one line per problem."""
        for node in sorted(
            filter(lambda node: is_chosen(node.header), self._tree), key=lambda node: node.header.number
        ):
            try:
                parent = self._archive.need_header(node.header.parent_hash)
                layer, trie = self.layer(parent), self.trie(parent)
                if layer is None or trie is None:
                    yield f"table undo, key {parent.hash.hex()}: the state that a block of the tree builds on is gone"
                else:
                    # Run only for its checks: it raises InvalidBlock if the result differs from the header.
                    self._execute_again(node, self._archive.block(node.header), layer, trie)
                receipts = self._archive.receipts(node.header.hash)  # None if the block was never canonical
                encoded = [receipt.encode() for receipt in receipts or ()]
                # `repeat` only speeds up the root: it caches the leaves of receipts that recur.
                if receipts is not None and ordered_root(encoded, repeat=True) != node.header.receipts_root:
                    key = node.header.hash.hex()
                    yield f"table receipts, key {key}: the receipts do not match the block's header"
            except StoreDamaged as damage:
                yield damage.what
            except (InvalidBlock, StoreRefused) as problem:
                yield str(problem)

    def attach_outcome(self, node: TreeNode, outcome: Outcome, parent: StateLayer) -> None:
        """Store the `outcome` of a block's execution in its `node`; `parent` is the state before the block."""
        node.executed = outcome.executed  # the receipts and decoded transactions
        node.changes = outcome.changes
        node.trie = outcome.trie
        node.layer = parent.child(node.header.number, outcome.changes)

    def on_base_moved(self, overwritten: Changes, descendants: Set[bytes]) -> None:
        """Update all states after a move of the base, which overwrote the values `overwritten`.

        `descendants` holds the hashes of the new base's descendants if it advanced along the tree, and is otherwise
        empty.
        """
        self._past.clear()
        memo: MergeMemo = {}  # lets the layers share their copies of the overwritten values
        for node in self._tree:
            if node.layer is None:
                continue
            if node.header.hash in descendants:
                node.layer = self._descendant_layer(node, node.layer, overwritten, memo)
                if node.trie is not None:
                    # Free the storage tries (one per contract) that it shares with the base: they are on disk now.
                    node.trie.drop_shared_storages(self._base.trie)
            else:
                # The layer *preserves* the overwritten values beneath its own, so its reads give the same results.
                node.layer.preserve_base_values(overwritten, memo)
                # The trie's unloaded nodes were those of the old base. It is rebuilt from the new base on demand.
                node.trie = None
        self._base.trie.drop_storages()  # last, since the loop compares the other tries with these

    def _descendant_layer(self, node: TreeNode, layer: StateLayer, overwritten: Changes, memo: MergeMemo) -> StateLayer:
        """Return the layer of a block whose ancestor is the new base."""
        # A parent outside the tree is the base itself.
        parent_node = self._tree.get(node.header.parent_hash)
        parent = self._base.layer() if parent_node is None else parent_node.layer
        if layer.preserved_count and parent is not None and node.changes is not None:
            # The layer holds values of former bases, from when the base was on another
            # branch. Rebuild it without them, or all its descendants would inherit them.
            return parent.child(node.header.number, node.changes)
        layer.drop_persisted_segments(self._base.number, overwritten, memo)  # frees the changes that are now on disk
        return layer

    def drop_side_layers(self, line: set[bytes]) -> None:
        """Bound the memory of side blocks: keep the cached states of those added last, and drop the others.

        `line` holds the hashes of the line's blocks. `side_layers_max` limits the number of states kept, and
        `side_keys_max` the total of the values that their layers preserve from former bases (`preserved_count`).
        """
        side_nodes = [node for node in self._tree if node.layer is not None and node.header.hash not in line]
        spare_keys = self._limits.side_keys_max
        for newer_count, node in enumerate(reversed(side_nodes)):
            spare_keys -= 0 if node.layer is None else node.layer.preserved_count
            # The newest side block is exempt from the limit on keys.
            if newer_count >= self._limits.side_layers_max or (newer_count and spare_keys < 0):
                node.layer = node.trie = node.changes = node.executed = node.block = None

    def _settled_layer(self, header: Header) -> StateLayer | None:
        """Return a settled block's layer, or None without undo records. One below the base is then in `_past`."""
        if header.hash == self._base.header.hash:
            return self._base.layer()
        cached = self._past.get(header.hash)
        if cached is None:
            past = self._base.state_from_undo(header)
            if past is None:
                return None
            cached = past.layer, None
            self._cache_past(header, cached)
        return cached[0]

    def _cache_past(self, header: Header, state: tuple[StateLayer, StateTrie | None]) -> None:
        self._past[header.hash] = state
        if len(self._past) > PAST_KEPT_MAX:
            self._past.popitem(last=False)

    def _settled_trie(self, header: Header) -> StateTrie | None:
        if header.hash == self._base.header.hash:
            return self._base.trie
        layer = self._settled_layer(header)
        if layer is None:
            return None
        trie = self._past[header.hash][1]  # `_settled_layer` has ensured this entry
        if trie is None:
            trie = self.trie_from_layer(header, layer)
            self._past[header.hash] = (layer, trie)
        return trie

    def trie_from_layer(self, header: Header, layer: StateLayer) -> StateTrie:
        """Build the trie of `layer` from the base's. Raises StoreDamaged if it does not match the header."""
        return self._with_verified_root(header, self._executor.update(self._base.trie, layer.difference()))

    def _with_verified_root(self, header: Header, trie: StateTrie) -> StateTrie:
        if trie.root_hash != header.state_root:
            raise damaged(Table.UNDO, header.hash, "the state rebuilt for this block does not match its state root")
        return trie

    def _execute_again(self, node: TreeNode, block: Block, layer: StateLayer, trie: StateTrie) -> Outcome:
        """Return a stored block's outcome. Raises InvalidBlock, and StoreRefused if users' code may be the cause."""
        if not self.uses_results:
            return self._executor.execute(block, node.reward, layer, trie)
        results = stored_results(self._archive, block.hash)
        try:
            return self._executor.restore(block, node.reward, layer, trie, results)
        except InvalidBlock as error:
            # Even with stored results, the ledger decodes the transactions, and an edited one may refuse them.
            has_run_code = results is None or results.changes is None or error.reason.startswith("transaction-")
            if not has_run_code or ordered_root(block.transactions) != block.header.transactions_root:
                raise
            raise StoreRefused(
                f"the ledger's code no longer reproduces block {block.number:,} ({error}). If it was edited, restore "
                "the former code; otherwise see `raclette docs upgrade#change-the-version-of-python`"
            ) from error

    def _replay(self, node: TreeNode) -> None:
        """Execute `node` again, after its ancestors back to the nearest that has a layer or is settled."""
        path: list[TreeNode] = []
        cursor: TreeNode | None = node
        while cursor is not None and cursor.layer is None:
            path.append(cursor)
            parent = self._archive.need_header(cursor.header.parent_hash)
            cursor = self._tree.get(parent.hash)
        while path:
            step = path.pop()
            parent = self._archive.need_header(step.header.parent_hash)
            layer, trie = self.layer(parent), self.trie(parent)
            if layer is None or trie is None:
                raise damaged(Table.UNDO, parent.hash, "the state that a block of the tree builds on is gone")
            block = step.block or self._archive.block(step.header)
            try:
                outcome = self._execute_again(step, block, layer, trie)
            except InvalidBlock as error:
                raise damaged(Table.BODIES, block.hash, f"no longer executes: {error}") from error
            self.attach_outcome(step, outcome, layer)
