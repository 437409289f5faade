"""The hook through which the step counter sees calls and lines, in a process of any age.

A `Tracer` has the semantics of `sys.settrace`: a thread's trace function gets each new frame, and returns the function
for that frame's lines and return; if either raises, tracing ends. Python can switch `sys.settrace` only
8,388,607 times in a process, so the tracer is built on `sys.monitoring`, whose events are set once. It must report the
same events as `sys.settrace`, since stored blocks depend on the counts.
"""

import sys
import threading
from collections.abc import Callable
from functools import lru_cache, partial
from sys import monitoring
from types import CodeType, FrameType
from typing import Any

from raclette.primitives.errors import MachineRefuses

type TraceFunction = Callable[[FrameType, Any, Any], Any]

_EVENTS = monitoring.events
_OF_ALL_CODE = _EVENTS.PY_START | _EVENTS.PY_RESUME | _EVENTS.PY_THROW | _EVENTS.PY_UNWIND
_OF_FOLLOWED_CODE = _EVENTS.LINE | _EVENTS.JUMP | _EVENTS.PY_RETURN | _EVENTS.PY_YIELD
_TOOL_NAME = "raclette"
# The ids that Python does not reserve for debuggers, coverage, profilers and optimisers.
_TOOL_IDS = (4, 3)


def _failure(cause: object) -> MachineRefuses:
    return MachineRefuses(f"Python cannot count the steps of user code ({cause}); restart this process")


def _set_system_trace(function: TraceFunction | None) -> None:
    try:
        sys.settrace(function)
    except Exception as error:  # the switches are used up, or an audit hook forbids it
        raise _failure(error) from error


class _ThreadState(threading.local):
    trace: TraceFunction | None = None


class Tracer:
    """Tracing by `sys.monitoring`. Its callbacks are registered only while some thread has it open.

    `set` may be used only between `open` and `close`. `get` and `set` are compiled functions, so that calling them from
    counted code adds no depth.
    """

    def __init__(self) -> None:
        self._thread = _ThreadState()
        self.get: Callable[[], TraceFunction | None] = partial(getattr, self._thread, "trace")
        self.set: Callable[[TraceFunction | None], None] = partial(setattr, self._thread, "trace")
        self._tool = _TOOL_IDS[0]
        self._lock = threading.RLock()
        self._open_count = 0
        self._has_events = False  # `get_events` cannot tell: it also shows events that Python has failed to set
        self._callbacks: dict[int, Callable[..., object]] = {
            **dict.fromkeys((_EVENTS.PY_START, _EVENTS.PY_RESUME, _EVENTS.PY_THROW), self._on_call),
            **dict.fromkeys((_EVENTS.PY_RETURN, _EVENTS.PY_YIELD, _EVENTS.PY_UNWIND), self._forwarder("return")),
            _EVENTS.LINE: self._forwarder("line"),
            _EVENTS.JUMP: self._forwarder("line", of_jumps=True),
        }

    def open(self) -> TraceFunction | None:
        """Suspend this thread's `sys.settrace` function, and return it for `close`. Raises MachineRefuses."""
        with self._lock:
            try:
                if not self._is_installed():
                    self._install()
                if not self._open_count:
                    for event, callback in self._callbacks.items():
                        monitoring.register_callback(self._tool, event, callback)
            except Exception as error:
                raise _failure(error) from error
            if (suspended := sys.gettrace()) is not None:
                _set_system_trace(None)
            self._open_count += 1
        return suspended

    def close(self, suspended: TraceFunction | None) -> None:
        """Undo `open`. Raises MachineRefuses if events may have been lost."""
        with self._lock:
            self._open_count -= 1
            if not self._open_count:
                for event in self._callbacks:
                    monitoring.register_callback(self._tool, event, None)
        if suspended is not None:
            _set_system_trace(suspended)
        if not self._is_installed():
            raise _failure("another tool has ended its monitoring")

    def follow(self, frame: FrameType, function: TraceFunction) -> None:
        """Send the further events of a running frame to `function`."""
        frame.f_trace = function
        monitoring.set_local_events(self._tool, frame.f_code, _OF_FOLLOWED_CODE)

    def _is_installed(self) -> bool:
        is_ours = self._has_events and monitoring.get_tool(self._tool) == _TOOL_NAME
        return is_ours and monitoring.get_events(self._tool) == _OF_ALL_CODE

    def _install(self) -> None:
        usable = [tool for tool in _TOOL_IDS if monitoring.get_tool(tool) in (None, _TOOL_NAME)]
        if not usable or self._open_count:
            raise LookupError("other tools have taken the ids 3 and 4 of sys.monitoring")
        self._tool, self._has_events = usable[0], False
        if monitoring.get_tool(self._tool) is None:
            monitoring.use_tool_id(self._tool, _TOOL_NAME)
        monitoring.set_events(self._tool, 0)  # or a repeat of a failed call would do nothing, and succeed
        monitoring.set_events(self._tool, _OF_ALL_CODE)
        self._has_events = True

    def _on_call(self, code: CodeType, offset: int, thrown: object = None) -> None:
        if (trace := self._thread.trace) is not None:
            frame = sys._getframe(1)
            try:
                if (function := trace(frame, "call", None)) is not None:
                    self.follow(frame, function)
            except BaseException:
                self._thread.trace = frame.f_trace = None
                raise

    def _forwarder(self, event: str, *, of_jumps: bool = False) -> Callable[..., object]:
        """Return a callback that passes `event` to the function which follows the running frame."""
        thread = self._thread

        def forward(code: CodeType, position: int, detail: Any = None) -> object:
            # A jump repeats a line only if it goes back within that line. For all others, LINE has the event.
            if of_jumps and not _repeats_line(code, position, detail):
                return monitoring.DISABLE
            if thread.trace is not None and (function := (frame := sys._getframe(1)).f_trace) is not None:
                try:
                    function(frame, event, None)
                except BaseException:
                    thread.trace = frame.f_trace = None
                    raise
            return None

        return forward


@lru_cache(maxsize=1_024)
def _repeats_line(code: CodeType, source: int, target: int) -> bool:
    lines = {line for begin, end, line in code.co_lines() if begin <= source < end or begin <= target < end}
    return target <= source and len(lines) == 1 and None not in lines


TRACER = Tracer()


def is_main_thread() -> bool:
    """Return whether this is the thread in which Python runs signal handlers."""
    return threading.current_thread() is threading.main_thread()
