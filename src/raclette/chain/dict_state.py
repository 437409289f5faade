"""In-memory ledger state for audits and conformance tests, which need neither speed nor persistence."""

from collections.abc import Mapping


class DictState:
    """A minimal `StateWriter` backed by a dictionary."""

    def __init__(self, entries: Mapping[bytes, bytes]) -> None:
        self.entries: dict[bytes, bytes] = dict(entries)
        # (key, previous value or None) of each write, oldest first. A checkpoint is a length of this list.
        self._journal: list[tuple[bytes, bytes | None]] = []

    def get(self, key: bytes) -> bytes | None:
        return self.entries.get(key)

    def keys(self, prefix: bytes) -> list[bytes]:
        return sorted(key for key in self.entries if key.startswith(prefix))

    def set(self, key: bytes, value: bytes | None) -> None:
        self._journal.append((key, self.entries.get(key)))
        self._put(key, value)

    def checkpoint(self) -> int:
        return len(self._journal)

    def revert(self, mark: int) -> None:
        while len(self._journal) > mark:
            self._put(*self._journal.pop())

    def _put(self, key: bytes, value: bytes | None) -> None:
        if value is None:
            self.entries.pop(key, None)
        else:
            self.entries[key] = value
