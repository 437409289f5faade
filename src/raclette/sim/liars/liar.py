"""Base class of *liars*, the simulator's Byzantine nodes: an honest node whose effects are altered.

A node is a state machine. It returns effects, such as sending a frame, which its *host* carries out.
"""

from raclette.chain.ledger import Transaction
from raclette.node.host import Gate, HostedNode, HostEffect, NodeEvent


class Liar:
    """Wrapper that changes nothing; subclasses override `alter_effects`."""

    def __init__(self, inner: HostedNode) -> None:
        self.inner = inner
        self.node_id = inner.node_id
        self.gate: Gate = inner.gate  # decodes and verifies incoming frames

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        """Pass the event to the honest node and return its altered effects."""
        return self.alter_effects(event.now, self.inner.handle(event))

    def submit(self, now: int, transaction: Transaction) -> tuple[HostEffect, ...]:
        """Pass a client's transaction to the honest node. Raises Refused."""
        return self.alter_effects(now, self.inner.submit(now, transaction))

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        """Return the effects that reach the host."""
        return effects
