"""Drawing cases from a seed, and asking them."""

from collections.abc import Callable, Mapping
from importlib import import_module
from typing import Any

from raclette.engine.values import accepts, draw_parameters
from raclette.lab.hunt.boundary_values.case import Ask, BorderSchedule, Case
from raclette.lab.hunt.boundary_values.committees import ask_plain
from raclette.lab.hunt.engines.checker import Violation
from raclette.lab.hunt.omitted import is_omitted
from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.primitives.hashing import sha256
from raclette.primitives.randomness import Random
from raclette.protocols import find_protocol
from raclette.protocols.committee import CommitteeParameters

_STREAM = 120
# Cases of one seed: together they take about as long as a run of whole nodes.
CASES = 8
# Small committees most of all: there a division leaves most of its rest.
SIZES = (1, 2, 3, 4, 5, 6, 7, 2, 3, 5, 6, 8, 10)
# Parameters of a case that are not as usual.
CHANGES_MAX = 6
_ASKED: Mapping[str, str] = {
    "pbft": "committees",
    "simplex": "committees",
    "nakamoto": "work",
    "ballot": "elections",
    "senate": "senates",
    "hybrid": "days",
}


def has_borders(protocol: str) -> bool:
    """Has somebody written its rules down a second time, or are they those of any committee?"""
    return protocol in _ASKED or _is_plain(protocol)


def _is_plain(protocol: str) -> bool:
    return protocol not in _ASKED and issubclass(find_protocol(protocol).parameters, CommitteeParameters)


def draw_borders(protocol: str, seed: int) -> BorderSchedule:
    """The cases of this seed."""
    random = Random(seed, _STREAM)
    return BorderSchedule(protocol, seed, tuple(_draw(protocol, random) for _ in range(CASES)))


def _draw(protocol: str, random: Random) -> Case:
    nodes = random.choice(SIZES)
    case = Case(protocol, random.below(1 << 40), nodes)
    named = dict(case.complete)
    special = _weights if _is_plain(protocol) else _SPECIAL.get(protocol)
    if special is not None:
        named |= special(random, nodes)
    model = find_protocol(protocol).parameters
    if not accepts(model, named):
        named = case.complete
    drawn = draw_parameters(model, named, random, CHANGES_MAX)
    drawn.pop("validators", None)
    if not find_protocol(protocol).enrolls:
        return Case(protocol, case.seed, nodes, drawn)
    # Where stakes decide, they move with some blocks.
    stakes, moved = _stakes(random, nodes), [_stakes(random, nodes) for _ in range(random.choice((0, 1, 3)))]
    return Case(protocol, case.seed, nodes, drawn, stakes, tuple(moved))


def _weights(random: Random, nodes: int) -> dict[str, Any]:
    """Of a committee: one seat each; a few; or one with as many as all others, or one more."""
    match random.below(4):
        case 0 | 1:
            return {}
        case 2:
            return {"weights": [random.choice((1, 1, 2, 3, 5)) for _ in range(nodes)]}
    weights = [1] * nodes
    weights[random.below(nodes)] = max(1, nodes - random.below(3))
    return {"weights": weights}


def _stakes(random: Random, nodes: int) -> tuple[int, ...]:
    """Nothing, one, the same for all, one who has it all."""
    kind = random.below(4)
    if kind == 0:
        return (random.choice((1, 10**18)),) * nodes
    if kind == 1:
        alone = random.below(nodes)
        return tuple(10**18 if place == alone else 0 for place in range(nodes))
    return tuple(random.choice((0, 1, 1, 2, 3, 100, 10**18)) for _ in range(nodes))


def _narrow(random: Random, nodes: int) -> dict[str, Any]:
    """Now and then a log of a few heights, between checkpoints that lie close."""
    weights, interval = _weights(random, nodes), random.between(1, 3)
    if random.chance(1, 2):
        return weights
    return {**weights, "checkpoint_interval": interval, "window": 2 * interval + random.below(3)}


def _quorum(random: Random, nodes: int) -> dict[str, Any]:
    """Fractions that heads and weights can meet exactly, and some that they cannot."""
    return {"quorum": random.choice(("0/1", "1/5", "1/3", "1/2", "1/2", "3/5", "2/3", "2/3", "5/7", "4/5", "99/100"))}


def _short_days(random: Random, nodes: int) -> dict[str, Any]:
    """Of which several fit into a few hundred snail blocks."""
    return {
        "committee_size": random.between(1, 9),
        "stable_depth": random.between(2, 5),
        "patience": random.between(1, 6),
        "election_interval": random.choice((0, 0, 1, 3, 7)),
    }


_SPECIAL: Mapping[str, Callable[[Random, int], dict[str, Any]]] = {
    "hybrid": _short_days,
    "pbft": _narrow,
    "simplex": _weights,
    "ballot": _quorum,
}


def play_borders(schedule: BorderSchedule, tactic: str) -> Outcome:
    """Ask case after case; the first wrong answer is the breach. What else is raised is the caller's business."""
    plain = _is_plain(schedule.protocol)
    ask: Ask = (
        ask_plain
        if plain
        else (find_protocol(schedule.protocol).lab("boundary_values") or import_module(f"{__package__}.committees")).ask
    )
    breaches: tuple[Breach, ...] = ()
    for case in schedule.cases:
        try:
            ask(case)
        except Violation as violation:
            breaches = (Breach(violation.checker, f"{violation.detail}; {case.describe()}"),)
            if not is_omitted(violation.checker):
                break
    digest = sha256(repr((schedule.describe(), breaches)).encode()).hex()[:16]
    return Outcome(schedule.seed, tactic, breaches, {"rules-asked": len(schedule.cases)}, digest)
