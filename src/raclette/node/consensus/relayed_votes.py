"""Deduplication of relayed validator messages, for nodes (`vote_relay`) and simulated engines (`sim.engines`).

If two validators have no link, several others relay their messages, so one message can arrive many times. A *word* is a
signed consensus message, represented here by its hash. The *engine* is this node's consensus state machine.
"""

from collections import OrderedDict
from collections.abc import Hashable
from enum import Enum, auto

from raclette.primitives.units import SECOND

# A message counts as new again after this time (ns), since its author repeats it for peers that lack it. The delays of
# honest relay paths differ by less, so no message circulates for ever.
REPEAT_AFTER = 4 * SECOND
# The most messages that are remembered for that time: enough for ten blocks a second in the largest committee.
WORDS_MAX = 65_536
# The same limit for each peer, so that one that replays old messages cannot fill the table.
WORDS_PER_PEER_MAX = WORDS_MAX // 4


class RelayStatus(Enum):
    """What to do with a consensus message that a peer has sent directly, not by gossip."""

    # The message is new. It goes to our engine, and is relayed if the engine accepts it.
    NEWS = auto()
    # It goes to our engine but is not relayed: for example, it is unsigned, a certificate, or repeated by its author.
    OURS = auto()
    # A duplicate from a second relay: the engine already has it.
    ECHO = auto()


class RelayedHashes:
    """Hashes of recently relayed messages."""

    def __init__(self) -> None:
        # hash -> time of first arrival and sender; oldest first.
        self._known: OrderedDict[Hashable, tuple[int, bytes]] = OrderedDict()
        # Peer -> number of entries in `_known` that it has sent.
        self._count_by_peer: dict[bytes, int] = {}

    def add(self, now: int, peer: bytes, word: Hashable) -> RelayStatus:
        """Record and classify a message. If the table is full, it goes to our engine but is not relayed."""
        while self._known and next(iter(self._known.values()))[0] + REPEAT_AFTER <= now:
            _, (_, sender) = self._known.popitem(last=False)
            self._count_by_peer[sender] -= 1
            if not self._count_by_peer[sender]:
                del self._count_by_peer[sender]
        if word in self._known:
            return RelayStatus.ECHO
        if len(self._known) >= WORDS_MAX or self._count_by_peer.get(peer, 0) >= WORDS_PER_PEER_MAX:
            return RelayStatus.OURS
        self._known[word] = (now, peer)
        self._count_by_peer[peer] = self._count_by_peer.get(peer, 0) + 1
        return RelayStatus.NEWS
