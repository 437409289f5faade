"""The liar `censor`: follows the protocol, but pools no transaction. With idle blocks it still seems to work."""

from dataclasses import replace

from raclette.node.host import HostedNode
from raclette.node.node import Node
from raclette.sim.liars.contract import LiarContext, LiarKind
from raclette.sim.liars.liar import Liar
from raclette.sim.liars.pooled import whole_node

NAME = "censor"


def _make(context: LiarContext) -> HostedNode:
    honest = whole_node(context)
    closed = replace(honest.config.mempool, transaction_bytes_max=1)
    return Liar(Node(replace(honest.config, mempool=closed), honest.store))


KIND = LiarKind(
    NAME, "refuses all transactions, and proposes empty blocks if the chain allows them", _make, drawn=False
)
