"""A notice on standard error for slow one-time work, such as compiling."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from threading import Event, Timer

# Seconds before the notice appears.
NOTICED_S = 0.5

# Set once the notice has been printed or disabled.
_said = Event()


def disable_notice() -> None:
    """Disable the notice, for processes whose standard error is a structured log."""
    _said.set()


@contextmanager
def explained(why: str) -> Iterator[None]:
    """Print `why` to standard error if the block is slow, at most once per process."""
    timer = Timer(NOTICED_S, _print_once, [why])
    timer.daemon = True
    timer.start()
    try:
        yield
    finally:
        timer.cancel()


def _print_once(why: str) -> None:
    if not _said.is_set():
        _said.set()
        with suppress(OSError, ValueError):  # closed, or a broken pipe
            sys.stderr.write(f"raclette: {why}\n")
            sys.stderr.flush()
