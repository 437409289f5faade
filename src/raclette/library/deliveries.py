"""Tracks how much of this node's chain each peer has, so that `Peer.close` can wait until its values are delivered.

A peer *confirms* a height by reporting a head on this node's canonical chain. A *linked* peer is connected now. A
*named* peer is one whose address the program has passed to `Peer.connect`.
"""

from raclette.node.node import Node


class Deliveries:
    """The heights up to which peers have had the head's branch. It outlasts a restart of the node."""

    def __init__(self) -> None:
        # The confirmed height of each linked or named peer, by node id.
        self._heights: dict[bytes, int] = {}
        # The greatest height that any peer has confirmed, including peers that have left.
        self._highest = 0
        # Node ids of named peers, by "host:port". A peer without a data folder has a new id after each start.
        self.named: dict[str, bytes] = {}
        # The names of present and former named peers, for a warning or a `disconnect` after they have left.
        self.names: dict[bytes, str] = {}

    def height_of(self, peer: bytes) -> int:
        """Return the height that a linked or named peer has confirmed."""
        return self._heights.get(peer, 0)

    def best_height(self, node: Node) -> int:
        """Return the greatest height that a linked peer has confirmed; without links, that of any former peer."""
        return max(map(self.height_of, node.links), default=self._highest)

    def reset_peer(self, node: Node, peer: bytes) -> None:
        """Forget what a newly linked peer had before, since it may have restarted without its chain."""
        kept = {*node.links, *self.named.values()} - {peer}
        self._heights = {one: height for one, height in self._heights.items() if one in kept}

    def confirm(self, node: Node, peer: bytes, head: bytes) -> None:
        """Note the head that a peer has reported."""
        header = node.chain.header(head)
        if header is not None and header.number > self.height_of(peer) and node.chain.is_canonical(header):
            self._heights[peer] = header.number
            self._highest = max(self._highest, header.number)

    def withdraw_above(self, height: int) -> None:
        """Forget the confirmations of blocks that have left the head's branch."""
        self._heights = {peer: min(confirmed, height) for peer, confirmed in self._heights.items()}
        self._highest = min(self._highest, height)
