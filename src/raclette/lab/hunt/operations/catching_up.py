"""The use `catching up`: a node is away while blocks are made, and syncs within limits that a short chain exceeds.

A *use* adds one activity to the config of a randomised simulation (`use.py`). An *observer* is a node without a vote,
and a *liar* is a Byzantine node. Times are virtual nanoseconds. A crash's mode says which unsynced writes are lost:
none ("clean"), the later ones ("tear") or all ("lose").
"""

from dataclasses import replace

from raclette.lab.hunt.operations.use import Use
from raclette.lab.hunt.operations.validators import genesis_seats
from raclette.lab.tolerance import too_many_in_terms
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import find_protocol
from raclette.protocols.terms import has_terms
from raclette.sim.config import SimConfig
from raclette.sim.faults import Crash, CutLink, Fault, quiet_from
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.liars import LiarSpec, false_history, withhold_votes
from raclette.sim.settings import Setting
from raclette.sim.world import CONNECT_NS

# The (minimum, maximum) number of transactions, most of which get a block of their own.
TRANSACTION_RANGE = (12, 18)
# Fields of `SyncLimits`. Each is lowered to one of its values in half of the runs.
SMALL_LIMITS = {
    "bodies_per_request": (1, 2, 3),
    "bodies_ahead_max": (1, 1, 2, 3),
    "bytes_ahead_max": (1, 300),
    "requests_per_peer": (1,),
    "imports_at_once": (1, 2, 3),
    "bytes_like_a_block": (64,),
    "fetch_gap": (2, 4),
    "fetch_headers_max": (2, 6),
    "fetches_per_peer": (1, 2),
    "turn_headers": (4, 8),
    "barren_max": (3, 6),  # answers in a row that prove no block
    "waiting_max": (1, 2),
}


def _draw_small_limits(config: SimConfig, random: Random) -> list[Setting]:
    """Draw limits for all nodes. The headers of one request fill a quarter of the queue at most, as by default."""
    limits = {name: random.choice(values) for name, values in SMALL_LIMITS.items() if random.chance(1, 2)}
    count = random.choice((1, 2, 2, 3, 4))
    if find_protocol(config.protocol).seals and config.network != "lan":  # `seals`: blocks are mined
        # Miners never pause, and can find more than one block in a round trip: sync must be faster than they are.
        count = 4
    limits["headers_per_request"] = count
    limits["headers_max"] = count * random.choice((4, 4, 4, 5))
    return [Setting(f"sync.{name}", value) for name, value in limits.items()]


def _with_observer(config: SimConfig) -> SimConfig:
    """Add a last node that does not vote."""
    nodes = config.nodes + 1
    return replace(
        config,
        nodes=nodes,
        observers=config.observers + 1,
        # Where nodes enrol to vote with an account's stake, each node needs an account.
        accounts=max(config.accounts, nodes) if find_protocol(config.protocol).enrolls else config.accounts,
        # These tuples have one entry per node, or are empty for the default.
        hash_shares=config.hash_shares and (*config.hash_shares, 0),
        slowness=config.slowness and (*config.slowness, 0),
    )


def _with_load(config: SimConfig, random: Random) -> SimConfig:
    """Raise a workload below `TRANSACTION_RANGE` into that range, and spread it over the run."""
    load = config.workload
    if load.count >= TRANSACTION_RANGE[0]:
        return config
    count, start = random.between(*TRANSACTION_RANGE), min(load.start, config.duration // 2)
    return replace(
        config, workload=replace(load, count=count, start=start, interval=(config.duration - start) // count)
    )


def _draw_absence(config: SimConfig, random: Random, node: int) -> list[Fault]:
    """Return a crash for much of the load, and sometimes another while the node syncs."""
    at = random.choice((1, random.below(config.duration // 3) + 1))
    returns_at = random.between(config.duration // 2, config.duration + SECOND // 2)
    faults: list[Fault] = [Crash(at, node, "lose", lasting=returns_at - at)]
    if random.chance(1, 3):
        # `CONNECT_NS` is the time to establish a link, after which sync begins.
        second_crash_at = returns_at + CONNECT_NS + random.below(random.choice((3, 20, 400)) * MILLISECOND)
        faults.append(Crash(second_crash_at, node, random.choice(("clean", "tear")), lasting=CONNECT_NS))
    return faults


def _with_withheld_votes(config: SimConfig, random: Random, absent_node: int) -> SimConfig:
    """Let a validator withhold a late phase of its votes, so that blocks pile up until `absent_node` returns."""
    seats = genesis_seats(config)  # each validator's voting weight, by node
    others = [node for node in seats if node != absent_node]
    # `changes` are planned changes of the validator set.
    if config.liars or config.changes or absent_node not in seats or not others:
        return config
    liar = random.choice(others)
    if too_many_in_terms(config.protocol, [liar], [seats]):  # the protocol would not tolerate this liar
        return config
    return replace(config, liars={liar: LiarSpec.of(withhold_votes.KIND.name, phase=random.choice((2, 3)))})


def _with_false_history(config: SimConfig, random: Random, absent_node: int, returns_at: int) -> SimConfig:
    """Add a lying observer, which at first is the only peer of `absent_node` after its return.

    The liar sends only one certificate in `every`, and invents headers in `percent` % of its answers.
    """
    liar = LiarSpec.of(false_history.NAME, every=random.choice((3, 7, 100)), percent=random.choice((0, 30, 100, 100)))
    lasting = random.between(300, 2_000) * MILLISECOND
    cuts = [CutLink(returns_at, absent_node, other, lasting) for other in range(config.nodes) if other != absent_node]
    return replace(_with_observer(config), liars={**config.liars, config.nodes: liar}, faults=(*config.faults, *cuts))


def _with_long_gap(config: SimConfig, random: Random) -> SimConfig:
    """Add an observer that starts after the load. Its first peer, a liar, omits nearly all certificates."""
    config = _with_load(_with_observer(_with_observer(config)), random)
    late, liar = config.nodes - 2, config.nodes - 1
    returns_at = max(config.duration, quiet_from(config.faults)) + SECOND  # after the last fault has ended
    cuts = [CutLink(returns_at, late, other, 3 * SECOND) for other in range(late)]
    # The node can hold so few unproven headers that it must download them again once it has the certificate.
    limits = {"headers_per_request": 1, "headers_max": 4, "barren_max": 32}
    return replace(
        config,
        liars={**config.liars, liar: LiarSpec.of(false_history.NAME, every=100, percent=0)},
        faults=(*config.faults, Crash(at=1, node=late, mode="lose", lasting=returns_at - 1), *cuts),
        settings=(*config.settings, *(Setting(f"sync.{name}", value, node=late) for name, value in limits.items())),
    )


def _add_catching_up(config: SimConfig, random: Random) -> SimConfig:
    """Take an observer away, or a validator if the others are a quorum. Sparse networks only get the limits."""
    config = replace(config, settings=(*config.settings, *_draw_small_limits(config, random)))
    if config.topology != "full":
        return config
    # Protocols with terms (changeable validator sets) prove their blocks by certificates.
    is_certified = has_terms(find_protocol(config.protocol))
    if is_certified and random.chance(1, 5):
        return _with_long_gap(config, random)
    voters = len(genesis_seats(config)) if is_certified else config.nodes - config.observers
    # `rotates`: the protocol elects changing committees by itself.
    may_spare_voter = voters >= 4 and not config.liars and not find_adapter(config.protocol).rotates
    # Observers have the indexes after the voters.
    first_candidate = 0 if may_spare_voter and random.chance(2, 3) else voters
    if all(node in config.liars for node in range(first_candidate, config.nodes)):
        config = _with_observer(config)
    absent_node = random.choice([node for node in range(first_candidate, config.nodes) if node not in config.liars])
    absence = _draw_absence(config, random, absent_node)
    config = replace(_with_load(config, random), faults=(*config.faults, *absence))
    if not is_certified:
        return config
    if random.chance(2, 3):
        # Limit the headers with which a block's certificate may link it to a certified descendant.
        depth = Setting("sync.descendants_max", random.choice((0, 0, 1, 3)))
        config = replace(config, settings=(*config.settings, depth))
    if random.chance(3, 4):
        config = _with_withheld_votes(config, random, absent_node)
    if random.chance(2, 3):
        config = _with_false_history(config, random, absent_node, absence[0].at + absence[0].lasting)
    return config


CATCHING_UP = Use("catching up", _add_catching_up)
