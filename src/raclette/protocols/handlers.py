"""Message handler types for the dispatch tables of engines.

Handlers are methods or objects, never closures: in a copied engine, a closure would still act on the original.
"""

from collections.abc import Callable
from typing import Any

# Called with the delivering peer and the message.
type Handler = Callable[[bytes, Any], None]


class IgnorePeer:
    """Adapter for a handler that ignores which peer delivered the message."""

    __slots__ = ("_handler",)

    def __init__(self, handler: Callable[[Any], object]) -> None:
        self._handler = handler

    def __call__(self, peer: bytes, message: Any) -> None:
        self._handler(message)


__all__ = ["Handler", "IgnorePeer"]
