"""Schedules of the tactic `node-terms`: a seed's run of whole nodes, with validator changes among its faults.

A *schedule* is the input of one run of the hunt, and a *term* is the period of one validator set. `seats` map each
validator's node number to its voting weight. *Liars* are Byzantine nodes.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from raclette.lab.hunt.nodes.draw import draw_config
from raclette.lab.hunt.nodes.schedule import NodeSchedule
from raclette.lab.tolerance import too_many_in_terms
from raclette.primitives.randomness import Random
from raclette.sim.config import SimConfig
from raclette.sim.validator_changes import ValidatorChange

_STREAM = 192
CHANGES_MAX = 3


def draw_changes(protocol: str, seed: int) -> NodeSchedule:
    """Draw the run of this seed."""
    config, random = draw_config(protocol, seed).config, Random(seed, _STREAM)
    seats = dict(enumerate(config.parameters.get("weights") or (1,) * (config.nodes - config.observers)))
    changes = []
    for at in sorted(random.below(config.duration) for _ in range(random.between(1, CHANGES_MAX))):
        before, seats = seats, _draw_seats(random, config, seats)
        if seats != before:
            changes.append(change_between(before, seats, at))
    return NodeSchedule(replace(config, changes=tuple(changes)))


def change_between(before: Mapping[int, int], seats: Mapping[int, int], at: int) -> ValidatorChange:
    """Return the change from the seats `before` to `seats`, due at `at` (ns)."""
    add, remove = sorted(seats.keys() - before.keys()), sorted(before.keys() - seats.keys())
    return ValidatorChange(at, tuple(add), tuple(remove), weights=tuple(seats.items()))


def draw_any_seats(random: Random, nodes: Sequence[int]) -> dict[int, int]:
    """Draw some of these nodes, with weights."""
    members = sorted(random.sample(nodes, random.between(1, len(nodes))))
    return {node: random.choice((1, 1, 1, 2)) for node in members}


def _draw_seats(random: Random, config: SimConfig, before: Mapping[int, int]) -> dict[int, int]:
    """Draw the next term's seats for some honest nodes.

    Byzantine validators keep one seat each if the protocol tolerates that. None can join, since a newcomer must approve
    the change and they never do.
    """
    faulty = {*config.liars, *config.odd_nodes}
    honest = [node for node in range(config.nodes - config.observers) if node not in faulty]
    seats = draw_any_seats(random, honest)
    with_liars = seats | {node: 1 for node in before if node in faulty}
    return seats if too_many_in_terms(config.protocol, faulty, [with_liars]) else with_liars
