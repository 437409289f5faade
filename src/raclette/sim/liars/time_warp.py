"""Time-warp attack: manipulates the difficulty with the most extreme timestamps that the rules accept.

With `ahead`, the miner writes the latest time (`future_limit_s` from now), which lowers the difficulty; otherwise the
earliest (one second after the median of recent blocks). It publishes blocks at once, by the strategy `Honest`. Unlike
Bitcoin's difficulty rule, the rule `asert` follows an absolute schedule, so the total gain under it is at most
`future_limit_s` / `block_interval_s` blocks.
"""

from raclette.node.host import HostedNode
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.parameters import Parameters
from raclette.sim.attacks.miner import Clock
from raclette.sim.attacks.strategies import Honest
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter
from raclette.sim.liars.pooled import is_proof_of_work, join_pool


def latest(parameters: Parameters) -> Clock:
    """Return a clock that gives the latest accepted time."""
    limit = parameters.future_limit_s * SECOND
    return lambda now, earliest: now + limit


def soonest(parameters: Parameters) -> Clock:
    """Return a clock that gives the earliest accepted time."""
    return lambda now, earliest: earliest


def _make(context: LiarContext) -> HostedNode:
    return join_pool(context, Honest, latest if context.parameters["ahead"] else soonest)


KIND = LiarKind(
    "time-warp",
    "writes the most extreme timestamps that are accepted",
    _make,
    suits=is_proof_of_work,
    parameters={"ahead": Parameter(1, 0, 1, "1: the latest time accepted; 0: the earliest")},
)
"""All nodes with this lie are one pool."""
