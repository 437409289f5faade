"""The launcher: a fork server that imports a node's modules once, so that local nodes and trackers start quickly.

The *owner* is the process that wants nodes, such as `raclette up` or a test run. It uses `Launcher`, which starts a
fresh interpreter that runs `serve`. The launcher thus has none of the owner's keys, files or threads.

Starting one child takes these steps. Messages are JSON, on SOCK_SEQPACKET sockets, so one read is one whole message.

1. `Launcher.fork` sends a request with two descriptors: the child's log, and a new socket to the owner, the *channel*.
2. `serve` forks. If it cannot, it refuses by closing the channel, and the owner must start an interpreter itself.
3. The child sends {"pid": ...} on the channel, returns from `serve`, and runs an ordinary `raclette` command.
4. When the child has exited, the launcher sends {"exit": ...}. The owner is not the parent, so it cannot wait for it.

The channel is also the child's standard input, so the child sees the end of input and stops when the owner exits.
"""

import asyncio
import atexit
import json
import os
import select
import signal
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache
from importlib import import_module
from pathlib import Path

from raclette.primitives.gc_tuning import importing
from raclette.system.interpreters import python_command

# Exit code of a process that outlived the launcher; asyncio reports the same for a lost exit code.
UNKNOWN_EXIT = 255
_PROGRAM = ("-m", "raclette.cli.nodes.launcher")
# Prefixes of environment variables that are read when an interpreter starts. A fork cannot apply a change to them.
_READ_AT_START = ("PYTHON", "LD_", "LANG", "LC_", "TZ")
_MESSAGE_BYTES_MAX = 1 << 17


class ForkedProcess:
    """A child of the launcher, with the members of `asyncio.subprocess.Process` that local networks use."""

    def __init__(self, channel: socket.socket) -> None:
        self.pid = 0  # until the child reports its id; for ever if the fork was refused
        self.returncode: int | None = None  # set at the end; -N if signal N killed the child
        self._channel = channel
        # `_answered` is set by the first `_read`, and `_ended` together with `returncode`.
        self._answered, self._ended = asyncio.Event(), asyncio.Event()
        asyncio.get_running_loop().add_reader(channel, self._read)

    def _read(self) -> None:
        """Handle one message on the channel: the process id, the exit code, or the end of the stream."""
        report = json.loads(self._channel.recv(_MESSAGE_BYTES_MAX) or "{}")
        self._answered.set()
        if "pid" in report:
            self.pid = report["pid"]
            return
        self.returncode = report.get("exit", UNKNOWN_EXIT)
        asyncio.get_running_loop().remove_reader(self._channel)
        self._channel.close()
        self._ended.set()

    async def started(self) -> bool:
        """Wait for the fork; return False if the launcher refused it or has ended. Cancellation ends the process."""
        try:
            await self._answered.wait()
        except asyncio.CancelledError:
            if self.returncode is None:
                self._channel.shutdown(socket.SHUT_RDWR)  # the child exits if it cannot send its id
                if not self.pid:
                    self._read()  # the id may have arrived already, and `kill` needs it
                self.kill()
            raise
        return bool(self.pid)

    def send_signal(self, number: int) -> None:
        """Send a signal, unless the process has ended."""
        if self.pid and self.returncode is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def kill(self) -> None:
        """Send SIGKILL."""
        self.send_signal(signal.SIGKILL)

    async def wait(self) -> None:
        """Wait until the process has exited."""
        await self._ended.wait()


class Launcher:
    """The owner's side of a launcher. `program` holds the interpreter's arguments for a script that calls `serve`."""

    def __init__(self, program: Sequence[str] = _PROGRAM) -> None:
        self._started_with = _start_variables()
        self._requests, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with theirs:
            self._process = subprocess.Popen(
                python_command(*program),
                stdin=theirs.fileno(),
                # No output is needed: if an import kills the launcher, nodes start as new interpreters instead, and
                # report the same error in their own logs.
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                env=child_environment(),
                start_new_session=True,
            )

    async def fork(
        self, name: str, arguments: Sequence[str], log: int, modules: Sequence[str] = ()
    ) -> ForkedProcess | None:
        """Start a process that writes to the descriptor `log`. Return None if it needs an interpreter of its own.

        `name` is what `ps` shows, and `arguments` become `sys.argv[1:]`. The launcher first imports `modules`, so that
        all later forks share them.
        """
        if _start_variables() != self._started_with:
            return None
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        # If the request is too long or cannot be sent, closing `theirs` ends the channel, just as a refusal does.
        with theirs, suppress(OSError):
            request = json.dumps([modules, name, arguments, child_environment(), str(Path.cwd())]).encode()
            if len(request) <= _MESSAGE_BYTES_MAX:
                socket.send_fds(self._requests, [request], [theirs.fileno(), log])
        process = ForkedProcess(ours)
        return process if await process.started() else None

    def close(self) -> None:
        """Kill the launcher, but not its children. Waiting adds its exited children's CPU time to the owner's."""
        self._requests.close()
        self._process.kill()
        self._process.wait()


@cache
def shared_launcher() -> Launcher | None:
    """Return this process's launcher. None except on Linux: the system libraries of macOS are unsafe after a fork."""
    if sys.platform != "linux":
        return None
    launcher = Launcher()
    atexit.register(launcher.close)
    return launcher


def child_environment() -> dict[str, str]:
    """Return the environment of a node or tracker."""
    return os.environ | {"PYTHONUNBUFFERED": "1"}


def _start_variables() -> dict[str, str]:
    return {key: value for key, value in child_environment().items() if key.startswith(_READ_AT_START)}


def serve() -> None:
    """Fork for each request on standard input, and exit at its end. Returns only in a child, with `sys.argv` set."""
    channels: dict[int, socket.socket] = {}  # by process id, until the child's exit is reported
    # SIGCHLD writes to `wakeup`, so `exits` becomes readable when a child has exited.
    exits, wakeup = socket.socketpair()
    with socket.socket(fileno=os.dup(0)) as requests, exits, wakeup:
        wakeup.setblocking(False)
        signal.set_wakeup_fd(wakeup.fileno())
        signal.signal(signal.SIGCHLD, lambda number, frame: None)  # only signals with a handler write to `wakeup`
        while True:
            if exits in select.select([requests, exits], [], [])[0]:
                exits.recv(_MESSAGE_BYTES_MAX)
                _report_exits(channels)
                continue
            request, descriptors, _, _ = socket.recv_fds(requests, _MESSAGE_BYTES_MAX, maxfds=2)
            if not request:
                sys.exit()
            channel, log = socket.socket(fileno=descriptors[0]), descriptors[1]
            modules, *child_settings = json.loads(request)  # the settings are the arguments of `_set_up_child`
            with importing():  # pauses garbage collection, and calls `gc.freeze` after new imports
                for module in modules:
                    import_module(module)
            if (pid := _fork_if_safe()) == 0:
                break
            os.close(log)
            if pid is None:
                channel.close()
            else:
                channels[pid] = channel
        # Only a child gets here.
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        signal.set_wakeup_fd(-1)
    _set_up_child(*child_settings)
    _report(channel, pid=os.getpid())
    for standard_fd, descriptor in enumerate((channel.fileno(), log, log)):  # stdin, stdout, stderr
        os.dup2(descriptor, standard_fd)
    os.close(log)
    for inherited in (channel, *channels.values()):
        inherited.close()


def _fork_if_safe() -> int | None:
    """Return the result of `os.fork`; None if it fails, or if a second thread runs, even a C library's.

    A fork copies only the calling thread, so another thread's locks would stay held in the child.
    """
    with suppress(OSError):
        if len(list(Path("/proc/self/task").iterdir())) == 1:
            return os.fork()
    return None


def _report(channel: socket.socket, **report: int) -> None:
    channel.send(json.dumps(report).encode())


def _report_exits(channels: dict[int, socket.socket]) -> None:
    for pid in list(channels):
        ended, status = os.waitpid(pid, os.WNOHANG)
        if ended:
            with channels.pop(pid) as channel, suppress(OSError):  # the owner may have closed it
                _report(channel, exit=os.waitstatus_to_exitcode(status))


def _set_up_child(name: str, arguments: Sequence[str], environment: Mapping[str, str], folder: str) -> None:
    """Give this process the state of a new one, and a name for `ps`. Python and OpenSSL reseed by themselves."""
    os.setsid()
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(environment)
    sys.argv[1:] = arguments
    with suppress(OSError):
        Path("/proc/self/comm").write_bytes(os.fsencode(name))
