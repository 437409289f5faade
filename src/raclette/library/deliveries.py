"""Which of a node's blocks other peers have confirmed, peer by peer."""

from raclette.node.node import Node


class Deliveries:
    """The heights up to which peers have had the head's branch. It outlasts a restart of the node."""

    def __init__(self) -> None:
        # Of the linked peers and the `named` ones.
        self._heights: dict[bytes, int] = {}
        # The highest of any peer so far.
        self._highest = 0
        # The peers that `connect` has named, by address: a peer without a folder has a new key after each start.
        self.named: dict[str, bytes] = {}
        # The names of present and former named peers, for a warning or a `disconnect` after they have left.
        self.names: dict[bytes, str] = {}

    def of(self, peer: bytes) -> int:
        """Return the height that a linked or named peer has confirmed."""
        return self._heights.get(peer, 0)

    def of_any(self, node: Node) -> int:
        """Return the highest confirmation of a linked peer. Those that have left count only while there is none."""
        return max(map(self.of, node.links), default=self._highest)

    def greeted(self, node: Node, peer: bytes) -> None:
        """Forget what a newly linked peer had before, since it may have restarted without its chain."""
        kept = {*node.links, *self.named.values()} - {peer}
        self._heights = {one: height for one, height in self._heights.items() if one in kept}

    def confirm(self, node: Node, peer: bytes, head: bytes) -> None:
        """Note the head that a peer has reported."""
        header = node.chain.header(head)
        if header is not None and header.number > self.of(peer) and node.chain.is_canonical(header):
            self._heights[peer] = header.number
            self._highest = max(self._highest, header.number)

    def withdraw_above(self, height: int) -> None:
        """Forget the confirmations of blocks that have left the head's branch."""
        self._heights = {peer: min(own, height) for peer, own in self._heights.items()}
        self._highest = min(self._highest, height)
