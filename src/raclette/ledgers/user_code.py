"""Calls of user code (a custom ledger's methods, or a program's validation rule) within resource limits.

User code is trusted: it runs in the node's process with the node's rights. The limits guard against mistakes, such as
a loop over an unchecked argument. They are not a sandbox, and code can evade them.

`ledgers.steps` counts the nested calls and the *steps*, which are executed lines. This module separates failures of the
code, which decide a transaction's outcome, from failures of the local machine, which must not.
"""

import errno
from collections.abc import Callable
from inspect import getargvalues
from itertools import pairwise
from pathlib import PurePath
from traceback import walk_tb
from types import FrameType
from typing import cast

from raclette.chain.ledger import StateReader, StateWriter
from raclette.ledgers.steps import RUNNING, STEPS_PER_ACCESS, OutOfSteps, Steps, make_room, spend
from raclette.primitives.errors import MachineRefuses, StoreDamaged, StoreRefused
from raclette.primitives.text import sendable

# If a node can still allocate this many bytes after a MemoryError, the call is at fault and not the node.
SPARE_BYTES = 64 * 1024 * 1024
# Maximum characters kept of an exception message from user code.
MESSAGE_CHARS_MAX = 500
# The packages whose frames stand between a ledger and user code.
_FRAMEWORK_PACKAGES = ("raclette", "contextlib")


class TooLarge(Exception):
    """A call that needs more steps, stack or memory than it may use. The message names the resource."""


class OutOfMemory(TooLarge):
    """A call that needs more memory than this machine has. Unlike the other limits, that differs between nodes."""


class EndsProgram(Exception):
    """A call that tried to end the program, such as by `sys.exit`. The message is the exception's type name."""


class GuardedState:
    """`StateWriter` for user code that charges steps, and remembers store failures for `check` to raise again.

    User code that catches all exceptions would otherwise hide a local failure and diverge from other nodes.
    """

    def __init__(self, state: StateReader) -> None:
        self._state = state
        self._failure: StoreDamaged | StoreRefused | MemoryError | None = None

    def get(self, key: bytes) -> bytes | None:
        """Return the value of a key, or None."""
        return self._charged_access(self._state.get, key)

    def keys(self, prefix: bytes) -> list[bytes]:
        """Return the keys with this prefix."""
        keys = self._charged_access(self._state.keys, prefix)
        spend(len(keys))  # one more step for each key
        return keys

    def read[Result](self, reader: Callable[..., Result], *arguments: object) -> Result:
        """Return `reader(state, *arguments)`, charged as one state access however much the reader does."""
        try:
            steps = RUNNING.get()  # the step counter of the running user code; None outside it
            if steps is None:
                return reader(self._state, *arguments)
            steps.spend(STEPS_PER_ACCESS)
            # `untraced` switches Python's tracing off, so the reader is neither counted nor slowed down.
            return steps.untraced(reader, self._state, *arguments)
        except (StoreDamaged, StoreRefused, MemoryError) as failure:
            self._failure = failure
            raise

    def set(self, key: bytes, value: bytes | None) -> None:
        """Set a value; None deletes the key."""
        self._charged_access(self._writer.set, key, value)

    def checkpoint(self) -> int:
        """Return a mark for `revert`."""
        return self._writer.checkpoint()

    def revert(self, mark: int) -> None:
        """Undo the writes since `mark`."""
        self._writer.revert(mark)

    def check(self) -> None:
        """Raise the StoreDamaged, StoreRefused or MemoryError of a failed read, if any."""
        if self._failure is not None:
            raise self._failure

    @property
    def _writer(self) -> StateWriter:
        return cast(StateWriter, self._state)

    def _charged_access[Result](self, method: Callable[..., Result], *arguments: object) -> Result:
        """Call a method of the state for a fixed number of steps, and remember a failure of the store."""
        try:
            steps = RUNNING.get()
            if steps is None:
                return method(*arguments)
            steps.spend(STEPS_PER_ACCESS)
            # The store's own work is not counted, since it depends on this node's caches.
            return steps.uncounted(method, *arguments)
        except (StoreDamaged, StoreRefused, MemoryError) as failure:
            self._failure = failure
            raise


def call_user_code[Result](function: Callable[..., Result], *arguments: object, steps: Steps) -> Result:
    """Call `function` within the limits of `steps`. Its own exceptions propagate.

    Raises TooLarge if it exceeds those or the memory, and EndsProgram if it exits. Raises MemoryError or RecursionError
    if the process itself is out of memory or stack, and MachineRefuses if it is out of file descriptors or cannot
    count. An exit from a signal handler propagates, as KeyboardInterrupt does.
    """
    make_room()  # raises Python's recursion limit if too little of it is left
    try:
        result = _call_translating_errors(function, arguments, steps)
    except MachineRefuses:
        raise
    except Exception:
        # Exceeding the step limit takes precedence over any exception. The counter interrupts the code with the
        # BaseException `OutOfSteps`, which arrives here as EndsProgram. Without a step limit, both numbers are 0.
        if steps.used <= steps.limit:
            raise
    else:
        if steps.used <= steps.limit:  # else the code has caught the interruption
            return result
    raise TooLarge(f"more than {steps.limit:,} steps (steps_max)")


def _call_translating_errors[Result](
    function: Callable[..., Result], arguments: tuple[object, ...], steps: Steps
) -> Result:
    """Run the counted call, and translate exhausted resources and exits into the errors of `call_user_code`."""
    try:
        return steps.call(function, *arguments)
    except RecursionError:
        excess = TooLarge(f"more than {steps.calls} nested calls")
    except MemoryError:
        excess = OutOfMemory("more memory than there is")
    except OSError as error:
        if error.errno in (errno.EMFILE, errno.ENFILE):  # even pure code opens files: `strptime` imports on first use
            raise MachineRefuses("too many open files to run the ledger's code: raise the limit (ulimit -n)") from error
        raise
    except Exception, KeyboardInterrupt:
        raise
    except BaseException as error:
        if _comes_from_signal(error):
            raise
        raise EndsProgram(type(error).__name__) from None
    # Outside the handlers, the exception is released, and with it the memory that the call's frames held.
    if isinstance(excess, OutOfMemory):
        # After a MemoryError, test the node's memory: this raises MemoryError again if the node itself has too little.
        bytearray(SPARE_BYTES)
    raise excess


def _comes_from_signal(error: BaseException) -> bool:
    """Return whether a signal handler has raised this. It is passed a number, then the interrupted code's frame."""
    calls = pairwise(frame for frame, _ in walk_tb(error.__traceback__))
    return not isinstance(error, OutOfSteps) and any(
        frame is caller and isinstance(number, int)  # in this order, since `isinstance` can run a proxy's code
        for caller, callee in calls
        for number, frame in pairwise(_positional_arguments(callee))
    )


def _positional_arguments(frame: FrameType) -> list[object]:
    """Return the present values of a call's positional parameters, with those of `*arguments`."""
    names, starred, _, values = getargvalues(frame)
    further = values.get(starred) if starred else None
    return [*map(values.get, names[: frame.f_code.co_argcount]), *(further if type(further) is tuple else ())]


def text_of(error: BaseException) -> str:
    """Return an exception's message, truncated and safe to send; empty if its `__str__` raises."""
    try:
        message = str(error)
    except Exception:
        return ""
    return sendable(message[:MESSAGE_CHARS_MAX])


def describe_error(error: BaseException) -> str:
    """Describe an exception of user code: its type, its message, and the last line that ran in the user's file.

    Clients get this text, so it names the file without its folder.
    """
    locations = [
        (frame.f_code.co_filename, line)
        for frame, line in walk_tb(error.__traceback__)
        if str(frame.f_globals.get("__name__")).partition(".")[0] not in _FRAMEWORK_PACKAGES
    ]
    # The user's file is that of the outermost frame outside the framework.
    suffixes = [f" ({PurePath(file).name}, line {line})" for file, line in locations if file == locations[0][0]]
    return f"{type(error).__name__}: {text_of(error)}{sendable(suffixes[-1]) if suffixes else ''}"
