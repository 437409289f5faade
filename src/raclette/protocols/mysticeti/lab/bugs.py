"""Planted bugs of Mysticeti: incomplete graphs, state lost in restarts, and wrong commit rules.

Each *mutant* monkey-patches the real code (`Swap`), and randomised tests must then report one of its `invariants`.
`SAFETY` and `PROGRESS` list the checkers of agreement and of liveness. `source` says where the bug or the rule was
published. MYS-n are rules of spec/mysticeti.md.

Each replica signs one *vertex* of the graph per round. A *slot* is one leader's position in a round. Its `Verdict`
names the committed vertex, or None to skip it. A later committed vertex, the *anchor*, decides slots that stayed open.
"""

from collections.abc import Mapping
from typing import Any

from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import PROGRESS, SAFETY, Swap, mutant
from raclette.protocols.committee import Committee
from raclette.protocols.kit.messaging import SAID, Speaker
from raclette.protocols.mysticeti.committer import Committer, Slot, Verdict
from raclette.protocols.mysticeti.engine import MysticetiEngine
from raclette.protocols.mysticeti.graph import Graph
from raclette.protocols.mysticeti.messages import Ref, Vertex
from raclette.protocols.mysticeti.order import Order
from raclette.protocols.mysticeti.pace import Pace
from raclette.protocols.mysticeti.vertex_requests import VertexRequests

# The original functions, saved before any patch so that their replacements can call them.
_init = Committee.__init__
_restore = Speaker._restore


def _quorum_of_f_and_1(self: Committee, ids: Any, chain_id: int, weights: Any = (), **turns: Any) -> None:
    _init(self, ids, chain_id, weights, **turns)
    self.quorum = self.faults + 1


def _restore_without_own(self: Speaker, key: bytes, value: bytes) -> None:
    """Restore all records except the replica's own last vertex."""
    if key != SAID + Vertex.kind.encode():  # `SAID` prefixes the key of the last own message of each kind
        _restore(self, key, value)


def _last_stored_round(self: MysticetiEngine) -> int:
    """Return the last round on disk, ignoring own vertices that peers present."""
    last = self.said(Vertex)  # the last vertex that this replica signed
    return last.round if last is not None else 0


def _forget_ordered(self: Order) -> None:
    """Forget what was ordered, so that a restart orders the whole graph again."""
    self.missing, self.ordered = (), set()  # no vertices to fetch, and none ordered


def _skip_early(self: Committer, anchor: Ref, slot: Slot) -> Verdict:
    """Skip every slot that the next two rounds did not decide."""
    return Verdict(None)


def _pass_over(self: Committer, slot: Slot, slots: Any, verdicts: Mapping[Slot, Verdict | None]) -> Verdict | None:
    """Skip an undecided slot instead of waiting for it."""
    return Verdict(None)


MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "G1",  # breaks MYS-2 and MYS-44
        "mysticeti",
        "a restarted replica loses its last vertex and equivocates in that round",
        source="MystenLabs/narwhal #115; MystenLabs/sui #18009",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(
            Swap(Speaker, "_restore", _restore_without_own),
            Swap(MysticetiEngine, "last_proposed_round", _last_stored_round),
        ),
    ),
    mutant(
        "G2",  # breaks MYS-40
        "mysticeti",
        "a restarted replica orders vertices again that were already ordered",
        source="MystenLabs/sui #5850",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(Order, "rebuild_ordered", _forget_ordered),),
    ),
    mutant(
        "G3",  # breaks MYS-13
        "mysticeti",
        "a vertex enters the graph before the vertices that it refers to",
        source="MystenLabs/sui #5173",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(Graph, "missing", lambda self, vertex: []),),
    ),
    mutant(
        "G4",  # breaks MYS-23
        "mysticeti",
        "no indirect decision: a leader's vertex certified below a later one is skipped unless a quorum certifies it",
        source="Babel et al. 2024, section 3: the indirect decision rule",
        invariants=SAFETY,
        swaps=(Swap(Committer, "_verdict_from_anchor", _skip_early),),
    ),
    mutant(
        "G5",  # breaks MYS-24
        "mysticeti",
        "an undecided slot does not block later slots",
        source="Babel et al. 2024, section 3: slots are taken in order",
        invariants=SAFETY,
        swaps=(Swap(Committer, "_decide_indirectly", _pass_over),),
    ),
    mutant(
        "G6",  # breaks MYS-1
        "mysticeti",
        "a quorum is f+1 replicas",
        source="Bano et al., Twins, arXiv:2004.10617 (planted there)",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(Committee, "__init__", _quorum_of_f_and_1),),
    ),
    mutant(
        "G7",  # breaks MYS-16
        "mysticeti",
        "replicas keep proposing vertices although there is nothing to order",
        source="ava-labs/avalanchego #7",
        invariants=PROGRESS,
        swaps=(Swap(Pace, "is_busy", lambda self: True),),
    ),
    mutant(
        "G8",  # breaks MYS-13
        "mysticeti",
        "a missing vertex is requested only from the first replica that refers to it",
        source="MystenLabs/sui #16256",
        invariants=(*PROGRESS, "pace"),
        swaps=(Swap(VertexRequests, "ask_sender", lambda self, top: None),),
    ),
)
