"""Read-only queries of the chain: blocks, transactions, receipts, states and proofs.

Recent blocks may still be replaced, so the disk holds the state of one older block, the *base*. The state after a later
block is a *layer* of changes over its parent's. A query looks for a block in up to four places:

- `_tree`: the blocks above the base, on all branches. Each has been *checked*: validated and executed by `Chain.check`.
  A node always has its header; its `block`, `executed` (receipts and decoded transactions) and `layer` may be None.
- `_built`: blocks that this node has made. They enter the tree only once they are checked or used.
- `_archive`: the blocks on disk. The base and its ancestors are called *settled*; old ones may be pruned.
- `_deleted`: blocks that a development chain has reverted.

States below the base are rebuilt from *undo records*, the values that each block overwrote. `state` serves the chain's
own thread. Other threads read a store snapshot: `frozen` finds the state at once, and `past` leaves that work to them.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import islice

from raclette.chain import archive as records
from raclette.chain.archive import Archive, damaged, number_key
from raclette.chain.base import Base
from raclette.chain.block import Block
from raclette.chain.execution import Executor, Outcome
from raclette.chain.header import EncodedHeader, Header, bloom_in
from raclette.chain.history import OldState
from raclette.chain.ledger import Executed, StateReader
from raclette.chain.limits import ChainLimits
from raclette.chain.opening import reopen
from raclette.chain.receipt import Receipt
from raclette.chain.recent_blocks import RecentBlocks
from raclette.chain.rewards import Reward
from raclette.chain.state import StateLayer
from raclette.chain.state_snapshots import FrozenState, PastState
from raclette.chain.state_versions import BlockStates
from raclette.chain.tree import BlockTree, TreeNode
from raclette.chain.trie.state_trie import StateTrie
from raclette.chain.verify import verify_chain
from raclette.chain.verify_blocks import DEFAULT_PLAN, BlockCheck, CheckPlan, VerifyRange
from raclette.primitives.errors import Misuse, Pruned
from raclette.primitives.hashing import ZERO_HASH, keccak256
from raclette.primitives.rlp import int_to_bytes
from raclette.store.contract import Store, Table

# The most deleted blocks that are remembered. A contract test may mine and then revert a governance vote's whole
# period, typically 50,400 blocks. That many empty blocks take some 50 MB.
DELETED_BLOCKS_MAX = 65_536


class DeletedBlocks:
    """The most recently deleted blocks by hash: an empty one as its header's RLP, any other as (block, receipts).

    Only a development chain deletes blocks in this way (`Chain.remove_idle`). RPC filters and subscriptions walk the
    deleted branch to find the fork and report removed logs.
    """

    def __init__(self) -> None:
        self._records: dict[bytes, bytes | tuple[Block, tuple[Receipt, ...]]] = {}

    def add(self, blocks: Iterable[tuple[bytes, bytes | tuple[Block, tuple[Receipt, ...]]]]) -> None:
        """Add blocks and evict the oldest beyond `DELETED_BLOCKS_MAX`."""
        for block_hash, record in blocks:
            self._records.pop(block_hash, None)  # a block that is added again becomes the newest
            self._records[block_hash] = record
        for block_hash in list(islice(self._records, max(0, len(self._records) - DELETED_BLOCKS_MAX))):
            del self._records[block_hash]

    def block(self, block_hash: bytes) -> Block | None:
        """Return the block, or None if it is not kept. An empty block is rebuilt from its header."""
        record = self._records.get(block_hash)
        return Block(Header.decode(record)) if isinstance(record, bytes) else None if record is None else record[0]

    def receipts(self, block_hash: bytes) -> tuple[Receipt, ...] | None:
        """Return the block's receipts, or None if it is not kept."""
        record = self._records.get(block_hash)
        return () if isinstance(record, bytes) else None if record is None else record[1]


class ChainReads:
    """The queries and fields of its subclass `Chain`, which does the writing. *Canonical* is the head's branch."""

    def __init__(self, store: Store, executor: Executor, limits: ChainLimits) -> None:
        """Load the chain from an initialised store. Raises StoreDamaged."""
        self._executor = executor
        self._limits = limits
        self.retention = limits.retention  # the windows and step sizes of pruning
        self._deleted = DeletedBlocks()
        self._archive = Archive(store)
        self.genesis, self.head, self.finalized, base = reopen(self._archive)
        # Pruning has deleted the bodies below the number `kept.block` and the headers below `kept.header`.
        self.kept = records.read_kept(store)
        # Only for `Chain`'s writes: whether the store has left the plain `FORMAT` for the one in which receipts can
        # list *moves* (transfers inside a transaction).
        self._has_moves = store.get(Table.META, records.FORMAT_KEY) != int_to_bytes(records.FORMAT)
        self._base = Base(self._archive, base, executor, limits)
        self._tree = BlockTree()
        for header, reward in self._archive.tree():
            self._tree.add(TreeNode(header, reward))
        # The *line*: the canonical hashes above the base. `_line[0]` is the base's child, and the last is the head.
        self._line = self._read_line()
        # Finds a block's state as a layer or a trie, and rebuilds it if it is not in memory.
        self._versions = BlockStates(self._archive, self._tree, self._base, executor, limits)
        # Each built block with its execution result, by `Header.prehash`: unlike the hash, mining does not change it.
        self._built: dict[bytes, Outcome] = {}
        # Caches the receipts and decoded transactions of the latest settled blocks.
        self._recent = RecentBlocks(limits.bodies_kept)
        executor.hash_before = self.hash_before  # lets executed transactions read the hashes of earlier blocks

    def _read_line(self) -> list[bytes]:
        """Return the hashes from the base's child up to the head. Raises StoreDamaged."""
        line: list[bytes] = []
        cursor = self.head
        while cursor.number > self._base.number:
            if cursor.hash not in self._tree:
                raise damaged(Table.META, records.tree_key(cursor), "a block between base and head is not in the tree")
            line.append(cursor.hash)
            cursor = self._archive.need_header(cursor.parent_hash)
        if cursor.hash != self._base.header.hash:
            raise damaged(Table.META, records.BASE_KEY, "the base is not on the head's branch")
        return line[::-1]

    @property
    def first(self) -> int:
        """The lowest number from which no block is pruned; 0 if none is. Block 0 is always kept."""
        return self.kept.block

    def is_pruned(self, number: int) -> bool:
        """Return whether the body of the canonical block at `number` is deleted; its header may be too."""
        return 0 < number < self.kept.block

    def kept_below(self, number: int) -> Header | None:
        """Return the highest canonical header below `number` that is kept, or None."""
        rows = self._archive.store.scan(Table.CANONICAL, stop=number_key(number), reverse=True)
        return next((self._archive.need_header(block_hash) for _, block_hash in rows), None)

    def header(self, block_hash: bytes) -> Header | None:
        """Return the header of a checked, locally built or recently deleted (`remove_idle`) block, or None."""
        if (node := self._tree.get(block_hash)) is not None:
            return node.header
        header = self.held_header(block_hash)
        if header is None and (deleted := self._deleted.block(block_hash)) is not None:
            return deleted.header
        return header

    def held_header(self, block_hash: bytes) -> Header | None:
        """Return the header as `header` does, but None for a deleted block, which cannot become the head."""
        node = self._tree.get(block_hash)
        if node is not None:
            return node.header
        built = self._built_outcome(block_hash)
        return built.block.header if built is not None else self._archive.header(block_hash)

    def block(self, block_hash: bytes) -> Block | None:
        """Return the block with its body, or None if it is unknown or pruned."""
        node = self._tree.get(block_hash)
        if node is not None and node.block is not None:
            return node.block
        built = self._built_outcome(block_hash)
        if built is not None:
            return built.block
        header = self._archive.header(block_hash)
        if header is None:
            return self._deleted.block(block_hash)
        return None if self.is_pruned(header.number) else self._archive.block(header)

    def canonical(self, number: int) -> Header | None:
        """Return the canonical header at `number`, or None."""
        block_hash = self._canonical_hash(number)
        return None if block_hash is None else self.header(block_hash)

    def encoded_headers(self, number: int, count: int) -> Iterator[tuple[EncodedHeader, bytes]]:
        """Yield up to `count` canonical headers from `number` up, undecoded, each with its certificate."""
        settled = range(max(0, number), min(number + count, self._base.number + 1))
        # The settled blocks' hashes come from the store in one batch, and the others from the line.
        above_base = map(self._canonical_hash, range(max(number, self._base.number + 1), number + count))
        hashes = [*self._archive.canonical_many(settled), *(hash_ for hash_ in above_base if hash_ is not None)]
        store = self._archive.store
        headers, certificates = (store.get_many(table, hashes) for table in (Table.HEADERS, Table.CERTIFICATES))
        for block_hash, encoded, certificate in zip(hashes, headers, certificates, strict=True):
            # A header normally hashes to its key. The exception is the first block of a chain forked from another
            # network, which keeps its hash from there. `_need_header` accepts that one, and raises for a damaged one.
            hash_matches = encoded is not None and keccak256(encoded) == block_hash
            header = encoded if hash_matches and encoded else self._need_header(block_hash).encoded
            yield EncodedHeader(block_hash, header), certificate or b""

    def headers_with(self, number: int, count: int, is_wanted: Callable[[bytes], bool]) -> list[Header]:
        """Scan `count` canonical headers from `number` up. Return each one whose logs bloom satisfies `is_wanted`."""
        end = number + count
        settled = range(max(0, number), min(end, self._base.number + 1))
        store = self._archive.store
        hashes = [stored for stored in store.get_many(Table.CANONICAL, list(map(number_key, settled))) if stored]
        rows = zip(hashes, store.get_many(Table.HEADERS, hashes), strict=True)
        # Test the bloom in the encoded header first, so that only likely matches are decoded. If the bloom cannot be
        # read that way (None), the header stays a candidate.
        blooms = ((block_hash, None if row is None else bloom_in(row)) for block_hash, row in rows)
        candidates = [self.header(block_hash) for block_hash, bloom in blooms if bloom is None or is_wanted(bloom)]
        candidates += map(self.canonical, range(max(number, self._base.number + 1), end))  # the blocks above the base
        return [header for header in candidates if header is not None and is_wanted(header.logs_bloom)]

    def encoded_body(self, block_hash: bytes) -> bytes | None:
        """Return the RLP of a block's body, without decoding what the store has; None if the block is unknown."""
        node = self._tree.get(block_hash)
        if node is not None and node.block is not None:
            return node.block.encoded_body
        built = self._built_outcome(block_hash)
        return built.block.encoded_body if built is not None else self._archive.encoded_body(block_hash)

    def _canonical_hash(self, number: int) -> bytes | None:
        if number == self.head.number:
            return self.head.hash
        index = number - self._base.header.number - 1  # position in the line; negative for a settled block
        if index >= 0:
            return self._line[index] if index < len(self._line) else None
        return self._archive.canonical(number) if number >= 0 else None

    def is_canonical(self, header: Header) -> bool:
        """Return whether the block is on the head's branch."""
        return header is self.head or self._canonical_hash(header.number) == header.hash

    def is_ancestor(self, ancestor: bytes, descendant: bytes) -> bool:
        """Return whether `descendant` equals or builds on `ancestor`; False if either is unknown."""
        target, cursor = self.header(ancestor), self.header(descendant)
        if target is None or cursor is None:
            return False
        while cursor.number > target.number:
            if self.is_canonical(cursor):
                return self._canonical_hash(target.number) == target.hash
            cursor = self._need_header(cursor.parent_hash)
        return cursor.hash == target.hash

    def hash_before(self, block_hash: bytes, number: int) -> bytes:
        """Return the hash at height `number` on the branch of a known block, or zeros if there is none."""
        cursor = self._need_header(block_hash)
        while cursor.number > number >= 0:
            if self.is_canonical(cursor):
                return self._canonical_hash(number) or ZERO_HASH
            cursor = self._need_header(cursor.parent_hash)
        return cursor.hash if cursor.number == number else ZERO_HASH

    def headers_from(self, number: int, count: int) -> list[Header]:
        """Return up to `count` canonical headers from `number` up."""
        headers: list[Header] = []
        for height in range(max(0, number), min(number + count, self.head.number + 1)):
            header = self.canonical(height)
            if header is None:
                break
            headers.append(header)
        return headers

    def beside(self) -> Iterator[Block]:
        """Yield the side-branch blocks, parents first, so that consensus can rebuild its tree after a restart."""
        for header in self.headers_beside():
            node = self._tree.get(header.hash)
            yield (node and node.block) or self._archive.block(header)

    def headers_beside(self) -> list[Header]:
        """Return the side-branch headers, parents first."""
        headers = (node.header for node in self._tree if not self.is_canonical(node.header))
        return sorted(headers, key=lambda header: header.number)

    def certificate(self, block_hash: bytes) -> bytes:
        """Return the proof that the consensus protocol has stored for the block, such as votes; b"" if none."""
        return self._archive.certificate(block_hash)

    def receipts(self, block_hash: bytes) -> tuple[Receipt, ...] | None:
        """Return the block's receipts, which may take executing it again; None if it is unknown or pruned."""
        node = self._tree.get(block_hash)
        if node is not None and node.executed is not None:
            return node.executed.receipts
        stored = self._archive.receipts(block_hash)
        if stored is None and node is not None:
            return self.executed(block_hash).receipts  # executes the block again
        if stored is None and (built := self._built_outcome(block_hash)) is not None:
            return built.executed.receipts
        return self._deleted.receipts(block_hash) if stored is None else stored

    def in_memory(self, block_hash: bytes) -> Executed | None:
        """Return a recent block's receipts and decoded transactions; None if they would have to be read."""
        node = self._tree.get(block_hash)
        return self._recent.get(block_hash) if node is None else node.executed

    def executed(self, block_hash: bytes) -> Executed:
        """Return a block's header, receipts and decoded transactions. Raises Misuse (unknown), Pruned."""
        node = self._tree.get(block_hash)
        if node is not None and node.executed is not None:
            return node.executed
        header = self._need_header(block_hash)
        if self.is_pruned(header.number):
            raise Pruned(f"block {header.number}", self.first)
        receipts = self._archive.receipts(block_hash)
        if receipts is None and node is not None:
            # The block was never canonical, so its receipts are not stored, and they have left memory. Clear its layer
            # and request it again: that re-executes the block, which sets `node.executed`.
            node.layer = None
            self._versions.layer(header)
            if node.executed is not None:
                return node.executed
        if receipts is None:
            raise damaged(Table.RECEIPTS, block_hash, "missing")
        return Executed(header, receipts, tuple(self._executor.decode_all(self._archive.block(header))))

    def locate(self, transaction_hash: bytes) -> tuple[Header, int] | None:
        """Return the header and position of a canonical transaction, or None. Raises StoreDamaged."""
        location = self._archive.place(transaction_hash)
        if location is None:
            return None
        block_hash, position = location
        header = self.header(block_hash)
        if header is None:
            raise damaged(Table.INDEX, transaction_hash, f"block {block_hash.hex()} is missing")
        return header, position

    def state(self, block_hash: bytes) -> StateReader:
        """Return the state after a block, valid until the chain changes. Raises Misuse if unknown or pruned."""
        node = self._tree.get(block_hash)
        layer = (node and node.layer) or self.state_or_none(block_hash)
        if layer is None:
            raise Misuse(f"the state of block {block_hash.hex()} is not kept")
        return layer

    def state_or_none(self, block_hash: bytes) -> StateReader | None:
        """Return the state after a block, or None if it is unknown or older than `oldest_state`."""
        header = self._header_with_state(block_hash)
        return None if header is None else self._history_state(header) or self._layer(header)

    def entries(self, header: Header | None = None) -> Iterator[tuple[bytes, bytes]]:
        """Iterate over each (key, value) of the state after a recent block, by default the head. Raises Misuse."""
        layer = self._layer(header or self.head)  # its `difference` turns the base's state into this one
        if layer is None:
            raise Misuse(f"the state of block {(header or self.head).number} is not kept")
        return _with_changes(self._archive.store.snapshot().scan(Table.STATE), layer.difference())

    def prove(self, block_hash: bytes, key: bytes) -> list[bytes] | None:
        """Return the Merkle proof of `key` after a block, in eth_getProof's order; None if unavailable."""
        header = self._header_with_state(block_hash)
        trie = None if header is None else self._trie(header)
        return None if trie is None else trie.prove(keccak256(key))

    def prove_slots(self, block_hash: bytes, address: bytes, slots: Sequence[int]) -> list[list[bytes]] | None:
        """Return a proof from the account's storage root for each slot; None if the state is unavailable."""
        header = self._header_with_state(block_hash)
        trie = None if header is None else self._trie(header)
        return None if trie is None else trie.prove_slots(address, slots)

    def past(self, block_hash: bytes) -> PastState | None:
        """Return a lazy state of a block below the base, for another thread; None for any other block."""
        header = self._header_with_state(block_hash)
        if header is None or header.hash == self._base.header.hash or not self._is_settled(header):
            return None
        return PastState(self._archive.store.snapshot(), self._base.header, header, self._executor, self._limits)

    def frozen(self, block_hash: bytes) -> FrozenState | None:
        """Return a state that outlasts changes of the chain; None if unavailable. Below the base, prefer `past`."""
        header = self._header_with_state(block_hash)
        layer = None if header is None else self._history_state(header) or self._layer(header)
        if header is None or layer is None:
            return None
        # Contracts ask for ancestors' hashes by number, which the store can answer only for canonical blocks.
        ancestor_hashes: dict[int, bytes] = {}
        while not self.is_canonical(header):
            header = self._need_header(header.parent_hash)
            ancestor_hashes[header.number] = header.hash
        return FrozenState(self._archive.store.snapshot(), layer, ancestor_hashes)

    def _header_with_state(self, block_hash: bytes) -> Header | None:
        """Return the header; None if the block is unknown, or is settled and older than `oldest_state`."""
        header = self.header(block_hash)
        if header is None:
            return None
        if self._is_settled(header) and header.number < self.oldest_state:
            return None
        return header

    @property
    def oldest_state(self) -> int:
        """The number of the lowest block whose state is available."""
        return max(self._base.oldest_state, self.first)

    def _history_state(self, header: Header) -> OldState | None:
        """Return an old settled block's state from the stored history of each key; None for any other block.

        Up to `ChainLimits.undo_depth` blocks below the base, `_layer` rebuilds the state from undo records instead.
        """
        return self._base.state_from_history(header) if self._is_settled(header) else None

    def _layer(self, header: Header) -> StateLayer | None:
        """Return the state after a known block, including one built locally and not checked yet."""
        if (node := self._tree.get(header.hash)) is not None and node.layer is not None:
            return node.layer
        if (built := self._built_outside_tree(header)) is not None:
            parent = self._layer(self._need_header(header.parent_hash))
            return None if parent is None else parent.child(header.number, built.changes)
        return self._versions.layer(header)

    def _trie(self, header: Header) -> StateTrie | None:
        """Return the state trie after a known block, for Merkle proofs; None if it is unavailable."""
        if (built := self._built_outside_tree(header)) is not None:
            layer = self._layer(header)
            # If building the block has left no trie, derive one from its layer.
            return built.trie or (None if layer is None else self._versions.trie_from_layer(header, layer))
        return self._versions.proof_trie(header)

    def _need_header(self, block_hash: bytes) -> Header:
        header = self.header(block_hash)
        if header is None:
            raise Misuse(f"block {block_hash.hex()} is not in the tree of known blocks; import it first")
        return header

    def _built_outside_tree(self, header: Header) -> Outcome | None:
        """Return the outcome of a locally built block that has not entered the tree yet."""
        return None if header.hash in self._tree or self._is_settled(header) else self._built_outcome(header.hash)

    def _built_outcome(self, block_hash: bytes) -> Outcome | None:
        """Return the execution result of the locally built block with this hash, or None."""
        for outcome in self._built.values():
            if outcome.block.header.hash == block_hash:
                return outcome
        return None

    def _is_settled(self, header: Header) -> bool:
        """Return whether the block is the base or one of its ancestors."""
        return header.number <= self._base.header.number and self.is_canonical(header)

    def verify(
        self, reward_of: Callable[[Header], Reward] | None = None, *, sides: bool = True, plan: CheckPlan = DEFAULT_PLAN
    ) -> Iterator[str]:
        """Check the whole database and yield one line per problem, with table and key.

        Recomputes the base's trie, compares older states with their roots and re-executes the blocks above the base
        (side branches only if `sides`). `reward_of` returns the reward that the consensus protocol prescribes for a
        block; it is None if that protocol is not available.
        """
        yield from verify_chain(self._archive, self.genesis, self.head, self._base, reward_of, self.retention, plan)
        plan.progress("the latest blocks", 0, None)  # stage, blocks done, total (unknown)
        yield from self._versions.verify(lambda header: sides or self.is_canonical(header))

    def range_verifier(self, plan: CheckPlan) -> VerifyRange:
        """Return the function with which `verify` checks a range of blocks."""
        return BlockCheck(self._archive, self.genesis, self.head, self._base, plan).verify_range


def _with_changes(
    flat: Iterator[tuple[bytes, bytes]], changes: Mapping[bytes, bytes | None]
) -> Iterator[tuple[bytes, bytes]]:
    """Yield the entries of the base state `flat` with `changes` applied; None deletes a key."""
    for key, value in flat:
        if key not in changes:
            yield key, value
    for key, changed in changes.items():
        if changed is not None:
            yield key, changed
