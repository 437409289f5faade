"""Block withholding: a pool never publishes its blocks, which slows the chain until the difficulty adapts."""

from raclette.sim.attacks.strategies import Withhold
from raclette.sim.liars.contract import LiarKind
from raclette.sim.liars.pooled import is_proof_of_work, join_pool

KIND = LiarKind(
    "withhold",
    "mines blocks and never publishes them",
    lambda context: join_pool(context, Withhold),
    suits=is_proof_of_work,
)
"""All nodes with this lie are one pool."""
