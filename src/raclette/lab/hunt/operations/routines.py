"""Schedules of the hunt's tactic `routines`: events in the life of a small network, without other faults to hide them.

The *hunt* is randomised testing in the simulator, and a *tactic* one way to turn a seed into a run. This one passes a
small base config through one of `_ROUTINES`, each of which adds one scenario; the simulator's checkers judge the run.
There are few validators, since most of these events matter only when a quorum needs every remaining one.

Times are virtual nanoseconds, nodes are numbered from 0, and `random.chance(a, b)` has probability a/b. In a config:

- `duration` is the run's least length, and `settle` the further time in which nodes must finish their work.
- `workload` has the clients' regular payments (`count=0`: none), and `usage` adds scripted clients.
- `observers` is the number of nodes without a vote, which come last. `liars` are the Byzantine nodes.
- With a `core`, only those nodes must finish, and clients resend nothing after `duration`.
- With `new_databases`, nodes watch for signatures of their key that they have not made (TERM-53 in spec/terms.md).
- The fault `Crash(at, node, "lose", lasting)` loses unsynced writes; without `lasting`, the node never restarts.
"""

from dataclasses import replace

from raclette.lab.hunt.ledger_seeds import ledger_of_seed
from raclette.lab.hunt.nodes.draw import fitted_to_slots
from raclette.lab.hunt.nodes.schedule import NodeSchedule
from raclette.lab.hunt.operations.emergencies import with_emergency
from raclette.lab.hunt.operations.liveness import with_single_bridge
from raclette.lab.hunt.operations.returns import with_return
from raclette.lab.hunt.operations.seats import with_sequence
from raclette.lab.hunt.shares import turn_of
from raclette.ledgers import traits_of
from raclette.ledgers.traits import ELECTIONS
from raclette.primitives.randomness import Random
from raclette.primitives.units import HOUR, MICROSECOND, MILLISECOND, MINUTE, SECOND
from raclette.protocols import find_protocol
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, CutLink, Fault, Partition, SkewClock, quiet_from
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.liars import LiarSpec, censor
from raclette.sim.settings import Setting
from raclette.sim.usage.plan import DEADLINE_S, TIMED_ELECTION, Payment, Usage
from raclette.sim.validator_changes import ValidatorChange

_STREAM = 765  # selects this module's random sequence of a seed
# Jumps of a clock. Validators sign dated approvals of a validator change, and most of these jumps put that date beyond
# the end of the run.
_CLOCK_SKEWS_NS = (30 * SECOND, 10 * MINUTE, HOUR, 2 * HOUR, 12 * HOUR, 24 * HOUR, -2 * MINUTE, -2 * HOUR)
_PAYMENTS = 10
# The interval of empty blocks on an idle chain; shorter than most timeouts of a view.
_IDLE_MS = 300
# The number of validators in a line topology: so many that each quorum has two that are three links apart.
_LINE_NODES = 5
_POWER_CUTS = 4
_SLOW_SYNC_US = 10_000  # the time of one fsync in a run with power cuts


def draw_routines(protocol: str, seed: int) -> NodeSchedule:
    """Draw the run of this seed."""
    random = Random(seed, _STREAM)
    nodes = random.choice((3, 3, 4))
    network = random.choice(("lan", "wan", "internet-2019"))
    parameters = find_adapter(protocol).draw_node_parameters(random, plain=True)  # only those that keep a run short
    config = SimConfig(
        protocol, nodes=nodes, seed=seed, network=network, parameters=parameters, accounts=5, settle=2 * MINUTE
    )
    ledger = ledger_of_seed(seed)  # None unless the hunt is restricted to one ledger
    if ledger and ELECTIONS in traits_of(ledger).capabilities:
        config = replace(_with_election_deadline(config, random), ledger=ledger)
    else:
        # `_with_election_deadline` sets its own ledger, so it does not suit a fixed one.
        routines = [routine for routine in _ROUTINES if not (ledger and routine is _with_election_deadline)]
        run_number = turn_of("routines", seed)  # counts this tactic's runs, so that the routines take turns
        config = routines[run_number % len(routines)](config, random)
    return NodeSchedule(fitted_to_slots(config))  # adapts the timing if rounds follow the clock


def _with_payments(config: SimConfig, random: Random) -> SimConfig:
    """Let clients pay until a few seconds after the last fault."""
    end = quiet_from(config.faults) + 4 * SECOND
    load = Workload(count=_PAYMENTS, start=random.below(SECOND), interval=end // (_PAYMENTS - 1))
    return replace(config, workload=load, duration=end)


def _draw_span_ns(random: Random) -> int:
    """Draw a time that is mostly enough for a change of leader and a block."""
    return random.between(SECOND, 8 * SECOND)


def _with_minority_partition(config: SimConfig, random: Random) -> SimConfig:
    """Cut off a minority of the validators and all observers for about a minute.

    That is so long that these nodes must warn their clients that they may be out of date (checker `horizon`). Meanwhile
    a node may restart, the majority may remove a cut-off validator, or that validator may be Byzantine.
    """
    validators = random.choice((4, 4, 7))
    observers = random.between(1, 2)
    nodes = validators + observers
    at = SECOND + _draw_span_ns(random)
    cut_off_validators = random.sample(range(validators), (validators - 1) // 3)  # as many as BFT tolerates
    minority = (*cut_off_validators, *range(validators, nodes))
    majority = tuple(node for node in range(nodes) if node not in minority)
    faults: list[Fault] = [Partition(at, (minority, majority), random.between(55 * SECOND, 70 * SECOND))]
    if random.chance(1, 2):
        faults.append(Crash(at + random.below(45 * SECOND), random.below(nodes), "lose", _draw_span_ns(random)))
    parameters = {**config.parameters, "idle_interval_ms": 0}  # no empty blocks
    config = replace(config, nodes=nodes, observers=observers, faults=tuple(faults), parameters=parameters)
    if random.chance(1, 3):
        config = replace(config, changes=(ValidatorChange(at - SECOND + _draw_span_ns(random), remove=minority[:1]),))
    elif random.chance(1, 3):
        config = replace(config, liars={minority[0]: LiarSpec(random.choice(("silent", "equivocate")))})
    # Run long enough after the partition for the checkers to notice a node that still warns.
    return replace(_with_payments(config, random), duration=quiet_from(faults) + 20 * SECOND)


def _with_clock_step(config: SimConfig, random: Random) -> SimConfig:
    """Remove a validator that may be dead, and perhaps add a node, while the clock of a remaining one is wrong."""
    leaving, at = random.below(config.nodes), SECOND + _draw_span_ns(random)
    added = (config.nodes,) if random.chance(1, 4) else ()
    parameters = {**config.parameters, "validators": config.nodes}  # an added node is no validator at genesis
    config = replace(config, nodes=config.nodes + len(added), parameters=parameters)
    skewed = random.choice([node for node in range(config.nodes) if node != leaving])
    skewed_at = at - random.below(SECOND)  # shortly before the change
    skewed_for = _draw_span_ns(random)
    faults: list[Fault] = [SkewClock(skewed_at, skewed, skewed_for, random.choice(_CLOCK_SKEWS_NS))]
    if random.chance(7, 8):
        faults.append(Crash(random.below(at), leaving))
    change = ValidatorChange(at, add=added, remove=(leaving,))
    return _with_payments(replace(config, faults=tuple(faults), changes=(change,)), random)


def _with_power_cuts(config: SimConfig, random: Random) -> SimConfig:
    """Cut the power of some validators or all, again and again, while their slow disks record a payment's votes."""
    load = Workload(count=_POWER_CUTS + 1, start=SECOND // 2, interval=SECOND)
    faults: list[Fault] = []
    for paid_at in load.times(config.seed)[:_POWER_CUTS]:
        at = paid_at + random.below(5 * _SLOW_SYNC_US * MICROSECOND)  # within five fsyncs of the payment
        crashed_nodes = random.sample(range(config.nodes), random.between(1, config.nodes))
        faults += (Crash(at, node, "lose", SECOND // 10) for node in crashed_nodes)
    parameters = find_adapter(config.protocol).draw_node_parameters(random, plain=False)  # vary more than usual
    config = replace(config, network="lan", parameters=parameters, fsync_us=_SLOW_SYNC_US, new_databases=True)
    return replace(config, faults=tuple(faults), workload=load, duration=load.end(config.seed))


def _with_bridge(config: SimConfig, random: Random) -> SimConfig:
    """Link the validators in a line or only through one, so that their votes must be relayed."""
    config = replace(config, workload=Workload(count=3, interval=SECOND), duration=3 * SECOND)
    if random.chance(1, 2):
        line = random.sample(range(_LINE_NODES), _LINE_NODES)
        # Cut all links but those between neighbours in `line`. `lasting=0` means for the whole run.
        cuts = tuple(CutLink(0, a, b, lasting=0) for index, a in enumerate(line) for b in line[index + 2 :])
        return replace(config, nodes=_LINE_NODES, network="lan", faults=cuts, core=tuple(range(_LINE_NODES)))
    # `with_single_bridge` returns None if no node can relay.
    return replace(with_single_bridge(config, random) or config, core=tuple(range(config.nodes)))


def _with_election_deadline(config: SimConfig, random: Random) -> SimConfig:
    """Hold a users' election that must close on an idle chain. Just before, node 0 may die, or all may restart."""
    at = (DEADLINE_S - 2) * SECOND
    config = replace(config, ledger="poll", network="lan", workload=Workload(count=0), duration=DEADLINE_S * SECOND)
    # Without `deadline_blocks`, the chain makes empty blocks until the deadline.
    config = replace(config, usage=Usage(election=TIMED_ELECTION, deadline_blocks=random.chance(1, 2)))
    if random.chance(1, 2):
        return _with_node_0_dying(config, at)
    restarts = tuple(Crash(at, node, "lose", _draw_span_ns(random) // 2) for node in range(config.nodes))
    return replace(config, faults=restarts if random.chance(1, 2) else ())


def _with_quorum_of_returned_nodes(config: SimConfig, random: Random) -> SimConfig:
    """Let the first of four validators die, so that the quorum needs one that came late and one that has restarted."""
    late, restarted = random.sample(range(1, 4), 2)
    load = Workload(count=4, start=SECOND // 2, interval=SECOND)
    faults = Crash(0, late, "lose", 2 * SECOND), Crash(3 * SECOND, restarted, "lose", SECOND // 10)
    config = replace(config, faults=faults, workload=load, duration=4 * SECOND, new_databases=True)
    return _with_node_0_dying(config, 3 * SECOND + random.below(SECOND // 2))


def _with_node_0_dying(config: SimConfig, at: int) -> SimConfig:
    """Return the run with four validators, of which the first dies at that time."""
    return replace(config, nodes=4, faults=(*config.faults, Crash(at, node=0)), core=(1, 2, 3))


def _with_missing_transactions(config: SimConfig, random: Random) -> SimConfig:
    """Pay at one validator faster than blocks become final.

    The mempools of the others hold only one transaction, so these nodes must request the transactions of its blocks.
    """
    interval = random.between(10, 40) * MILLISECOND
    stream = tuple(Payment(SECOND + nonce * interval, node=0, payer=0, nonce=nonce) for nonce in range(_PAYMENTS))
    small_pools = tuple(Setting("mempool.count_max", 1, node) for node in range(1, config.nodes))
    config = replace(config, network="internet-2019", workload=Workload(count=0), duration=2 * SECOND)
    # Pending transactions are gossiped again once a minute. A leader with a small pool takes only one of them each
    # time, so `settle` allows a minute for each payment.
    return replace(config, usage=Usage(payments=stream), settings=small_pools, settle=_PAYMENTS * MINUTE)


def _with_censor(config: SimConfig, random: Random) -> SimConfig:
    """Let the first of four validators propose only empty blocks, on a chain that makes them when it is idle."""
    parameters = {**config.parameters, "idle_interval_ms": _IDLE_MS}
    if "tenure_ms" in find_protocol(config.protocol).parameters.model_fields:
        parameters["tenure_ms"] = 0  # a tenure would hide that the view timer fails to replace this leader
    config = replace(config, nodes=4, network="lan", parameters=parameters, liars={0: LiarSpec.of(censor.NAME)})
    return replace(config, workload=Workload(count=1, start=random.below(SECOND)), duration=SECOND)


# Each maps (base config, random) to a run's config. Adding or moving one changes which run a seed stands for.
_ROUTINES = (
    with_sequence,  # a series of validator changes and restores from backups
    _with_clock_step,
    _with_power_cuts,
    _with_bridge,
    _with_election_deadline,
    _with_missing_transactions,
    _with_censor,
    _with_quorum_of_returned_nodes,
    with_emergency,  # an operator lets a restored validator sign again, or boots an old copy of a node
    _with_minority_partition,
    with_return,
)
