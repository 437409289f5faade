"""Recursion limit of a single thread.

`sys.setrecursionlimit` applies to all threads of a program. CPython 3.11 to 3.14 enforce it with two adjacent integers
in each thread's state, the calls that remain and the limit, and have no function that sets them for one thread. This
module finds the pair by reading it at two depths, and only then writes it. Any other interpreter gets the process-wide
limit. A trace function alone cannot allow more calls than the program's limit, and raising that limit for a while is
unsafe: Python 3.11 can abort if it is lowered again while another thread is deeper.

Python 3.11 extends a thread's limit to a higher shared one. A small difference is added to the thread's depth. With a
large one the interpreter would abort as soon as the program lowered its limit, so a trace function checks the depth at
each call of a Python function instead. Recursion within C then has the program's limit; from 3.12 on it never counts.
"""

import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache
from itertools import pairwise
from types import FrameType
from typing import Any

_DEPTH = re.compile(r"recursion depth (\d+)")
# Integers at the start of a thread's state among which the pair is searched; the state is several times as long.
_SEARCHED = 24
# Calls by which two measurements of the depth in one function may differ.
_DEPTH_ERROR_MAX = 4
# Newest version whose thread state has been compared with this module.
_VERSION_MAX = (3, 14)
# Calls between the two depths at which the pair is read.
_PROBED_CALLS = 16
# Most that is added to a thread's depth: the difference between Python's default limit and that of a proposal.
_ADDED_DEPTH_MAX = 200

# The limit that trace functions must enforce in this thread, or 0 if the interpreter enforces it.
TRACED_LIMIT: ContextVar[int] = ContextVar("traced_limit", default=0)


def stack_depth() -> int:
    """Return the stack depth as Python counts it, which only the error of `setrecursionlimit` reveals."""
    try:
        sys.setrecursionlimit(1)
    except RecursionError as refused:
        found = _DEPTH.search(str(refused))
        if found is not None:
            return int(found[1])
    raise RuntimeError("this Python does not tell the depth of its stack")


@contextmanager
def thread_recursion_limit(limit: int) -> Iterator[None]:
    """Set the recursion limit of the calling thread for a `with` block."""
    counters, shared = thread_counters(), sys.getrecursionlimit()
    if counters is None:
        sys.setrecursionlimit(limit)
        try:
            yield
        finally:
            sys.setrecursionlimit(shared)
        return
    before = counters[1]
    added_depth = max(shared - limit, 0) if sys.version_info < (3, 12) else 0
    if added_depth > _ADDED_DEPTH_MAX:
        with _traced(limit, counters):
            yield
        return
    counters[:] = counters[0] + limit - before, limit + added_depth
    try:
        yield
    finally:
        if sys.getrecursionlimit() != shared:  # the program has set another limit meanwhile
            before = sys.getrecursionlimit()
        counters[:] = counters[0] + added_depth + before - counters[1], before


@contextmanager
def _traced(limit: int, counters: Any) -> Iterator[None]:
    def on_call(frame: FrameType, event: str, argument: object) -> None:
        if counters[1] - counters[0] > limit + 1:  # this function is the additional call
            raise RecursionError("maximum recursion depth exceeded")

    before, token = sys.gettrace(), TRACED_LIMIT.set(limit)
    sys.settrace(on_call)
    try:
        yield
    finally:
        sys.settrace(before)
        TRACED_LIMIT.reset(token)


def thread_counters() -> Any:
    """Return a writable view of the calling thread's [remaining calls, limit], or None if it cannot be found."""
    view = _view_of_counters()
    return None if view is None else view()


@cache
def _view_of_counters() -> Any:
    """Return a function that implements `thread_counters`, or None."""
    if sys.implementation.name != "cpython" or sys.version_info[:2] > _VERSION_MAX:
        return None
    try:
        import ctypes

        state = ctypes.PYFUNCTYPE(ctypes.c_void_p)(("PyThreadState_Get", ctypes.pythonapi))
    except (ImportError, AttributeError):
        return None
    sys.setrecursionlimit(sys.getrecursionlimit())  # Python 3.11 updates a thread's copy late
    values = (ctypes.c_int * _SEARCHED).from_address(state())
    found = _matching_pairs(values, 0) & _matching_pairs(values, _PROBED_CALLS)
    if len(found) != 1:
        return None
    pair, offset = ctypes.c_int * 2, found.pop() * ctypes.sizeof(ctypes.c_int)
    return lambda: pair.from_address(state() + offset)


def _matching_pairs(values: Any, calls: int) -> set[int]:
    """Return the indices at which `values` has the remaining calls and the limit, read `calls` calls deeper."""
    if calls:
        return _matching_pairs(values, calls - 1)
    limit, depth = sys.getrecursionlimit(), stack_depth()
    return {
        index
        for index, (remaining, own_limit) in enumerate(pairwise(values[:]))
        if own_limit == limit and abs(limit - remaining - depth) <= _DEPTH_ERROR_MAX
    }
