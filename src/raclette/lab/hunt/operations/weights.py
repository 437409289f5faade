"""The use `weights`: validators have shares of many seats, and the first of them is down while clients pay.

A *use* adds one activity to the config of a randomised simulation (`use.py`). A validator's weight is its number of
*seats*. With the parameter `alternate`, a validator that is down must not cost one leader timeout for each of its seats
in a row (TERM-9 in spec/terms.md).
"""

from dataclasses import replace

from raclette.lab.hunt.operations.use import Use
from raclette.lab.hunt.operations.validators import genesis_seats
from raclette.lab.tolerance import too_many_in_terms
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.protocols.terms import has_terms
from raclette.sim.config import SimConfig
from raclette.sim.faults import Crash
from raclette.sim.validator_changes import ValidatorChange

# Enough for three timeouts of a leader.
DOWN_NS = 8 * SECOND


def _add_weights(config: SimConfig, random: Random) -> SimConfig:
    """Give the validators of genesis equal or uneven weights: in genesis, or by a change if the run has none."""
    # Only protocols with terms have a changeable, weighted validator set.
    if not has_terms(find_protocol(config.protocol)) or not config.parameters.get("alternate", True):
        return config
    equal = dict.fromkeys(genesis_seats(config), random.choice((3, 25, 128)))
    seats = random.choice((equal, {node: random.between(10, 30) for node in equal}))
    if too_many_in_terms(config.protocol, config.liars, [seats]):  # the Byzantine nodes would have too much weight
        seats = equal
    if config.changes or random.chance(1, 2):
        config = replace(config, parameters={**config.parameters, "weights": list(seats.values())})
    else:
        change = ValidatorChange(at=0, weights=tuple(seats.items()))
        config = replace(config, changes=(change,), workload=replace(config.workload, start=SECOND))
    if 0 in config.liars:
        return config
    crash = Crash(random.choice(config.workload.times(config.seed)), node=0, lasting=DOWN_NS)
    return replace(config, faults=(*config.faults, crash))


WEIGHTS = Use("weights", _add_weights, one_in=4)
