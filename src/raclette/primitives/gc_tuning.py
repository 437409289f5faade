"""Tuning of Python's cyclic garbage collector.

Blocks, messages and simulated events create many objects that reference counting frees. Collecting after every 700
allocations (Python's default) costs a third of the time of processing a large block, and up to a quarter of the time of
randomised simulations. To *freeze* (`gc.freeze`) is to exempt all existing objects from later collections.

The settings affect the whole process. "Only for Raclette's own processes" means that a function must not be called in a
user's program that imports Raclette as a library.
"""

import atexit
import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager

# Net allocations of objects after which Python collects its youngest generation.
YOUNG_OBJECTS_MAX = 50_000


def collect_seldom() -> None:
    """Collect once, then freeze all objects and raise the threshold. Only for Raclette's own processes."""
    gc.collect()
    collect_only_new()


def collect_only_new() -> None:
    """Freeze and raise the threshold without collecting, so that a forked process touches few pages."""
    gc.freeze()
    # Each of the two older generations is due after 20 collections of the next younger one.
    gc.set_threshold(YOUNG_OBJECTS_MAX, 20, 20)


def pause_gc_for_startup() -> None:
    """Disable collection during start-up, until `resume_gc` is called. Only for Raclette's own processes.

    Also raises the threshold, and freezes all objects at exit so that the interpreter's last collection skips them.
    """
    gc.disable()
    gc.set_threshold(YOUNG_OBJECTS_MAX, 20, 20)
    atexit.register(gc.freeze)


def resume_gc() -> None:
    """End the start-up that `pause_gc_for_startup` began: freeze all objects and enable collection again."""
    if not gc.isenabled():
        gc.freeze()
        gc.enable()


@contextmanager
def importing() -> Iterator[None]:
    """Pause collection in a block, and freeze all objects if it imported modules. Only for Raclette's own processes."""
    modules_before = len(sys.modules)
    with collector_paused():
        yield
        if len(sys.modules) > modules_before:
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
