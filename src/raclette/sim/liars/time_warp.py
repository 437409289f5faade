"""Time-warp attack: manipulates the difficulty with the most extreme timestamps that the rules accept.

With `ahead` it writes the latest time (`future_limit_s` from now), which lowers the difficulty; otherwise the earliest
(one second after the median). Blocks are published at once. Unlike Bitcoin's rule, `asert` follows an absolute
schedule, so the total gain is at most `future_limit_s` / `block_interval_s` blocks.
"""

from raclette.node.host import HostedNode
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.parameters import Parameters
from raclette.sim.attacks.miner import Clock
from raclette.sim.attacks.strategies import Honest
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter
from raclette.sim.liars.pooled import is_backbone, join_pool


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
    suits=is_backbone,
    parameters={"ahead": Parameter(1, 0, 1, "1: the latest time accepted; 0: the earliest")},
)
"""All nodes with this lie are one pool."""
