"""A Byzantine mining pool that withholds and publishes blocks by a policy that `raclette lab attack` has saved.

Gamma, the share of honest power that mines on the pool's block in a tie, follows from the network: see `pooled`.
"""

from raclette.node.host import HostedNode
from raclette.sim.attacks.saved_policy import SavedPolicy
from raclette.sim.liars.contract import LiarContext, LiarKind
from raclette.sim.liars.pooled import is_proof_of_work, join_pool


def _make(context: LiarContext) -> HostedNode:
    return join_pool(context, lambda: SavedPolicy.read(context.parameters["file"]))


KIND = LiarKind(
    "policy",
    "withholds and publishes its blocks as a policy from `raclette lab attack` says",
    _make,
    suits=is_proof_of_work,
    files={"file": "the policy file that `raclette lab attack --save FILE` wrote"},
    drawn=False,  # the hunt never picks it at random
)
"""All nodes with this lie are one pool."""
