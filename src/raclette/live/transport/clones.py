"""Detection of *clones*: two running processes that use the same node key.

Each process draws a random *instance* id and sends it in its hello, the first message of a connection. The transport
records three kinds of evidence here, for the health monitor:

1. A process with our own key and another instance id connects to us (`met`). That proves that we have a clone.

2. A peer closes its link because it believes that we have restarted (`witnesses`). The peer may be lying.

3. A peer's earlier instance ids keep *returning* after newer ones (`cloned`). Restarts cannot cause that.
"""

import time
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, field

# Seconds for which evidence counts; longer than the longest wait between two dials.
RECENT_S = 60.0
# So many returns prove a clone. Two do not: a dead process's delayed hello is one return, and the next hello of the
# live process is another.
RETURNS_MIN = 3
# Peers remembered, and instances for each.
PEERS_MAX, INSTANCES_MAX = 1_024, 4


@dataclass(slots=True)
class _Peer:
    """The evidence about, and from, one peer. Times are seconds of the clock of `Clones`."""

    # The peer's latest instance ids, the current one last.
    instances: list[bytes] = field(default_factory=list)
    # How often an earlier instance has returned without a gap of `RECENT_S`, and when one last did.
    returns: int = 0
    returned_at: float = float("-inf")
    # When the peer last reported a clone of this node.
    reported_at: float = float("-inf")


class Clones:
    """The evidence of clones at one transport. `met` counts connections of this node's own clone."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self.met = 0
        self._peers: OrderedDict[bytes, _Peer] = OrderedDict()

    def _peer(self, peer: bytes) -> _Peer:
        """Return the peer's entry, created if necessary. Evict the least recently used entry if there are too many."""
        entry = self._peers[peer] = self._peers.pop(peer, _Peer())
        if len(self._peers) > PEERS_MAX:
            self._peers.popitem(last=False)
        return entry

    def greeted(self, peer: bytes, instance: bytes) -> bool:
        """Record a peer's hello; return True only for the hello with which its returns reach `RETURNS_MIN`."""
        entry, now = self._peer(peer), self._clock()
        has_returned = instance in entry.instances[:-1]
        entry.instances = [*(other for other in entry.instances if other != instance), instance][-INSTANCES_MAX:]
        if has_returned:
            entry.returns = entry.returns + 1 if now < entry.returned_at + RECENT_S else 1
            entry.returned_at = now
        return has_returned and entry.returns == RETURNS_MIN

    def reported(self, peer: bytes) -> None:
        """Record that a peer has closed its link because another process came with this node's key."""
        self._peer(peer).reported_at = self._clock()

    def witnesses(self) -> frozenset[bytes]:
        """Return the peers that have recently reported this node's clone."""
        since = self._clock() - RECENT_S
        return frozenset(peer for peer, entry in self._peers.items() if entry.reported_at > since)

    def cloned(self) -> frozenset[bytes]:
        """Return the peers whose key two processes have recently used in turn."""
        since = self._clock() - RECENT_S
        recent = ((peer, entry) for peer, entry in self._peers.items() if entry.returned_at > since)
        return frozenset(peer for peer, entry in recent if entry.returns >= RETURNS_MIN)
