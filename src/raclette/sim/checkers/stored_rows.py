"""Comparison of a node's database and answers with what pruning keeps (docs/reference/database.md).

A node that prunes old blocks must delete neither too much nor too little. Its database names the heights from which it
keeps each sort of data (`Marks`). For the simulation's checkers `storage` and `snapshots`, `StoredRows` checks those
heights against the node's settings, and then the tables and the node's answers against the heights:

- From `marks.first` to the head, and for genesis, whole blocks are kept.
- From `marks.header` to below `marks.first`, headers are kept without bodies.
- Below that, only the headers of *anchors* are kept. These are the blocks after which the validators changed: by a vote
  (a *border*) or by the operators' order (a *reset*).

Expected values come from the *archive*, the checkers' own copy of all blocks. It is unrelated to `chain.archive`
(imported as `records`), which defines the database's keys.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple, cast

from raclette.chain import archive as records
from raclette.chain.address_index import HAS_HAD, MARK, NUMBER_BYTES, PLACE_BYTES, ROW, SENT, Place
from raclette.chain.block import Block
from raclette.node import wire
from raclette.node.database_check import CheckedChain, examine
from raclette.node.host import Transmit
from raclette.node.node import Node
from raclette.node.sync import GetBodies, GetHeaders
from raclette.primitives.errors import Pruned
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.signing import Verifier
from raclette.protocols.terms.record import BORDER
from raclette.sim.block_archive import BlockArchive
from raclette.sim.checkers.contract import Subject
from raclette.sim.replay import ReplayFailed
from raclette.sim.upkeep import Installed, stored_resets
from raclette.store.contract import Batch, Reader, Table
from raclette.store.memory import MemoryStore


class Marks(NamedTuple):
    """The block numbers that table `meta` names. `first` and `header` are at least 1."""

    head: int
    final: int
    base: int  # the block whose state is on disk
    first: int  # the lowest block after genesis whose body is kept
    header: int  # the block from which all headers are kept
    undo_from: int  # the lowest block with an undo record, which restores its parent's state
    history_from: int  # the lowest block in the per-key history of the state

    def target(self, keep: int) -> int:
        """Return the lowest block that pruning must keep.

        The last `keep` final blocks stay, and so does every block whose state can still be restored. Undo records and
        history restore the state before their lowest block, hence the `- 1`.
        """
        return max(1, min(self.final + 1 - keep, self.undo_from - 1, self.history_from - 1))


def read_marks(store: Reader, archive: BlockArchive) -> Marks:
    """Return the marks of a store whose head is in the archive."""
    meta = dict(store.scan(Table.META))
    keys = (records.HEAD_KEY, records.FINALIZED_KEY, records.BASE_KEY)
    head, final, base = (archive.blocks[meta[key]].number for key in keys)
    # This row has two heights of 8 bytes. If it is absent, both read as 0 and so become 1: nothing is pruned.
    first_row = meta.get(records.FIRST_BLOCK_KEY, b"")
    first = max(1, int.from_bytes(first_row[:8]))
    header = max(1, int.from_bytes(first_row[8:]))
    undo_from = int.from_bytes(meta.get(records.UNDO_FROM_KEY, b"\x01"))
    history_from = int.from_bytes(meta.get(records.HISTORY_KEY, b"")[:8]) or undo_from  # the row may be absent
    return Marks(head, final, base, first, header, undo_from, history_from)


def copy_of(store: Reader, without: Collection[Table] = ()) -> MemoryStore:
    """Return a synced copy of a store, `without` some tables."""
    copy, batch = MemoryStore(crash_model=True), Batch()
    for table in Table:
        batch.put_all(table, () if table in without else store.scan(table))
    copy.write(batch)
    copy.sync()
    return copy


def indexed_heights(store: Reader) -> set[int]:
    """Return the numbers of the blocks that have rows in the address index."""
    # The index maps addresses to their transactions. The key range from its prefix MARK (unrelated to `Marks`) up to
    # ROW[HAS_HAD] has the rows that end with a `Place`: a block's number, then a position in that block.
    rows = store.scan(Table.INDEX, MARK, ROW[HAS_HAD])
    return {int.from_bytes(row[-PLACE_BYTES:][:NUMBER_BYTES]) for row, _ in rows}


class StoredRows:
    """Audit of one node, which has begun at genesis or at a snapshot.

    `installed` has the heights of that snapshot's last block (`top`), first whole block (`first`) and first header
    (`header`); all are 0 without a snapshot. `subject` is the run under test. The node is read at three levels:
    `node.store` is the raw database, `node.chain` the block tree on top of it, and `node.view` what clients see.
    """

    def __init__(self, node: Node, subject: Subject, installed: Installed) -> None:
        archive, self._replayer = subject.archive, subject.replayer  # the replayer computes states from the archive
        self._node, self._archive, self._installed = node, archive, installed
        self.marks = read_marks(node.store, archive)
        # The node's blocks from genesis to its head, indexed by height.
        self._branch = list(archive.branch(node.chain.head))[::-1]

    def problems(self) -> Iterator[str]:
        """Yield each difference. Later ones may follow from the first."""
        yield from self._check_retention()
        yield from self._check_tables()
        yield from self._check_reads()
        with suppress(ReplayFailed):  # a block that cannot be executed is a matter for the checker `validity`
            yield from self._check_states()

    def problems_of_copy(self, verifier: Verifier) -> Iterator[str]:
        """Yield `problems`, and those that peers' requests and `raclette db check` reveal.

        This consumes the node's effects, so use it only on a copy that takes no part in the run.
        """
        yield from self.problems()
        yield from self._check_answers(verifier)
        # `sides=False` skips the re-execution of side branches.
        checked = CheckedChain(self._node.chain, self._node.store, self._node.engine, sides=False)
        yield from (f"`db check` reports: {problem}" for problem in examine(checked, verifier))

    def _check_answers(self, verifier: Verifier) -> Iterator[str]:
        """Check that the node's status names its first block, and that it serves that block but not the one before."""
        node, first = self._node, self.marks.first
        # The node's `gate` decodes and verifies a frame, as a peer would.
        status = node.gate.open(wire.encode_status(node.sync.own_status()), verifier).content
        if max(1, status.first) != first:
            yield f"its status does not name the first block, {first}"
        for block in self._branch[max(1, first - 1) : first + 1]:
            is_kept = block.number >= first
            for request in (
                GetHeaders(request=1, locator=(block.parent_hash,), count=1),
                GetBodies(request=1, hashes=(block.hash,)),
            ):
                if len(self._answer(request, verifier).items) != (1 if is_kept else 0):
                    verb = "does not serve" if is_kept else "serves"
                    yield f"it {verb} block {block.number} ({type(request).__name__}); the first block is {first}"

    def _answer(self, request: GetHeaders | GetBodies, verifier: Verifier) -> Any:
        """Pass a sync request to the node, and return its decoded answer, whose `items` are headers or bodies."""
        node = self._node
        # `out` collects the node's effects. The last one transmits the answer.
        node.out.begin(node.out.now)
        node.sync.asked(node.node_id, request)  # its own id stands in for the asking peer
        return node.gate.open(cast(Transmit, node.out.take()[-1]).frame, verifier).content

    def _check_retention(self) -> Iterator[str]:
        """Check the heights of the first block and the first header against the retention settings."""
        marks, config, installed = self.marks, self._node.config, self._installed
        extra_headers = config.limits.retention.headers_below  # how many headers stay below the first body
        lowest_required = marks.final + 1 - config.keep_blocks if config.keep_blocks else 1  # 0 keeps all blocks
        # Pruning may lag, so there is only an upper limit. A node never had the blocks below its snapshot.
        first_limit = max(installed.first, lowest_required, 1)
        if marks.first > first_limit:
            yield f"the first block is {marks.first} with {marks.final} final; expected at most {first_limit}"
        usual_header = marks.first - extra_headers
        pruned_blocks = marks.first - installed.first
        # A snapshot may bring more headers than usual; two of them are deleted for each pruned block.
        lowest = min(usual_header, installed.header + 2 * pruned_blocks)
        # If it has brought fewer, the node cannot have the missing ones.
        highest = max(usual_header, installed.header, 1)
        if not lowest <= marks.header <= highest:
            yield f"the first header is {marks.header} below block {marks.first}; expected {lowest} to {highest}"

    def _check_tables(self) -> Iterator[str]:
        """Check that each table of blocks has exactly the rows that the marks imply."""
        marks, branch, store = self.marks, self._branch, self._node.store
        resets = {reset.header.hash for reset in stored_resets(store)}
        # A border is marked in its header's nonce.
        borders = [block for block in branch[: marks.final + 1] if block.header.nonce == BORDER]
        anchors = [*borders, *(block for block in branch if block.hash in resets)]
        with_body = [branch[0], *branch[marks.first :]]
        with_header = [branch[0], *anchors, *branch[marks.header :]]
        # Table `meta` lists the blocks above `marks.base` and on side branches. Their rows may exist too.
        tree_hashes = {key[-HASH_BYTES:] for key, _ in store.scan(Table.META) if key.startswith(records.TREE_PREFIX)}
        # Transaction hash -> its block's hash and its index in that block.
        locations = {
            key: block.hash + index.to_bytes(4)
            for block in with_body
            for index, key in enumerate(block.transaction_hashes)
        }
        undoable = branch[marks.undo_from : marks.base + 1]
        compare = partial(self._compare_table, optional_keys=tree_hashes)
        yield from compare(Table.CANONICAL, {block.number.to_bytes(8): block.hash for block in with_header})
        yield from compare(Table.HEADERS, {block.hash: block.header.encoded for block in with_header})
        yield from compare(Table.BODIES, {block.hash: block.encoded_body for block in with_body})
        yield from compare(Table.RECEIPTS, dict.fromkeys(block.hash for block in with_body))
        yield from self._compare_table(Table.INDEX, locations, optional_keys=set())
        yield from self._compare_table(Table.UNDO, dict.fromkeys(block.hash for block in undoable), optional_keys=set())
        # A border must keep its certificate; any other stored block may have one.
        optional = tree_hashes | {block.hash for block in with_header}
        yield from self._compare_table(Table.CERTIFICATES, dict.fromkeys(block.hash for block in borders), optional)

    def _compare_table(
        self, table: Table, expected_rows: Mapping[bytes, bytes | None], optional_keys: set[bytes]
    ) -> Iterator[str]:
        """Compare a table with `expected_rows`, in which None stands for any value.

        The `optional_keys` may exist too. Only rows keyed by a block number (8 bytes) or a hash are compared, since the
        address index shares the table of transaction hashes.
        """
        rows = {key: value for key, value in self._node.store.scan(table) if len(key) in (8, HASH_BYTES)}
        wrong = [key for key, value in expected_rows.items() if key not in rows or value not in (None, rows[key])]
        extra = [key for key in rows if key not in expected_rows and key not in optional_keys]
        for keys, what in ((wrong, "lacks the right row"), (extra, "still has the row")):
            if keys:
                block = self._archive.blocks.get(keys[0])
                name = keys[0].hex()[:16] if block is None else f"of block {block.number}"
                yield f"table {table.value} {what} {name}; the first block is {self.marks.first}"

    def _check_reads(self) -> Iterator[str]:
        """Check reads of the blocks at both ends of the chain and at the edge of pruning."""
        first, node = self.marks.first, self._node
        if max(1, node.view.first) != first:
            yield f"it names another first block than its own, {first}"
        for number in {0, 1, first - 1, first, self.marks.head} & set(range(len(self._branch))):
            yield from self._check_read(self._branch[number])

    def _check_read(self, block: Block) -> Iterator[str]:
        """Check that each way of reading the block returns it, or raises `Pruned` if it is pruned."""
        view, number = self._node.view, block.number
        is_pruned = 0 < number < self.marks.first
        receipts = [receipt.encode() for receipt in self._archive.receipts[block.hash]]
        # By the read's name in a report: a function that says whether the read gives this block's data.
        reads: dict[str, Callable[[], bool]] = {
            "number": lambda: view.canonical(number) == block.header,
            "range": lambda: view.headers_with(number, 1, lambda _: True) == [block.header],
        }
        # A read by hash can raise `Pruned` only while the header is kept; after that, the hash is simply unknown.
        if not is_pruned or number >= self.marks.header:
            reads["hash"] = lambda: view.header(block.hash) == block.header
            reads["execution"] = lambda: self._node.chain.executed(block.hash).header == block.header
            reads["body"] = lambda: view.block(block.hash) == block
            reads["receipts"] = lambda: [one.encode() for one in view.receipts(block.hash) or ()] == receipts
        elif self._node.store.get(Table.HEADERS, block.hash) is None and self._node.chain.header(block.hash):
            yield f"the deleted header {number} is still read"
        expected = "Pruned" if is_pruned else "the block"
        for name, read in reads.items():
            try:
                outcome = "the block" if read() else "nothing or another block"
            except Pruned:
                outcome = "Pruned"
            if outcome != expected:
                yield f"a read of block {number} ({name}) gives {outcome}; expected {expected}"
        if is_pruned and self._node.chain.block(block.hash) is not None:
            yield f"the chain still gives the pruned block {number}"
        if is_pruned and view.oldest_state <= number:
            yield f"it offers the state of the pruned block {number}"
        # The block's first transaction, if any, must be found exactly if the block is kept.
        if any((view.locate(key) is None) != is_pruned for key in block.transaction_hashes[:1]):
            yield f"the search for a transaction of block {number} is wrong; the first block is {self.marks.first}"

    def _check_states(self) -> Iterator[str]:
        """Check the oldest state that the node must keep (`config.history` blocks back), and the oldest it offers."""
        view = self._node.view
        promised = max(self.marks.head - self._node.config.history, self._installed.top, 0)
        for number in sorted({promised, view.oldest_state}):
            header = self._branch[number].header
            state = view.state(header.hash)
            replayed = self._replayer.state(self._archive.view(self._node), header).entries
            # Include the keys on disk, to notice entries of later blocks that show through in this older state.
            keys = {*replayed, *(key for key, _ in self._node.store.scan(Table.STATE))}
            if state is None:
                yield f"the state of block {number} is not kept; the head is {self.marks.head}"
            elif any(state.get(key) != replayed.get(key) for key in keys):
                yield f"the state of block {number} is not what its blocks give"

    def check_address_index(self) -> Iterator[str]:
        """Yield the kept blocks that lack a sender's row. Call when the address index is complete."""
        for block in self._branch[self.marks.first :]:
            for index, raw in enumerate(block.transactions):
                row = ROW[SENT] + self._node.decode(raw).sender + Place(block.number, index).encode()
                if self._node.store.get(Table.INDEX, row) is None:
                    yield f"the address index lacks transaction {index} of block {block.number}"
