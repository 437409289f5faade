"""Deduplication of relayed validator messages, for nodes (`bridge`) and simulated engines (`sim.engines`).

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
# The most messages of one source that are remembered for that time. The sources share no limit, which Byzantine ones
# could use up. The table still holds no more than the messages that a node can verify in that time.
WORDS_PER_SOURCE_MAX = 16_384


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
        # hash -> time of first arrival and source; oldest first.
        self._known: OrderedDict[Hashable, tuple[int, Hashable]] = OrderedDict()
        # Source -> number of its entries in `_known`.
        self._count_by_source: dict[Hashable, int] = {}

    def has(self, now: int, word: Hashable) -> bool:
        """Return whether the message was recorded within REPEAT_AFTER."""
        return word in self._known and now < self._known[word][0] + REPEAT_AFTER

    def add(self, now: int, source: Hashable, word: Hashable) -> RelayStatus:
        """Record and classify a message. Past its source's limit, it goes to our engine but is not relayed.

        With Byzantine nodes, `source` must name both peer and author. Otherwise an honest peer that relays their
        messages would use up the limit for its own.
        """
        while self._known and next(iter(self._known.values()))[0] + REPEAT_AFTER <= now:
            _, (_, expired) = self._known.popitem(last=False)
            self._count_by_source[expired] -= 1
            if not self._count_by_source[expired]:
                del self._count_by_source[expired]
        if word in self._known:
            return RelayStatus.ECHO
        if self._count_by_source.get(source, 0) >= WORDS_PER_SOURCE_MAX:
            return RelayStatus.OURS
        self._known[word] = (now, source)
        self._count_by_source[source] = self._count_by_source.get(source, 0) + 1
        return RelayStatus.NEWS
