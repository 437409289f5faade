"""Finds a deployed contract's ABI by its code, so that `raclette dev` can print the names of functions and errors.

It reads the same compiler artifacts as the block explorer. Unknown contracts get the standard token ABI.
"""

import threading
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from raclette.explorer.known_contracts import ArtifactIndex
    from raclette.ledgers.evm.abi import Interface


class FunctionNames:
    """Lookup of functions and errors in compiler artifacts, else in the token ABI. Thread-safe; loads on first use."""

    def __init__(self, folders: Sequence[Path] = (), keep_in: Path | None = None) -> None:
        """Take the folders of artifacts, and the one in which the explorer keeps verified uploads."""
        self._folders, self._keep_in = folders, keep_in
        self._index: ArtifactIndex | None = None
        self._lock = threading.Lock()

    def of(self, codes: Iterable[bytes]) -> list[Interface | None]:
        """Return the ABI for each contract code, and None for empty code. May search the disk."""
        return [self._interface(code) if code else None for code in codes]

    def _interface(self, code: bytes) -> Interface:
        from raclette.explorer.known_contracts import ArtifactIndex
        from raclette.explorer.tokens import STANDARD_TOKEN_ABI

        with self._lock:
            self._index = self._index or ArtifactIndex(self._folders, self._keep_in)
            known = self._index.find(code)
        return known.interface if known else STANDARD_TOKEN_ABI
