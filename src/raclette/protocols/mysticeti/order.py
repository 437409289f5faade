"""Conversion of the Mysticeti graph into blocks: each committed leader vertex and its unordered history form one.

In each round every replica proposes a *vertex*: transactions, and references (`Ref`) to earlier vertices, its parents.
All replicas must derive the same chain from this graph:

1. Each round has a list of leaders. A *slot* is a round and a position (*rank*) in that list. `Committer` decides, slot
   by slot, whether the leader's vertex is committed or skipped.
2. A committed vertex *orders* its *history*: itself and its ancestors within `depth` rounds, except those that an
   earlier leader has ordered. Their transactions become one block, which is final at once,
   unless the ledger runs users' code (MYS-45, CODE-7).
3. The replicas sign (*seal*) the block. With a quorum of seals it is *certified*: others can adopt it without a graph.

The block's header names the leader and slot in `extra_data`, and the vertex's digest in `mix_hash`, so a replica that
restarts or joins midway can reconstruct which vertices are already ordered.

To change the validator set, replicas put a *mark*, a `mix_hash` with a non-zero nonce, into their vertices. With enough
support a block takes the mark in place of the digest, and is this set's last. *Seats* are voting weights, of which f
(`committee.faults`) may be Byzantine. MYS-n are rules of spec/mysticeti.md.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from raclette.chain.block import Block
from raclette.chain.header import ZERO_NONCE, Header
from raclette.engine.contract import Draft
from raclette.engine.effects import Adopt, Finalize
from raclette.engine.nesting import Mark
from raclette.primitives.errors import InvariantBroken, Unjudged
from raclette.primitives.signing import NODE_ID_BYTES
from raclette.protocols.kit.finalisation import ROUND_BYTES, extra_data
from raclette.protocols.mysticeti.committer import Committer, Slot
from raclette.protocols.mysticeti.dates import median_date
from raclette.protocols.mysticeti.graph import Graph
from raclette.protocols.mysticeti.messages import Ref

if TYPE_CHECKING:
    from raclette.protocols.mysticeti.engine import MysticetiEngine

# A header encodes its slot: the round, then the leader's rank in the last byte.
RANK_BITS = 8
# MYS-30: after this many rounds without a block, an empty one is made. Only blocks are certified, and old vertices are
# dropped only when the certified round advances.
QUIET_MAX = 24


def encode_slot(slot: Slot) -> int:
    """Encode a slot as an order-preserving 64-bit integer."""
    return slot.round << RANK_BITS | slot.rank


def slot_of(header: Header, start: int = 0) -> Slot:
    """Return the slot that produced a block (MYS-31); Slot(0, 0) for the starting block, number `start`."""
    if len(header.extra_data) != NODE_ID_BYTES + ROUND_BYTES or header.number <= start:
        return Slot(0, 0)
    encoded = int.from_bytes(header.extra_data[NODE_ID_BYTES:], "big")
    return Slot(encoded >> RANK_BITS, encoded & ((1 << RANK_BITS) - 1))


class Order:
    """Ordering state: `last` is the last decided slot, `certified` the last block that a quorum sealed.

    - `ordered` holds the ordered vertices above `horizon`. It is None at the start and after `resume`. The engine then
      calls `rebuild_ordered` until that succeeds, and no block is made meanwhile.
    - `missing` lists the leader vertices that must be fetched before `rebuild_ordered` can succeed.
    - `horizon` is the highest round that is no longer needed (MYS-32), since a replica that lacks it can start from
      `certified`. Both are set by `certify`.

    With `depth` 10, `last` in round 50 and `certified` from round 45, `expired_round` is 40, `horizon` 35 and `lag` 5.
    """

    def __init__(
        self, core: MysticetiEngine, graph: Graph, committer: Committer, depth: int, certified: Header
    ) -> None:
        self._core = core
        self._graph = graph
        self._committer = committer
        self._depth = depth  # how many rounds of its history a leader vertex orders
        self.ordered: set[Ref] | None = None
        self.missing: tuple[Ref, ...] = ()
        # Whether the last block built from the graph had no transactions. Only `pace.py` reads it.
        self.last_was_empty = False
        # `core` is the replica's engine. `core.final` is its last final header, and `core.start` the number of the
        # block from which this validator set began.
        self.last = self.slot_of(core.final)
        self.certify(certified)

    def slot_of(self, header: Header) -> Slot:
        """Return the slot that produced a block (MYS-31)."""
        return slot_of(header, self._core.start)

    def certify(self, header: Header) -> None:
        """Record the last certified block and advance the horizon (MYS-35)."""
        self.certified = header
        self.horizon = max(0, self.slot_of(header).round - self._depth)

    @property
    def lag(self) -> int:
        """Number of rounds that are decided locally but not certified."""
        return self.last.round - self.slot_of(self.certified).round

    @property
    def expired_round(self) -> int:
        """MYS-30: the highest round whose vertices are too old for any later leader to order."""
        return max(0, self.last.round - self._depth)

    # --- resuming from a certified block --------------------------------------------------------------------------

    def resume(self) -> None:
        """Continue from `core.final` after the engine has moved it, as to a block from a peer (MYS-40)."""
        self.last = self.slot_of(self._core.final)
        self.ordered = None

    def rebuild_ordered(self) -> None:
        """Reconstruct `ordered` from the leader vertices that the last blocks name, once they are present."""
        leaders = list(self._final_leaders())
        self.missing = tuple(ref for ref in leaders if ref not in self._graph)
        if not self.missing:
            self.ordered = set()
            for ref in reversed(leaders):
                # `history` returns the vertex and its ancestors, and stops at the vertices in `without`.
                self.ordered.update(self._graph.history(ref, lowest=self.horizon + 1, without=self.ordered))

    def _final_leaders(self) -> Iterator[Ref]:
        """Yield the leader vertices of the final blocks above the horizon, newest first."""
        core = self._core
        header: Header | None = core.final
        while header is not None and self.slot_of(header).round > self.horizon:
            author = core.committee.numbers[header.extra_data[:NODE_ID_BYTES]]
            yield Ref(self.slot_of(header).round, author, header.mix_hash)
            header = core.chain.header(header.parent_hash)

    # --- executing decided slots ----------------------------------------------------------------------------------

    def execute_decided(self, top: int) -> list[Block]:
        """Execute all newly decided slots and return their blocks. `top` is the graph's highest round."""
        if self.ordered is None:
            return []
        blocks: list[Block] = []
        before = self.last
        for slot, verdict in self._committer.decide(self.last, top):
            try:
                # `verdict.chosen` is the committed leader vertex, or None if the slot is skipped.
                block = self._execute(slot, verdict.chosen) if verdict.chosen is not None else None
            except Unjudged:  # the next call tries this slot again
                break
            self.last = slot
            if block is not None:
                blocks.append(block)
        if self.last != before:
            horizon = self.horizon
            self.ordered = {ref for ref in self.ordered if ref.round > horizon}
        return blocks

    def _execute(self, slot: Slot, leader: Ref) -> Block | None:
        """Build and finalise a block from the leader's unordered history, skipping invalid transactions (MYS-30).

        Returns None if no block is needed, or if this validator set has already made its last block.
        """
        if self.ordered is None:
            raise InvariantBroken("cannot execute the graph before the ordered vertices are known")
        core, vertices = self._core, self._graph.vertices
        lowest_round = max(1, leader.round - self._depth + 1)
        # The history is sorted by round, author and digest, so all replicas get the same order of transactions.
        unordered = self._graph.history(leader, lowest_round, self.ordered)
        self.ordered.update(unordered)
        # A vertex's `block` is only a container for its encoded transactions, not a block of the chain.
        bodies = [(ref.author, vertices[ref.digest].block) for ref in unordered]
        proposed = [(raw, author) for author, body in bodies if body is not None for raw in body.transactions]
        if self._has_ended():
            return None
        vertex, mark = vertices[leader.digest], self._mark(leader)
        has_recent_block = slot.round - self.slot_of(core.final).round < QUIET_MAX
        # With `due`, the leader asks for a block even if there are no transactions.
        if not proposed and not vertex.due and has_recent_block and mark is None:
            # No block names this leader, so a replica that reconstructs `ordered` treats these vertices as unordered.
            # That is harmless, since they have no transactions.
            return None
        draft = Draft(
            self._time(leader),
            beneficiary=vertex.header.beneficiary,
            extra_data=extra_data(vertex.sender, encode_slot(slot)),
            mix_hash=leader.digest if mark is None else mark.mix_hash,
            nonce=ZERO_NONCE if mark is None else mark.nonce,
            transactions=tuple(raw for raw, _ in proposed),
            # If not all transactions fit, each of their proposers gets an equal share of the block.
            proposers=tuple(author for _, author in proposed),
        )
        try:
            block = core.chain.build(core.final, draft)
        except Unjudged:
            self.ordered.difference_update(unordered)
            raise
        core.chain.check(block)  # raises if the block is invalid
        # Make the block the head, and final. Its certificate is stored later, once a quorum has sealed it.
        if not core.results_may_differ:
            core.emit(Adopt(block.hash), Finalize(block.hash, certificate=b""))
        core.final = block.header
        self.last_was_empty = not block.transactions
        return block

    def _has_ended(self) -> bool:
        """Return whether the last final block has this validator set's mark, so that no block may follow (MYS-37)."""
        final = self._core.final
        # A mark on the starting block has ended the previous validator set, not this one.
        return final.nonce != ZERO_NONCE and final.number > self._core.start

    def _mark(self, leader: Ref) -> Mark | None:
        """Return the mark that ends this validator set with the leader's block, or None (MYS-36).

        The leader's parents of the previous round must carry the mark with more than f seats, so that at least one
        honest replica wants the change. If several marks qualify, the lowest wins.
        """
        graph, committee = self._graph, self._core.committee
        authors: dict[Mark, list[int]] = {}
        for ref in graph.vertices[leader.digest].parents:
            if ref.round == leader.round - 1 and ref in graph:
                header = graph.vertices[ref.digest].header
                if header.nonce != ZERO_NONCE:
                    authors.setdefault(Mark(header.mix_hash, header.nonce), []).append(ref.author)
        return min((mark for mark, by in authors.items() if committee.weigh(by) > committee.faults), default=None)

    def _time(self, leader: Ref) -> int:
        """Return the seat-weighted median timestamp of the leader's parents (MYS-33).

        The parents are a quorum, so Byzantine replicas alone cannot move it. A leader of round 1 has no parents, so its
        own timestamp is used. The result, in seconds, is never before that of the previous block.
        """
        graph, vertices = self._graph, self._graph.vertices
        parents = [ref for ref in vertices[leader.digest].parents if ref.round == leader.round - 1 and ref in graph]
        return max(self._core.final.timestamp, median_date(graph, parents or [leader], self._core.committee.weights))
