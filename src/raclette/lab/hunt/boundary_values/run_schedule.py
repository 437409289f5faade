"""Drawing and running the cases of the tactic `borders`.

A protocol's module `lab.boundary_values` exports `ask(case)`, which raises Violation for a wrong answer. It may also
export `draw_parameters(random, nodes)`, which returns values that the general draw seldom reaches.

This *tactic* (kind of run) of the hunt compares an engine with its specification at boundary values. A *case* is one
committee with its genesis parameters.
"""

from types import ModuleType

from raclette.engine.parameter_bounds import accepts, draw_parameters
from raclette.lab.hunt.boundary_values import committees
from raclette.lab.hunt.boundary_values.case import Ask, BorderSchedule, Case
from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.lab.hunt.tactic import Sink
from raclette.primitives.hashing import sha256
from raclette.primitives.randomness import Random
from raclette.protocols import find_protocol
from raclette.protocols.committee import CommitteeParameters
from raclette.sim.harness.checker import Violation, is_omitted

_STREAM = 120
# Cases of one seed: together they take about as long as a run of whole nodes.
CASES = 8
# Mostly small committees, where rounding matters most.
COMMITTEE_SIZES = (1, 2, 3, 4, 5, 6, 7, 2, 3, 5, 6, 8, 10)
# Parameters of a case that differ from their defaults, at most.
CHANGES_MAX = 6


def has_borders(protocol: str) -> bool:
    """Return whether the protocol has its own `lab.boundary_values`, or the rules of a committee in genesis."""
    entry = find_protocol(protocol)
    return entry.lab("boundary_values") is not None or issubclass(entry.parameters, CommitteeParameters)


def _rules_of(protocol: str) -> ModuleType:
    """Return the module with the protocol's checks: its own, or else the general one for committees."""
    return find_protocol(protocol).lab("boundary_values") or committees


def draw_borders(protocol: str, seed: int) -> BorderSchedule:
    """Draw the cases of this seed."""
    random = Random(seed, _STREAM)
    return BorderSchedule(protocol, seed, tuple(_draw_case(protocol, random) for _ in range(CASES)))


def _draw_case(protocol: str, random: Random) -> Case:
    """Draw one case, with stakes if the protocol weights votes by stake (`enrolls`).

    Start from the protocol's own draw, if it has one and the values are valid. Then the general `draw_parameters` sets
    a few parameters to boundary values.
    """
    nodes = random.choice(COMMITTEE_SIZES)
    case = Case(protocol, random.below(1 << 40), nodes)
    base = dict(case.complete)  # so far only the validators, if the protocol's genesis names them
    draw_special = getattr(_rules_of(protocol), "draw_parameters", None)
    if draw_special is not None:
        base |= draw_special(random, nodes)
    model = find_protocol(protocol).parameters
    if not accepts(model, base):
        base = case.complete
    drawn = draw_parameters(model, base, random, CHANGES_MAX)
    drawn.pop("validators", None)  # `Case.complete` adds them again
    if not find_protocol(protocol).enrolls:
        return Case(protocol, case.seed, nodes, drawn)
    stakes = _draw_stakes(random, nodes)
    # Stakes change after some blocks.
    later_stakes = [_draw_stakes(random, nodes) for _ in range(random.choice((0, 1, 3)))]
    return Case(protocol, case.seed, nodes, drawn, stakes, tuple(later_stakes))


def _draw_stakes(random: Random, nodes: int) -> tuple[int, ...]:
    """Draw stakes: equal, all with one node, or mixed with 0 and 1."""
    kind = random.below(4)
    if kind == 0:
        return (random.choice((1, 10**18)),) * nodes
    if kind == 1:
        owner = random.below(nodes)
        return tuple(10**18 if node == owner else 0 for node in range(nodes))
    return tuple(random.choice((0, 1, 1, 2, 3, 100, 10**18)) for _ in range(nodes))


def play_borders(schedule: BorderSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Test the cases in order until the first Violation. Other exceptions propagate. Nothing is logged to `sink`."""
    ask: Ask = _rules_of(schedule.protocol).ask
    breaches: tuple[Breach, ...] = ()
    for case in schedule.cases:
        try:
            ask(case)
        except Violation as violation:
            breaches = (Breach(violation.checker, f"{violation.detail}; {case.describe()}"),)
            if not is_omitted(violation.checker):  # go on if this run is told to ignore the invariant
                break
    digest = sha256(repr((schedule.describe(), breaches)).encode()).hex()[:16]
    return Outcome(schedule.seed, tactic, breaches, {"rules-asked": len(schedule.cases)}, digest)
