"""The Byzantine node `censor`: follows the protocol, but admits no transaction to its mempool.

On a chain that makes empty blocks when it is idle, such a leader still seems to work.
"""

from dataclasses import replace

from raclette.node.host import HostedNode
from raclette.node.node import Node
from raclette.sim.liars.contract import LiarContext, LiarKind
from raclette.sim.liars.liar import Liar
from raclette.sim.liars.pooled import make_honest_node

NAME = "censor"


def _make(context: LiarContext) -> HostedNode:
    honest = make_honest_node(context)
    closed = replace(honest.config.mempool, transaction_bytes_max=1)  # every transaction is too large
    return Liar(Node(replace(honest.config, mempool=closed), honest.store))


# `drawn=False`: the hunt (randomised testing) never picks this kind at random.
KIND = LiarKind(
    NAME, "refuses all transactions, and proposes empty blocks if the chain allows them", _make, drawn=False
)
