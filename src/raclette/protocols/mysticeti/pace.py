"""Pacing for Mysticeti: when a replica proposes its next vertex, and in which round.

A vertex sent too early certifies nothing, and a skipped round lacks the replica's vote. In both cases Byzantine
replicas that are always first could keep every slot undecided.
"""

from collections import deque
from typing import TYPE_CHECKING

from raclette.engine.contract import Draft
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.mysticeti.committer import WAVE
from raclette.protocols.mysticeti.messages import Ref, Vertex

if TYPE_CHECKING:
    from raclette.protocols.mysticeti.engine import MysticetiEngine

# Rounds that one decision takes, plus one for the others to learn of it.
BURST = 4
# MYS-18: undecided rounds after each of which a replica waits longer. In good times there are three.
STALLED = 8


class Pace:
    """Pacing state of one replica. `spoke` holds the times of its latest vertices."""

    def __init__(self, core: "MysticetiEngine") -> None:
        self._core = core
        self.spoke: deque[int] = deque(maxlen=BURST)
        # Vertices of which no transaction can be executed on the final block with this hash.
        self._futile: tuple[bytes, set[Ref]] = (b"", set())

    def is_busy(self) -> bool:
        """Return whether a vertex is needed (MYS-16): work waits, or others lag behind our last block."""
        core = self._core
        is_ahead = core.proven.number < core.final.number and core.over(
            "seals", core.proven.number, core.parameters.patience_ms
        )
        return core.has_work(core.final) or self._has_cargo() or is_ahead

    def _has_cargo(self) -> bool:
        """Return whether the graph holds an executable transaction.

        Transactions are tried only after an empty block: a Byzantine replica can repeat old ones indefinitely.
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
        """Return whether any transaction of this vertex can execute on the final block; tries the first one first."""
        core, transactions = self._core, () if vertex.block is None else vertex.block.transactions
        drafts = (Draft(core.final.timestamp, transactions=some) for some in (transactions[:1], transactions[1:]))
        return any(draft.transactions and core.chain.build(core.final, draft).transactions for draft in drafts)

    def next_round(self, last_spoken: int) -> int:
        """Return the current round, or an earlier one that needs our vertex as a vote or as leader (MYS-17)."""
        core = self._core
        here, last = core.reached, core.order.last
        is_done = last.rank + 1 >= len(core.leaders(last.round))
        needed = last.round + is_done + WAVE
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
        is_over = core.over("leaders", here, self._patience_ms(here))
        # MYS-19: if f > 0, the others will eventually form a quorum.
        return is_over and not (core.committee.faults and self._is_misdated(here))

    def _is_paced(self, round: int) -> bool:
        """Return whether `pace_ms` allows another vertex; BURST rounds may follow each other at once.

        The timer is keyed by round, since time stands still after a clock is set back.
        """
        core = self._core
        if len(self.spoke) < BURST:
            return True
        left = self.spoke[0] + core.parameters.pace_ms * MILLISECOND - core.now
        return left <= 0 or core.over("pace", round, -(-left // MILLISECOND))

    def _is_early(self, here: int) -> bool:
        """Return whether this round's leaders, or votes for the previous ones, are still awaited (MYS-18)."""
        core = self._core
        heard = core.graph.authors(here)
        return here > 0 and (
            any(leader not in heard for leader in core.leaders(here))
            or core.committer.awaits_votes(here - 1)
            or self._is_misdated(here)
        )

    def _is_misdated(self, here: int) -> bool:
        """Return whether we would have to refer to a round-1 vertex dated in the future (MYS-19).

        In round 1 the leader's clock alone dates the block, and later blocks cannot be dated earlier.
        """
        return here == 1 and any(map(self._is_ahead, self.timely(here)))

    def _patience_ms(self, here: int) -> int:
        """Return the leader timeout, which grows with the number of undecided rounds (MYS-18)."""
        return self._core.parameters.patience_ms * (1 + (here - self._core.order.last.round) // STALLED)

    def timely(self, here: int) -> list[Ref]:
        """Return each author's first vertex of a round; in round 1 without future-dated ones if a quorum remains."""
        committee = self._core.committee
        said = [refs[0] for refs in self._core.graph.authors(here).values()]
        if here > 1:
            return said
        timely = [ref for ref in said if not self._is_ahead(ref)]
        return timely if committee.weigh([ref.author for ref in timely]) >= committee.quorum else said

    def _is_ahead(self, ref: Ref) -> bool:
        """Return whether a round-1 vertex could date a block in the future. Only a leader's with work makes one."""
        core = self._core
        vertex = core.graph.vertices[ref.digest]
        has_work = vertex.due or vertex.block is None or bool(vertex.block.transactions)
        makes_block = has_work and ref.author in core.leaders(1)
        return makes_block and vertex.header.timestamp > core.clock // SECOND + core.parameters.clock_drift_s
