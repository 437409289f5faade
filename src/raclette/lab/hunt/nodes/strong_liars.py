"""Schedules of the tactic `node-liars`: whole nodes with as many Byzantine nodes (*liars*) as the protocol tolerates.

The layers between a node's links and its engine have state of their own, which a liar may set against the engine's.
That shows only after more rounds than an engine keeps messages for (its *window*), so most runs are long, with one
payment for each block. They have the liar `covert`, which is not banned on the way. The other runs are as short as
those of `nodes`, and have the liars that `nodes` does not draw: `adversary` and `replay`.
"""

from dataclasses import replace
from itertools import permutations

from raclette.lab.hunt.nodes.draw import draw_liar_spec, draw_network, fitted_to_slots, tolerated_liars
from raclette.lab.hunt.nodes.schedule import NodeSchedule
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import find_protocol
from raclette.sim.config import SimConfig
from raclette.sim.faults import SlowLink
from raclette.sim.liars import LIARS, LiarSpec

_STREAM = 272
_KINDS = ("covert",) * 4 + ("adversary", "replay")
# The payments of a long run, and the time between two.
_PAYMENTS, _INTERVAL_NS = 80, SECOND // 2


def draw_strong_liars(protocol: str, seed: int) -> NodeSchedule:
    """Draw the run of this seed."""
    random = Random(seed, _STREAM)
    kind = random.choice(_KINDS)

    def draw_liars(nodes: int) -> dict[int, LiarSpec]:
        chosen = sorted(random.sample(range(nodes), tolerated_liars(protocol, nodes)))
        spec = _draw_covert(random) if kind == "covert" else draw_liar_spec(random, LIARS[kind], honest=[])
        return dict.fromkeys(chosen, spec)

    config = draw_network(
        protocol,
        seed,
        small=not find_protocol(protocol).enrolls,  # a protocol with stake tolerates no liar in most small networks
        required_features=("parameters",),  # with which a protocol's adapter draws small windows
        liars_among=draw_liars,
    )
    if kind == "covert" and config.liars:
        config = _lengthened(random, config)
    return NodeSchedule(fitted_to_slots(config))


def _draw_covert(random: Random) -> LiarSpec:
    """Draw which lies the liars combine."""
    # Mostly the copies are for rounds that the run reaches late, so that true votes come before them.
    late = random.between(_PAYMENTS // 4, _PAYMENTS)
    return LiarSpec.of(
        "covert",
        ahead_percent=random.choice((50, 100, 100, 100)),
        distance=random.choice((1, late, late, late, late, 10_000)),
        withhold_percent=random.choice((0, 0, 20)),
        own_only=random.choice((0, 1, 1, 1)),
        denied_links=int(random.chance(1, 6)),
        silent_height=random.between(_PAYMENTS // 2, _PAYMENTS),
    )


def _lengthened(random: Random, config: SimConfig) -> SimConfig:
    """Return the run with a steady load, and mostly with slow honest links, so that the liars' votes come first."""
    duration = max(config.duration, _PAYMENTS * _INTERVAL_NS)
    # A restart erases what a liar has put into a node's memory, so most runs have no other faults.
    faults = config.faults if random.chance(1, 4) else ()
    if random.chance(3, 4):
        extra = random.between(20, 40) * MILLISECOND
        pairs = permutations(config.honest, 2)
        faults += tuple(SlowLink(at=0, a=a, b=b, lasting=duration, extra=extra) for a, b in pairs)
    load = replace(config.workload, count=_PAYMENTS, interval=_INTERVAL_NS, start=SECOND // 4)
    return replace(config, workload=load, faults=faults, duration=duration)
