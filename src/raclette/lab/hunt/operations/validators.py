"""The uses `few validators`, `changes` and `idle term`: who votes in genesis, and how operators change that.

A *use* adds one activity to the config of a randomised simulation (`use.py`). A *term* is the period of one validator
set, and its last block is the *border*; only protocols with `has_terms` can change their set. *Liars* are Byzantine
nodes, and *observers* are the last nodes, which never vote. Times are virtual nanoseconds.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace

from raclette.lab.hunt.nodes.changes import change_between, draw_any_seats
from raclette.lab.hunt.nodes.faults import CRASH_MODES
from raclette.lab.hunt.nodes.schedule import is_valid
from raclette.lab.hunt.operations.use import Use
from raclette.lab.tolerance import too_many_in_terms
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.protocols.terms import has_terms
from raclette.sim.config import SimConfig
from raclette.sim.faults import Crash, quiet_from
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.validator_changes import AWAITED_IDLE_MS, ValidatorChange

CHANGES_MAX = 3
# Idle blocks (empty blocks at a fixed interval) are enabled only in runs whose faults end by this time.
IDLE_RUN_NS = 12 * SECOND
Seats = Mapping[int, int]  # a validator set: node index -> voting weight


def genesis_seats(config: SimConfig) -> dict[int, int]:
    """Return the seats of genesis by node."""
    count = config.parameters.get("validators", config.nodes - config.observers)
    return dict(enumerate(config.parameters.get("weights") or (1,) * count))


def seats_by_term(config: SimConfig) -> list[Seats]:
    """Return the seats of genesis and after each change, without validating the config as a whole."""
    terms: list[Seats] = [genesis_seats(config)]
    for change in config.changes:
        # "changes" is the key that an error would name.
        terms.append(change.apply(terms[-1], config.nodes - config.observers, "changes"))
    return terms


def _add_few_validators(config: SimConfig, random: Random) -> SimConfig:
    """Leave one to three validators, which tolerate no Byzantine one. The other nodes follow, and may be added."""
    if not has_terms(find_protocol(config.protocol)):
        return config
    count = random.choice((1, 1, 2, 3))
    parameters = {**config.parameters, "validators": count}
    if "weights" in parameters:
        parameters["weights"] = parameters["weights"][:count]
    few = replace(config, parameters=parameters, liars={})
    return few if is_valid(few) else config


def _add_one(random: Random, before: Seats, honest: list[int]) -> Seats:
    others = [node for node in honest if node not in before]
    return {**before, random.choice(others): 1} if others else _remove_one(random, before, honest)


def _remove_one(random: Random, before: Seats, honest: list[int]) -> Seats:
    leaving = random.choice(list(before))
    return {node: weight for node, weight in before.items() if node != leaving} or _replace_all(random, before, honest)


def _replace_all(random: Random, before: Seats, honest: list[int]) -> Seats:
    others = [node for node in honest if node not in before] or honest
    return dict.fromkeys(sorted(random.sample(others, random.between(1, len(others)))), 1)


def _same_set(random: Random, before: Seats, honest: list[int]) -> Seats:
    return before


# Ways to draw the next set from the current one and the honest nodes that may vote. A repeated entry is more likely.
NEXT_SEATS_DRAWS: tuple[Callable[[Random, Seats, list[int]], Seats], ...] = (
    _add_one,
    _add_one,
    _remove_one,
    _replace_all,
    lambda random, before, honest: draw_any_seats(random, honest),
    _same_set,
)


def _draw_times(config: SimConfig, random: Random) -> list[int]:
    """Draw when changes are due: under load, as a fault begins, on an idle chain, or with the previous change."""
    times: list[int] = []
    for _ in range(random.between(1, CHANGES_MAX)):
        any_time = random.below(config.duration)
        after_load = config.workload.end(config.seed) + SECOND // 2
        at_fault = random.choice(config.faults).at if config.faults else any_time
        times.append(random.choice((any_time, any_time, at_fault, after_load, times[-1] if times else 0)))
    return sorted(times)


def _add_changes(config: SimConfig, random: Random) -> SimConfig:
    """Add changes after which the protocol still tolerates the liars. No liar joins, since liars never approve."""
    if not has_terms(find_protocol(config.protocol)):
        return config
    honest = [node for node in range(config.nodes - config.observers) if node not in config.liars]
    before: Seats = genesis_seats(config)
    for at in _draw_times(config, random):
        seats = random.choice(NEXT_SEATS_DRAWS)(random, before, honest)
        # If the liars would have too much weight in the new set, the change removes them.
        if too_many_in_terms(config.protocol, config.liars, [seats]):
            seats = {node: weight for node, weight in seats.items() if node not in config.liars}
        parameters = {}
        if seats == before or random.chance(1, 3):  # a change must alter something
            # `plain` draws only the protocol parameters that keep the run short.
            parameters = find_adapter(config.protocol).draw_node_parameters(random, plain=random.chance(1, 2))
        config = with_change(config, replace(change_between(before, seats, at), parameters=parameters))
        before = seats_by_term(config)[-1]  # not `seats`, since `with_change` may have refused the change
    return with_stress_around_changes(config, random) if config.changes else config


def with_change(config: SimConfig, change: ValidatorChange) -> SimConfig:
    """Add the change, unless the protocol refuses its parameters together with its validators."""
    changed = replace(config, changes=(*config.changes, change))
    return changed if is_valid(changed) else config


def with_stress_around_changes(config: SimConfig, random: Random) -> SimConfig:
    """Sometimes add payments and a restart after the last change, and a node that is down during all changes."""
    first_at, last_at, load = config.changes[0].at, config.changes[-1].at, config.workload
    if load.count > 1 and random.chance(2, 3):
        # Stretch the workload until 1.5 s after the last change.
        load = replace(load, interval=max(load.interval, (last_at + 3 * SECOND // 2 - load.start) // (load.count - 1)))
    faults = list(config.faults)
    if random.chance(1, 2):
        at = last_at + random.below(3 * SECOND // 2)
        faults.append(Crash(at, random.below(config.nodes), random.choice(CRASH_MODES), lasting=SECOND // 10))
    if random.chance(1, 3):
        at = random.between(first_at // 2, first_at)
        faults.append(Crash(at, random.below(config.nodes), random.choice(CRASH_MODES), lasting=last_at - at + SECOND))
    return replace(config, workload=load, faults=tuple(faults))


def _add_idle_term(config: SimConfig, random: Random) -> SimConfig:
    """Let the last change enable idle blocks, unless the faults last so long that the run would make many."""
    # A `reset` replaces the validators without approvals, and cannot set parameters.
    if not config.changes or config.changes[-1].reset or quiet_from(config.faults) > IDLE_RUN_NS:
        return config
    *earlier, last = config.changes
    # With this interval, the run waits for an idle block before it ends.
    last = replace(last, parameters={**last.parameters, "idle_interval_ms": AWAITED_IDLE_MS})
    return replace(config, changes=(*earlier, last))


FEW_VALIDATORS = Use("few validators", _add_few_validators, one_in=4)
CHANGES = Use("changes", _add_changes)
IDLE_TERM = Use("idle term", _add_idle_term)
