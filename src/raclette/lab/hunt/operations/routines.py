"""Schedules of the tactic `routines`: a restore of a validator, or a wrong clock during a change of validators.

Both matter most when a quorum needs every remaining validator, so the runs have few and no Byzantine ones.
"""

from dataclasses import replace

from raclette.lab.hunt.nodes.draw import fitted_to_slots
from raclette.lab.hunt.nodes.schedule import NodeSchedule
from raclette.primitives.randomness import Random
from raclette.primitives.units import HOUR, MINUTE, SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, Fault, Restore, SkewClock, quiet_from
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.validator_changes import AWAITED_IDLE_MS, ValidatorChange

_STREAM = 765
# Steps of a clock. Most date an approval so far ahead that the run does not reach that time.
_SKEWS = (30 * SECOND, 10 * MINUTE, HOUR, 2 * HOUR, 12 * HOUR, 24 * HOUR, -2 * MINUTE, -2 * HOUR)
_PAYMENTS = 10


def draw_routines(protocol: str, seed: int) -> NodeSchedule:
    """Draw the run of this seed."""
    random = Random(seed, _STREAM)
    nodes, network = random.choice((3, 3, 4)), random.choice(("lan", "wan", "internet-2019"))
    parameters = find_adapter(protocol).draw_node_parameters(random, plain=True)
    config = SimConfig(protocol, nodes=nodes, seed=seed, network=network, parameters=parameters, accounts=5)
    config = random.choice((_with_restore, _with_clock_step))(config, random)
    end = quiet_from(config.faults) + 4 * SECOND
    load = Workload(count=_PAYMENTS, start=random.below(SECOND), interval=end // (_PAYMENTS - 1))
    return NodeSchedule(fitted_to_slots(replace(config, workload=load, duration=end, settle=2 * MINUTE)))


def _span(random: Random) -> int:
    """Draw a time that is mostly enough for a change of leader and a block."""
    return random.between(SECOND, 8 * SECOND)


def _with_restore(config: SimConfig, random: Random) -> SimConfig:
    """Take a validator's database and renew its seat. Another may miss its last votes, and a third its return."""
    lost, lagging, witness = random.sample(range(config.nodes), 3)
    at, lasting = _span(random), random.between(SECOND // 10, SECOND)
    source = random.choice((lagging, lagging, witness, lost))
    faults: list[Fault] = [Restore(at, lost, lasting, source, wipe=random.chance(1, 2))]
    if random.chance(3, 4):
        leaves = random.below(at // 2)
        faults.append(Crash(leaves, lagging, "lose", at + lasting - leaves))
    if random.chance(3, 4):
        faults.append(Crash(at, witness, "lose", lasting + _span(random)))
    renewal = ValidatorChange(at + lasting + _span(random), renew=(lost,))
    # The last term makes no block unless the restored validator votes again.
    others = tuple(node for node in range(config.nodes) if node not in (lost, witness))
    proof = ValidatorChange(renewal.at, remove=others, parameters={"idle_interval_ms": AWAITED_IDLE_MS})
    return replace(config, faults=tuple(faults), changes=(renewal, proof))


def _with_clock_step(config: SimConfig, random: Random) -> SimConfig:
    """Remove a validator that may be dead, and perhaps add a node, while the clock of a remaining one is wrong."""
    leaving, at = random.below(config.nodes), SECOND + _span(random)
    added = (config.nodes,) if random.chance(1, 4) else ()
    parameters = {**config.parameters, "validators": config.nodes}
    config = replace(config, nodes=config.nodes + len(added), parameters=parameters)
    wrong = random.choice([node for node in range(config.nodes) if node != leaving])
    faults: list[Fault] = [SkewClock(at - random.below(SECOND), wrong, _span(random), random.choice(_SKEWS))]
    if random.chance(7, 8):
        faults.append(Crash(random.below(at), leaving))
    return replace(config, faults=tuple(faults), changes=(ValidatorChange(at, add=added, remove=(leaving,)),))
