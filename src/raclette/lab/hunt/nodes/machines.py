"""Machine faults added to a drawn run: busy processors, stalled processes, clock steps of hours, long absences.

The draws use a separate random stream, so a run that gets none of these faults is unaffected.

`draw` applies them to the hunt's runs of whole nodes. Times are virtual nanoseconds unless a name says otherwise.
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
# Slowdown factors of processors: a server's core, a laptop that saves power, a single-board computer.
_SLOWNESS = (1, 1, 2, 5)
# Maximum duration of a machine fault.
_LONGEST_NS = 3 * SECOND
# Range of the slowdown factor of a returning node. It leaves the node little more speed than the chain needs.
_RETURN_SLOWDOWN = (5, 15)
# Range of the length of an absence.
_AWAY_S = (10, 20)
# The load of a run with an absence, unless blocks are mined. Each transaction causes a block.
_TRANSACTIONS_PER_S = 5
# Range of the length of an absence under proof of work, where about one block comes per second.
_AWAY_MINING_S = (30, 60)
# The smallest committee that makes progress with one node absent.
_NODES = 4
# When an absence begins.
_LEAVES_AT_NS = 2 * SECOND


def with_machine_faults(config: SimConfig) -> SimConfig:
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
        allowed = [kind for kind in MACHINE_FAULTS if kind != CLOCK_STEP or not rotates]
        kinds = [random.choice(allowed) for _ in range(random.between(1, 2))]
        config = replace(config, faults=(*config.faults, *(MACHINE_FAULTS[kind](period) for kind in kinds)))
    return config


def _slow_processor(period: FaultPeriod) -> Fault:
    at, lasting = period.draw_window()
    return SlowProcessor(at, period.draw_node(), lasting, times=period.random.between(2, 20))


def _standstill(period: FaultPeriod) -> Fault:
    """Freeze a process. `suspended` stops its timers too, and `cut` makes its peers disconnect."""
    at, lasting = period.draw_window()
    random = period.random
    return Standstill(at, period.draw_node(), lasting, suspended=random.chance(1, 2), cut=random.chance(1, 3))


def _clock_step(period: FaultPeriod) -> Fault:
    """Step a clock by an hour, as after a dead battery or a time zone mix-up."""
    at, lasting = period.draw_window()
    return SkewClock(at, period.draw_node(), lasting, period.random.choice((-HOUR, HOUR)))


MACHINE_FAULTS: Mapping[str, Callable[[FaultPeriod], Fault]] = {
    CLOCK_STEP: _clock_step,
    "slow-processor": _slow_processor,
    "standstill": _standstill,
}


def _long_absence(config: SimConfig, random: Random) -> SimConfig:
    """Replace all faults by one long absence with a slow return, so that nothing else can cause a peer's penalty."""
    mines = find_protocol(config.protocol).seals
    nodes = min(config.nodes, fitted_size(config.protocol, _NODES))  # some protocols need more than `_NODES`
    away_ns = random.between(*(_AWAY_MINING_S if mines else _AWAY_S)) * SECOND
    rate = 1 if mines else _TRANSACTIONS_PER_S
    node, slowdown = random.below(nodes), random.between(*_RETURN_SLOWDOWN)
    # The load continues until the node must have caught up, for which it has `time_to_level`.
    end = _LEAVES_AT_NS + away_ns + time_to_level(away_ns) + 2 * SECOND
    absence: Fault = Crash(_LEAVES_AT_NS, node, "clean", away_ns)  # it loses no writes
    if random.chance(1, 3):
        absence = Standstill(_LEAVES_AT_NS, node, away_ns, suspended=random.chance(1, 2), cut=random.chance(1, 2))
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
        faults=(absence, SlowProcessor(_LEAVES_AT_NS, node, end - _LEAVES_AT_NS, slowdown)),
        liars={},
        hash_shares=(),
        balances=(),
        duration=end,
    )
