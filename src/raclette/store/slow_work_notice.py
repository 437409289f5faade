"""A notice on standard error for slow one-time work, such as compiling."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from threading import Event, Timer

# Seconds before the notice appears.
NOTICE_DELAY_S = 0.5

# Set once the notice has been printed or disabled.
_silenced = Event()


def disable_notice() -> None:
    """Disable the notice, for processes whose standard error is a structured log."""
    _silenced.set()


@contextmanager
def explained(why: str) -> Iterator[None]:
    """Print `why` to standard error if the block is slow, at most once per process."""
    timer = Timer(NOTICE_DELAY_S, _print_once, [why])
    timer.daemon = True
    timer.start()
    try:
        yield
    finally:
        timer.cancel()


def _print_once(why: str) -> None:
    if not _silenced.is_set():
        _silenced.set()
        with suppress(OSError, ValueError):  # closed, or a broken pipe
            sys.stderr.write(f"raclette: {why}\n")
            sys.stderr.flush()
