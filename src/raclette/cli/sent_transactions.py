"""Tracks the transactions that the running command has sent, so that a later error message can mention them.

Otherwise the user could conclude from the error that nothing was paid.
"""

from collections.abc import Iterable
from contextvars import ContextVar

# Tasks get a copy of the context, and share the list.
_hashes: ContextVar[list[str]] = ContextVar("sent transactions")


def begin_command() -> None:
    """Forget the transactions of the console's earlier commands."""
    _hashes.set([])


def note_sent(hashes: Iterable[str]) -> None:
    """Note transactions that a node has, or may have."""
    _hashes.get([]).extend(hashes)


def mention_sent_transaction(message: str) -> str:
    """Return an error's message with the last transaction that was sent before it, unless it names that one."""
    hashes = _hashes.get([])
    if not hashes or hashes[-1] in message:
        return message
    return f"{message}. Before that, {hashes[-1]} was sent; `raclette chain tx` shows what became of it"
