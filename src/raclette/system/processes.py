"""Portable starting, suspending and stopping of child processes. `interpreters.py` builds their command lines.

A child must not outlive its parent. Its standard input is therefore a pipe that the parent holds open, and that closes
when the parent exits or crashes. The child watches for that *end of input*, with `wait_for_end_of_input` or
`call_at_end_of_input`, and then shuts down.
"""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Protocol, cast

if sys.platform == "win32":
    from raclette.system import windows

    # A value that never matches: Windows has no special exit code for a killed process, and no negative ones.
    KILLED = -9
    DETACHED: Mapping[str, Any] = {"creationflags": subprocess.CREATE_NEW_PROCESS_GROUP}
else:
    # The exit code of a process that the system has killed.
    KILLED = -signal.SIGKILL
    # Arguments of `Popen` for a child that Ctrl-C in the parent's terminal does not reach.
    DETACHED: Mapping[str, Any] = {"start_new_session": True}
# Whether a child can use a socket as its standard input.
CAN_PASS_SOCKETS = sys.platform != "win32"
_POLL_INTERVAL_SECONDS = 0.1
_CHUNK_BYTES = 4_096


class Child(Protocol):
    """The members of `asyncio.subprocess.Process` that ending a process needs."""

    @property
    def pid(self) -> int:
        """The process id."""

    def send_signal(self, number: int, /) -> None:
        """Send a signal."""


def ask_to_end(child: Child) -> None:
    """Ask a child to shut down cleanly. On Windows, the child must be watching for the end of its input."""
    if sys.platform == "win32":  # SIGTERM would kill the child at once
        cast(Any, child).stdin.close()
    else:
        with suppress(ProcessLookupError):
            child.send_signal(signal.SIGTERM)


def kill(child: Child) -> None:
    """End a child at once, as a crash would."""
    if sys.platform == "win32":
        _apply_with_children(child, lambda process: (process.kill(), process.wait()))
    else:
        with suppress(ProcessLookupError):
            child.send_signal(signal.SIGKILL)


def set_suspended(child: Child, is_suspended: bool) -> None:
    """Suspend or resume a child; its connections stay open."""
    if sys.platform == "win32":
        _apply_with_children(child, lambda process: process.suspend() if is_suspended else process.resume())
    else:
        child.send_signal(signal.SIGSTOP if is_suspended else signal.SIGCONT)


def _apply_with_children(child: Child, act: Callable[[Any], object]) -> None:
    """Call `act` with the `psutil.Process` of each of a child's children, then with the child's own.

    On Windows, the `python.exe` of a virtual environment is only a launcher, whose child is the real interpreter.
    """
    import psutil

    with suppress(psutil.NoSuchProcess):
        parent = psutil.Process(child.pid)
        for process in (*parent.children(), parent):
            with suppress(psutil.NoSuchProcess):
                act(process)


def lower_priority() -> None:
    """Let other processes have the processor before this one."""
    if sys.platform == "win32":
        import psutil

        psutil.Process().nice(psutil.BELOW_NORMAL_PRIORITY_CLASS)
    else:
        os.nice(10)


def start_with_pipe(command: list[str], pipe: int) -> subprocess.Popen[bytes]:
    """Start a child that inherits the descriptor or handle `pipe`. Its standard input closes with this process."""
    if sys.platform == "win32":
        os.set_handle_inheritable(pipe, True)
        start = subprocess.STARTUPINFO(lpAttributeList={"handle_list": [pipe]})
        return subprocess.Popen(command, stdin=subprocess.PIPE, startupinfo=start, **DETACHED)
    return subprocess.Popen(command, stdin=subprocess.PIPE, pass_fds=[pipe])


def inherited_pipe(pipe: int) -> Any:
    """Return the end of a `multiprocessing.Pipe` that `start_with_pipe` has passed to this process."""
    from multiprocessing import connection

    if sys.platform == "win32":
        return connection.PipeConnection(pipe)
    return connection.Connection(pipe)


def wait_for_end_of_input() -> None:
    """Block until the pipe that is standard input closes."""
    if sys.platform == "win32":  # a blocking read would stall other users of the handle, such as a loading DLL
        while windows.is_pipe_open(sys.stdin.fileno()):
            time.sleep(_POLL_INTERVAL_SECONDS)
    else:
        while os.read(sys.stdin.fileno(), _CHUNK_BYTES):
            pass


def call_at_end_of_input(end: Callable[[], None]) -> None:
    """Call `end` on the running event loop when the pipe that is standard input closes."""
    import asyncio  # slow to import, and simulations do not need it

    loop, stdin_fd = asyncio.get_running_loop(), sys.stdin.fileno()

    def check_input() -> None:
        if sys.platform == "win32":  # event loops on Windows cannot wait for this pipe, so poll it
            if windows.is_pipe_open(stdin_fd):
                loop.call_later(_POLL_INTERVAL_SECONDS, check_input)
            else:
                end()
        elif not os.read(stdin_fd, _CHUNK_BYTES):
            loop.remove_reader(stdin_fd)
            end()

    if sys.platform == "win32":
        loop.call_soon(check_input)
    else:
        loop.add_reader(stdin_fd, check_input)
