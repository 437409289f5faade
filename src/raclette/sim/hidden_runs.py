"""Silence for runs of a protocol that the user did not ask for, such as the one that measures its timeouts."""

import io
import logging
import sys
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout


class _Discard(io.TextIOBase):
    def write(self, text: str) -> int:
        return len(text)


@contextmanager
def silenced() -> Iterator[None]:
    """Turn off `print`, `logging` and `breakpoint()`, whose times and blocks would match no transcript."""
    hook, disabled_level = sys.breakpointhook, logging.root.manager.disable
    sys.breakpointhook = lambda *arguments, **options: None
    logging.disable()
    try:
        with redirect_stdout(_Discard()), redirect_stderr(_Discard()):
            yield
    finally:
        sys.breakpointhook = hook
        logging.disable(disabled_level)
