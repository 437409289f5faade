"""Block timestamps (*dates*) in Mysticeti, and the rule that keeps new transactions from getting an old one.

Each replica signs one timestamped *vertex* per round, which refers to vertices of the round before, its *parents*. A
block's date is the median of its leader vertex's parents, weighted by *seats* (voting weights). After a pause these are
old, so a replica first proposes vertices without *work*: they have no transactions and ask for no block.

MYS-n are rules of spec/mysticeti.md.
"""

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.mysticeti.graph import Graph
from raclette.protocols.mysticeti.messages import Ref

if TYPE_CHECKING:
    from raclette.protocols.mysticeti.engine import MysticetiEngine

# MYS-39: a date is recent up to this age (ns) plus the leader timeout `patience_ms`. The margin is needed because dates
# are rounded down to seconds, and clocks differ.
RECENT = 2 * SECOND


def median_date(graph: Graph, refs: Iterable[Ref], weights: Sequence[int]) -> int:
    """Return the lower median, by seats, of the timestamps of one or more vertices (MYS-33).

    The result is in seconds since 1970. `weights` has the seats by replica number.
    """
    dates = sorted(graph.vertices[ref.digest].header.timestamp for ref in refs for _ in range(weights[ref.author]))
    return dates[(len(dates) - 1) // 2]


class Dates:
    """A proposer's check that its work gets a recent date from a quorum's clocks."""

    def __init__(self, core: MysticetiEngine) -> None:
        self._core = core
        # The round since which all our vertices have had parents with an old date; None if the last had a recent one.
        self._old_since: int | None = None

    def admit_work(self, round: int) -> bool:
        """Return whether our vertex of `round` may hold transactions or ask for a block. Call once per vertex."""
        core = self._core
        if round == 1:
            # MYS-38: without parents, the leader's own clock would date the block. If ours is ahead, the others would
            # wait for that date, and we could not sign a corrected vertex.
            return False
        if self._is_recent(core.pace.eligible_parents(round - 1)):
            self._old_since = None
            return True
        if self._old_since is None:
            self._old_since = round
        # MYS-39: admit work anyway once one of our empty vertices since that round has been ordered. If the date is
        # still old then, the cause is a wrong clock or slow rounds, which must not keep transactions out.
        return any(ref.author == core.me and ref.round >= self._old_since for ref in core.order.ordered or ())

    def _is_recent(self, parents: Sequence[Ref]) -> bool:
        core = self._core
        # `core.clock` is the local wall clock, in nanoseconds.
        earliest = core.clock - RECENT - core.parameters.patience_ms * MILLISECOND
        return bool(parents) and median_date(core.graph, parents, core.committee.weights) * SECOND >= earliest
