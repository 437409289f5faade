"""Execution of `Seal` effects: the miner interface, and a wrapper that drops results of abandoned searches.

To *seal* a header is to find its proof-of-work nonce. The node asks its host for that by returning a `Seal`. A header's
`prehash` does not depend on the nonce, so it identifies the search.
"""

import asyncio
from collections.abc import Callable
from typing import Protocol

from raclette.chain.header import Header
from raclette.engine.effects import Seal


class Searcher(Protocol):
    """Searches nonces in threads of its own, one header at a time (see `miner.driver.Miner`)."""

    def start(self, header: Header, target: int) -> None:
        """Search for a nonce; replaces a running search. The sealed header is reported once, from any thread.

        The header's proof-of-work hash, read as a number, must be at most `target`.
        """

    def stop(self) -> None:
        """Stop searching within milliseconds. Idempotent."""

    def close(self) -> None:
        """Stop and end the threads."""


# Makes a searcher from the callback to which it is to report each sealed header.
type SearcherFactory = Callable[[Callable[[Header], None]], Searcher]


class Sealer:
    """Runs one search at a time for the node; an answer to an abandoned search is dropped."""

    def __init__(self, make_searcher: SearcherFactory, on_sealed: Callable[[Header], None]) -> None:
        """Create the miner; `on_sealed` is called on the event loop."""
        self._loop = asyncio.get_running_loop()
        self._searcher = make_searcher(self._on_found_in_thread)
        self._on_sealed = on_sealed
        self._current_prehash: bytes | None = None  # None while no search runs

    def start(self, seal: Seal) -> None:
        """Start a search, replacing a running one."""
        self._current_prehash = seal.header.prehash
        self._searcher.start(seal.header, seal.target)

    def stop(self) -> None:
        """Cancel the search."""
        self._current_prehash = None
        self._searcher.stop()

    def close(self) -> None:
        """End the threads."""
        self._current_prehash = None
        self._searcher.close()

    def _on_found_in_thread(self, header: Header) -> None:
        self._loop.call_soon_threadsafe(self._on_found, header)

    def _on_found(self, header: Header) -> None:
        if header.prehash == self._current_prehash:
            self._current_prehash = None
            self._on_sealed(header)
