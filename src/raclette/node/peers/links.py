"""The connected peers and the last status of each."""

from collections.abc import Iterator

from raclette.node.wire import Status


class Links:
    """The linked peers. Iteration is sorted by id, so effects do not depend on the order of arrival."""

    def __init__(self, node_id: bytes) -> None:
        self.node_id = node_id
        # The last status of each; None before its first.
        self.statuses: dict[bytes, Status | None] = {}
        # None after a change, since links come up in bursts.
        self._sorted: tuple[bytes, ...] | None = ()
        # When each was last heard.
        self.heard: dict[bytes, int] = {}
        # Peers whose frames waited at the gate when the last timer fired.
        self.unheard: frozenset[bytes] = frozenset()
        # Peers whose link was busy with a transfer then.
        self.moving: frozenset[bytes] = frozenset()
        # Last statuses of disconnected peers, used until another peer sends one.
        self._parting: dict[bytes, Status] = {}

    def __contains__(self, peer: bytes) -> bool:
        return peer in self.statuses

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.all())

    def __len__(self) -> int:
        return len(self.statuses)

    def all(self) -> tuple[bytes, ...]:
        """Return all linked peers."""
        if self._sorted is None:
            self._sorted = tuple(sorted(self.statuses))
        return self._sorted

    def among(self, members: tuple[bytes, ...]) -> tuple[bytes, ...]:
        """Return the linked ones of `members`, without this node."""
        return tuple(filter(self.statuses.__contains__, members))

    def by_load(self, peers: tuple[bytes, ...]) -> list[tuple[tuple[bytes, ...], bool]]:
        """Return groups of these peers, each with whether its links are busy with a transfer."""
        if self.moving.isdisjoint(peers):
            return [(peers, False)]
        return [(tuple(peer for peer in peers if (peer in self.moving) is busy), busy) for busy in (False, True)]

    def up(self, peer: bytes) -> None:
        """Add a link."""
        self.statuses.setdefault(peer, None)
        self._sorted = None

    def down(self, peer: bytes) -> None:
        """Remove a link."""
        self.heard.pop(peer, None)
        said = self.statuses.pop(peer, None)
        if said is not None:
            self._parting[peer] = said
        self._sorted = None

    def said(self, peer: bytes, status: Status) -> None:
        """Record a peer's status."""
        if peer in self.statuses:
            self.statuses[peer] = status
            self._parting.clear()

    def status(self, peer: bytes) -> Status | None:
        """Return the peer's last status, if any."""
        return self.statuses.get(peer)

    def is_silent(self, peer: bytes) -> bool:
        """Return whether the peer is linked, and says that it does not sign (TERM-57)."""
        said = self.statuses.get(peer)
        return said is not None and said.silent

    def told(self) -> tuple[Status, ...]:
        """Return the statuses of linked peers; if there are none, those of former peers."""
        return tuple(said for said in self.statuses.values() if said is not None) or tuple(self._parting.values())
