"""Checker `one-verdict`: no honest node rejects a block that another honest node has executed.

A violation means that one hash stands for two transaction lists (CVE-2012-2459 in Bitcoin), or that execution depends
on more than the block. It is found before the block becomes final and cuts the rejecting node off.
"""

from raclette.node.node import Node
from raclette.sim.checkers.contract import Base, ViewOf
from raclette.sim.world import World


class OneVerdict(Base):
    """Sampled check of each node's invalid blocks, which a node remembers until it restarts."""

    name = "one-verdict"

    def __init__(self, view_of: ViewOf) -> None:
        super().__init__(view_of)
        self._reported_blocks: set[bytes] = set()

    def look(self, world: World) -> None:
        chains = {h.index: h.node.chain for h in world.hosts if h.honest and h.alive and isinstance(h.node, Node)}
        for index, chain in chains.items():
            for block_hash in chain.invalid_blocks:
                if block_hash in self._reported_blocks:
                    continue
                # A chain has a block's header only after it has executed the block.
                other = next((node for node in chains if chains[node].header(block_hash) is not None), None)
                if other is not None:
                    self._reported_blocks.add(block_hash)
                    short_hash = block_hash.hex()[:12]
                    self.report(world, index, f"block {short_hash} is invalid here and was executed at n{other:02d}")

    def finish(self, world: World) -> None:
        self.look(world)
