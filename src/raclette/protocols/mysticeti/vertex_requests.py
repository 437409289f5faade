"""Requests for the Mysticeti vertices that a replica lacks.

A *vertex* is one replica's proposal for a round. It refers to earlier vertices, each by a `Ref` (round, author's
replica number, digest), and enters our graph only after them. A `Want` message requests missing ones. Any one peer may
be Byzantine and never answer, so the engine asks in three ways (MYS-13 in spec/mysticeti.md):

- `ask_sender`, when a vertex arrives before its ancestors: whoever sent it must have them.
- `ask_first`, whenever the engine advances: for all that is `lacking` and was never requested.
- `ask_next`, when it retransmits: for all that is still lacking, from each replica in turn.

A *second* vertex is an equivocation: another one of the same author and round. It cannot simply be refused, since
honest vertices may refer to it. `accepts_equivocation` keeps its author from filling our memory that way.
"""

from typing import TYPE_CHECKING

from raclette.protocols.mysticeti.messages import PARENTS_MAX, Ref, Want
from raclette.protocols.parameters import repeat_interval

if TYPE_CHECKING:
    from raclette.protocols.mysticeti.engine import MysticetiEngine

# MYS-13: a count, not a time. So many second vertices are accepted from one author when only its own vertices depend on
# them. An honest replica that lost its records may create a few; a Byzantine one can create any number.
SECONDS_MAX = 32


class VertexRequests:
    """One replica's outstanding vertex requests. Of `core`, the replica's engine, it uses:

    - `arrivals`, the vertices that wait for ancestors; and `order.missing`, the absent ones that final blocks name.
    - `teller`, the node id of the current message's sender; and `tell`, which sends to a replica number. Ours is `me`.
    - `committee`: `numbers` maps node ids to replica numbers, `weigh` sums replicas' voting weight, and `faults` is the
      most weight that may be Byzantine.
    """

    def __init__(self, core: MysticetiEngine) -> None:
        self._core = core
        # Missing vertex -> replica number -> the time (ns) at which that replica was last asked for it.
        self._asked: dict[Ref, dict[int, int]] = {}
        # The accepted second vertices that count against `SECONDS_MAX`.
        self._equivocations: set[Ref] = set()

    def accepts_equivocation(self, ref: Ref) -> bool:
        """Return whether to accept a second vertex, and if need be charge it to its author's quota (MYS-13)."""
        core = self._core
        # `is_needed` holds if a final block, or a vertex of another author, depends on `ref`.
        if ref in self._equivocations or core.arrivals.is_needed(ref, core.order.missing):
            return True
        # Any other second vertex is taken only within its author's quota, and only if we have requested it.
        quota_used = sum(other.author == ref.author for other in self._equivocations)
        if quota_used >= SECONDS_MAX:
            return False
        is_asked = ref in self._asked
        if is_asked:
            self._equivocations.add(ref)
        return is_asked

    def lacking(self) -> tuple[Ref, ...]:
        """Return the missing vertices, as many as fit into one `Want` (`PARENTS_MAX`)."""
        core = self._core
        missing = (*core.order.missing, *core.arrivals.wanted())
        # A Byzantine vertex can refer to an author that does not exist. Nobody could supply such a vertex.
        return tuple(ref for ref in missing if ref.author < core.committee.size)[:PARENTS_MAX]

    def ask_sender(self, top: Ref) -> None:
        """Request the missing ancestors of `top`, a vertex that has just arrived, from its sender.

        An ancestor is left out if, within the retransmission interval, it was requested from this sender or from so
        many replicas that one of them is honest.
        """
        core = self._core
        # If the sender is not a validator, ask the vertex's author.
        sender = core.committee.numbers.get(core.teller, top.author)
        repeat_ns = repeat_interval(core.parameters.repeat_ms)
        refs = []
        # `missing_below` skips the vertices that it has searched for this sender within the last `repeat_ns`.
        missing = core.arrivals.missing_below(top, sender, core.now, repeat_ns) if sender != core.me else ()
        for ref in missing:
            recently_asked = [replica for replica, at in self._asked.get(ref, {}).items() if core.now - at < repeat_ns]
            is_covered = sender in recently_asked or core.committee.weigh(recently_asked) > core.committee.faults
            if ref.author < core.committee.size and not is_covered:
                refs.append(ref)
        self._ask(tuple(refs), sender)

    def ask_first(self, refs: tuple[Ref, ...]) -> None:
        """Request those of `refs` that were never requested before."""
        new = tuple(ref for ref in refs if ref not in self._asked)
        if new:
            # Without a sender that is a validator, ask an author: it has at least its own vertex.
            replica = self._core.committee.numbers.get(self._core.teller, new[0].author)
            self._ask(new, replica)

    def ask_next(self) -> None:
        """Ask the next replica in turn for all that is lacking. Any replica can supply any author's vertices."""
        refs = self.lacking()
        if refs:
            self._ask(refs, self._core.next_asked())

    def _ask(self, refs: tuple[Ref, ...], replica: int) -> None:
        core = self._core
        if refs:
            for ref in refs:
                self._asked.setdefault(ref, {})[replica] = core.now
            # Also request the ancestors of `refs` from round `since` on. Normally we have nearly all vertices up to
            # `quorum_round`, the highest round with a quorum. While the record of the vertices ordered so far is being
            # rebuilt, any round above the horizon (see `forget`) may have gaps.
            is_rebuilding = core.order.ordered is None
            since = 1 + (core.order.horizon if is_rebuilding else core.quorum_round)
            core.tell(Want(refs, since), replica)

    def arrived(self, ref: Ref) -> None:
        """Note that a vertex is in the graph."""
        self._asked.pop(ref, None)

    def forget(self, horizon: int) -> None:
        """Drop the requests and free the quotas of rounds up to `horizon`, the last round too old to matter."""
        self._asked = {ref: asked for ref, asked in self._asked.items() if ref.round > horizon}
        self._equivocations = {ref for ref in self._equivocations if ref.round > horizon}
