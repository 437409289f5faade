"""The uses `lost frames`, `outages` and `core`: faults from which the nodes must recover by their own retries.

A *use* adds one activity to the config of a randomised simulation (`use.py`). These avoid a later reconnection or
transaction that would hide a halt. The *core* is the set of nodes that must make progress while the others stay broken.

A *term* is the period of one validator set, its last block is the *border*, and *seats* map validators to weights. A
protocol that `seals` mines its blocks; one that `enrolls` votes by stake. Times are virtual nanoseconds, and a fault
with `lasting=0`, or without a duration, never ends.
"""

from collections.abc import Callable, Collection
from dataclasses import replace
from itertools import combinations, pairwise

from raclette.lab.hunt.nodes.draw import are_honest_nodes_connected
from raclette.lab.hunt.operations.use import Use
from raclette.lab.hunt.operations.validators import seats_by_term
from raclette.lab.tolerance import too_many, too_many_in_terms
from raclette.primitives.randomness import Random
from raclette.primitives.units import HOUR, MILLISECOND, MINUTE, SECOND
from raclette.protocols import find_protocol
from raclette.protocols.terms import has_terms
from raclette.sim.config import SimConfig
from raclette.sim.faults import Crash, CutLink, Fault, Impair, LoseFrames, SkipTime, quiet_from
from raclette.sim.harness.slots import slots_of
from raclette.sim.network import MILLION

# Jumps of all clocks. Each exceeds the lifetime of what its comment names.
_CLOCK_JUMPS_NS = (
    6 * MINUTE,  # a new validator's approval of a change
    11 * MINUTE,  # gossip's memory
    4 * HOUR,  # a pending transaction
    25 * HOUR,  # a ban
    8 * 24 * HOUR,  # an ordinary approval
)
# Each downtime just exceeds the time that its comment names.
_DOWNTIMES_NS = (
    16 * SECOND,  # a new validator's wait for links
    31 * SECOND,  # the vote relay's wait for links
    61 * SECOND,  # the longest interval at which transactions are republished
)


def _with_faults(config: SimConfig, *faults: Fault) -> SimConfig:
    return replace(config, faults=(*config.faults, *faults))


def _add_lost_frames(config: SimConfig, random: Random) -> SimConfig:
    """Let a node miss the last border, or the last block."""
    node, lasting = random.choice(config.honest), random.between(1_000, 4_000) * MILLISECOND
    if config.changes and random.chance(2, 3):
        change = config.changes[-1]
        node = random.choice((node, *change.add))
        return _with_faults(config, LoseFrames(change.at, node, lasting, from_border=True))
    followers = [node for node in config.honest if node not in _last_voters(config)]
    last_payment_at = max(config.workload.times(config.seed), default=0)
    # Lose frames until all else is over: a later block or reconnection would tell the node what it has missed.
    quiet_at = max(
        last_payment_at, config.duration, quiet_from(config.faults), *(change.at for change in config.changes)
    )
    # Prefer the followers, which do not vote in the last term, by listing them twice.
    return _with_faults(
        config,
        LoseFrames(
            last_payment_at, random.choice([node, *followers, *followers]), quiet_at - last_payment_at + lasting
        ),
    )


def _last_voters(config: SimConfig) -> Collection[int]:
    return (
        seats_by_term(config)[-1]
        if has_terms(find_protocol(config.protocol))
        else range(config.nodes - config.observers)
    )


def _add_outage(config: SimConfig, random: Random) -> SimConfig:
    """Stop some nodes or all, for longer than one of the node's timeouts or lifetimes."""
    protocol = find_protocol(config.protocol)
    # Skip protocols whose rounds follow the clock (slots), since all rounds of the outage would have to be simulated.
    # Skip mining too, since its difficulty falls after a jump of the clocks.
    if protocol.seals or slots_of(config.protocol) is not None:
        return config
    at = random.below(config.duration)
    if config.changes and random.chance(1, 2):
        at = random.choice(config.changes).at + random.below(500 * MILLISECOND)
    nodes = sorted(random.sample(range(config.nodes), random.choice((1, 1, config.nodes // 2, config.nodes))))
    # Either jump all clocks during a short outage, or simulate the whole downtime.
    if config.liars or random.chance(3, 4):
        return _with_faults(
            config,
            SkipTime(
                at, lasting=random.between(1, 3) * SECOND, by_ns=random.choice(_CLOCK_JUMPS_NS), nodes=tuple(nodes)
            ),
        )
    downtime_ns = random.choice(_DOWNTIMES_NS)
    # Loses unsynced writes.
    return _with_faults(config, *(Crash(at, node, mode="lose", lasting=downtime_ns) for node in nodes))


def _crash_for_ever(at: int, node: int, others: list[int], random: Random) -> list[Fault]:
    return [Crash(at, node)]


def _lose_incoming(at: int, node: int, others: list[int], random: Random) -> list[Fault]:
    return [LoseFrames(at, node)]


def _lose_outgoing(at: int, node: int, others: list[int], random: Random) -> list[Fault]:
    return [Impair(at, lasting=0, loss_ppm=MILLION, link=(node, other)) for other in others]


def _cut_some_links(at: int, node: int, others: list[int], random: Random) -> list[Fault]:
    return [CutLink(at, node, other, lasting=0) for other in random.sample(others, random.between(1, len(others) - 1))]


# Ways to break a `node` outside the core for ever, from the time `at` on.
_PERMANENT_FAULTS: tuple[Callable[[int, int, list[int], Random], list[Fault]], ...] = (
    _crash_for_ever,
    _lose_incoming,
    _lose_outgoing,
    _cut_some_links,
)


def _can_progress_without(config: SimConfig, absent: Collection[int]) -> bool:
    """Return whether the remaining honest nodes are connected, and include a quorum and all newcomers of each term."""
    faulty, protocol, nodes = {*absent, *config.liars}, find_protocol(config.protocol), config.nodes
    if nodes - len(faulty) < 2 or not are_honest_nodes_connected(
        config.topology, config.degree, nodes, config.seed, faulty
    ):
        return False
    if has_terms(protocol):
        seats = seats_by_term(config)
        joining = {node for before, after in pairwise(seats) for node in after if node not in before}
        return joining.isdisjoint(absent) and not too_many_in_terms(config.protocol, faulty, seats)
    power = config.balances[:nodes] if protocol.enrolls else config.hash_shares  # empty if all are equal
    return not too_many(
        config.protocol, faulty, nodes - config.observers, power or (1,) * nodes, config.parameters, lenient=True
    )


def with_single_bridge(config: SimConfig, random: Random) -> SimConfig | None:
    """Link the nodes only through one *bridge*, which loses frames for a while. Return None if no node can relay."""
    protocol, bridges = find_protocol(config.protocol), []
    if has_terms(protocol):
        bridges = [node for node in range(config.nodes) if all(node in seats for seats in seats_by_term(config))]
    elif protocol.seals and protocol.enrolls:
        # Votes travel by gossip here, so the bridge can be a node that does not vote.
        config, bridges = replace(config, observers=1), [config.nodes - 1]
    # Runs with `rejoins` may prune. A pruned bridge could not serve old blocks, although other nodes still have them.
    if not bridges or config.topology != "full" or config.liars or config.rejoins:
        return None
    bridge = random.choice(bridges)
    others = [node for node in range(config.nodes) if node != bridge]
    cuts = (CutLink(0, a, b, lasting=0) for a, b in combinations(others, 2))
    at = random.choice((0, random.below(config.duration)))
    return _with_faults(config, *cuts, LoseFrames(at, bridge, random.between(1, 10) * SECOND))


def _add_core(config: SimConfig, random: Random) -> SimConfig:
    """Leave as many nodes broken for ever as the others can do without.

    Setting `core` also stops the clients from resending transactions after `config.duration`.
    """
    if any(change.reset for change in config.changes):
        # A reset replaces the validators without a vote. For that, operators must reach every surviving node to find
        # the highest final block, so no further node may break.
        return replace(config, core=tuple(config.honest))
    if random.chance(1, 3) and (star := with_single_bridge(config, random)) is not None:
        return replace(star, core=tuple(range(config.nodes)))
    absent: list[int] = []
    faults: list[Fault] = []
    for node in random.sample(config.honest, len(config.honest)):
        if random.chance(2, 3) and _can_progress_without(config, [*absent, node]):
            absent.append(node)
            # A miner that is cut off would finalise a chain of its own.
            make_faults = _crash_for_ever if find_protocol(config.protocol).seals else random.choice(_PERMANENT_FAULTS)
            others = [other for other in range(config.nodes) if other != node]
            faults += make_faults(random.below(config.duration), node, others, random)
    core = tuple(node for node in config.honest if node not in absent)
    return replace(_with_faults(config, *faults), core=core)


# A use is added to one run in `one_in`, by default one in two.
LOST_FRAMES = Use("lost frames", _add_lost_frames)
OUTAGES = Use("outages", _add_outage, one_in=4)
CORE = Use("core", _add_core, one_in=3)
