"""Eclipse attack: the attackers show an isolated victim a chain of their own.

Source: Heilman, Kendler, Zohar and Goldberg, "Eclipse Attacks on Bitcoin's Peer-to-Peer Network", USENIX Security 2015.
Each accomplice runs two nodes: an outer one that is honest to the other peers but does not mine, and the *cage*, which
is linked only to the victim and mines on their common chain.

The scenario must make all the victim's neighbours accomplices; one honest link shows it the heavier chain.
"""

from raclette.node.host import HostedNode
from raclette.node.node import Node
from raclette.primitives.errors import ConfigError
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter
from raclette.sim.liars.pooled import is_proof_of_work
from raclette.sim.liars.two_faced import TwoFaced, make_twin_nodes

_CAGE = 1  # the cage's index among the two nodes


class Eclipse(TwoFaced):
    """Two nodes with one identity: `outer` talks to the `others`, and `cage` to the `victim` (node ids)."""

    def __init__(self, outer: Node, cage: Node, others: list[bytes], victim: bytes) -> None:
        super().__init__(outer, cage, (others, [victim]))

    def choose_miner(self) -> int:
        return _CAGE


def _make(context: LiarContext) -> HostedNode:
    number = context.parameters["victim"]
    if number >= len(context.ids) or number in context.accomplices:
        raise ConfigError(
            f"liars.{context.index}.victim: {number} is not an honest node; "
            f"choose a node from 0 to {len(context.ids) - 1} that is not one of the attackers"
        )
    victim = context.ids[number]
    return Eclipse(*make_twin_nodes(context), [peer for peer in context.peers if peer != victim], victim)


KIND = LiarKind(
    "eclipse",
    "sends one isolated node the attackers' private chain (Heilman et al. 2015)",
    _make,
    suits=is_proof_of_work,
    parameters={"victim": Parameter(0, 0, 999, "number of the isolated node")},
)
"""Nodes with the same victim are accomplices."""
