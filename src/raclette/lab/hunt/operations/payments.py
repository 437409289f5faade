"""Schedules of the tactic `payments`: an accepted payment is executed without being sent again.

One node makes all blocks, and clients pay up to two hops away. So each payment and block needs gossip, and no
workload, retry or change of leader hides a lost one. The checkers are `liveness` and `honest-blamed`.

A *schedule* is the data that determines one randomised test of the hunt. Times are virtual nanoseconds.
"""

from dataclasses import replace

from raclette.lab.hunt.nodes.schedule import NodeSchedule
from raclette.lab.hunt.operations.load import draw_burst
from raclette.lab.hunt.shares import turn_of
from raclette.primitives.randomness import Random
from raclette.primitives.units import MINUTE, SECOND
from raclette.protocols import find_protocol
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, CutLink, Fault, LoseFrames
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.settings import Setting
from raclette.sim.topology import random_regular
from raclette.sim.usage.plan import PAYERS, Usage

_STREAM = 766  # selects this module's random sequence of a seed
# A ring, in which one follower is no neighbour of the proposer.
_NODES, _DEGREE, _PROPOSER = 4, 2, 0
# Values of `settle`, the time within which all payments must be executed. Nodes first republish a transaction after 10
# s; that must not be needed if no frame is lost and no mempool is full.
_SHORT_DEADLINE_NS = 5 * SECOND
_LONG_DEADLINE_NS = 10 * MINUTE
_FAULT_AT, _PAID_AT = SECOND // 2, SECOND
# Pairs of a mempool limit and about how much of it one payment takes. A repeated pair is more likely.
_POOL_LIMITS = (("count_max", 1), ("count_max", 1), ("bytes_max", 150), ("sender_count_max", 1))


def draw_payments(protocol: str, seed: int) -> NodeSchedule:
    """Draw the run of this seed: bursts that may meet an outage, lost frames or small pools."""
    random, ring = Random(seed, _STREAM), random_regular(_NODES, _DEGREE, seed)
    relays = ring[_PROPOSER]  # the proposer's two neighbours
    (far_node,) = set(range(_NODES)) - {_PROPOSER, *relays}
    config = SimConfig(
        protocol,
        nodes=_NODES,
        observers=_NODES - 1,  # the followers, which make no blocks
        seed=seed,
        network=random.choice(("lan", "wan")),
        topology="regular",
        degree=_DEGREE,
        # `plain` draws only the parameters that keep the run short.
        parameters=find_adapter(protocol).draw_node_parameters(random, plain=True),
        accounts=2,
        workload=Workload(count=0),
        duration=2 * SECOND,
    )
    # Redirect each payment from its drawn node to a follower, mostly to the one that is two hops from the proposer.
    entry_nodes = (far_node, far_node, *random.choice(((far_node, far_node), relays)))
    bursts = (payment for payer in range(PAYERS) for payment in draw_burst(config, random, payer, _PAID_AT))
    usage = Usage(payments=tuple(replace(payment, node=entry_nodes[payment.node]) for payment in bursts))
    faults = _draw_outage(random, far_node, relays) if random.chance(1, 2) else ()
    config = replace(config, usage=usage, faults=faults, settle=_LONG_DEADLINE_NS)
    if variant := _VARIANTS.get(turn_of("payments", seed) % _CYCLE_RUNS):
        return NodeSchedule(variant(config, random))
    # The other runs get one of three conditions: a short deadline, lost frames, or small mempools.
    if random.chance(2, 5):
        # Mined blocks (`seals`) come at random times, so they keep the long deadline.
        return NodeSchedule(config if find_protocol(protocol).seals else replace(config, settle=_SHORT_DEADLINE_NS))
    if random.chance(1, 3):
        lasting, deaf = random.choice((2, 25)) * SECOND, random.choice((relays, [_PROPOSER]))
        return NodeSchedule(replace(config, faults=tuple(LoseFrames(_FAULT_AT, node, lasting) for node in deaf)))
    name, per_payment = random.choice(_POOL_LIMITS)
    limited_nodes = random.choice(([_PROPOSER], [_PROPOSER], [_PROPOSER, far_node], [far_node], list(range(_NODES))))
    settings = tuple(Setting(f"mempool.{name}", random.between(2, 4) * per_payment, node) for node in limited_nodes)
    return NodeSchedule(replace(config, settings=settings))


def _pay_at_proposer(config: SimConfig, random: Random) -> SimConfig:
    """Pay at the proposer while a follower loses all frames. No later block tells it what it has missed."""
    payments = tuple(replace(payment, node=_PROPOSER) for payment in config.usage.payments)
    frame_loss = LoseFrames(_FAULT_AT, random.between(1, _NODES - 1), 3 * SECOND)
    return replace(config, usage=Usage(payments=payments), faults=(frame_loss,))


def _pay_at_lone_proposer(config: SimConfig, random: Random) -> SimConfig:
    """Pay at a proposer without peers. It must restore what its small mempool evicts from its own stored copies."""
    name, per_payment = random.choice(_POOL_LIMITS)
    small = Setting(f"mempool.{name}", random.between(2, 4) * per_payment)
    return replace(
        _pay_at_proposer(config, random), nodes=1, observers=0, topology="full", faults=(), settings=(small,)
    )


# Of every `_CYCLE_RUNS` consecutive runs (`turn_of` numbers them), those at these positions use a variant.
_CYCLE_RUNS, _VARIANTS = 7, {1: _pay_at_proposer, 4: _pay_at_lone_proposer}


def _draw_outage(random: Random, far_node: int, relays: list[int]) -> tuple[Fault, ...]:
    """Cut the proposer or the far node off from both relays while clients pay. The far node may crash meanwhile."""
    cut_off_node = random.choice((far_node, far_node, _PROPOSER))
    crashes = [Crash(_FAULT_AT + SECOND, far_node, mode="lose", lasting=SECOND // 10)] if random.chance(1, 2) else []
    return (*(CutLink(_FAULT_AT, cut_off_node, relay, lasting=2 * SECOND) for relay in relays), *crashes)
