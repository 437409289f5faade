"""Selfish mining: a Byzantine pool withholds blocks so that honest miners waste work.

Source: Eyal and Sirer, "Majority is not Enough: Bitcoin Mining is Vulnerable", FC 2014. It pays if the pool's share of
the hash power exceeds (1 - gamma) / (3 - 2 gamma). Gamma is the share of honest power that mines on the pool's block in
a tie; `pooled` explains how it follows from the network.
"""

from raclette.sim.attacks.strategies import Selfish
from raclette.sim.liars.contract import LiarKind
from raclette.sim.liars.pooled import is_proof_of_work, join_pool

KIND = LiarKind(
    "selfish",
    "withholds its blocks, and publishes just enough to override the public chain (Eyal & Sirer 2014)",
    lambda context: join_pool(context, Selfish),
    suits=is_proof_of_work,
)
"""All nodes with this lie are one pool."""
