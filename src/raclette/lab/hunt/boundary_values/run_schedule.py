"""Tactic `borders`: compares a consensus engine with its specification at boundary values.

Random network runs seldom hit an exact limit, such as one vote short of a quorum. So this *tactic* (kind of run) of the
hunt (randomised testing) questions engines directly. `draw_borders` turns a seed into a *schedule* of cases, each a
committee with its genesis parameters, and `play_borders` tests them.

The tests are in the protocol's module `lab.boundary_values`, or else in `committees`. Such a module exports:

- `ask(case)`, which raises Violation if an engine's answer differs from the specification;
- optionally `draw_parameters(random, nodes)`, which returns values that the general function of that name seldom draws.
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

_STREAM = 120  # selects this tactic's own sequence of random numbers for a seed
# Cases of one seed: together they take about as long as a run of whole nodes.
CASES = 8
# Mostly small committees, where rounding matters most. A repeated size is drawn more often.
COMMITTEE_SIZES = (1, 2, 3, 4, 5, 6, 7, 2, 3, 5, 6, 8, 10)
# The most parameters that the general draw sets to boundary values in one case.
CHANGES_MAX = 6


def has_borders(protocol: str) -> bool:
    """Return whether the protocol has its own `lab.boundary_values`, or a committee that `committees` can test."""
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
    # This case without parameters supplies the seed and, as `complete`, the validators, which a valid genesis may need.
    case = Case(protocol, seed=random.below(1 << 40), nodes=nodes)
    base = dict(case.complete)
    draw_special = getattr(_rules_of(protocol), "draw_parameters", None)
    if draw_special is not None:
        base |= draw_special(random, nodes)
    model = find_protocol(protocol).parameters  # the class that validates the protocol's parameters
    if not accepts(model, base):
        base = case.complete  # discard the protocol's own draw
    drawn = draw_parameters(model, base, random, CHANGES_MAX)
    drawn.pop("validators", None)  # `Case.complete` adds them again
    if not find_protocol(protocol).enrolls:
        return Case(protocol, case.seed, nodes, drawn)
    stakes = _draw_stakes(random, nodes)
    # The stakes after block 1, after block 2, and so on.
    later_stakes = [_draw_stakes(random, nodes) for _ in range(random.choice((0, 1, 3)))]
    return Case(protocol, case.seed, nodes, parameters=drawn, stakes=stakes, moved=tuple(later_stakes))


def _draw_stakes(random: Random, nodes: int) -> tuple[int, ...]:
    """Draw stakes: all equal, all held by one node, or (half of the time) a mix from zero to huge."""
    kind = random.below(4)
    if kind == 0:
        return (random.choice((1, 10**18)),) * nodes
    if kind == 1:
        owner = random.below(nodes)
        return tuple(10**18 if node == owner else 0 for node in range(nodes))
    return tuple(random.choice((0, 1, 1, 2, 3, 100, 10**18)) for _ in range(nodes))


def play_borders(schedule: BorderSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Test the cases in order; the outcome holds the last Violation, if any, as its only `Breach`.

    A Violation ends the run, unless the run is told to omit that invariant. Other exceptions propagate. The signature
    is that of all tactics: `tactic` is the name for the outcome, and the log receiver `sink` is unused here.
    """
    ask: Ask = _rules_of(schedule.protocol).ask
    breaches: tuple[Breach, ...] = ()
    for case in schedule.cases:
        try:
            ask(case)
        except Violation as violation:
            breaches = (Breach(violation.checker, f"{violation.detail}; {case.describe()}"),)
            if not is_omitted(violation.checker):
                break
    # The run's fingerprint, which an exact replay reproduces.
    digest = sha256(repr((schedule.describe(), breaches)).encode()).hex()[:16]
    return Outcome(schedule.seed, tactic, breaches, {"rules-asked": len(schedule.cases)}, digest)
