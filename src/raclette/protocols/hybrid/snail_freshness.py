"""Check that the local snail chain is the one that miners extend now, and that the clock has not stood still."""

from collections.abc import Callable

from raclette.chain.header import Header
from raclette.engine.contract import SealCheck
from raclette.protocols.nakamoto.seal import DIFFICULTY_MAX, target_of

# Early blocks remembered, so that none counts twice.
EARLY_MAX = 256


class Growth:
    """HYB-18: bounded count of newly mined blocks that joined the chain, minus future-dated ones.

    Only gossiped and own blocks count; synced ones prove nothing, since all peers may have been down. The bound lets a
    running node notice a clock that stood still.
    """

    def __init__(self, known: Callable[[bytes], Header | None], seal: SealCheck, most: int, *, is_new: bool) -> None:
        """Start the count at 0, or at its bound `most` for a node that `is_new` and so has never signed."""
        self._known = known
        self._seal = seal
        self._most = most
        self._score = most if is_new else 0
        # The last one that was found in time: it joins the chain once its ancestors are here.
        self._found = b""
        self._early: dict[bytes, None] = {}

    def note(self, header: Header, latest: int, difficulty: int) -> None:
        """Count a newly mined block. One dated after `latest` (s) counts against, if it has half the head's work."""
        self._count()
        if header.timestamp <= latest:
            self._found = header.hash
        elif (
            header.hash not in self._early
            and difficulty <= 2 * header.difficulty <= DIFFICULTY_MAX
            and self._seal.holds(header, target_of(header.difficulty))
        ):
            self._early[header.hash] = None
            if len(self._early) > EARLY_MAX:
                del self._early[next(iter(self._early))]
            self._score = max(0, self._score - 1)

    def is_proved(self) -> bool:
        """Return whether blocks that joined the chain outnumber the future-dated ones."""
        self._count()
        return self._score > 0

    def _count(self) -> None:
        if self._found and self._known(self._found) is not None:
            self._found = b""
            self._score = min(self._most, self._score + 1)
