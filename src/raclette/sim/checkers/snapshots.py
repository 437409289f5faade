"""Checker `snapshots`: a node's snapshot has the specified rows and can be installed, and forgeries are refused.

A *snapshot* is a recent state with its proof, from which a node starts without the history. It comes from an untrusted
peer, so its verification must accept exactly the right ones. It consists of database *rows* (table, key, value): the
validator changes, recent headers and blocks, and the state after its *top*, the last final block with a certificate.

A *trial* exports a running node's snapshot as an `Offer`, an unverified copy in memory. It verifies that unchanged,
with each forgery, and for receivers with various prior knowledge (`Known`). Then it installs it in a scratch database.

A trial runs at the end of the run, and the first time that each of these situations occurs: the top is a border, the
top is below the head, or the node itself began at a snapshot.

A *term* is the period of one validator set. Its last block is its *border*, and the block before its first is its
*base*. A *reset* is the operators' replacement of the validators without a vote. `Border(header, record)` starts the
term that `record` describes; made without a certificate, as everywhere in this file, it is a reset.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import cast

from raclette.chain.archive import TREE_PREFIX
from raclette.chain.block import Block
from raclette.chain.header import ADDRESS_BYTES, EMPTY_ROOT
from raclette.chain.indexing import REACHED_KEY
from raclette.chain.storage_keys import HAS_STORAGE, code_key, is_account, root_in, with_root
from raclette.node.host import NewFinal, NewHead, Notice
from raclette.node.node import Node
from raclette.node.snapshot import Moment
from raclette.node.snapshot_install import install_snapshot, read_known
from raclette.node.snapshot_verification import ROW_OVERHEAD, Known, Snapshot, verify_snapshot
from raclette.node.sync_handler import WEIGHT_KEY
from raclette.node.trusted_block import TrustedBlock
from raclette.primitives import rlp
from raclette.primitives.errors import PeerFault, StoreRefused
from raclette.primitives.hashing import keccak256
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Verifier
from raclette.protocols.terms import Border, Terms
from raclette.protocols.terms.engine import TERMS_BEGUN
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.checkers.stored_rows import StoredRows
from raclette.sim.forged_snapshots import Forger, Offer, other_block
from raclette.sim.host import Host
from raclette.sim.upkeep import SNAPSHOT_BYTES_MAX, Installed, last_certified, running_nodes
from raclette.sim.world import World
from raclette.store.contract import Batch, Table
from raclette.store.memory import MemoryStore
from raclette.store.row_file import RowReader

_STREAM = 762  # number of this checker's own random stream
# *Markers*: dummy rows that are planted in a database before an installation. Those that stand for the node's own data
# must survive it. Those that stand for data about its former chain must be dropped.
_ROWS_TO_KEEP = [
    (table, b"own", b"row") for table in (Table.META, Table.CONSENSUS, Table.OUTBOX, Table.PEERS, Table.EVIDENCE)
]
_ROWS_TO_DROP = [(Table.META, key, b"former") for key in (b"chain/former", REACHED_KEY, WEIGHT_KEY)]


class Snapshots(Base):
    """Checker for runs in which a node joins from a snapshot. Their protocols have terms, hence the casts to `Terms`.

    The simulation calls `observe` for each notice of a node, and `finish` at the end. The inherited `report` adds to
    `violations`; after the first, no more trials run. `subject` has the run's settings and its archive of blocks.
    """

    name = "snapshots"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._subject = subject
        self._installed = subject.upkeep.installed  # by index, the nodes that began at a snapshot; the run updates it
        self._random = Random(subject.config.seed, _STREAM)
        self._tested_situations: set[str] = set()  # the situations of `observe` that have had their trial

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        if host.honest and isinstance(notice, NewHead | NewFinal) and isinstance(node := host.node, Node):
            top = last_certified(node).number
            base = cast(Terms, node.view.terms()).current.base.number  # the previous term's border
            situations = {"border": top == base, "below head": top < node.chain.head.number}
            situations["joined"] = host.index in self._installed
            untested = {name for name, holds in situations.items() if holds} - self._tested_situations
            if untested and top >= _lowest_top(node):
                self._tested_situations |= untested
                self._run_trial(world, host, node)

    def finish(self, world: World) -> None:
        sources = [
            (host, node) for host, node in running_nodes(world) if last_certified(node).number >= _lowest_top(node)
        ]
        if sources:
            self._run_trial(world, *self._random.choice(sources))

    def _run_trial(self, world: World, host: Host, node: Node) -> None:
        if not self.violations:
            self.view_of(host)  # copies the node's branch into the checkers' archive of blocks
            if problem := next(_Trial(node, self._subject, world.verifier, self._random).problems(), ""):
                self.report(world, host.index, problem)


def _lowest_top(node: Node) -> int:
    """Return the lowest block after which the node has the state and enough headers for a snapshot."""
    chain = node.chain
    # `kept.header` is the lowest height whose header has not been pruned. A snapshot needs `snapshot_headers` headers
    # below its top, unless they reach back to block 1.
    lowest_with_headers = chain.kept.header + chain.retention.snapshot_headers if chain.kept.header > 1 else 1
    return max(chain.oldest_state, lowest_with_headers, 1)


def _is_plain_account(key: bytes, value: bytes) -> bool:
    """Return whether a row of the state is an account without storage."""
    return len(key) == ADDRESS_BYTES and is_account(value) and root_in(value) == EMPTY_ROOT


class _Trial:
    """Tests of one snapshot of `node`: its rows, its verification by various receivers, and its installation."""

    def __init__(self, node: Node, subject: Subject, verifier: Verifier, random: Random) -> None:
        self._node, self._subject, self._verifier, self._random = node, subject, verifier, random
        archive = subject.archive
        self._retention = node.config.limits.retention  # how many headers, blocks and bytes a snapshot has
        # The blocks from genesis to the top, indexed by height.
        self._branch = list(archive.branch(archive.blocks[last_certified(node).hash].header))[::-1]
        self._top = top = self._branch[-1].header
        # The height of the snapshot's first header.
        self._first_height = max(1, top.number - self._retention.snapshot_headers)
        terms = cast(Terms, node.view.terms())
        self._terms = Terms(tuple(term for term in terms.all if term.base.number <= top.number))
        resets = [border for border in self._terms.borders if border.is_reset]
        # A receiver that knows only genesis and the resets.
        self._newcomer = Known(Terms(terms.all[:1]), self._branch[0].header, resets)
        # Export the snapshot, as the node would for a peer.
        moment = Moment(node.chain, node.store, terms)
        tables: dict[Table, dict[bytes, bytes]] = {}
        for table, key, value in moment.rows():
            tables.setdefault(table, {})[key] = value
        self._true_offer = Offer(moment.manifest, tables)

    def problems(self) -> Iterator[str]:
        """Yield what is wrong. The first one may be the cause of the others."""
        yield from self._check_rows()
        # A limit of exactly the snapshot's size must suffice, and one byte less must not.
        size = sum(len(key) + len(value) + ROW_OVERHEAD for _, key, value in self._true_offer)
        snapshot = self._verify(self._true_offer, self._newcomer, size)
        if isinstance(snapshot, PeerFault):
            yield f"its snapshot after block {self._top.number} is refused: {snapshot}"
            return
        if isinstance(self._verify(self._true_offer, self._newcomer, size - 1), Snapshot):
            yield "a snapshot above the limit of bytes is accepted"
        # Harmless extras must be dropped, not refused: unused code, and a storage mark on an account without storage.
        with_unused_code = self._true_offer.put(Table.STATE, code_key(keccak256(b"\xfe")), b"\xfe")
        result = self._verify(with_unused_code, self._newcomer)
        if isinstance(result, PeerFault) or result.state != snapshot.state:
            yield "code that no account has is not dropped from a snapshot"
        for key in [key for key, value in snapshot.state.items() if _is_plain_account(key, value)][:1]:  # one, if any
            marked = self._true_offer.put(Table.STATE, key, with_root(snapshot.state[key], HAS_STORAGE))
            if isinstance(result := self._verify(marked, self._newcomer), PeerFault) or result.state != snapshot.state:
                yield "a placeholder of storage without slots is not dropped from a snapshot"
        for description, offer in Forger(self._true_offer, self._branch, self._terms, self._random).forgeries():
            if isinstance(self._verify(offer, self._newcomer), Snapshot):
                yield f"a snapshot after block {self._top.number} with {description} is accepted"
        for description, offer, known, must_accept in (*self._history_cases(), *self._trust_cases()):
            if isinstance(self._verify(offer, known), Snapshot) != must_accept:
                verdict = "refuses" if must_accept else "accepts"
                heights = f"{self._first_height} to {self._top.number}"
                yield f"a node {description} {verdict} a snapshot with headers {heights}"
        yield from self._check_installation(snapshot)

    def _verify(self, offer: Offer, known: Known, bytes_max: int = SNAPSHOT_BYTES_MAX) -> Snapshot | PeerFault:
        try:
            return verify_snapshot(cast(RowReader, offer), known, bytes_max, self._verifier, self._retention)
        except PeerFault as fault:
            return fault

    def _check_rows(self) -> Iterator[str]:
        """Yield a problem for each table of the snapshot that does not have exactly the expected keys, in order."""
        store, full_blocks = self._node.store, self._full_blocks()
        expected = {
            Table.CONSENSUS: [border.record.number.to_bytes(4) for border in self._terms.borders],
            Table.HEADERS: [block.hash for block in self._branch[self._first_height :][::-1]],
            Table.CERTIFICATES: [block.hash for block in full_blocks if store.get(Table.CERTIFICATES, block.hash)],
            Table.BODIES: [block.hash for block in full_blocks],
        }
        for table, keys in expected.items():
            if list(self._true_offer[table]) != keys:
                count = len(self._true_offer[table])
                yield f"its snapshot has {count} rows of {table.value}; expected {len(keys)} up to {self._top.number}"

    def _full_blocks(self) -> Sequence[Block]:
        """Return the blocks whose bodies the snapshot must have, newest first."""
        blocks, size = list[Block](), 0
        # `chain.first` is the lowest block whose body the node has not pruned.
        newest_first = self._branch[max(self._first_height, self._node.chain.first) :][::-1]
        for block in newest_first[: self._retention.snapshot_blocks]:
            blocks.append(block)
            receipts = self._node.chain.receipts(block.hash) or ()
            size += len(block.encoded_body) + len(rlp.encode([receipt.encode() for receipt in receipts]))
            # A snapshot's receipts lack their internal transfers (`moves`), so it ends at a block that has any.
            if size >= self._retention.snapshot_bytes or any(receipt.moves for receipt in receipts):
                break
        return blocks

    def _history_cases(self) -> Iterator[tuple[str, Offer, Known, bool]]:
        """Yield (description, offer, receiver's knowledge, whether it must accept) for receivers with a history."""
        # `Known` has the receiver's terms, its last final block, and the resets that it has yet to apply.
        true_offer, newcomer, top, terms = self._true_offer, self._newcomer, self._top, self._terms
        parent = self._branch[-2].header  # of the top
        next_record = terms.current.successor()  # describes a next term with the same validators
        parent_terms = Terms(tuple(term for term in terms.all if term.base.number <= parent.number))
        pending_resets = [reset for reset in newcomer.resets if reset not in parent_terms.borders]
        yield "that lacks one block", true_offer, Known(parent_terms, parent, pending_resets), True
        yield "that has its block", true_offer, Known(terms, top), False  # the snapshot brings nothing new
        if parent.number:
            forked = Known(parent_terms, other_block(parent), pending_resets)  # a sibling of the true parent
            yield "with another final block", true_offer, forked, False
        # A reset below the top that the snapshot lacks: the receiver must refuse, whether it has applied it or not.
        seats = {bytes(32): 1}  # a made-up validator set: node id -> voting weight
        foreign_border = Border(parent, parent_terms.current.successor(seats))
        foreign_terms = parent_terms.extended(foreign_border)
        yield "that has seen another term", true_offer, Known(foreign_terms, parent, pending_resets), False
        yield "with an earlier reset", true_offer, newcomer._replace(resets=[*newcomer.resets, foreign_border]), False
        with_reset_at_top = newcomer._replace(resets=[*newcomer.resets, Border(top, next_record)])
        yield "with a reset at its block", true_offer, with_reset_at_top, True
        # The offer and the receiver agree on a reset, but its block is not on the snapshot's branch.
        for header in (other_block(top), replace(top, number=top.number + 1)):
            reset = Border(header, next_record)
            known = newcomer._replace(resets=[*newcomer.resets, reset])
            yield f"with a reset on another block {header.number}", true_offer.with_border(reset), known, False

    def _trust_cases(self) -> Iterator[tuple[str, Offer, Known, bool]]:
        """Yield cases like those of `_history_cases` for receivers whose operator has named a trusted block.

        That block must be a term's base, or the snapshot must have the headers from it back to its term's start.
        """
        top, bases = self._top.number, [term.base.number for term in self._terms.all]
        for number in sorted({1, self._first_height, bases[-1], bases[-1] + 1, top, top + 1} - {0}):
            header = self._branch[min(number, top)].header  # there is no block top + 1, so it borrows the top's hash
            base = max(base for base in bases if base < number)  # the base of that block's term
            has_headers_from_term_start = base >= self._first_height - 1 and number <= top
            must_accept = number in bases or has_headers_from_term_start
            known = self._newcomer._replace(trusted=TrustedBlock(number, header.hash))
            yield f"that trusts block {number}", self._true_offer, known, must_accept
            if must_accept:
                known = self._newcomer._replace(trusted=TrustedBlock(number, other_block(header).hash))
                yield f"that trusts another block {number}", self._true_offer, known, False

    def _check_installation(self, snapshot: Snapshot) -> Iterator[str]:
        """Install the snapshot in place of a database with marker rows, and yield the problems of the result."""
        config = replace(self._node.config, trusted=None, keep_blocks=0)
        old, new = MemoryStore(), MemoryStore()  # an installation reads `old` and fills `new`
        Node(config, old)  # writes genesis
        # `read_known` drops a trusted block that the database has reached. This one has not reached block 1.
        known = read_known(old, config.genesis, self._branch[0], (), TrustedBlock(1, self._branch[1].hash))
        if known.trusted is None:
            yield "a node without blocks would take a snapshot without regard to its trusted block"
        # The added row stands for an entry of the former block tree.
        rows_to_drop = [*_ROWS_TO_DROP, (Table.META, TREE_PREFIX + bytes(40), b"former")]
        old.write(Batch(*_ROWS_TO_KEEP, *rows_to_drop))
        # Claim another final block than `old` has. The installation must raise, which skips the `yield`.
        with suppress(StoreRefused):
            install_snapshot(old, MemoryStore(), snapshot, known._replace(final=self._top))
            yield "a snapshot replaces a database that has changed since its verification"
        install_snapshot(old, new, snapshot, known)
        for table, key, value in (*_ROWS_TO_KEEP, *rows_to_drop):
            was_kept = new.get(table, key) == value
            must_keep = (table, key, value) in _ROWS_TO_KEEP
            if was_kept != must_keep:
                yield f"the installation of a snapshot mishandles the row {key!r} of table {table.value}"
        if bool(new.get(Table.CONSENSUS, TERMS_BEGUN)) != bool(self._terms.borders):
            yield "the installed database does not say whether its validators have changed"
        for key, certificate in self._true_offer[Table.CERTIFICATES].items():
            if new.get(Table.CERTIFICATES, key) != certificate:
                yield "the installed database lacks a certificate of the snapshot"
        # Delete the marker rows, which hold no valid data, before a node opens the database.
        new.write(Batch(*((table, key, None) for table, key, _ in _ROWS_TO_KEEP)))
        node = Node(config, new)
        installed = Installed(top=self._top.number, first=self._full_blocks()[-1].number, header=self._first_height)
        audit = StoredRows(node, self._subject, installed)
        top = installed.top
        # `marks` begins with the heights of the head, last final block, stored state, first body and first header.
        if audit.marks[:5] != (top, top, top, installed.first, installed.header):
            yield f"after a snapshot with {installed}, the database has {audit.marks}"
        # The weight of a certified chain is its height.
        if cast(Terms, node.view.terms()).borders != self._terms.borders or node.sync.weight != top:
            yield f"a node that starts at the snapshot after block {top} has other terms or another weight"
        yield from (f"after a snapshot, {problem}" for problem in audit.problems_of_copy(self._verifier))
