"""Stubborn mining: selfish mining that waits longer before it overrides the public chain or abandons its branch.

Source: Nayak, Kumar, Miller and Shi, "Stubborn Mining", EuroS&P 2016. The most profitable combination of its three
variants depends on the pool's share of the hash power, and on gamma: the share of honest power that mines on the pool's
block in a tie (see `pooled`).
"""

from raclette.node.host import HostedNode
from raclette.sim.attacks.strategies import Stubborn
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter
from raclette.sim.liars.pooled import is_proof_of_work, join_pool


def _make(context: LiarContext) -> HostedNode:
    options = context.parameters
    return join_pool(
        context,
        lambda: Stubborn(lead=bool(options["lead"]), fork=bool(options["equal_fork"]), trail=options["trail"]),
    )


KIND = LiarKind(
    "stubborn",
    "mines selfishly, but keeps racing where `selfish` would override or give up (Nayak et al. 2016)",
    _make,
    suits=is_proof_of_work,
    parameters={
        "lead": Parameter(1, 0, 1, "1: matches the public chain instead of overriding it"),
        "equal_fork": Parameter(0, 0, 1, "1: withholds the block that would win a tie"),
        "trail": Parameter(0, 0, 100, "keeps mining up to this many blocks behind"),
    },
)
"""All nodes with this lie are one pool."""
