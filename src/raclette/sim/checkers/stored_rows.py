"""Comparison of a node's database and answers with what pruning keeps (docs/reference/database.md)."""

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
    base: int
    first: int
    header: int
    undo_from: int
    history_from: int

    def target(self, keep: int) -> int:
        """Return the block below which pruning ends: `keep` final blocks stay, and those whose state is kept."""
        return max(1, min(self.final + 1 - keep, self.undo_from - 1, self.history_from - 1))


def read_marks(store: Reader, archive: BlockArchive) -> Marks:
    """Return the marks of a store whose head is in the archive."""
    meta = dict(store.scan(Table.META))
    keys = (records.HEAD_KEY, records.FINALIZED_KEY, records.BASE_KEY)
    head, final, base = (archive.blocks[meta[key]].number for key in keys)
    kept = meta.get(records.FIRST_BLOCK_KEY, b"")
    first, header = (max(1, int.from_bytes(part)) for part in (kept[:8], kept[8:]))
    undo_from = int.from_bytes(meta.get(records.UNDO_FROM_KEY, b"\x01"))
    history_from = int.from_bytes(meta.get(records.HISTORY_KEY, b"")[:8]) or undo_from
    return Marks(head, final, base, first, header, undo_from, history_from)


def copy_of(store: Reader, without: Collection[Table] = ()) -> MemoryStore:
    """Return a synced copy of a store, `without` some tables."""
    copy, batch = MemoryStore(crash_model=True), Batch()
    for table in Table:
        batch.put_all(table, () if table in without else store.scan(table))
    copy.write(batch)
    copy.sync()
    return copy


def mentioned_blocks(store: Reader) -> set[int]:
    """Return the numbers of the blocks that have rows in the address index."""
    rows = store.scan(Table.INDEX, MARK, ROW[HAS_HAD])
    return {int.from_bytes(row[-PLACE_BYTES:][:NUMBER_BYTES]) for row, _ in rows}


class StoredRows:
    """Audit of one node, which has begun at genesis or at the snapshot `installed`."""

    def __init__(self, node: Node, subject: Subject, installed: Installed) -> None:
        archive, self._replayer = subject.archive, subject.replayer
        self._node, self._archive, self._installed = node, archive, installed
        self.marks = read_marks(node.store, archive)
        self._line = list(archive.branch(node.chain.head))[::-1]

    def problems(self) -> Iterator[str]:
        """Yield each difference. Later ones may follow from the first."""
        yield from self._windows()
        yield from self._tables()
        yield from self._reads()
        with suppress(ReplayFailed):  # `validity` reports it
            yield from self._states()

    def problems_of_copy(self, verifier: Verifier) -> Iterator[str]:
        """Also ask the node as its peers and `db check` do. That takes its effects, so it must not be part of a run."""
        yield from self.problems()
        yield from self._answers(verifier)
        checked = CheckedChain(self._node.chain, self._node.store, self._node.engine, sides=False)
        yield from (f"`db check` reports: {problem}" for problem in examine(checked, verifier))

    def _answers(self, verifier: Verifier) -> Iterator[str]:
        """Check that peers learn the first block, and are served from there on and not below."""
        node, first = self._node, self.marks.first
        if max(1, node.gate.open(wire.encode_status(node.sync.own_status()), verifier).content.first) != first:
            yield f"its status does not name the first block, {first}"
        for block in self._line[max(1, first - 1) : first + 1]:
            is_kept = block.number >= first
            for ask in (GetHeaders(1, (block.parent_hash,), 1), GetBodies(1, (block.hash,))):
                if len(self._answer(ask, verifier).items) != is_kept:
                    verb = "does not serve" if is_kept else "serves"
                    yield f"it {verb} block {block.number} ({type(ask).__name__}); the first block is {first}"

    def _answer(self, ask: GetHeaders | GetBodies, verifier: Verifier) -> Any:
        node = self._node
        node.out.begin(node.out.now)
        node.sync.asked(node.node_id, ask)
        return node.gate.open(cast(Transmit, node.out.take()[-1]).frame, verifier).content

    def _windows(self) -> Iterator[str]:
        marks, config, installed = self.marks, self._node.config, self._installed
        below = config.limits.retention.headers_below
        allowed = max(installed.first, marks.final + 1 - config.keep_blocks if config.keep_blocks else 1, 1)
        if marks.first > allowed:
            yield f"the first block is {marks.first} with {marks.final} final; expected at most {allowed}"
        # A snapshot brings more headers, and these go twice as fast as blocks.
        least = min(marks.first - below, installed.header + 2 * (marks.first - installed.first))
        most = max(marks.first - below, installed.header, 1)
        if not least <= marks.header <= most:
            yield f"the first header is {marks.header} below block {marks.first}; expected {least} to {most}"

    def _tables(self) -> Iterator[str]:
        marks, line, store = self.marks, self._line, self._node.store
        resets = {reset.header.hash for reset in stored_resets(store)}
        borders = [block for block in line[: marks.final + 1] if block.header.nonce == BORDER]
        anchors = [*borders, *(block for block in line if block.hash in resets)]
        whole, headed = [line[0], *line[marks.first :]], [line[0], *anchors, *line[marks.header :]]
        tree = {key[-HASH_BYTES:] for key, _ in store.scan(Table.META) if key.startswith(records.TREE_PREFIX)}
        places = {
            key: block.hash + index.to_bytes(4) for block in whole for index, key in enumerate(block.transaction_hashes)
        }
        undone = line[marks.undo_from : marks.base + 1]
        compare = partial(self._compare, beside=tree)
        yield from compare(Table.CANONICAL, {block.number.to_bytes(8): block.hash for block in headed})
        yield from compare(Table.HEADERS, {block.hash: block.header.encoded for block in headed})
        yield from compare(Table.BODIES, {block.hash: block.encoded_body for block in whole})
        yield from compare(Table.RECEIPTS, dict.fromkeys(block.hash for block in whole))
        yield from self._compare(Table.INDEX, places, set())
        yield from self._compare(Table.UNDO, dict.fromkeys(block.hash for block in undone), set())
        optional = tree | {block.hash for block in headed}
        yield from self._compare(Table.CERTIFICATES, dict.fromkeys(block.hash for block in borders), optional)

    def _compare(self, table: Table, wanted: Mapping[bytes, bytes | None], beside: set[bytes]) -> Iterator[str]:
        """Compare the rows by hash or number with those `wanted` (None: any value); those `beside` may exist too."""
        rows = {key: value for key, value in self._node.store.scan(table) if len(key) in (8, HASH_BYTES)}
        wrong = [key for key, value in wanted.items() if key not in rows or value not in (None, rows[key])]
        extra = [key for key in rows if key not in wanted and key not in beside]
        for keys, what in ((wrong, "lacks the right row"), (extra, "still has the row")):
            if keys:
                block = self._archive.blocks.get(keys[0])
                name = keys[0].hex()[:16] if block is None else f"of block {block.number}"
                yield f"table {table.value} {what} {name}; the first block is {self.marks.first}"

    def _reads(self) -> Iterator[str]:
        first, node = self.marks.first, self._node
        if max(1, node.view.first) != first:
            yield f"it names another first block than its own, {first}"
        for number in {0, 1, first - 1, first, self.marks.head} & set(range(len(self._line))):
            yield from self._read(self._line[number])

    def _read(self, block: Block) -> Iterator[str]:
        view, number = self._node.view, block.number
        is_pruned = 0 < number < self.marks.first
        receipts = [receipt.encode() for receipt in self._archive.receipts[block.hash]]
        reads: dict[str, Callable[[], bool]] = {
            "number": lambda: view.canonical(number) == block.header,
            "range": lambda: view.headers_with(number, 1, lambda _: True) == [block.header],
        }
        if not is_pruned or number >= self.marks.header:  # an unknown hash has no number to compare
            reads["hash"] = lambda: view.header(block.hash) == block.header
            reads["execution"] = lambda: self._node.chain.executed(block.hash).header == block.header
            reads["body"] = lambda: view.block(block.hash) == block
            reads["receipts"] = lambda: [one.encode() for one in view.receipts(block.hash) or ()] == receipts
        elif self._node.store.get(Table.HEADERS, block.hash) is None and self._node.chain.header(block.hash):
            yield f"the deleted header {number} is still read"
        expected = "Pruned" if is_pruned else "the block"
        for name, read in reads.items():
            try:
                found = "the block" if read() else "nothing or another block"
            except Pruned:
                found = "Pruned"
            if found != expected:
                yield f"a read of block {number} ({name}) gives {found}; expected {expected}"
        if is_pruned and self._node.chain.block(block.hash) is not None:
            yield f"the chain still gives the pruned block {number}"
        if is_pruned and view.oldest_state <= number:
            yield f"it offers the state of the pruned block {number}"
        if any((view.locate(key) is None) != is_pruned for key in block.transaction_hashes[:1]):
            yield f"the search for a transaction of block {number} is wrong; the first block is {self.marks.first}"

    def _states(self) -> Iterator[str]:
        """Check the oldest state that `history` promises, and the oldest that the node offers."""
        view = self._node.view
        promised = max(self.marks.head - self._node.config.history, self._installed.top, 0)
        for number in sorted({promised, view.oldest_state}):
            header = self._line[number].header
            state = view.state(header.hash)
            true = self._replayer.state(self._archive.view(self._node), header).entries
            keys = {*true, *(key for key, _ in self._node.store.scan(Table.STATE))}
            if state is None:
                yield f"the state of block {number} is not kept; the head is {self.marks.head}"
            elif any(state.get(key) != true.get(key) for key in keys):
                yield f"the state of block {number} is not what its blocks give"

    def unindexed(self) -> Iterator[str]:
        """Yield the kept blocks that lack a sender's row. Call when the address index is complete."""
        for block in self._line[self.marks.first :]:
            for index, raw in enumerate(block.transactions):
                row = ROW[SENT] + self._node.decode(raw).sender + Place(block.number, index).encode()
                if self._node.store.get(Table.INDEX, row) is None:
                    yield f"the address index lacks transaction {index} of block {block.number}"
