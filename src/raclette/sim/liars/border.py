"""Adversaries at a node's border: peers that need no vote, and load other nodes with messages that any peer may send.

They work in every protocol. To run one without a vote, name an observer in the scenario. `raclette lab bench hostile`
puts similar loads on a live node, through real sockets.

*Border* means the node's network interface here, not the block at which validators change. A *liar* is a simulated
Byzantine node, which wraps an honest `inner` node. Its *accomplices* are the liars with the same configuration.
"""

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Mapping, Sequence

from raclette.node.host import HostedNode, HostEffect, Lane, Transmit
from raclette.node.node import Node
from raclette.primitives.units import MILLISECOND
from raclette.sim.liars.busy import PeriodicLiar
from raclette.sim.liars.contract import LiarContext, Parameter


def burst_parameters(every_ms: int, burst: int) -> Mapping[str, Parameter]:
    """Return the parameters that every such adversary has, with these defaults."""
    return {
        "every_ms": Parameter(every_ms, 1, 60_000, "interval between two bursts, in milliseconds"),
        "burst": Parameter(burst, 1, 1_000, "messages to each peer at a time"),
    }


class BorderAdversary(PeriodicLiar, ABC):
    """Liar that sends `burst` extra messages to every peer but its accomplices at each interval.

    `sent` counts them by kind, once for all receivers.
    """

    def __init__(self, inner: HostedNode, name: str, context: LiarContext) -> None:
        super().__init__(inner, name, context.parameters["every_ms"] * MILLISECOND)
        self.sent: Counter[str] = Counter()
        self.random = context.random
        self.burst = context.parameters["burst"]
        accomplices = {context.ids[index] for index in context.accomplices}
        self.peers = tuple(peer for peer in context.peers if peer not in accomplices)

    def act(self, now: int) -> Sequence[HostEffect]:
        return [effect for _ in range(self.burst) if (effect := self.next_message(now)) is not None]

    @abstractmethod
    def next_message(self, now: int) -> Transmit | None:
        """Return the next message of a burst, or None if there is nothing to send yet."""

    def broadcast(self, lane: Lane, frame: bytes, kind: str) -> Transmit:
        """Count a frame and address it to every peer. `lane` is its traffic class on a link."""
        self.sent[kind] += 1
        return Transmit(self.peers, lane, frame, kind)

    def block_hashes(self, first: int, count: int) -> tuple[bytes, ...]:
        """Return the hashes of up to `count` blocks from number `first` on, as the node inside has them."""
        if not isinstance(self.inner, Node):
            return ()
        headers = (self.inner.chain.canonical(number) for number in range(first, first + count))
        return tuple(header.hash for header in headers if header is not None)

    def height(self) -> int:
        """Return the number of the head of the node inside."""
        return self.inner.chain.head.number if isinstance(self.inner, Node) else 0
