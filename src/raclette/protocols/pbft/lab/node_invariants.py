"""Checkers, view bound and memory bounds of simulated PBFT nodes."""

from collections.abc import Iterable

from raclette.chain.genesis import Genesis
from raclette.primitives.units import MILLISECOND
from raclette.protocols.core import WANTED_MAX
from raclette.protocols.parameters import parse_parameters
from raclette.protocols.pbft.engine import PbftEngine
from raclette.protocols.pbft.lab.evidence_kept import EvidenceKept
from raclette.protocols.pbft.lab.new_views import NewViews
from raclette.protocols.pbft.ordering import ACCUSED_MAX
from raclette.protocols.pbft.parameters import Parameters
from raclette.sim.checkers.bounded_views import CALM_NS, BoundedViews
from raclette.sim.checkers.contract import Checker, Subject
from raclette.sim.checkers.memory import Size
from raclette.sim.harness.seats import faults_of, genesis_seats


def checkers(subject: Subject, shared: list[Checker]) -> list[Checker]:
    """Return the checkers of this protocol and the `shared` ones, in the order of their reports."""
    return [NewViews(subject), BoundedViews(subject, views_max(subject.genesis)), *shared, EvidenceKept(subject)]


def views_max(genesis: Genesis) -> int:
    """Return the most views that a decision may take; `sim.checkers.bounded_views` derives the bound."""
    parameters = parse_parameters(Parameters, genesis.protocol_parameters)
    ratio = -(-parameters.view_timeout_cap_ms // parameters.view_timeout_ms)
    doublings = (ratio - 1).bit_length()
    returning = -(-CALM_NS // (parameters.view_timeout_cap_ms * MILLISECOND))
    return doublings + returning + faults_of(sum(genesis_seats(Parameters, genesis).values())) + 3


def sizes(engine: PbftEngine) -> Iterable[Size]:
    """Yield the sizes and bounds of a replica's collections; its log holds one vote per replica and position."""
    core = engine.core
    n, window = core.committee.size, core.parameters.window
    yield Size("pbft.slots", len(core.slots), window)
    yield Size(
        "pbft.votes", sum(len(slot.prepares) + len(slot.commits) for slot in core.slots.values()), 2 * n * window
    )
    yield Size("pbft.voted", len(core.voted), window)
    yield Size("pbft.view-changes", len(core.view_changes), n)
    yield Size("pbft.wanted", len(core.wanted), WANTED_MAX)
    checkpoints = engine.checkpoints
    kept = sum(len(votes) for votes in checkpoints.votes.values())
    yield Size("pbft.checkpoints", kept, n * (checkpoints.kept_max + 1))
    yield Size("pbft.accused", len(engine.ordering.accused), ACCUSED_MAX)
    yield Size("pbft.bodies", len(core.bodies), 2 * window)
