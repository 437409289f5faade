"""Base of Byzantine miners that show different chains to two groups of peers.

Such a miner runs *twins*: two honest nodes with one key, each linked to its own peers (its *view*). They share one
miner's hash power. A node starts a nonce search with the effect `Seal`, and ends it with `StopSealing`.
"""

from collections.abc import Collection

from raclette.engine.effects import Seal, StopSealing
from raclette.node.host import HostEffect, NodeEvent
from raclette.node.node import Node
from raclette.sim.liars.contract import LiarContext
from raclette.sim.liars.pooled import make_honest_node
from raclette.sim.liars.twins import Twins

TWIN_DISK = "twin"  # the name of the second twin's simulated disk


class TwoFaced(Twins):
    """Twins of which only one mines at a time. Subclasses choose it in `choose_miner`."""

    def __init__(self, first: Node, second: Node, views: tuple[Collection[bytes], Collection[bytes]]) -> None:
        super().__init__(first, second, views)
        self.nodes = (first, second)
        self._mining_effects: list[HostEffect] = [StopSealing(), StopSealing()]  # each twin's latest mining effect
        self._current_miner = -1  # the twin that mines now; -1 before the first event

    def choose_miner(self) -> int:
        """Return which twin mines: 0 or 1."""
        return 0

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        effects = super().handle(event)
        twin = self.choose_miner()
        if twin != self._current_miner:
            self._current_miner = twin
            effects = (*effects, self._mining_effects[twin])
        return effects

    def _filter_effects(self, twin: int, effects: tuple[HostEffect, ...]) -> list[HostEffect]:
        """Filter a twin's effects: remember its mining effects, but pass them on only while it is the miner."""
        out: list[HostEffect] = []
        for effect in super()._filter_effects(twin, effects):
            if isinstance(effect, (Seal, StopSealing)):
                self._mining_effects[twin] = effect
                if twin != self._current_miner:
                    continue
            out.append(effect)
        return out


def make_twin_nodes(context: LiarContext) -> tuple[Node, Node]:
    """Create both twins. Raises Misuse if they are not whole nodes."""
    return make_honest_node(context), make_honest_node(context, TWIN_DISK)
