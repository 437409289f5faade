"""Shared parts of forgers, which build and sign false messages of one protocol; `contract` has their interface."""

from types import ModuleType

from raclette.node.host import HostedNode
from raclette.node.node import Node
from raclette.primitives.errors import Misuse
from raclette.protocols import Protocol, find_protocol
from raclette.sim.liars.forging.contract import Forged, Forger, Round


def _forger_module(protocol: Protocol) -> ModuleType | None:
    from raclette.protocols.kit.lab import forger as of_kit

    return protocol.lab("forger") or (of_kit if protocol.is_of_kit else None)


def has_forger(protocol: Protocol) -> bool:
    """Return whether the protocol has a `lab.forger` or is made with the kit."""
    return _forger_module(protocol) is not None


def make_forger(protocol: str, node: HostedNode) -> Forger:
    """Return the forger for the honest node inside a liar.

    Raises Misuse if the node is not a whole node or the protocol has no forger.
    """
    if not isinstance(node, Node):
        raise Misuse("forging needs a whole node")
    module = _forger_module(find_protocol(protocol))
    if module is None:
        raise Misuse(f"cannot forge messages of {protocol}: it has no module lab.forger and is not made with the kit")
    forger: Forger = module.make_forger(node)
    return forger


__all__ = ["Forged", "Forger", "Round", "has_forger", "make_forger"]
