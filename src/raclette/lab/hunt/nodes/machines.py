"""Machine faults added to a drawn run: busy processors, stalled processes, clock steps of hours, long absences.

The draws use a separate random stream, so a run that gets none of these faults is unaffected.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace

from raclette.lab.hunt.nodes.faults import FaultPeriod
from raclette.lab.hunt.sizes import fitted_size
from raclette.ledgers import DEFAULT_LEDGER
from raclette.primitives.randomness import Random
from raclette.primitives.units import HOUR, SECOND
from raclette.protocols import find_protocol
from raclette.sim.checkers.left_behind import time_to_level
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, Fault, SkewClock, SlowProcessor, Standstill
from raclette.sim.harness.adapter import find_adapter

_STREAM = 107
CLOCK_STEP = "clock-step"
# One run in so many is a long absence: it costs as much as ten others.
ABSENCE_ONE_IN = 50
# Processors of a run that has slow ones: a server's core, a laptop that saves power, a single-board computer.
_SLOWNESS = (1, 1, 2, 5)
# Maximum duration of a machine fault.
_LONGEST_NS = 3 * SECOND
# A node that was away comes back so slow that it can follow, and not much more.
_TIMES_RETURNED = (5, 15)
_AWAY_S = (10, 20)
# Transactions a second, each of which makes a block where blocks follow transactions.
_RATE = 5
# Where blocks follow the clock, one a second.
_AWAY_MINING_S = (30, 60)
# The fewest nodes that can do without one.
_NODES = 4


def with_machines(config: SimConfig) -> SimConfig:
    """Add machine faults to the run, depending on its seed."""
    random = Random(config.seed, _STREAM)
    if random.chance(1, ABSENCE_ONE_IN):
        return _long_absence(config, random)
    if random.chance(1, 4):
        config = replace(config, slowness=tuple(random.choice(_SLOWNESS) for _ in range(config.nodes)))
    if random.chance(1, 4):
        period = FaultPeriod(random, config.nodes, config.duration, may_wipe=False, longest=_LONGEST_NS)
        # Where committees are elected by proof of work, a clock that is hours ahead makes mining cheap. With as few
        # seats as hunts draw, that node may elect itself before the others' next block; see "Clocks" in spec/hybrid.md.
        rotates = find_adapter(config.protocol).rotates
        known = [kind for kind in TROUBLES if kind != CLOCK_STEP or not rotates]
        kinds = [random.choice(known) for _ in range(random.between(1, 2))]
        config = replace(config, faults=(*config.faults, *(TROUBLES[kind](period) for kind in kinds)))
    return config


def _slow_processor(period: FaultPeriod) -> Fault:
    at, lasting = period.window()
    return SlowProcessor(at, period.node(), lasting, times=period.random.between(2, 20))


def _standstill(period: FaultPeriod) -> Fault:
    at, lasting = period.window()
    random = period.random
    return Standstill(at, period.node(), lasting, suspended=random.chance(1, 2), cut=random.chance(1, 3))


def _clock_step(period: FaultPeriod) -> Fault:
    """Step a clock by an hour, as after a dead battery or a time zone mix-up."""
    at, lasting = period.window()
    return SkewClock(at, period.node(), lasting, period.random.choice((-HOUR, HOUR)))


TROUBLES: Mapping[str, Callable[[FaultPeriod], Fault]] = {
    CLOCK_STEP: _clock_step,
    "slow-processor": _slow_processor,
    "standstill": _standstill,
}


def _long_absence(config: SimConfig, random: Random) -> SimConfig:
    """Replace all faults by one long absence with a slow return, so that any penalty is due to that."""
    mines = find_protocol(config.protocol).seals
    nodes = min(config.nodes, fitted_size(config.protocol, _NODES))
    away = random.between(*(_AWAY_MINING_S if mines else _AWAY_S)) * SECOND
    rate = 1 if mines else _RATE
    node, times = random.below(nodes), random.between(*_TIMES_RETURNED)
    # The load continues until the node must have caught up.
    end = 2 * SECOND + away + time_to_level(away) + 2 * SECOND
    gone: Fault = Crash(2 * SECOND, node, "clean", away)
    if random.chance(1, 3):
        gone = Standstill(2 * SECOND, node, away, suspended=random.chance(1, 2), cut=random.chance(1, 2))
    return replace(
        config,
        # The weights belong to the original committee.
        parameters={name: value for name, value in config.parameters.items() if name != "weights"},
        ledger=DEFAULT_LEDGER,
        nodes=nodes,
        observers=0,
        network="lan",
        topology="full",
        workload=Workload(count=rate * (end // SECOND), interval=SECOND // rate),
        faults=(gone, SlowProcessor(2 * SECOND, node, end - 2 * SECOND, times)),
        liars={},
        hash_shares=(),
        balances=(),
        duration=end,
    )
