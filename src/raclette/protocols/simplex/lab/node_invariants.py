"""Checkers, iteration bound and memory bounds of simulated Simplex nodes."""

from collections.abc import Iterable

from raclette.chain.genesis import Genesis
from raclette.primitives.units import MILLISECOND
from raclette.protocols.core import WANTED_MAX
from raclette.protocols.parameters import parse_parameters
from raclette.protocols.simplex.engine import SimplexEngine
from raclette.protocols.simplex.parameters import Parameters
from raclette.protocols.simplex.timers import PATIENCE
from raclette.protocols.simplex.voting import ACCUSED_MAX
from raclette.sim.checkers.bounded_views import CALM_NS, BoundedViews
from raclette.sim.checkers.contract import Checker, Subject
from raclette.sim.checkers.memory import Size
from raclette.sim.harness.seats import faults_of, genesis_seats, quorum_of


def checkers(subject: Subject, shared: list[Checker]) -> list[Checker]:
    """Return the checkers of this protocol and the `shared` ones, in the order of their reports."""
    return [BoundedViews(subject, views_max(subject.genesis)), *shared]


def views_max(genesis: Genesis) -> int:
    """Return the most iterations that a decision may take; `sim.checkers.bounded_views` derives the bound.

    Some iterations may end with a notarized block that too many gave up to finalise: each of them
    doubles Delta at the owners of n - q + 1 of n seats at least, so there are at most D * n / (n - q + 1).
    """
    parameters = parse_parameters(Parameters, genesis.protocol_parameters)
    n = sum(genesis_seats(Parameters, genesis).values())
    quorum = quorum_of(n)
    ratio = -(-parameters.delta_cap_ms // parameters.delta_ms)
    doublings = (ratio - 1).bit_length()
    returning = -(-CALM_NS // (PATIENCE * parameters.delta_cap_ms * MILLISECOND))
    return -(-doublings * n // (n - quorum + 1)) + returning + faults_of(n) + 3


def sizes(engine: SimplexEngine) -> Iterable[Size]:
    """Yield the sizes and bounds of a replica's votes, certificates and bodies."""
    core = engine.core
    n, window = core.committee.size, core.parameters.window
    since = core.iteration - core.final_iteration
    votes = sum(len(said) for slot in core.slots.values() for said in slot.votes.values())
    yield Size("simplex.slots", len(core.slots), 2 * window)
    yield Size("simplex.votes", votes, 3 * n * 2 * window)
    yield Size("simplex.notarized", len(core.notarized), since)
    yield Size("simplex.dummies", len(core.dummies), since)
    yield Size("simplex.bodies", len(core.bodies), 2 * since)
    yield Size("simplex.wanted", len(core.wanted), WANTED_MAX)
    yield Size("simplex.accused", len(engine.voting.accused), ACCUSED_MAX)
