"""Random sequences of the hunt's tactic `routines`: losses, renewals, validator changes and old machines.

*Seats* map validators to their weights. In a *loss* (`Restore`), a validator's database is replaced by a backup or an
empty one. The validator is then *silent*: it signs nothing until a validator change *renews* it. An *old machine* runs
a lost database again, in place of its successor (spec/terms.md, "Lost voting records").

Each of `_STEPS` takes the config so far and returns it with one more event, or None if no node qualifies. Meanwhile
`duration` is the time of the last event, in virtual nanoseconds. A step is kept only if the validators that sign remain
a quorum (`survives_losses`), so every halt is a bug.
"""

from collections.abc import Mapping
from dataclasses import replace

from raclette.lab.hunt.nodes.lost_seats import CALM_NS, seats_by_term, silent_in, survives_losses
from raclette.lab.hunt.nodes.schedule import is_valid
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, Fault, OldMachine, Restore
from raclette.sim.validator_changes import AWAITED_IDLE_MS, ValidatorChange

_STEPS_MIN, _STEPS_MAX = 2, 6
# Draws after which a sequence ends, although it is shorter than wanted.
_DRAWS_MAX = 40
# With fewer validators, none can be lost.
_VALIDATORS_MIN = 3
_WEIGHTS = (1, 2, 3)
_PAYMENT_INTERVAL = 3 * SECOND // 2


def with_sequence(config: SimConfig, random: Random) -> SimConfig:
    """Draw the steps, perhaps with a spare node, and a last change that needs a restored validator."""
    parameters = {**config.parameters, "validators": config.nodes}
    config = replace(config, nodes=config.nodes + random.chance(1, 4), parameters=parameters, duration=0)
    steps_left = random.between(_STEPS_MIN, _STEPS_MAX)
    for _ in range(_DRAWS_MAX):
        extended = random.choice(_STEPS)(config, random)
        if extended is not None and is_valid(extended) and survives_losses(extended):
            config, steps_left = extended, steps_left - 1
        if not steps_left:
            break
    config = _add_change_needing_restored(config, random)
    end = config.duration + 4 * SECOND
    load = Workload(count=1 + end // _PAYMENT_INTERVAL, start=random.below(SECOND), interval=_PAYMENT_INTERVAL)
    return replace(config, workload=load, duration=end)


def _draw_span_ns(random: Random) -> int:
    """Draw a time that is mostly enough for a change of leader and a block."""
    return random.between(SECOND, 5 * SECOND)


def _latest_seats(config: SimConfig) -> Mapping[int, int]:
    """Return the seats after the last change."""
    return seats_by_term(config)[-1]


def _silent_validators(config: SimConfig) -> list[int]:
    """Return the validators that await a renewal."""
    return sorted(silent_in(config, len(config.changes)) & _latest_seats(config).keys())


def _with_change(config: SimConfig, change: ValidatorChange) -> SimConfig:
    return replace(config, changes=(*config.changes, change), duration=change.at)


def _with_outages(config: SimConfig, random: Random, fault: Restore | OldMachine) -> SimConfig:
    """Add a fault that swaps a node's database, and mostly outages of two other validators.

    `lagging` is down until the node boots, and so misses its earlier votes. `witness` has seen those votes, but is down
    when the node boots. Both crash in the mode "lose", which loses their unsynced writes.
    """
    lagging, witness = random.sample([node for node in _latest_seats(config) if node != fault.node], 2)
    boots_at = fault.at
    if isinstance(fault, Restore):
        fault = replace(fault, source=random.choice((lagging, lagging, witness, fault.node)))  # whose backup is used
        boots_at += fault.lasting
    faults: list[Fault] = [fault]
    if random.chance(3, 4):
        leaves_at = config.duration + random.below((fault.at - config.duration) // 2)
        faults.append(Crash(leaves_at, lagging, "lose", boots_at - leaves_at))
    if random.chance(3, 4):
        faults.append(Crash(fault.at, witness, "lose", boots_at - fault.at + _draw_span_ns(random)))
    return replace(config, faults=(*config.faults, *faults), duration=fault.at + fault.lasting)


def _add_loss(config: SimConfig, random: Random) -> SimConfig:
    """Add a loss. If it could cost the quorum, postpone it by `CALM_NS`, within which earlier changes complete."""
    node, lasting = random.choice(list(_latest_seats(config))), random.between(SECOND // 10, SECOND)
    loss = Restore(config.duration + 2 * _draw_span_ns(random), node, lasting, wipe=random.chance(1, 2))
    if not survives_losses(replace(config, faults=(*config.faults, loss))):
        config = replace(config, duration=config.duration + CALM_NS)
        loss = replace(loss, at=loss.at + CALM_NS)
    return _with_outages(config, random, loss)


def _boot_old_machine(config: SimConfig, random: Random) -> SimConfig | None:
    """Let any database that was lost run again for a while."""
    if not config.restores:
        return None
    nodes = [loss.node for loss in config.restores]
    node, at = random.choice(nodes), config.duration + 2 * _draw_span_ns(random)
    # Each loss leaves one database behind; `machine` is an index among those of this node.
    return _with_outages(
        config, random, OldMachine(at, node, lasting=_draw_span_ns(random), machine=random.below(nodes.count(node)))
    )


def _add_renewal(config: SimConfig, random: Random) -> SimConfig | None:
    """Renew some of the silent validators, perhaps together with another change."""
    if not (silent := _silent_validators(config)):
        return None
    change = (
        _draw_change(config, random)
        if random.chance(1, 4)
        else ValidatorChange(config.duration + _draw_span_ns(random))
    )
    return _with_change(config, replace(change, renew=tuple(random.sample(silent, random.between(1, len(silent))))))


def _add_change(config: SimConfig, random: Random) -> SimConfig:
    return _with_change(config, _draw_change(config, random))


def _draw_change(config: SimConfig, random: Random) -> ValidatorChange:
    """Draw a change of one validator: its weight, removal, addition or replacement."""
    seats, at = _latest_seats(config), config.duration + _draw_span_ns(random)
    node = random.choice(list(seats))
    weight = random.choice([weight for weight in _WEIGHTS if weight != seats[node]])
    changes = [ValidatorChange(at, weights=((node, weight),))]
    if len(seats) > _VALIDATORS_MIN:
        changes.append(ValidatorChange(at, remove=(node,)))
    for spare in range(config.nodes):
        if spare not in seats:
            changes += ValidatorChange(at, add=(spare,)), ValidatorChange(at, replace=((node, spare),))
    return random.choice(changes)


def _add_change_needing_restored(config: SimConfig, random: Random) -> SimConfig:
    """Add a change to a set whose quorum needs a restored validator. While that is silent, the change must wait."""
    seats = _latest_seats(config)
    if not (restored := [loss.node for loss in config.restores if loss.node in seats]):
        return config
    # Vary the outcome: sometimes renew all silent validators first or, if none is silent, lose another.
    if silent := _silent_validators(config):
        if random.chance(1, 2):
            config = _with_change(config, ValidatorChange(config.duration + _draw_span_ns(random), renew=tuple(silent)))
    elif random.chance(1, 2) and survives_losses(extended := _add_loss(config, random)):
        config = extended
    silent = _silent_validators(config)
    needed = random.choice(silent or restored)
    # With this interval the run waits for an empty block, which shows that the new set works.
    change = ValidatorChange(config.duration + _draw_span_ns(random), parameters={"idle_interval_ms": AWAITED_IDLE_MS})
    # Give `needed` over half of the weight, or make it one of only two validators.
    if random.chance(1, 2):
        change = replace(change, weights=((needed, sum(seats.values())),))
    else:
        partner = random.choice([node for node in seats if node != needed])
        others = tuple(node for node in seats if node not in (needed, partner))
        change = replace(change, remove=others, weights=((needed, 1), (partner, 1)))
    return _with_change(config, replace(change, may_wait=bool(silent)))  # the run may end without this change


# Losses and changes are always possible. The other steps must follow a loss, and so get more draws.
_STEPS = (_add_loss, _add_loss, _add_change, *(_add_renewal, _boot_old_machine) * 4)
