"""Consistency check of the stored blocks, in ranges that separate processes can verify.

The check reports missing or wrong rows, and *stray* ones, which belong to no block. HEADERS, BODIES and RECEIPTS are
keyed by block hash. CANONICAL maps a number to the hash of the block on the head's branch. INDEX locates transactions.

1. Walk down the head's branch in ranges. For example, the range 511..256 starts at canonical row 511, follows the
   parent hashes, and compares them with rows 510..255. It thereby confirms the starting point of the next range.
2. Look for stray rows. The ranges return only counts of the rows that they read, not their keys. A table is searched
   only if its size differs from the expected count.

The *base* is the block whose state is on disk. The *tree* lists the blocks above it and all *side* blocks, which are
off the head's branch. Pruning deletes old bodies and receipts, and perhaps headers too. It spares block 0 and the
*anchors*, the headers after which the validator set changed.
"""

from collections import Counter
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass, field

from raclette.chain.archive import (
    FINALIZED_KEY,
    HASH_BYTES,
    RESULTS_SUFFIX,
    Archive,
    damaged,
    number_key,
    read_kept,
)
from raclette.chain.base import Base
from raclette.chain.header import Header
from raclette.chain.receipt import Receipt
from raclette.chain.results import Results
from raclette.chain.roots import ordered_root
from raclette.primitives.errors import StoreDamaged
from raclette.primitives.hashing import keccak256
from raclette.store.contract import Table

# The number of blocks in a range: about 80 ms of work if they are empty.
RANGE_BLOCKS = 256
_TABLES = (Table.HEADERS, Table.BODIES, Table.RECEIPTS)


def problem(table: Table, key: bytes, what: str) -> str:
    """Format a problem as one line with table and key."""
    return f"table {table.value}, key {key.hex() or 'root'}: {what}"


@dataclass
class RangeReport:
    """The problems of a range of blocks, and how many of its rows were read from each table."""

    problems: list[str] = field(default_factory=list)
    rows: Counter[Table] = field(default_factory=Counter)
    is_linked: bool = True  # False after a header that is missing, damaged or has the wrong number


VerifyRange = Callable[[range], RangeReport]
Reports = Generator[RangeReport]


def split(numbers: range) -> Iterator[range]:
    """Divide block numbers into ranges of `RANGE_BLOCKS`."""
    while numbers:
        yield numbers[:RANGE_BLOCKS]
        numbers = numbers[RANGE_BLOCKS:]


def verify_in_turn(verify: VerifyRange, numbers: range) -> Reports:
    """Yield the report of each range of `numbers`, one after another in this process."""
    yield from map(verify, split(numbers))


@dataclass(frozen=True)
class CheckPlan:
    """The caller's hooks into a check: further inspections, parallel execution and progress reports."""

    # Yields further problems of some canonical or side blocks.
    inspect_headers: Callable[[list[Header]], Iterable[str]] = lambda headers: ()
    # Yields further problems of a canonical block, from its number and its transactions with their receipts.
    inspect_body: Callable[[int, Iterable[tuple[bytes, Receipt]]], Iterable[str]] = lambda number, transactions: ()
    # Yields the same as `verify_in_turn`, perhaps from other processes.
    verify_ranges: Callable[[VerifyRange, range], Reports] = verify_in_turn
    # Receives the name of a stage, its finished blocks and their total; None if that is unknown.
    progress: Callable[[str, int, int | None], None] = lambda stage, done, total: None
    # Upper bounds of the tables' numbers of rows. A bound that equals the expected count rules out stray rows without a
    # scan. A table without a bound is counted.
    rows_max: Mapping[Table, int] = field(default_factory=dict)


DEFAULT_PLAN = CheckPlan()


class BlockCheck:
    """The check of headers, bodies, receipts, canonical rows and the index of transactions by hash."""

    def __init__(self, archive: Archive, genesis: Header, head: Header, base: Base, plan: CheckPlan) -> None:
        self._archive, self._store, self._plan = archive, archive.store, plan
        self._genesis, self._head, self._base = genesis, head, base
        # Bodies are kept from number `_kept.block` on, and headers from `_kept.header` on; 0 if none was pruned.
        self._kept = read_kept(archive.store)
        # The number of the lowest block that the ranges cover.
        self._lowest = min(head.number, max(genesis.number, self._kept.header))

    def verify(self) -> Generator[str, None, bool]:
        """Yield the problems of all blocks. Return False if the head's branch breaks off, which ends the check."""
        head, plan, row_counts = self._head, self._plan, Counter[Table]()
        # `scan(table, start, end)` yields (key, value) in key order, which for `number_key` is numeric order.
        for key, _ in self._store.scan(Table.CANONICAL, number_key(head.number + 1)):
            yield problem(Table.CANONICAL, key, f"lists a block above the head, which is block {head.number}")
        yield from self._verify_canonical(head.number, head.hash)
        with closing(plan.verify_ranges(self.verify_range, range(head.number, self._lowest - 1, -1))) as reports:
            for report in reports:
                yield from report.problems
                if not report.is_linked:
                    return False
                row_counts += report.rows
                plan.progress("blocks", row_counts[Table.HEADERS], head.number + 1 - self._lowest)
        plan.progress("the index", 0, None)
        if self._kept.header:  # headers are pruned, so the ranges covered neither block 0 nor the anchors
            yield from self._verify_blocks([self._genesis], row_counts)
            yield from self._verify_anchors(row_counts)
        # The last final block must be canonical and unpruned. A missing row gives b"", which matches no block.
        if not self._is_kept_canonical(Table.BODIES, self._store.get(Table.META, FINALIZED_KEY) or b""):
            yield problem(Table.META, FINALIZED_KEY, "the final block is not on the head's branch")
        yield from self._verify_side_rows(row_counts)
        yield from self._verify_transaction_index(row_counts[Table.INDEX])
        return True

    def verify_range(self, numbers: range) -> RangeReport:
        """Check the canonical blocks with these descending numbers."""
        report, headers = RangeReport(), list[Header]()
        try:
            for header in self._walk_headers(numbers):
                headers.append(header)
                if header.number > self._lowest:
                    report.problems += self._verify_canonical(header.number - 1, header.parent_hash)
                # This is the lowest header, which must be genesis unless headers were pruned.
                elif not self._kept.header and header.hash != self._genesis.hash:
                    what = "the head's branch does not begin with the genesis block"
                    report.problems.append(problem(Table.HEADERS, header.hash, what))
        except StoreDamaged as damage:
            report.problems.append(damage.what)
            report.is_linked = False
        report.problems += self._verify_blocks(headers, report.rows)
        return report

    def _walk_headers(self, numbers: range) -> Iterator[Header]:
        """Yield the header of the first number, then its ancestors. Raises StoreDamaged."""
        block_hash = self._head.hash
        if numbers.start != self._head.number:
            block_hash = self._archive.need_hash(Table.CANONICAL, number_key(numbers.start))
        for number in numbers:
            header = self._archive.need_header(block_hash)
            if header.number != number:
                raise damaged(Table.HEADERS, block_hash, f"the header has number {header.number}, expected {number}")
            yield header
            block_hash = header.parent_hash

    def _verify_canonical(self, number: int, block_hash: bytes) -> Iterator[str]:
        if self._store.get(Table.CANONICAL, number_key(number)) != block_hash:
            yield problem(Table.CANONICAL, number_key(number), "does not point to the chain's block at this height")

    def _verify_blocks(self, headers: list[Header], row_counts: Counter[Table]) -> Iterator[str]:
        """Check what is kept of canonical blocks, and count their readable rows.

        All bodies are checked first, then all headers: that takes a seventh less time than alternating between them.
        """
        row_counts[Table.HEADERS] += len(headers)
        for header in headers:
            if not self._is_pruned(header):
                yield from self._verify_body(header, row_counts)
        yield from self._plan.inspect_headers(headers)

    def _verify_body(self, header: Header, row_counts: Counter[Table]) -> Iterator[str]:
        """Check a block's body, index rows, receipts and undo record, and add its rows to `row_counts`."""
        archive, base = self._archive, self._base
        transactions: tuple[bytes, ...] = ()
        receipts = None
        try:
            transactions = archive.block(header).transactions
            row_counts[Table.BODIES] += 1
            row_counts[Table.INDEX] += len(transactions)
            if ordered_root(transactions) != header.transactions_root:
                yield problem(Table.BODIES, header.hash, "the transactions do not match the block's header")
            for index, raw in enumerate(transactions):
                if archive.place(keccak256(raw)) != (header.hash, index):
                    yield problem(Table.INDEX, keccak256(raw), f"should name block {header.number}, position {index}")
            receipts = archive.receipts(header.hash)
            row_counts[Table.RECEIPTS] += receipts is not None
            # `ordered_root` is a list's trie root; `repeat` only caches the leaves that recur across blocks.
            if receipts is None:
                yield problem(Table.RECEIPTS, header.hash, "missing")
            elif ordered_root([receipt.encode() for receipt in receipts], repeat=True) != header.receipts_root:
                yield problem(Table.RECEIPTS, header.hash, "the receipts do not match the block's header")
            # These blocks must have an undo record, with the state values that they overwrote. Reading it is the check.
            if base.undo_from <= header.number <= base.number:
                base.need_undo(header)
        except StoreDamaged as damage:
            yield damage.what
        # In a damaged store the two lists may differ in length, hence `strict=False`.
        if transactions and receipts:
            yield from self._plan.inspect_body(header.number, zip(transactions, receipts, strict=False))

    def _verify_anchors(self, row_counts: Counter[Table]) -> Iterator[str]:
        """Check and count the single headers that are kept among the pruned ones."""
        if self._store.get(Table.CANONICAL, number_key(0)) != self._genesis.hash:
            yield problem(Table.CANONICAL, number_key(0), "not the genesis block")
        for key, block_hash in self._store.scan(Table.CANONICAL, number_key(1), number_key(self._kept.header)):
            try:
                header = self._archive.need_header(block_hash)
            except StoreDamaged as damage:
                yield damage.what
                continue
            if number_key(header.number) != key:
                yield problem(Table.CANONICAL, key, "points to a block with a different number")
            else:
                yield from self._verify_blocks([header], row_counts)

    def _verify_side_rows(self, row_counts: Counter[Table]) -> Iterator[str]:
        """Inspect the side blocks, and report rows that belong to no block. `row_counts` covers the head's branch."""
        tree = {header.hash: header for header, _ in self._archive.tree()}
        sides = [block_hash for block_hash in tree if not self._is_kept_canonical(Table.HEADERS, block_hash)]
        yield from self._plan.inspect_headers([tree[block_hash] for block_hash in sides])
        for table in _TABLES:
            expected = row_counts[table] + sum(self._store.get(table, block_hash) is not None for block_hash in sides)
            stored = self._plan.rows_max.get(table) or sum(1 for _ in self._store.scan(table))
            if stored == expected:
                continue
            for done, (key, _) in enumerate(self._store.scan(table)):
                self._plan.progress(f"table {table.value}", done, stored)
                owner = key.removesuffix(RESULTS_SUFFIX)
                if owner not in tree and not self._is_kept_canonical(table, owner):
                    yield problem(table, key, "belongs to no block of the chain or its side branches")
                elif owner != key:  # `expected` omits the blocks' results, so a table with any is always scanned
                    try:
                        self._archive.read_decoded(table, key, Results.decode)
                    except StoreDamaged as damage:
                        yield damage.what

    def _verify_transaction_index(self, count: int) -> Iterator[str]:
        """Check that the index has no transactions besides the `count` of the head's branch.

        A transaction's row maps its hash to the block's hash and its position. Keys of other lengths belong to the
        address index.
        """
        # Only a surplus matters here: `_verify_body` has reported missing rows.
        if sum(len(key) == HASH_BYTES for key, _ in self._store.scan(Table.INDEX)) <= count:
            return
        for key, value in self._store.scan(Table.INDEX):
            if len(key) != HASH_BYTES:
                continue
            try:
                block = self._archive.block(self._archive.need_header(value[:HASH_BYTES]))
                is_there = keccak256(block.transactions[int.from_bytes(value[HASH_BYTES:])]) == key
            except StoreDamaged, IndexError:
                is_there = False
            if not is_there or not self._is_kept_canonical(Table.BODIES, value[:HASH_BYTES]):
                yield problem(Table.INDEX, key, "no such transaction")

    def _is_kept_canonical(self, table: Table, block_hash: bytes) -> bool:
        """Return whether the hash is of a canonical block whose row in `table` should exist, given the pruning."""
        try:
            header = self._archive.need_header(block_hash)
        except StoreDamaged:
            return False
        return (
            self._genesis.number <= header.number <= self._head.number
            and self._store.get(Table.CANONICAL, number_key(header.number)) == block_hash
            and (table is Table.HEADERS or not self._is_pruned(header))
        )

    def _is_pruned(self, header: Header) -> bool:
        """Return whether pruning has deleted the block's body and receipts."""
        return 0 < header.number < self._kept.block
