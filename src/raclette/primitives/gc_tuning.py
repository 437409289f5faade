"""Tuning of Python's cyclic garbage collector.

Blocks, messages and simulated events create many objects that reference counting frees. Collecting after every 700
allocations (Python's default) costs a third of the time of large blocks and up to a quarter of a hunt.
"""

import atexit
import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager

# Objects made before Python looks for cycles among the young ones.
YOUNG_OBJECTS_MAX = 50_000


def collect_seldom() -> None:
    """Collect once, then freeze all objects and raise the threshold. Only for Raclette's own processes."""
    gc.collect()
    collect_only_new()


def collect_only_new() -> None:
    """Freeze and raise the threshold without collecting, so that a forked process touches few pages."""
    gc.freeze()
    gc.set_threshold(YOUNG_OBJECTS_MAX, 20, 20)


def collect_after_imports() -> None:
    """Disable collection until `imported`, and skip the one at exit. Only for Raclette's own processes."""
    gc.disable()
    gc.set_threshold(YOUNG_OBJECTS_MAX, 20, 20)
    atexit.register(gc.freeze)


def imported() -> None:
    """Re-enable collection if it was disabled, excluding all existing objects."""
    if not gc.isenabled():
        gc.freeze()
        gc.enable()


@contextmanager
def importing() -> Iterator[None]:
    """Exclude a command's late imports from collection, like its first ones. Only for Raclette's own processes."""
    count = len(sys.modules)
    with collector_paused():
        yield
        if len(sys.modules) > count:
            gc.freeze()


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
