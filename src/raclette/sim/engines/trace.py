"""The trace of a run: a rolling hash, equal for two runs if and only if the same things happened in the same order.

Every envelope is folded in with its fate when it is sent, and every event when an engine hears it. So the hash says
when each copy arrives and what came of it, though a kernel need not look at each copy by itself.
"""

from collections.abc import Sequence
from hashlib import blake2b
from struct import Struct, pack
from sys import byteorder

_ROW = Struct("<4q").pack
# Bytes kept before they are hashed.
_KEPT_BYTES = 1 << 13


class Trace:
    """A rolling hash over everything that happens: what is sent with its fate, and every event of every engine."""

    __slots__ = ("_hash", "_kept")

    def __init__(self) -> None:
        self._hash = blake2b(digest_size=32)
        self._kept = bytearray()

    def row(self, time: int, node: int, what: int, content: int) -> None:
        """Fold in an event or a message, as signed 64-bit integers."""
        self._kept += _ROW(time, node, what, content)
        if len(self._kept) >= _KEPT_BYTES:
            self._fold()

    def integers(self, integers: Sequence[int]) -> None:
        """Fold in signed 64-bit integers."""
        self._kept += pack(f"<{len(integers)}q", *integers)

    def words(self, words: memoryview) -> None:
        """Fold in a buffer of signed 64-bit integers, as `integers` would."""
        if byteorder == "little":
            self._kept += words
        else:
            self.integers(words)

    def _fold(self) -> None:
        self._hash.update(self._kept)
        self._kept.clear()

    def digest(self) -> str:
        """Return the hex digest so far."""
        self._fold()
        return self._hash.copy().hexdigest()
