"""Pacing for Mysticeti: when a replica proposes its next vertex, and in which round.

Each replica signs one *vertex* per round. Its references to the previous round are votes that decide each leader's
*slot*, `WAVE` rounds later. A vertex sent too early lacks those references, and a skipped round lacks the replica's
vote. In both cases Byzantine replicas that are always first could keep every slot undecided.

`core` is the replica's engine. `core.reached` is the highest round with vertices of a quorum, `core.cargo` has the
vertices with unordered transactions, and `core.proven` is the last block that a quorum has signed (*sealed*).
`core.over(name, key, ms)` runs a timer, and returns whether `ms` have passed since its first call with this key. MYS-n
are rules of spec/mysticeti.md.
"""

from collections import deque
from typing import TYPE_CHECKING

from raclette.engine.contract import Draft
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.mysticeti.committer import WAVE
from raclette.protocols.mysticeti.messages import Ref, Vertex

if TYPE_CHECKING:
    from raclette.protocols.mysticeti.engine import MysticetiEngine

# So many vertices may be sent within `pace_ms`: three rounds for one decision, and one for the others to learn of it.
BURST = 4
# MYS-18: the leader timeout grows by `patience_ms` for every so many undecided rounds. Normally three are undecided.
STALLED = 8


class Pace:
    """Pacing state of one replica. `spoke` holds the times (ns) at which it sent its latest vertices."""

    def __init__(self, core: "MysticetiEngine") -> None:
        self._core = core
        self.spoke: deque[int] = deque(maxlen=BURST)
        # (hash of a final block, the vertices of which no transaction can be executed on that block).
        self._futile: tuple[bytes, set[Ref]] = (b"", set())

    def is_busy(self) -> bool:
        """Return whether a vertex is needed (MYS-16): work waits, or others lag behind our last block."""
        core = self._core
        seals_overdue = core.proven.number < core.final.number and core.over(
            "seals", core.proven.number, core.parameters.patience_ms
        )
        # `has_work` holds if the mempool has transactions, or if a block is due without any.
        return core.has_work(core.final) or self._has_cargo() or seals_overdue

    def _has_cargo(self) -> bool:
        """Return whether the graph holds an executable transaction.

        A Byzantine replica can repeat old transactions indefinitely, and so keep an idle chain busy. After an empty
        block, transactions therefore count only if a trial execution succeeds. Otherwise all of them count.
        """
        core = self._core
        if not core.order.last_was_empty:
            return bool(core.cargo)
        if self._futile[0] != core.final.hash:
            self._futile = core.final.hash, set()
        futile = self._futile[1]
        for ref, vertex in core.cargo.items():
            if ref not in futile:
                if self._is_executable(vertex):
                    return True
                futile.add(ref)
        return False

    def _is_executable(self, vertex: Vertex) -> bool:
        """Return whether any transaction of this vertex can execute on the last final block."""
        core, transactions = self._core, () if vertex.block is None else vertex.block.transactions
        # `build` leaves out what it cannot execute. If the first transaction succeeds, the rest need not be tried.
        drafts = (Draft(core.final.timestamp, transactions=some) for some in (transactions[:1], transactions[1:]))
        return any(draft.transactions and core.chain.build(core.final, draft).transactions for draft in drafts)

    def next_round(self, last_spoken: int) -> int:
        """Return the current round, or an earlier one that needs our vertex as a vote or as leader (MYS-17).

        `last_spoken` is the round of our last vertex.
        """
        core = self._core
        # `decided` is the last decided slot; its `rank` is its index among the round's leaders.
        here, decided = core.reached, core.order.last
        is_round_decided = decided.rank + 1 >= len(core.leaders(decided.round))
        # The round whose vertices can certify the first undecided slot.
        needed = decided.round + is_round_decided + WAVE
        if core.me in core.leaders(here):
            needed = min(needed, here)
        return min(here + 1, max(last_spoken + 1, needed))

    def allows(self, round: int) -> bool:
        """Return whether a vertex for `round` may be sent now. Rounds that have a quorum already need no waiting."""
        core, here = self._core, self._core.reached
        if not self._is_paced(round):
            return False
        if round <= here or not self._is_early(here):
            return True
        timed_out = core.over("leaders", here, self._patience_ms(here))
        # MYS-19: if the committee tolerates faults, keep waiting even after the timeout, until there is a quorum
        # without the future-dated vertex.
        return timed_out and not (core.committee.faults and self._is_misdated(here))

    def _is_paced(self, round: int) -> bool:
        """Return whether `pace_ms` allows another vertex; BURST rounds may follow each other at once.

        The timer's key is the round, not a time, since `core.now` stands still after the clock is set back.
        """
        core = self._core
        if len(self.spoke) < BURST:
            return True
        remaining_ns = self.spoke[0] + core.parameters.pace_ms * MILLISECOND - core.now
        return remaining_ns <= 0 or core.over("pace", round, -(-remaining_ns // MILLISECOND))

    def _is_early(self, here: int) -> bool:
        """Return whether this round's leaders, or votes for the previous ones, are still awaited (MYS-18)."""
        core = self._core
        authors = core.graph.authors(here)
        return here > 0 and (
            any(leader not in authors for leader in core.leaders(here))
            or core.committer.awaits_votes(here - 1)
            or self._is_misdated(here)
        )

    def _is_misdated(self, here: int) -> bool:
        """Return whether we would have to refer to a round-1 vertex dated in the future (MYS-19).

        In round 1 the leader's clock alone dates the block, and later blocks cannot be dated earlier.
        """
        return here == 1 and any(map(self._is_future_dated, self.timely(here)))

    def _patience_ms(self, here: int) -> int:
        """Return the leader timeout, which grows with the number of undecided rounds (MYS-18)."""
        return self._core.parameters.patience_ms * (1 + (here - self._core.order.last.round) // STALLED)

    def timely(self, here: int) -> list[Ref]:
        """Return the vertices of a round to which our next vertex should refer: the first of each author.

        In round 1, future-dated vertices are left out if the others still form a quorum (MYS-19).
        """
        committee = self._core.committee
        first_refs = [refs[0] for refs in self._core.graph.authors(here).values()]
        if here > 1:
            return first_refs
        timely = [ref for ref in first_refs if not self._is_future_dated(ref)]
        return timely if committee.weigh([ref.author for ref in timely]) >= committee.quorum else first_refs

    def _is_future_dated(self, ref: Ref) -> bool:
        """Return whether a round-1 vertex could give a block a timestamp in the future.

        Only a leader's vertex makes a block, and only if it has transactions or asks for a block (`due`).
        """
        core = self._core
        vertex = core.graph.vertices[ref.digest]
        has_work = vertex.due or vertex.block is None or bool(vertex.block.transactions)
        makes_block = has_work and ref.author in core.leaders(1)
        return makes_block and vertex.header.timestamp > core.clock // SECOND + core.parameters.clock_drift_s
