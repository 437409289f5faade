"""Names of the contract functions that transactions on `raclette dev` call, from the files that its explorer reads."""

import threading
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from raclette.explorer.known_contracts import ArtifactIndex


class FunctionNames:
    """Lookup of functions in compiler artifacts, else in the standard token ABI. Thread-safe; loaded on first use."""

    def __init__(self, folders: Sequence[Path] = (), keep_in: Path | None = None) -> None:
        """Take the folders of artifacts, and the one in which the explorer keeps verified uploads."""
        self._folders, self._keep_in = folders, keep_in
        self._index: ArtifactIndex | None = None
        self._lock = threading.Lock()

    def of(self, calls: Iterable[tuple[bytes, bytes]]) -> list[str]:
        """Return the function's name, or "", for each pair of contract code and call data. May search the disk."""
        return [self._name(code, data) if code and data else "" for code, data in calls]

    def _name(self, code: bytes, data: bytes) -> str:
        from raclette.explorer.known_contracts import ArtifactIndex
        from raclette.explorer.tokens import STANDARD

        with self._lock:
            self._index = self._index or ArtifactIndex(self._folders, self._keep_in)
            known = self._index.find(code)
        asked = (known.interface if known else STANDARD).asked(data)
        return asked.entry.name if asked else ""
