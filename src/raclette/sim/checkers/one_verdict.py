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
        self._known: set[bytes] = set()

    def look(self, world: World) -> None:
        hosts = [host for host in world.hosts if host.honest and host.alive and isinstance(host.node, Node)]
        for host in hosts:
            for block_hash in host.node.chain.invalid_blocks if isinstance(host.node, Node) else ():
                if block_hash in self._known:
                    continue
                other = next((h.index for h in hosts if self.view_of(h).header(block_hash) is not None), None)
                if other is not None:
                    self._known.add(block_hash)
                    name = block_hash.hex()[:12]
                    self.report(world, host.index, f"block {name} is invalid here and was executed at n{other:02d}")

    def finish(self, world: World) -> None:
        self.look(world)
