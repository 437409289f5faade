"""The use `waiting change`: a proposed validator approves and fails before the last approval arrives.

A *use* adds one activity to the config of a randomised simulation (`use.py`). A validator change needs the approvals of
a quorum of both sets and of each *newcomer*. Even then it must wait until a quorum of the new set runs (TERM-17 in
spec/terms.md), which this use tests. Times are virtual nanoseconds.
"""

from dataclasses import replace

from raclette.lab.hunt.operations.use import Use
from raclette.lab.hunt.operations.validators import genesis_seats
from raclette.node.consensus.term_handler import LINK_PATIENCE
from raclette.primitives.randomness import Random
from raclette.primitives.units import MINUTE, SECOND
from raclette.protocols import find_protocol
from raclette.protocols.terms import has_terms
from raclette.sim.checkers.running_quorum import UNNOTICED_NS
from raclette.sim.config import SimConfig
from raclette.sim.faults import Crash, Fault, SkipTime, quiet_from
from raclette.sim.validator_changes import ValidatorChange

# Time for approvals to spread, and for the block that completes a change.
STEP_NS = 2 * SECOND
# A jump of all clocks, longer than a newcomer's approval lasts.
CLOCK_JUMP_NS = 6 * MINUTE


def _add_waiting_change(config: SimConfig, random: Random) -> SimConfig:
    """Replace the run's changes by a single change, after its faults, to a set of two validators.

    The set has `failing` and either a newcomer or `staying`. `failing` approves and then crashes. The `late` nodes,
    whose approvals are needed, are down until `approved_at`. The change must then wait for `failing` until `back_at`.
    """
    seats = genesis_seats(config)
    if not has_terms(find_protocol(config.protocol)) or len(seats) < 4 or config.liars:
        return config
    failing, staying, *others = random.sample(list(seats), len(seats))
    followers = [node for node in range(config.nodes - config.observers) if node not in seats]
    if not followers and (config.observers or (config.nodes == 4 and random.chance(1, 2))):
        # Provide a node that can become the newcomer. Observers can never vote.
        parameters = {**config.parameters, "validators": len(seats)}
        config = replace(config, nodes=len(seats) + 1, observers=0, parameters=parameters)
        followers = [len(seats)]
    at = max(quiet_from(config.faults), config.workload.end(config.seed)) + STEP_NS
    # A crashed node seems to run for up to `UNNOTICED_NS`, until its peers cut their links.
    approved_at = at + STEP_NS + UNNOTICED_NS + SECOND
    if followers:
        late, change = followers[:1], ValidatorChange(at, add=(followers[0],), remove=(staying, *others))
        # The newcomer waits `LINK_PATIENCE` for a link to `failing` before it approves anyway.
        back_at = approved_at + LINK_PATIENCE + 2 * STEP_NS
    else:
        late, change = others, ValidatorChange(at, remove=tuple(others))
        back_at = approved_at + STEP_NS
    crashes: list[Fault] = [Crash(at - SECOND, node, "clean", lasting=approved_at - at + SECOND) for node in late]
    crashes.append(Crash(at + STEP_NS, failing, "clean", lasting=back_at - at - STEP_NS))
    if followers and random.chance(1, 2):
        crashes.append(SkipTime(back_at - STEP_NS, lasting=SECOND, by_ns=CLOCK_JUMP_NS, nodes=(staying,)))
    new_validators = (failing, *(change.add or (staying,)))
    change = replace(change, weights=tuple((node, 1) for node in new_validators))
    return replace(config, changes=(change,), faults=(*config.faults, *crashes))


WAITING_CHANGE = Use("waiting change", _add_waiting_change, one_in=5)
