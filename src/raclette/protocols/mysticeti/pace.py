"""Pacing for Mysticeti: when a replica proposes its next vertex, and in which round.

Each replica signs one *vertex* per round, with transactions and references (`Ref`) to earlier vertices. Each leader of
a round r has a *slot*, which is decided by committing or skipping its vertex. Vertices of round r + 1 vote for that
vertex by referring to it, and those of r + 2 (r + `WAVE`) certify it by referring to a quorum of votes. If honest
replicas proposed too early or left out rounds, fast Byzantine ones could thus keep every slot undecided.

Before it proposes, the engine (`core`) asks `is_busy`, `next_round` and `allows`. These read from it:

- `quorum_round`: the highest round with vertices of a quorum. The *current round* is the next one.
- `pending_vertices`: the vertices with unordered transactions.
- `final`: our last block, made from committed vertices; `proven`: the last one that a quorum has signed (*sealed*).
- `over(name, key, ms)`: whether the timer `name` has expired. The first call starts it, and its expiry wakes the
  engine. A new `key` restarts it; a new `ms` does not. A pass of the engine that does not reach the call cancels the
  timer and forgets its expiry, so the place of the call matters in `is_busy` and `allows`.

MYS-n are rules of spec/mysticeti.md.
"""

from collections import deque
from typing import TYPE_CHECKING

from raclette.engine.contract import Draft
from raclette.primitives.errors import Unjudged
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.mysticeti.committer import WAVE
from raclette.protocols.mysticeti.messages import Ref, Vertex

if TYPE_CHECKING:
    from raclette.protocols.mysticeti.engine import MysticetiEngine

# So many vertices may be sent within `pace_ms`: three rounds for one decision, and one for the others to learn of it.
BURST = 4
# MYS-18: the leader timeout grows by `patience_ms` for every so many undecided rounds. Normally three are undecided.
ROUNDS_PER_TIMEOUT_STEP = 8


class Pace:
    """Pacing state of one replica. The engine appends the time (ns) of each of its vertices to `proposal_times`."""

    def __init__(self, core: MysticetiEngine) -> None:
        self._core = core
        self.proposal_times: deque[int] = deque(maxlen=BURST)
        # A cache of failed trial executions: the hash of the block on which they ran (b"": none yet), and the vertices.
        self._unexecutable: tuple[bytes, set[Ref]] = (b"", set())

    def is_busy(self) -> bool:
        """Return whether a vertex is needed (MYS-16): work waits, or others lag behind our last block."""
        core = self._core
        # If no quorum seals our last block, the others may lack vertices that only our next vertex would lead them to.
        # This is computed before the `or` below, so that the timer runs on while there is work. Its key restarts it
        # with each newly sealed block.
        seals_overdue = core.proven.number < core.final.number and core.over(
            "seals", core.proven.number, core.parameters.patience_ms
        )
        # `has_work` holds if the mempool has transactions, or if a block is due without any.
        return core.has_work(core.final) or self._has_executable_vertex() or seals_overdue

    def _has_executable_vertex(self) -> bool:
        """Return whether a pending vertex has a transaction that justifies another round.

        A Byzantine replica can repeat old transactions indefinitely, and so keep an idle chain busy. After an empty
        block, transactions therefore count only if a trial execution succeeds. Otherwise all of them count.
        """
        core = self._core
        if not core.order.last_was_empty:
            return bool(core.pending_vertices)
        if self._unexecutable[0] != core.final.hash:
            self._unexecutable = core.final.hash, set()
        _, unexecutable = self._unexecutable
        for ref, vertex in core.pending_vertices.items():
            if ref not in unexecutable:
                if self._is_executable(vertex):
                    return True
                unexecutable.add(ref)
        return False

    def _is_executable(self, vertex: Vertex) -> bool:
        """Return whether any transaction of this vertex can execute on the last final block."""
        core = self._core
        # `block` is optional only because a vertex is decoded without it. Every vertex in the graph has one.
        transactions = () if vertex.block is None else vertex.block.transactions
        # `build` leaves out what it cannot execute. If the first transaction succeeds, the rest need not be tried.
        drafts = (Draft(core.final.timestamp, transactions=some) for some in (transactions[:1], transactions[1:]))
        try:
            return any(draft.transactions and core.chain.build(core.final, draft).transactions for draft in drafts)
        except Unjudged:
            return False

    def next_round(self, last_proposed: int) -> int:
        """Return the current round, or an earlier one that needs our vertex to certify or to lead (MYS-17).

        `last_proposed` is the round of our last vertex. The engine ensures that it is at most `quorum_round`, so the
        result is above it. With 3, a first undecided round of 5 and a current round of 9, we propose in 7, 8 and 9.
        """
        core = self._core
        # `decided` is the last decided slot; its `rank` is its index among the round's leaders.
        decided = core.order.last
        parent_round = core.quorum_round
        is_round_decided = decided.rank + 1 >= len(core.leaders(decided.round))
        first_undecided_round = decided.round + 1 if is_round_decided else decided.round
        # Catching up starts at the first undecided slot's certifying round (r + 2), not at its voting round (r + 1); or
        # at `parent_round`, if that is earlier and we lead it, or if its available vertices need ours for a quorum.
        needed = first_undecided_round + WAVE
        skips_parent_round = last_proposed < parent_round < needed
        if skips_parent_round and (
            core.me in core.leaders(parent_round) or core.availability.lacks_quorum(parent_round)
        ):
            needed = parent_round
        current_round = parent_round + 1
        # Skip the rounds below `needed`, and then propose in every round up to the current one.
        return min(current_round, max(last_proposed + 1, needed))

    def allows(self, round: int) -> bool:
        """Return whether a vertex for `round` may be sent now. A round that has a quorum waits for no leader."""
        core, parent_round = self._core, self._core.quorum_round
        if not self._is_within_rate_limit(round):
            return False
        parent_authors = {ref.author for ref in core.availability.parents(round - 1)}
        is_any_withheld = len(parent_authors) < len(core.graph.authors(round - 1))
        # MYS-27: `availability` has timers of its own for the wait for a quorum of parents.
        lacks_parents = is_any_withheld and core.committee.weigh(parent_authors) < core.committee.quorum
        if round <= parent_round or not self._awaits_vertices(parent_round, parent_authors):
            return not lacks_parents
        # This timer starts only once the rate limit has passed, so the two waits add up.
        timed_out = core.over("leaders", parent_round, self._leader_timeout_ms(parent_round))
        # MYS-19: even after the timeout, wait for a quorum without the future-dated vertex, or for our clock to catch
        # up. With f = 0, a quorum may need that very vertex, so the timeout ends the wait.
        tolerates_faults = core.committee.faults > 0
        return timed_out and not lacks_parents and not (tolerates_faults and self._is_misdated(parent_round))

    def _is_within_rate_limit(self, round: int) -> bool:
        """Return whether another vertex keeps us within BURST vertices per `pace_ms`.

        After the clock is set back, `core.now` stands still, and only the timer ends the wait. Its key is the round,
        which differs for each vertex. Entries of `proposal_times` can then be equal, so with one of them as the key, a
        single expiry would let several vertices through.
        """
        core = self._core
        if len(self.proposal_times) < BURST:
            return True
        remaining_ns = self.proposal_times[0] + core.parameters.pace_ms * MILLISECOND - core.now
        return remaining_ns <= 0 or core.over("pace", round, -(-remaining_ns // MILLISECOND))  # rounded up

    def _awaits_vertices(self, parent_round: int, authors: set[int]) -> bool:
        """Return whether the round lacks a leader, votes for the previous leaders (MYS-18), or a timely quorum.

        `authors` are those of the round's vertices to which we may refer.
        """
        core = self._core
        # Round 0 has no vertices, so round 1 waits for none.
        return parent_round > 0 and (
            any(leader not in authors for leader in core.leaders(parent_round))
            or core.committer.awaits_votes(parent_round - 1)
            or self._is_misdated(parent_round)
        )

    def _is_misdated(self, parent_round: int) -> bool:
        """Return whether we would have to refer to a round-1 vertex dated in the future (MYS-19).

        A block's timestamp is the median of those of its leader vertex's parents, which faulty replicas cannot control.
        A vertex of round 1 has no parents, so its own timestamp is used, and no later block may be dated earlier.
        """
        # `eligible_parents` keeps a future-dated vertex only if there is no quorum without such vertices.
        return parent_round == 1 and any(map(self._is_future_dated, self.eligible_parents(parent_round)))

    def _leader_timeout_ms(self, parent_round: int) -> int:
        """Return the leader timeout, which grows with the number of undecided rounds (MYS-18)."""
        undecided_rounds = parent_round - self._core.order.last.round
        return self._core.parameters.patience_ms * (1 + undecided_rounds // ROUNDS_PER_TIMEOUT_STEP)

    def eligible_parents(self, parent_round: int) -> list[Ref]:
        """Return the vertices of a round to which our next vertex should refer: one for each author (MYS-25).

        In round 1, future-dated vertices are left out if the others still form a quorum (MYS-19).
        """
        committee = self._core.committee
        first_refs = self._core.availability.parents(parent_round)
        if parent_round > 1:
            return first_refs
        timely = [ref for ref in first_refs if not self._is_future_dated(ref)]
        return timely if committee.weigh([ref.author for ref in timely]) >= committee.quorum else first_refs

    def _is_future_dated(self, ref: Ref) -> bool:
        """Return whether a round-1 vertex could give a block a timestamp in the future.

        Only a leader's vertex makes a block, and only if it has transactions or asks for a block (`due`).
        """
        core = self._core
        vertex = core.graph.vertices[ref.digest]
        # `block` is never None in the graph. An honest vertex of round 1 has no work (MYS-38), whatever its clock.
        has_work = vertex.due or vertex.block is None or bool(vertex.block.transactions)
        makes_block = has_work and ref.author in core.leaders(1)
        wall_clock_s = core.clock // SECOND
        return makes_block and vertex.header.timestamp > wall_clock_s + core.parameters.clock_drift_s
