"""The uses `lost frames`, `outages` and `core`: faults after which no reconnect or new transaction ends a halt."""

from collections.abc import Callable, Collection
from dataclasses import replace
from itertools import combinations, pairwise

from raclette.lab.hunt.nodes.draw import is_joined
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

# Beyond the lifetimes of a newcomer's approval, of gossip's memory, of a transaction, of a ban and of an approval.
_SKIPPED = (6 * MINUTE, 11 * MINUTE, 4 * HOUR, 25 * HOUR, 8 * 24 * HOUR)
# Just beyond the waits for links of a newcomer and of the vote relay, and the longest interval of republication.
_AWAY = (16 * SECOND, 31 * SECOND, 61 * SECOND)


def _with(config: SimConfig, *faults: Fault) -> SimConfig:
    return replace(config, faults=(*config.faults, *faults))


def _add_lost_frames(config: SimConfig, random: Random) -> SimConfig:
    """Let a node miss the last border, or the last block."""
    node, lasting = random.choice(config.honest), random.between(1_000, 4_000) * MILLISECOND
    if config.changes and random.chance(2, 3):
        change = config.changes[-1]
        node = random.choice((node, *change.add))
        return _with(config, LoseFrames(change.at, node, lasting, from_border=True))
    followers = [node for node in config.honest if node not in _last_voters(config)]
    last = max(config.workload.times(config.seed), default=0)
    # Until all else is over: a later block or reconnect would tell the node what it has missed.
    quiet = max(last, config.duration, quiet_from(config.faults), *(change.at for change in config.changes))
    return _with(config, LoseFrames(last, random.choice([node, *followers, *followers]), quiet - last + lasting))


def _last_voters(config: SimConfig) -> Collection[int]:
    return (
        seats_by_term(config)[-1]
        if has_terms(find_protocol(config.protocol))
        else range(config.nodes - config.observers)
    )


def _add_outage(config: SimConfig, random: Random) -> SimConfig:
    """Stop some nodes or all, for longer than the node's windows of time."""
    protocol = find_protocol(config.protocol)
    # Blocks that follow the clock would have to be simulated, and mining becomes cheap after a jump.
    if protocol.seals or slots_of(config.protocol) is not None:
        return config
    at = random.below(config.duration)
    if config.changes and random.chance(1, 2):
        at = random.choice(config.changes).at + random.below(500 * MILLISECOND)
    nodes = sorted(random.sample(range(config.nodes), random.choice((1, 1, config.nodes // 2, config.nodes))))
    if config.liars or random.chance(3, 4):
        return _with(config, SkipTime(at, random.between(1, 3) * SECOND, random.choice(_SKIPPED), tuple(nodes)))
    away = random.choice(_AWAY)
    return _with(config, *(Crash(at, node, "lose", away) for node in nodes))


def _down(at: int, node: int, others: list[int], random: Random) -> list[Fault]:
    return [Crash(at, node)]


def _deaf(at: int, node: int, others: list[int], random: Random) -> list[Fault]:
    return [LoseFrames(at, node)]


def _mute(at: int, node: int, others: list[int], random: Random) -> list[Fault]:
    return [Impair(at, 0, loss_ppm=MILLION, link=(node, other)) for other in others]


def _half_connected(at: int, node: int, others: list[int], random: Random) -> list[Fault]:
    return [CutLink(at, node, other, 0) for other in random.sample(others, random.between(1, len(others) - 1))]


_FATES: tuple[Callable[[int, int, list[int], Random], list[Fault]], ...] = (_down, _deaf, _mute, _half_connected)


def _can_do_without(config: SimConfig, absent: Collection[int]) -> bool:
    """Return whether the other nodes are connected, and have a quorum and the newcomers of each term."""
    faulty, protocol, nodes = {*absent, *config.liars}, find_protocol(config.protocol), config.nodes
    if nodes - len(faulty) < 2 or not is_joined(config.topology, config.degree, nodes, config.seed, faulty):
        return False
    if has_terms(protocol):
        seats = seats_by_term(config)
        joining = {node for before, after in pairwise(seats) for node in after if node not in before}
        return joining.isdisjoint(absent) and not too_many_in_terms(config.protocol, faulty, seats)
    power = config.balances[:nodes] if protocol.enrolls else config.hash_shares
    return not too_many(config.protocol, faulty, nodes - config.observers, power or (1,) * nodes, config.parameters)


def bridged(config: SimConfig, random: Random) -> SimConfig | None:
    """Link the nodes only through one, which loses frames for a while. None if no node can relay."""
    protocol, bridges = find_protocol(config.protocol), []
    if has_terms(protocol):
        bridges = [node for node in range(config.nodes) if all(node in seats for seats in seats_by_term(config))]
    elif protocol.seals and protocol.enrolls:
        # Votes go by gossip, also across a node that has none.
        config, bridges = replace(config, observers=1), [config.nodes - 1]
    # A bridge that prunes could strand the others, although the core has their blocks.
    if not bridges or config.topology != "full" or config.liars or config.rejoins:
        return None
    bridge = random.choice(bridges)
    others = [node for node in range(config.nodes) if node != bridge]
    cuts = (CutLink(0, a, b, 0) for a, b in combinations(others, 2))
    at = random.choice((0, random.below(config.duration)))
    return _with(config, *cuts, LoseFrames(at, bridge, random.between(1, 10) * SECOND))


def _add_core(config: SimConfig, random: Random) -> SimConfig:
    """Leave as many nodes broken for ever as the others can do without, and stop the clients."""
    if any(change.reset for change in config.changes):
        # Operators must reach every node that is not lost, to find the highest final block.
        return replace(config, core=tuple(config.honest))
    if random.chance(1, 3) and (star := bridged(config, random)) is not None:
        return replace(star, core=tuple(range(config.nodes)))
    absent: list[int] = []
    faults: list[Fault] = []
    for node in random.sample(config.honest, len(config.honest)):
        if random.chance(2, 3) and _can_do_without(config, [*absent, node]):
            absent.append(node)
            # A miner that is cut off would finalise a chain of its own.
            fate = _down if find_protocol(config.protocol).seals else random.choice(_FATES)
            others = [other for other in range(config.nodes) if other != node]
            faults += fate(random.below(config.duration), node, others, random)
    core = tuple(node for node in config.honest if node not in absent)
    return replace(_with(config, *faults), core=core)


LOST_FRAMES = Use("lost frames", _add_lost_frames)
OUTAGES = Use("outages", _add_outage, one_in=4)
CORE = Use("core", _add_core, one_in=3)
