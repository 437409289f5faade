"""Python's search for cycles of garbage, made rarer.

A block, a message or a simulated event makes tens of thousands of objects that die by themselves. Looking among the
young ones after every 700 new ones (Python's default) costs a third of the time of large blocks and up to a quarter of
a hunt.
"""

import atexit
import gc
from collections.abc import Iterator
from contextlib import contextmanager

# Objects made before Python looks for cycles among the young ones.
YOUNG_OBJECTS_MAX = 50_000


def collect_seldom() -> None:
    """For a process that is Raclette's own. What has been imported is never looked through again."""
    gc.collect()
    collect_only_new()


def collect_only_new() -> None:
    """The same at once: for a process that is the copy of another one, of whose memory it should touch little."""
    gc.freeze()
    gc.set_threshold(YOUNG_OBJECTS_MAX, 20, 20)


def collect_after_imports() -> None:
    """For a process that is Raclette's own, before it imports much: what imports make is there to stay, and Python
    would look through all of it several times, once more at the end. `imported` is for the moment after them."""
    gc.disable()
    gc.set_threshold(YOUNG_OBJECTS_MAX, 20, 20)
    atexit.register(gc.freeze)


def imported() -> None:
    """Look for garbage from now on, if that was put off, but never among what there is already."""
    if not gc.isenabled():
        gc.freeze()
        gc.enable()


@contextmanager
def collector_paused() -> Iterator[None]:
    """Suspend the cycle collector during a short piece of work that makes many objects and no cycles."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()
