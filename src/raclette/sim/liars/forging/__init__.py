"""The craft of lying in a protocol's own words: an adapter per protocol, see `contract`."""

from collections.abc import Callable, Mapping

from raclette.node.host import HostedNode
from raclette.node.node import Node
from raclette.primitives.errors import Misuse
from raclette.protocols.ballot.lab.forger import BallotForger
from raclette.protocols.hybrid.lab.forger import HybridForger
from raclette.protocols.kit import Replica
from raclette.protocols.kit.lab.forger import KitForger
from raclette.protocols.pbft.lab.forger import PbftForger
from raclette.protocols.senate.lab.forger import SenateForger
from raclette.protocols.simplex.lab.forger import SimplexForger
from raclette.sim.liars.forging.contract import Forged, Forger, Round

# Protocols that write their own messages have one file with an adapter each, and one entry here: all liars that forge
# can then lie in them. The others are served by `KitForger`.
FORGERS: Mapping[str, Callable[[Node], Forger]] = {
    "pbft": PbftForger,
    "ballot": BallotForger,
    "senate": SenateForger,
    "simplex": SimplexForger,
    "hybrid": HybridForger,
}


def make_forger(protocol: str, node: HostedNode) -> Forger:
    """The adapter for the honest node inside a liar. Raises Misuse if it is no whole node, or there is no adapter."""
    if not isinstance(node, Node):
        raise Misuse("forging needs a whole node")
    if protocol in FORGERS:
        return FORGERS[protocol](node)
    if isinstance(node.engine, Replica):
        return KitForger(node)
    raise Misuse(f"nobody knows how to forge messages of {protocol}; accepted are {', '.join(FORGERS)}")


__all__ = [
    "FORGERS",
    "BallotForger",
    "Forged",
    "Forger",
    "HybridForger",
    "PbftForger",
    "Round",
    "SenateForger",
    "SimplexForger",
    "make_forger",
]
