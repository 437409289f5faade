"""The words of validators that have been passed on lately: each goes on once, not again and again.

Used by the bridges of whole nodes (`bridge`) and by engines that are simulated without nodes (`sim.engines`).
"""

from collections import OrderedDict
from collections.abc import Hashable
from enum import Enum, auto

from raclette.primitives.units import SECOND

# The same words are passed on again after this: their author repeats them because somebody may lack them. No honest way
# through the network is longer than another by as much, so nothing goes round for ever.
REPEAT_AFTER = 4 * SECOND
# Words remembered for that time, 32 bytes each: ten blocks a second of the largest committee...
WORDS_MAX = 65_536
# ... and of those, by one neighbour's hand, so that one who repeats old words cannot keep out new ones.
WORDS_PER_PEER_MAX = WORDS_MAX // 4


class Heard(Enum):
    """What a message that came straight from a peer is to us."""

    # Passed on, if our engine has nothing against it.
    NEWS = auto()
    # For our engine only: unsigned, a proof, or repeated by its author.
    OURS = auto()
    # Another bridge was faster: the engine has been told.
    ECHO = auto()


class Words:
    """What has been passed on lately, by its hash."""

    def __init__(self) -> None:
        # hash -> when it came first, and by whose hand; oldest first.
        self._known: OrderedDict[Hashable, tuple[int, bytes]] = OrderedDict()
        self._by: dict[bytes, int] = {}

    def add(self, now: int, peer: bytes, word: Hashable) -> Heard:
        """Have we had it lately? Where there is no room for more it is not passed on, though our engine gets it."""
        while self._known and next(iter(self._known.values()))[0] + REPEAT_AFTER <= now:
            _, (_, by) = self._known.popitem(last=False)
            self._by[by] -= 1
            if not self._by[by]:
                del self._by[by]
        if word in self._known:
            return Heard.ECHO
        if len(self._known) >= WORDS_MAX or self._by.get(peer, 0) >= WORDS_PER_PEER_MAX:
            return Heard.OURS
        self._known[word] = (now, peer)
        self._by[peer] = self._by.get(peer, 0) + 1
        return Heard.NEWS
