"""Requests for the Mysticeti vertices that a replica lacks.

A *vertex* is one replica's proposal for a round, and is usable only with the earlier vertices that it refers to. A WANT
message requests those. A *second* vertex is an equivocation: another one of the same author and round.

`core` is the replica's engine. `core.teller` is the peer that sent the current message, and `core.tell` sends to one
replica. `core.arrivals` buffers incomplete vertices, and `core.order.missing` lists absent ones that final blocks name.
*Seats* are voting weights, of which f may be Byzantine. MYS-n are rules of spec/mysticeti.md.

Replicas are known by number: `core.me` is ours, and `core.committee.numbers` maps node ids to numbers. A `Ref` names a
vertex by its round, its author's number and its digest.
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
    """One replica's outstanding vertex requests."""

    def __init__(self, core: "MysticetiEngine") -> None:
        self._core = core
        # Missing vertex -> replica number -> the time (ns) at which that replica was last asked for it.
        self._asked: dict[Ref, dict[int, int]] = {}
        # The accepted second vertices that count against `SECONDS_MAX`.
        self._equivocations: set[Ref] = set()

    def accepts_equivocation(self, ref: Ref) -> bool:
        """Return whether a second vertex of one author and round is taken (MYS-13)."""
        core = self._core
        # `is_needed` holds if a final block, or a vertex of another author, depends on `ref`.
        if ref in self._equivocations or core.arrivals.is_needed(ref, core.order.missing):
            return True
        # Any other second vertex is taken only within its author's quota, and only if we have requested it.
        if sum(other.author == ref.author for other in self._equivocations) >= SECONDS_MAX:
            return False
        is_asked = ref in self._asked
        if is_asked:
            self._equivocations.add(ref)
        return is_asked

    def lacking(self) -> tuple[Ref, ...]:
        """Return up to `PARENTS_MAX` missing vertices, the limit of a WANT, except those of non-existent authors."""
        core = self._core
        missing = (*core.order.missing, *core.arrivals.wanted())
        return tuple(ref for ref in missing if ref.author < core.committee.size)[:PARENTS_MAX]

    def ask_sender(self, top: Ref) -> None:
        """Ask the peer that sent `top` for its missing ancestors, even if others were asked.

        A Byzantine peer may never answer. Asking stops at more than f seats, which include an honest replica.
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
            is_enough = sender in recently_asked or core.committee.weigh(recently_asked) > core.committee.faults
            if ref.author < core.committee.size and not is_enough:
                refs.append(ref)
        self._ask(tuple(refs), sender)

    def ask_first(self, refs: tuple[Ref, ...]) -> None:
        """Request those of `refs` that were never requested, from the current sender or else the first one's author."""
        new = tuple(ref for ref in refs if ref not in self._asked)
        if new:
            self._ask(new, self._core.committee.numbers.get(self._core.teller, new[0].author))

    def ask_next(self) -> None:
        """Ask the next replica in turn for all that is missing: each may have all of it."""
        refs = self.lacking()
        if refs:
            self._ask(refs, self._core.next_asked())

    def _ask(self, refs: tuple[Ref, ...], replica: int) -> None:
        core = self._core
        if refs:
            for ref in refs:
                self._asked.setdefault(ref, {})[replica] = core.now
            # Also request the ancestors from round `since` on. Normally we have nearly all vertices up to
            # `quorum_round`, the highest round with a quorum. While the ordering state is being rebuilt
            # (`order.ordered` is None), we may lack everything above the horizon, the last round that is too old to
            # matter.
            since = 1 + (core.quorum_round if core.order.ordered is not None else core.order.horizon)
            core.tell(Want(refs, since), replica)

    def arrived(self, ref: Ref) -> None:
        """Note that a vertex is in the graph."""
        self._asked.pop(ref, None)

    def forget(self, horizon: int) -> None:
        """Drop what is known of rounds up to `horizon`."""
        self._asked = {ref: asked for ref, asked in self._asked.items() if ref.round > horizon}
        self._equivocations = {ref for ref in self._equivocations if ref.round > horizon}
