"""State wrapper that records the original value of each accessed key.

Access lists and traces use it to find out which accounts and storage slots a call touches.
"""

from collections.abc import Mapping

from raclette.chain.ledger import StateWriter


class Witness:
    """Implements `StateWriter` over another. `seen` has the original value of each key that was read."""

    def __init__(self, state: StateWriter) -> None:
        self._state = state
        self.seen: dict[bytes, bytes | None] = {}
        # The original value of each key that was written before any read.
        self._written: dict[bytes, bytes | None] = {}
        self.keys = state.keys
        self.checkpoint, self.revert = state.checkpoint, state.revert

    def get(self, key: bytes) -> bytes | None:
        value = self._state.get(key)
        self.seen.setdefault(key, self._written.get(key, value))
        return value

    def set(self, key: bytes, value: bytes | None) -> None:
        """Write the value; None deletes the key."""
        if key not in self.seen and key not in self._written:
            self._written[key] = self._state.get(key)
        self._state.set(key, value)

    @property
    def touched(self) -> Mapping[bytes, bytes | None]:
        """Original values of all keys read or written. New contracts write slots without reading them."""
        return self._written | self.seen
