"""Count of the steps and nested calls of user code, so that a loop or recursion over an argument cannot stop a node.

*User code* is a custom ledger's methods or a program's validation rule. Nodes must agree on whether it ran too long, so
a timeout cannot serve. Instead `user_code.call_user_code` runs it under a `Steps` counter, which works like gas.

A step is an executed line of Python outside Raclette. The count uses no clock and omits what depends on the process:
imports, logging, the caches of `_UNCOUNTED_PACKAGES`, and finalisers. Versions of Python count a few constructs
differently. One operation such as `2 ** n` is a single line however long it takes: `size_probe` charges for those.

Depth is the number of nested Python functions from the call itself, so it does not depend on the caller's stack, the
thread or the program's recursion limit. Recursion inside compiled code, such as `json.loads`, has only Python's limit.

Code that admits a transaction to the mempool or builds a block has tight limits. *Validation* of an existing block has
looser ones; see `steps_for`.

Counting uses `tracing.TRACER`. It calls `Steps._on_call` for each new frame, and sends that frame's later events to
the trace function that it returns (typed `Any`): `_on_line`, `_on_uncounted` or None. These interrupt user code by
raising. That turns tracing off, so `_ResumeOnDelete` turns it on again if user code swallows the exception.
"""

import gc
import sys
from collections.abc import Callable
from contextvars import ContextVar
from types import FrameType
from typing import Any

from raclette.ledgers.tracing import TRACER, is_main_thread
from raclette.ledgers.traits import STEP_LIMIT as STEP_LIMIT
from raclette.ledgers.traits import cautions_of_steps as cautions_of_steps
from raclette.primitives.errors import ConfigError

# Default of `steps_max`, the step limit that user code declares: a few tenths of a second.
STEPS_MAX = 1_000_000
# Maximum depth (not number) of calls. Validation allows more, so that an honest proposal stays valid where another
# version of Python nests library calls more deeply. Never change or round the values: they decide whether transactions
# in existing blocks have failed.
CALLS_PROPOSED = 798  # in admission and block building
CALLS_CHECKED = 1_998  # in validation
CALLS_WITHOUT_STEP_LIMIT = 2_002  # in validation on a chain without `STEP_LIMIT`
# Up to this depth, user code fits into Python's default recursion limit, so that limit need not be raised.
CALLS_SHALLOW = 200
# How much of Python's recursion limit must be free when user code starts, and once it nests beyond `CALLS_SHALLOW`.
# `_HEADROOM_DEEP` allows about two levels for each of `CALLS_CHECKED`: uncounted packages nest calls too.
_HEADROOM_SHALLOW = 850
_HEADROOM_DEEP = 3_900
# Python's recursion limit for deeply nested code.
RECURSION_LIMIT_RAISED = 4_200
# Python mostly inlines these, so they add no depth where it runs them as calls.
_COMPREHENSIONS = frozenset(("<listcomp>", "<setcomp>", "<dictcomp>"))
# Two prices that other modules charge through `spend`. First, the steps for a read or write of the ledger's state.
STEPS_PER_ACCESS = 20
# Bytes of a record, bits of a shifted integer, or items of a repeated sequence, that cost one step.
ITEMS_PER_STEP = 16
# Validation allows this multiple of the limit, so that an honest proposal mostly stays valid on another Python:
# 3.14 counts a generator inside `any` twice as high as 3.11, which has built stored blocks.
VALIDATION_FACTOR = 4
# An action whose success a decided block proves gets this multiple of that. It may still never end on this machine.
PROVEN_FACTOR = 25
# Packages whose work depends on earlier calls or on the node's settings. Calls into them are not counted.
_UNCOUNTED_PACKAGES = frozenset(
    ("importlib", "abc", "re", "enum", "typing", "encodings", "_strptime", "logging", "structlog", "warnings")
)

# The step counter of the user code that is now running in this thread; None outside user code.
RUNNING: ContextVar[Steps | None] = ContextVar("steps", default=None)


class _ResumeOnDelete:
    """Finaliser that restarts counting when user code catches and drops the exception that holds this object.

    Only that exception refers to it, so reference counting runs `__del__` as soon as the exception is freed, normally
    at the end of the `except` block. Without this, the code would continue untraced and without limits.
    """

    def __init__(self, steps: Steps) -> None:
        self._steps = steps

    def __del__(self) -> None:
        self._steps.resume()


class OutOfSteps(BaseException):
    """Interruption of user code that has used all its steps. `except Exception` does not catch it."""

    def __init__(self, steps: Steps) -> None:
        self.resumption = _ResumeOnDelete(steps)  # held only so that it is deleted with this exception


def _recursion_error(steps: Steps) -> RecursionError:
    """Return the interruption of user code that nests too many calls: Python's own error, which code may catch."""
    error = RecursionError("maximum recursion depth exceeded")
    vars(error)["resumption"] = _ResumeOnDelete(steps)  # the same attribute as in `OutOfSteps`
    return error


class Steps:
    """Step counter for one call of user code. `calls` is the maximum call depth; `used > limit` means out of steps.

    With the limit None, only depth is counted. `is_local` means that the result only decides an admission, a proposal
    or a query of this node, so other nodes need not agree on it. It is for other modules, and has no effect here.
    """

    def __init__(self, limit: int | None, calls: int = CALLS_PROPOSED, *, is_local: bool = False) -> None:
        self.has_limit = limit is not None
        self.limit = limit or 0  # without a limit, `used` stays 0 too, so it never exceeds this
        self.calls = calls
        self.is_local = is_local
        # Whether this call decides an admission or a proposal; a query has the depth of validation. Only then may
        # `size_probe` charge more than the stored blocks were judged by.
        self.is_screening = is_local and calls == CALLS_PROPOSED
        self.used = 0
        # Used only by the module `size_probe`, which makes a trial run of user code to charge for large operations: the
        # integer operations left until that run is aborted. 0 means no limit.
        self.operations_left = 0
        # The frame of `call`, at which `resume` stops its walk up the stack; None unless `call` is running.
        self._call_frame: FrameType | None = None
        self._is_paused = False  # true inside `uncounted` and `_UNCOUNTED_PACKAGES`
        self._is_collecting = False  # true while the garbage collector runs in this thread
        # id(frame) -> depth. Entries outlive their frames, harmlessly: a traced frame that reuses an id overwrites it.
        self._depths: dict[int, int] = {}
        # The depth for which Python's recursion limit is known to suffice.
        self._safe_depth = min(calls, CALLS_SHALLOW)

    def spend(self, count: int) -> None:
        """Add steps. Raises OutOfSteps beyond the limit."""
        if self.has_limit:
            self.used += count
            if self.used > self.limit:
                raise OutOfSteps(self)

    def uncounted[Result](self, function: Callable[..., Result], *arguments: object) -> Result:
        """Call a function whose work depends on the node's caches, without counting."""
        was_paused, self._is_paused = self._is_paused, True
        try:
            return function(*arguments)
        finally:
            self._is_paused = was_paused

    def untraced[Result](self, function: Callable[..., Result], *arguments: object) -> Result:
        """Call a function with tracing off: faster than `uncounted`, but only for work that runs no user code."""
        previous_trace = TRACER.get()
        try:
            TRACER.set(None)
            return function(*arguments)
        finally:
            TRACER.set(previous_trace)

    def call[Result](self, function: Callable[..., Result], *arguments: object) -> Result:
        """Call `function` and count. Raises OutOfSteps, RecursionError. A debugger's trace function is suspended.

        The caller must first call `make_room()`, so that Python's own recursion limit does not strike before ours.
        A failure of the counter raises MachineRefuses, whatever the function has returned or raised.
        """
        enclosing_trace = TRACER.get()  # that of a counted call which makes this one
        suspended = TRACER.open()
        # In the main thread, a collection would run the handlers of pending signals inside `_on_collection`. Python
        # discards what such a callback raises, so a program's `sys.exit` would be lost.
        pauses_collector = gc.isenabled() and is_main_thread()
        if pauses_collector:
            gc.disable()
        gc.callbacks.append(Steps._on_collection)
        token = RUNNING.set(self)
        self._call_frame = sys._getframe()
        try:
            TRACER.set(self._on_call)
            return function(*arguments)
        finally:
            self._call_frame = None
            TRACER.set(None)
            RUNNING.reset(token)
            gc.callbacks.remove(Steps._on_collection)
            if pauses_collector:
                gc.enable()
            TRACER.close(suspended)
            TRACER.set(enclosing_trace)

    @staticmethod
    def _on_collection(phase: str, _: object) -> None:
        """Pause counting during a garbage collection, whose timing and finalisers differ between nodes."""
        if (steps := RUNNING.get()) is not None:
            steps._is_collecting = phase == "start"

    def _on_call(self, frame: FrameType, event: str, argument: object) -> Any:
        """Check the depth of a new frame, and return its trace function; None if its lines are not counted."""
        if self._is_collecting:
            frame.f_trace = None  # a generator that is being closed still has the trace function of its last run
            return None
        if self._is_paused:
            return None
        code = frame.f_code
        # A frame is one deeper than its caller, unless it is a comprehension. The frame of `call` has no entry: 0.
        depth = self._depths.get(id(frame.f_back), 0) + (code.co_name not in _COMPREHENSIONS)
        self._depths[id(frame)] = depth
        # The collector's callback can start at any depth, before it has set `_is_collecting`, so it is exempt.
        if depth > self._safe_depth and code is not Steps._on_collection.__code__:
            if depth > self.calls:
                raise _recursion_error(self)
            # The first frame beyond `CALLS_SHALLOW`: make room once for the greatest depth allowed.
            make_room(_HEADROOM_DEEP)
            self._safe_depth = self.calls
        if _is_raclette(frame):
            return None
        if str(frame.f_globals.get("__name__")).partition(".")[0] in _UNCOUNTED_PACKAGES:
            self._is_paused = True
            return self._on_uncounted
        if not self.has_limit:
            return None
        return self._on_line

    def _on_line(self, frame: FrameType, event: str, argument: object) -> Any:
        """Trace a frame of user code: charge one step for each line."""
        if event == "line":
            self.used += 1
            # An uncounted package may resume a generator of an earlier call, which must not end the running count.
            if self.used > self.limit and self._call_frame is not None:
                raise OutOfSteps(self)
        return self._on_line

    def _on_uncounted(self, frame: FrameType, event: str, argument: object) -> Any:
        """Trace the outermost frame of an uncounted package: counting stays paused until it returns."""
        self._is_paused = event != "return"
        return self._on_uncounted

    def resume(self) -> None:
        """Restore the trace functions of the running call, which Python removes when one of them raises."""
        # The exception may be freed after its call has ended, or while another counter is in charge.
        if self._call_frame is None or RUNNING.get() is not self:
            return
        frame: FrameType | None = sys._getframe()
        while frame is not None and frame is not self._call_frame:
            if self.has_limit and not _is_raclette(frame):
                TRACER.follow(frame, self._on_line)
            frame = frame.f_back
        TRACER.set(self._on_call)


def spend(count: int) -> None:
    """Add steps to the running call, if it is counted. A negative count refunds nothing. Raises OutOfSteps."""
    if (steps := RUNNING.get()) is not None:
        steps.spend(max(count, 0))


def limited_steps() -> Steps | None:
    """Return the counter of the running call if it has a step limit, else None."""
    steps = RUNNING.get()
    return steps if steps is not None and steps.has_limit else None


def make_room(needed: int = _HEADROOM_SHALLOW) -> None:
    """Increase Python's recursion limit if this thread cannot nest `needed` more calls.

    It is never lowered again: another thread may be running user code that needs the room.
    """
    frame: FrameType | None = sys._getframe()
    while frame is not None:  # the limit also counts the frames that are on the stack already
        needed += 1
        frame = frame.f_back
    if sys.getrecursionlimit() < needed:
        sys.setrecursionlimit(max(needed, RECURSION_LIMIT_RAISED))


def _is_raclette(frame: FrameType) -> bool:
    """Return whether the frame runs code of this package, whose lines differ between its versions."""
    return str(frame.f_globals.get("__package__")).startswith("raclette.")


def steps_for(steps_max: int, *, strict: bool, has_step_limit: bool, is_local: bool) -> Steps:
    """Return the counter for one call in a block.

    `strict` means that the block is being validated, not built. `has_step_limit` means that the chain has `stepLimit`;
    without it, validation limits only the depth.
    """
    if not strict:
        return Steps(steps_max, is_local=is_local)
    return (
        Steps(VALIDATION_FACTOR * steps_max, CALLS_CHECKED) if has_step_limit else Steps(None, CALLS_WITHOUT_STEP_LIMIT)
    )


def check_steps_max(steps_max: object) -> int:
    """Return the limit that user code declares. Raises ConfigError."""
    if type(steps_max) is not int or steps_max < 1:
        raise ConfigError(f"steps_max is {steps_max!r:.60}; set it to an integer of at least 1")
    return steps_max
