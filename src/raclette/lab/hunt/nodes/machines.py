"""Machine faults added to a drawn run: busy processors, stalled processes, clock steps of hours, long absences.

The *hunt* (randomised testing) draws a simulation of whole nodes from a seed, in `draw.py`, and passes its
configuration through `with_machine_faults`. That does one of two things:

- Usually it keeps the run, and may add processor speeds for the whole run, one or two short `MACHINE_FAULTS`, or both.
- Rarely it turns the run into a *long absence*: one node is away, and must then catch up on a slow processor.

The odds and ranges are tuning choices. Times are virtual nanoseconds unless a name says otherwise.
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

_STREAM = 107  # selects a random sequence of the seed for this module, so that the run's other draws are unaffected
CLOCK_STEP = "clock-step"
# One run in so many is a long absence: it costs as much as ten others.
ABSENCE_ONE_IN = 50
# Factors on a node's CPU costs: a server's core (1, drawn twice as often), a laptop that saves power (2), and a
# single-board computer (5).
_SLOWNESS = (1, 1, 2, 5)
# Maximum duration of one of `MACHINE_FAULTS`.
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
    """Return the run unchanged, with added machine faults, or turned into a long absence, depending on its seed."""
    random = Random(config.seed, _STREAM)
    if random.chance(1, ABSENCE_ONE_IN):
        return _long_absence(config, random)
    if random.chance(1, 4):
        config = replace(config, slowness=tuple(random.choice(_SLOWNESS) for _ in range(config.nodes)))
    if random.chance(1, 4):
        # `period` draws each fault's node, start and length within the run.
        period = FaultPeriod(random, config.nodes, config.duration, may_wipe=False, longest=_LONGEST_NS)
        # No clock steps where miners are elected to the committee: a clock that is hours ahead makes mining cheap, and
        # that node could take a small committee before the others' next block. See "Clocks" in spec/hybrid.md.
        elects_miners = find_adapter(config.protocol).rotates
        allowed = [kind for kind in MACHINE_FAULTS if not (elects_miners and kind == CLOCK_STEP)]
        kinds = [random.choice(allowed) for _ in range(random.between(1, 2))]
        added_faults = [MACHINE_FAULTS[kind](period) for kind in kinds]
        config = replace(config, faults=(*config.faults, *added_faults))
    return config


def _slow_processor(period: FaultPeriod) -> Fault:
    at, lasting = period.draw_window()
    return SlowProcessor(at, period.draw_node(), lasting, times=period.random.between(2, 20))


def _standstill(period: FaultPeriod) -> Fault:
    """Freeze a process. With `suspended` its timers pause, as in a sleeping machine; with `cut` peers disconnect."""
    at, lasting = period.draw_window()
    random = period.random
    return Standstill(at, period.draw_node(), lasting, suspended=random.chance(1, 2), cut=random.chance(1, 3))


def _clock_step(period: FaultPeriod) -> Fault:
    """Step a clock by an hour, as after a dead battery or a time zone mix-up."""
    at, lasting = period.draw_window()
    return SkewClock(at, period.draw_node(), lasting, period.random.choice((-HOUR, HOUR)))


# The function that draws each kind of short fault. Adding or reordering entries changes the run that a seed gives.
MACHINE_FAULTS: Mapping[str, Callable[[FaultPeriod], Fault]] = {
    CLOCK_STEP: _clock_step,
    "slow-processor": _slow_processor,
    "standstill": _standstill,
}


def _long_absence(config: SimConfig, random: Random) -> SimConfig:
    """Return a plain run of the same protocol, in which one node is away for long and returns on a slow processor.

    All other faults and the Byzantine nodes (`liars`) are removed, and the network is a fully connected LAN. So if one
    node penalises another for misbehaviour, only the catching up can have caused that.
    """
    is_proof_of_work = find_protocol(config.protocol).seals
    # Shrink the run to `_NODES`, or to the size that the protocol needs instead. A smaller run keeps its size.
    nodes = min(config.nodes, fitted_size(config.protocol, _NODES))
    away_ns = random.between(*(_AWAY_MINING_S if is_proof_of_work else _AWAY_S)) * SECOND
    transactions_per_s = 1 if is_proof_of_work else _TRANSACTIONS_PER_S
    node = random.below(nodes)
    slowdown = random.between(*_RETURN_SLOWDOWN)
    # The load continues for the time that the checkers allow the node to catch up (`time_to_level`), plus a margin.
    end = _LEAVES_AT_NS + away_ns + time_to_level(away_ns) + 2 * SECOND
    absence: Fault = Crash(_LEAVES_AT_NS, node, mode="clean", lasting=away_ns)  # it loses no writes
    if random.chance(1, 3):
        absence = Standstill(_LEAVES_AT_NS, node, away_ns, suspended=random.chance(1, 2), cut=random.chance(1, 2))
    return replace(
        config,
        # Voting weights were drawn for the original number of nodes, as were `hash_shares`. Both get their defaults.
        parameters={name: value for name, value in config.parameters.items() if name != "weights"},
        ledger=DEFAULT_LEDGER,
        nodes=nodes,
        observers=0,
        network="lan",
        topology="full",
        workload=Workload(count=transactions_per_s * (end // SECOND), interval=SECOND // transactions_per_s),
        faults=(absence, SlowProcessor(_LEAVES_AT_NS, node, lasting=end - _LEAVES_AT_NS, times=slowdown)),
        liars={},
        hash_shares=(),
        balances=(),
        duration=end,
    )
