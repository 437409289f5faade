"""Child processes: their start, their pipes, and their end with the parent. `interpreters.py` has their commands."""

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Protocol

# The exit code of a process that the system has killed.
KILLED = -signal.SIGKILL
# Arguments of `Popen` for a child that Ctrl-C in the parent's terminal does not reach.
DETACHED: Mapping[str, Any] = {"start_new_session": True}
_CHUNK_BYTES = 4_096


class Child(Protocol):
    """The members of `asyncio.subprocess.Process` that ending a process needs."""

    def send_signal(self, number: int, /) -> None:
        """Send a signal."""


def ask_to_end(child: Child) -> None:
    """Ask a child that ends with its input to shut down cleanly."""
    with suppress(ProcessLookupError):
        child.send_signal(signal.SIGTERM)


def kill(child: Child) -> None:
    """End a child at once, as a crash would."""
    with suppress(ProcessLookupError):
        child.send_signal(signal.SIGKILL)


def set_suspended(child: Child, is_suspended: bool) -> None:
    """Suspend or resume a child; its connections stay open."""
    child.send_signal(signal.SIGSTOP if is_suspended else signal.SIGCONT)


def lower_priority() -> None:
    """Let other processes have the processor before this one."""
    os.nice(10)


def start_with_pipe(command: list[str], pipe: int) -> "subprocess.Popen[bytes]":
    """Start a child that inherits a pipe's end. Its input is never written to, and ends with this process."""
    return subprocess.Popen(command, stdin=subprocess.PIPE, pass_fds=[pipe])


def inherited_pipe(pipe: int) -> Any:
    """Return the end of a `multiprocessing.Pipe` that `start_with_pipe` has passed to this process."""
    from multiprocessing.connection import Connection

    return Connection(pipe)


def wait_for_end_of_input() -> None:
    """Block until the pipe that is standard input closes."""
    while os.read(sys.stdin.fileno(), _CHUNK_BYTES):
        pass


def call_at_end_of_input(end: Callable[[], None]) -> None:
    """Call `end` on the running event loop when the pipe that is standard input closes."""
    import asyncio  # slow to import, and simulations do without

    loop, source = asyncio.get_running_loop(), sys.stdin.fileno()

    def look() -> None:
        if not os.read(source, _CHUNK_BYTES):
            loop.remove_reader(source)
            end()

    loop.add_reader(source, look)
