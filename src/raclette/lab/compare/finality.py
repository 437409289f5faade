"""An observer that records when transactions become final in a simulation.

It exists for users' programs. Raclette itself computes finality after a run, in `sim.measures`.

A block is final at a node when the node reports that with a `NewFinal` notice or, in protocols without finality
certificates, when `depth` blocks are built on it. A transaction is final once its block is final at any honest node. A
reorganisation can *revert* a block that was final by depth.
"""

from collections.abc import Callable

from raclette.chain.header import Header
from raclette.node.host import NewFinal, NewHead, Notice
from raclette.node.view import NodeView
from raclette.sim.host import Host
from raclette.sim.world import World


class FinalWatch:
    """Observer of finality at honest nodes.

    `final_at` maps each encoded transaction to the virtual time (ns) at which it first became final, even if it was
    reverted later. `said` counts the `NewFinal` notices.
    """

    def __init__(self, view_of: Callable[[Host], NodeView], depth: int) -> None:
        """Create the observer; with `depth` 0 only the nodes' notices make blocks final.

        `view_of` returns read access to the chain of a `Host`, the simulated machine of one node.
        """
        self.final_at: dict[bytes, int] = {}
        self._reverted: set[bytes] = set()
        self.said = 0
        self._view_of = view_of
        self._depth = depth
        # For each node: hashes of the blocks that are final there, from block 1 on.
        self._final_hashes: dict[int, list[bytes]] = {}

    @property
    def reverted(self) -> int:
        """The number of final blocks that were reverted, each counted once."""
        return len(self._reverted)

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Process a node's notice."""
        if not host.honest:
            return
        if isinstance(notice, NewFinal):
            self.said += 1
            self._finalise_up_to(world, host, notice.header.number)
        elif isinstance(notice, NewHead):
            self._revert_removed(host, notice.removed)
            if self._depth and notice.added:
                self._finalise_up_to(world, host, notice.added[-1].number - self._depth)

    def _revert_removed(self, host: Host, removed: tuple[Header, ...]) -> None:
        """Count as reverted the final blocks that a reorganisation has `removed` from the host's chain."""
        final = self._final_hashes.get(host.index, [])
        for header in removed:
            if header.number <= len(final):
                self._reverted.update(final[header.number - 1 :])
                del final[header.number - 1 :]

    def _finalise_up_to(self, world: World, host: Host, number: int) -> None:
        """Mark the host's blocks up to height `number` as final, stopping at the first that it does not have."""
        final = self._final_hashes.setdefault(host.index, [])
        view = self._view_of(host)
        while len(final) < number:
            header = view.canonical(len(final) + 1)
            block = view.block(header.hash) if header is not None else None
            if header is None or block is None:
                return
            final.append(header.hash)
            for raw in block.transactions:
                self.final_at.setdefault(raw, world.kernel.now)
