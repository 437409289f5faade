"""Random schedules of whole nodes, by swarm testing (Groce et al., ISSTA 2012).

A seed first draws the features that its run may use (kinds of faults and lies, network, topology, ledger, workload,
non-default parameters), then the run. Byzantine nodes stay within the protocol's tolerance; other faults may hit any
nodes, several at once. All faults end within the fault period, after which the network must settle.

`draw_config` is the entry point. `draw_network` makes a `SimConfig`, and each `_with_*` function returns it with one
more optional variation. A *liar* is a Byzantine node, an *observer* a node that neither votes nor mines, and an *idle
block* one made while no transaction waits. Three traits of a protocol shape the draw:

- `seals`: its blocks carry proof of work.
- `enrolls`: stake weights its votes.
- `rotates`: its committees are elected from a mined chain.

The order of draws determines each seed's run. In a tuple of choices, a repeated value is drawn more often. Times are
virtual nanoseconds. REP-n are rules of spec/repetition.md.
"""

from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import replace
from typing import Any

from raclette.lab.hunt.ledger_seeds import ledgers_for
from raclette.lab.hunt.nodes.engine_errors import draw_errors
from raclette.lab.hunt.nodes.faults import FAULT_GENERATORS, SKEW_MAX_S, FaultPeriod
from raclette.lab.hunt.nodes.machines import with_machine_faults
from raclette.lab.hunt.nodes.schedule import NodeSchedule
from raclette.lab.hunt.parameters import varied
from raclette.lab.hunt.sizes import fitted_size
from raclette.lab.tolerance import too_many
from raclette.ledgers import BUILT_IN, DEFAULT_LEDGER, traits_of
from raclette.ledgers.samples import SAMPLES
from raclette.node.config import FLOOD_MAX
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import PROTOCOLS, find_protocol
from raclette.sim.checkers.idle_blocks import TROUBLED_NS
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, Fault, SkewClock, SlowLink, quiet_from
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.slots import slots_of
from raclette.sim.liars import LIARS, LiarSpec, private_chain
from raclette.sim.liars.contract import LiarKind
from raclette.sim.models import internet_2019
from raclette.sim.settings import ALL_NODES, Setting
from raclette.sim.topology import make_topology

# Ids of independent random sequences, so that a change to one draw does not shift the others.
_STREAM, _STREAM_LEDGER, _STREAM_IDLE, _STREAM_HASTY, _STREAM_THIN, _STREAM_ODD = 103, 105, 109, 131, 254, 284
PERIOD_MIN_NS, PERIOD_MAX_NS = 2 * SECOND, 6 * SECOND  # length of the fault period
# In a protocol that rotates, the fault period spans two or three committees, and each fault is shorter than the time
# after which a mined block counts as stable.
ROTATING_PERIOD_NS = (12 * SECOND, 20 * SECOND)
ROTATING_FAULT_NS = 3 * SECOND
# The most faults and transactions of a run; below, the limits of a `small` run.
FAULTS_MAX, _LOAD_MAX = 7, 40
_SMALL_NODES_MAX, _SMALL_FAULTS_MAX, _SMALL_LOAD_MAX = 5, 3, 10
# One run in so many makes idle blocks for a minute; it costs as much as ten others.
IDLE_ONE_IN = 200
# One run in so many has *hasty* clients, which send several transactions at once, out of order, to different nodes.
HASTY_ONE_IN = 3
# One run in so many has validators that relay *thinly*: along a ring, as in a large committee (REP-11).
THIN_ONE_IN = 3
# One run in so many of those with liars has a validator whose ledger gives other results, in place of one of them.
ODD_ONE_IN = 6
_IDLE_INTERVALS_MS = (200, 1_000, 1_000, 5_000)
_IDLE_PARAMETERS = ("idle_interval_ms", "mine_empty")
# Byzantine behaviours that need an account ledger.
_LIARS_NEEDING_BANK = (private_chain.NAME,)
# Limits of a payment's receivers, and of the attacks by clients (*tricks*) on a ledger other than the default, `bank`.
_OUTPUTS_MAX, _TRICKS_MAX = 5, 8
# Network sizes for stake-weighted protocols, which tolerate no Byzantine node in very small networks.
_STAKE_WEIGHTED_SIZES = (4, 5, 7, 7, 8, 10)
# Network models from the slowest to the fastest, each with the message delay (ms) that a protocol with fixed time
# slots must tolerate to run on it.
_HOP_MS = {"internet-2019": 330, "wan": 30, "lan": 0}
# Least time to settle for a protocol whose rounds follow the clock, in multiples of its slots' `unit_ms`.
UNITS_TO_SETTLE = 60
# What a run may or may not have, besides kinds of faults and of liars.
_FEATURES = (
    "observers",
    "sparse",  # miners are not fully connected
    "mischief",  # attacks by clients
    "poisson",  # transactions come at random intervals
    "parameters",  # more of the protocol's parameters vary
    "slow-machines",
    "uneven-power",  # of miners
    "late-load",  # transactions begin halfway through the fault period
    "burst",  # transactions come almost at once
)


def draw_config(protocol: str, seed: int) -> NodeSchedule:
    """Draw the run of this seed. Raises ConfigError for an unknown protocol."""
    config = _with_hasty_clients(draw_network(protocol, seed))
    config = _with_idle_blocks(with_machine_faults(config))
    config = _with_odd_node(fitted_to_slots(config))
    return NodeSchedule(config, draw_errors(config))  # the errors are exceptions injected into engines


def draw_network(
    protocol: str,
    seed: int,
    *,
    small: bool = False,
    required_features: Sequence[str] = (),
    liars_among: Callable[[int], dict[int, LiarSpec]] | None = None,
) -> SimConfig:
    """Draw nodes, liars, clients and short faults. A `small` run has few of each, so that more can be added to it.

    The run has the `required_features` of `_FEATURES` besides those that it draws. `liars_among` replaces the draw of
    the liars: it gets the number of nodes, and returns the liars by node.
    """
    # The `entry` declares the protocol's traits. The `adapter` draws its parameters and fits a run to its limits.
    entry, adapter = find_protocol(protocol), find_adapter(protocol)
    random = Random(seed, _STREAM)
    features = [feature for feature in _FEATURES if random.chance(1, 2) or feature in required_features]
    rotates = adapter.rotates
    mines = entry.seals and not rotates  # miners, and no elected committee, order the transactions
    sizes_without_stake = (3, 4, 5, 6, 8) if mines else (4, 4, 4, 4, 5, 7)
    sizes = _STAKE_WEIGHTED_SIZES if entry.enrolls else sizes_without_stake
    nodes = random.choice([size for size in sizes if size <= _SMALL_NODES_MAX] if small else sizes)
    nodes = fitted_size(protocol, nodes)  # larger if the protocol needs more nodes
    fault_period_ns = random.between(*(ROTATING_PERIOD_NS if rotates else (PERIOD_MIN_NS, PERIOD_MAX_NS)))
    liars = _draw_liars(random, protocol, nodes)
    if small and random.chance(1, 2):
        liars = {}
    if liars_among is not None:
        liars = liars_among(nodes)
    # Erasing a disk loses the blocks that only this node had. Together with other faults, that could lose a payment.
    may_wipe = mines and not entry.enrolls and not liars and not small
    longest_fault_ns = ROTATING_FAULT_NS if rotates else 0  # 0: up to the period's end
    period = FaultPeriod(random, nodes, fault_period_ns, may_wipe=may_wipe, longest=longest_fault_ns)
    # Only the topology "regular" uses the degree; elsewhere the 8 is a placeholder.
    topology, degree = _draw_topology(random, nodes) if mines and "sparse" in features else ("full", 8)
    if not are_honest_nodes_connected(topology, degree, nodes, seed, liars):
        topology, degree = "full", 8
    config = SimConfig(
        protocol=protocol,
        nodes=nodes,
        observers=1 if "observers" in features and _may_have_observer(protocol, nodes, liars) else 0,
        seed=seed,
        network=random.choice(("lan", "lan", "wan", "internet-2019")),
        topology=topology,
        degree=degree,
        parameters=adapter.draw_node_parameters(random, plain="parameters" not in features),
        # With stake-weighted votes, node n stakes from account n, so each node needs an account.
        accounts=max(nodes if entry.enrolls else 0, random.choice((2, 5, 20))),
        workload=_draw_workload(random, features, fault_period_ns, _SMALL_LOAD_MAX if small else _LOAD_MAX),
        faults=_draw_faults(period, _SMALL_FAULTS_MAX if small else FAULTS_MAX),
        liars=liars,
        hash_shares=_draw_hash_shares(random, nodes, liars) if mines and "uneven-power" in features else (),
        duration=fault_period_ns,
        settle=(600 if entry.seals else 120) * SECOND,  # the time allowed for recovery after the fault period
        fsync_us=random.choice((0, 200, 200, 5_000)),
        cpu_us=random.choice((20, 500)) if "slow-machines" in features else 0,
    )
    return _with_thin_relay(_with_ledger(_with_unusual_parameters(adapter.fit_nodes(config))))


def _with_thin_relay(config: SimConfig) -> SimConfig:
    """Sometimes let all nodes relay thinly, or all but one, or one alone, as during an upgrade."""
    random = Random(config.seed, _STREAM_THIN)
    if not random.chance(1, THIN_ONE_IN):
        return config
    # Only node 0 is named, since a tactic may reduce the number of nodes afterwards.
    # A node relays to all peers only while at most `flood_max` validators are connected, so 0 makes it relay thinly.
    thin = Setting("flood_max", 0, ALL_NODES)
    all_but_one_thin = (thin, Setting("flood_max", FLOOD_MAX, node=0))
    only_one_thin = (Setting("flood_max", 0, node=0),)
    added = (thin,) if random.chance(3, 4) else random.choice((all_but_one_thin, only_one_thin))
    return replace(config, settings=(*config.settings, *added))


def fitted_to_slots(config: SimConfig) -> SimConfig:
    """Return the run with a network, clock skews and a time to settle that suit a clocked protocol's slots."""
    slots = slots_of(config.protocol)
    if slots is None:  # the protocol's rounds do not follow the clock
        return config
    # Keep the drawn network if the slots allow for its delay; otherwise take the slowest that they do allow for.
    hop_ms = min(slots.hop_ms_max, _HOP_MS[str(config.network)])
    return replace(
        config,
        network=next(name for name, needed in _HOP_MS.items() if needed <= hop_ms),
        faults=tuple(map(_limit_skew, config.faults)),
        settle=max(config.settle, UNITS_TO_SETTLE * slots.unit_ms * MILLISECOND),
    )


def _limit_skew(fault: Fault) -> Fault:
    """Limit a skew to seconds: a replica that has voted in a slot an hour ahead cannot vote for an hour."""
    if not isinstance(fault, SkewClock):
        return fault
    return replace(fault, skew=max(-SKEW_MAX_S * SECOND, min(fault.skew, SKEW_MAX_S * SECOND)))


def _with_hasty_clients(config: SimConfig) -> SimConfig:
    """Sometimes make clients hasty, and slow all but one link to a node, so that transactions overtake blocks.

    Hasty clients trust acknowledgements, so runs with a wiped disk are excluded.
    """
    random = Random(config.seed, _STREAM_HASTY)
    wiped = any(isinstance(fault, Crash) and fault.wipe for fault in config.faults)
    if wiped or not random.chance(1, HASTY_ONE_IN):
        return config
    lagging, *slow_peers = random.sample(range(config.nodes), config.nodes - 1)  # the node left out stays fast
    delay_ns = random.between(100, 500) * MILLISECOND
    links = tuple(SlowLink(at=0, a=other, b=lagging, lasting=config.duration, extra=delay_ns) for other in slow_peers)
    return replace(config, workload=replace(config.workload, hasty=True), faults=(*config.faults, *links))


def _with_odd_node(config: SimConfig) -> SimConfig:
    """Sometimes replace a liar by an honest node with other results. No header proves a peer's writes to contracts."""
    is_left_out = find_protocol(config.protocol).declared.final_by_work or traits_of(config.ledger).contracts
    if is_left_out or not config.liars or not Random(config.seed, _STREAM_ODD).chance(1, ODD_ONE_IN):
        return config
    odd, *liars = sorted(config.liars)
    return replace(config, odd_nodes=(odd,), liars={node: config.liars[node] for node in liars})


def weighted_ledgers(seed: int = 0) -> list[str]:
    """Return the ledgers that a seed draws from, each as often as its `hunt_weight` says."""
    return [name for name in ledgers_for(seed, BUILT_IN) for _ in range(traits_of(name).hunt_weight or 1)]


def _with_ledger(config: SimConfig) -> SimConfig:
    """Choose the run's ledger from a separate random stream."""
    random = Random(config.seed, _STREAM_LEDGER)
    ledger = random.choice(weighted_ledgers(config.seed))
    if ledger == DEFAULT_LEDGER or any(spec.name in _LIARS_NEEDING_BANK for spec in config.liars.values()):
        return config
    # On any ledger but the default, clients attack even without the feature "mischief".
    load = replace(config.workload, mischief=max(config.workload.mischief, random.between(1, _TRICKS_MAX)))
    if SAMPLES[ledger].splits and config.accounts > 1:  # a payment can have several receivers
        load = replace(load, outputs=(1, random.between(1, min(_OUTPUTS_MAX, config.accounts - 1))))
    return replace(config, ledger=ledger, workload=load)


def _with_unusual_parameters(config: SimConfig) -> SimConfig:
    """Sometimes give the run a few unusual parameters; idle blocks are drawn separately."""
    voters = config.nodes - config.observers
    parameters = varied(config.protocol, config.seed, config.parameters, voters, config.liars, without=_IDLE_PARAMETERS)
    return replace(config, parameters=parameters)


def _with_idle_blocks(config: SimConfig) -> SimConfig:
    """Sometimes enable idle blocks, and extend the run until one must have come after the last fault."""
    random = Random(config.seed, _STREAM_IDLE)
    if not random.chance(1, IDLE_ONE_IN):
        return config
    interval = random.choice(_IDLE_INTERVALS_MS)
    parameters = {**config.parameters, "idle_interval_ms": interval}
    if "mine_empty" in find_protocol(config.protocol).parameters.model_fields:
        parameters["mine_empty"] = False
    # The checker lets an idle block be up to `TROUBLED_NS` late. `quiet_from` is the time when the last fault ends.
    fault_free_ns = interval * MILLISECOND + TROUBLED_NS + SECOND
    return replace(
        config, parameters=parameters, duration=max(config.duration, quiet_from(config.faults)) + fault_free_ns
    )


def with_faults(config: SimConfig) -> SimConfig:
    """Add faults and Byzantine nodes drawn from the run's seed, and extend it to at least `PERIOD_MAX_NS`.

    Raises ConfigError for fewer than two nodes.
    """
    if config.nodes < 2:
        raise ConfigError(f"nodes: {config.nodes} is too few for a run with faults; use at least 2 nodes")
    random = Random(config.seed, _STREAM + 1)
    entry = find_protocol(config.protocol)
    liars = _draw_liars(random, config.protocol, config.nodes)
    duration = max(config.duration, PERIOD_MAX_NS)
    may_wipe = entry.seals and not entry.enrolls and not find_adapter(config.protocol).rotates
    period = FaultPeriod(random, config.nodes, duration, may_wipe=may_wipe)
    return replace(config, faults=_draw_faults(period), liars=liars, duration=duration)


def _is_custom(protocol: str) -> bool:
    """Return whether the protocol has a user's own engine. A mining rule only varies the built-in one."""
    return protocol not in PROTOCOLS and not find_protocol(protocol).has_mining_rule


def _may_have_observer(protocol: str, nodes: int, liars: Mapping[int, LiarSpec]) -> bool:
    """Return whether the last node can be an observer with the Byzantine nodes still tolerated."""
    if _is_custom(protocol) and too_many(protocol, liars, voters=nodes - 1, power=()):
        return False
    # The other nodes must be at least four voters, of which less than a third lie.
    return nodes > 4 and nodes - 1 not in liars and len(liars) <= (nodes - 2) // 3


def _draw_faults(period: FaultPeriod, count_max: int = FAULTS_MAX) -> tuple[Fault, ...]:
    """Draw faults from a random subset of the kinds. A disk may be wiped only if that is the sole fault."""
    random = period.random
    kinds = [kind for kind in FAULT_GENERATORS if random.chance(1, 2)]
    if not kinds:
        return ()
    count = random.below(count_max + 1)
    period.may_wipe = period.may_wipe and count == 1
    return tuple(FAULT_GENERATORS[random.choice(kinds)](period) for _ in range(count))


def fitting_liars(protocol: str) -> list[LiarKind]:
    """Return the Byzantine behaviours that a seed may draw for the protocol on any ledger."""
    kinds = (kind for _, kind in sorted(LIARS.items()) if kind.drawn and not kind.ledgers)
    return [kind for kind in kinds if kind.fits(protocol)]


def tolerated_liars(protocol: str, nodes: int) -> int:
    """Return how many of `nodes` equal voters may be Byzantine."""
    if not (find_protocol(protocol).enrolls or _is_custom(protocol)):
        return (nodes - 1) // 3
    # The one-third bound does not hold for stake-weighted or custom protocols, which declare their own.
    return max(
        (count for count in range(nodes) if not too_many(protocol, range(count), nodes, power=(), lenient=True)),
        default=0,
    )


def _draw_liars(random: Random, protocol: str, nodes: int) -> dict[int, LiarSpec]:
    """Draw liars by node: none in a third of the runs, and at most two kinds so that each has an effect."""
    kinds = random.sample(fitting_liars(protocol), 2)
    most = tolerated_liars(protocol, nodes)
    if not most or random.chance(1, 3):
        return {}
    chosen = random.sample(range(nodes), random.between(1, most))
    if 0 not in chosen and random.chance(1, 3):
        chosen[0] = 0  # where leaders change only when one fails, the first leads longest
    honest = [node for node in range(nodes) if node not in chosen]
    return {node: draw_liar_spec(random, random.choice(kinds), honest) for node in sorted(chosen)}


def draw_liar_spec(random: Random, kind: LiarKind, honest: list[int]) -> LiarSpec:
    """Draw a behaviour's parameters: mostly defaults, otherwise 1/4 to 4 times the default. Victims are honest."""
    overrides: dict[str, Any] = {}
    for name, parameter in kind.parameters.items():
        if name == "victim":
            overrides[name] = random.choice(honest)
        elif random.chance(1, 3):
            low = max(parameter.lowest, parameter.default // 4)
            high = max(low, min(parameter.highest, 4 * parameter.default))
            overrides[name] = random.between(low, high)
    return LiarSpec.of(kind.name, **overrides)


def _draw_topology(random: Random, nodes: int) -> tuple[str, int]:
    """Draw the name and the degree of a sparse topology."""
    if random.chance(1, 2) or nodes < 4:
        return "bitcoin", 8
    return "regular", 2 if nodes < 5 else random.choice((2, 4))


def are_honest_nodes_connected(topology: str, degree: int, nodes: int, seed: int, liars: Container[int]) -> bool:
    """Return whether the honest nodes are connected without Byzantine ones, which all guarantees assume."""
    graph = make_topology(topology, nodes, seed, degree, internet_2019().degree_per_1000)
    honest = [node for node in range(nodes) if node not in liars]
    reached = honest[:1]
    for node in reached:  # breadth first: the list grows during the loop
        reached += [peer for peer in graph[node] if peer in honest and peer not in reached]
    return len(reached) == len(honest)


def _draw_hash_shares(random: Random, nodes: int, liars: Mapping[int, LiarSpec]) -> tuple[int, ...]:
    """Draw uneven hash shares; the Byzantine nodes together stay below a third."""
    shares = [random.between(1, 10) for _ in range(nodes)]
    honest = sum(share for node, share in enumerate(shares) if node not in liars)
    for node in liars:
        shares[node] = max(1, min(shares[node], honest // (2 * len(liars)) - 1))
    return tuple(shares)


def _draw_workload(random: Random, features: list[str], fault_period_ns: int, count_max: int) -> Workload:
    burst = "burst" in features
    count = min(count_max, random.choice((10, 25, _LOAD_MAX) if burst else (3, 10, 10, 25, _LOAD_MAX)))
    start = fault_period_ns // 2 if "late-load" in features else SECOND // 4
    # Blocks of one transaction hide bugs between two transactions, so a burst sends all within one or a few blocks.
    speedup = random.choice((20, 1_000)) if burst else 1
    intervals = (count + 1) * speedup  # into which the rest of the fault period is divided
    return Workload(
        count=count,
        interval=max(MILLISECOND, (fault_period_ns - start) // intervals),
        start=start,
        patience=random.choice((1, 2, 3)) * SECOND,  # until a client also tries the next node
        poisson="poisson" in features,
        values=random.choice(("uniform", "fixed", "pareto")),
        mischief=random.between(1, 6) if "mischief" in features else 0,
    )
