"""A recorder of the system calls with which a program writes, syncs and sends: `system_calls.py TRACE PROGRAM…`.

It uses ptrace(2) of Linux 5.3 or later, so that the tests need neither strace nor a compiler. It follows all threads
and child processes. A send is recorded as it begins, a change of a file once it has succeeded, and a sync at both.
"""

import ctypes
import os
import pickle
import platform
import signal
import struct
import sys
import time
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import NamedTuple

# Each sync of a database's log is this slow, so that a send which does not wait for it overtakes it on any disk.
LOG_SYNC_S = 0.03

_TRACEME, _CONT, _SYSCALL, _SETOPTIONS, _GET_SYSCALL_INFO = 0, 7, 24, 0x4200, 0x420E
# TRACESYSGOOD, TRACEFORK, TRACEVFORK, TRACECLONE, TRACEEXEC, TRACESECCOMP and EXITKILL.
_OPTIONS = 1 | 2 | 4 | 8 | 16 | 128 | 1 << 20
_ENTRY, _EXIT = 3, 2
_ALL_THREADS, _AT_FDCWD, _PATH_MAX = 0x40000000, -100, 4096
_MACHINES = ("x86_64", "aarch64")
_NUMBERS = {
    "write": (1, 64),
    "pwrite": (18, 68),
    "writev": (20, 66),
    "sendto": (44, 206),
    "sendmsg": (46, 211),
    "fsync": (74, 82),
    "fdatasync": (75, 83),
    "openat": (257, 56),
    "mkdir": (83, None),
    "mkdirat": (258, 34),
    "rename": (82, None),
    "renameat": (264, 38),
    "renameat2": (316, 276),
    "link": (86, None),
    "linkat": (265, 37),
    "unlink": (87, None),
    "rmdir": (84, None),
    "unlinkat": (263, 35),
}
_libc = ctypes.CDLL(None, use_errno=True)


class Call(NamedTuple):
    """A call of the `kind` create, append, overwrite, rename, link, remove, sync, synced or send."""

    kind: str
    thread: int
    path: str
    data: bytes = b""
    target: str = ""


def read_trace(trace: Path) -> list[Call]:
    """Return the calls of a program that has ended."""
    return [Call(*fields) for fields in pickle.loads(trace.read_bytes())]


@cache
def _names() -> dict[int, str]:
    column = _MACHINES.index(platform.machine())
    return {numbers[column]: name for name, numbers in _NUMBERS.items() if numbers[column] is not None}


def _call_libc(name: str, *arguments: int) -> None:
    if getattr(_libc, name)(*map(ctypes.c_long, arguments)) < 0:
        error = ctypes.get_errno()
        raise OSError(error, f"{name}: {os.strerror(error)}; this test needs ptrace and seccomp of Linux 5.3 or later")


def _ptrace(request: int, thread: int, address: int = 0, data: int = 0) -> None:
    _call_libc("ptrace", request, thread, address, data)


def _select_calls() -> None:
    """Make this process stop only at the calls of `_NUMBERS`, by seccomp(2): stopping at all is slow."""
    load_number, jump_if_equal, answer, trace, allow = 0x20, 0x15, 0x06, 0x7FF00000, 0x7FFF0000
    steps = [(load_number, 0, 0, 0)]
    for number in _names():
        steps += [(jump_if_equal, 0, 1, number), (answer, 0, 0, trace)]
    steps.append((answer, 0, 0, allow))
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = ctypes.create_string_buffer(struct.pack("HP", len(steps), ctypes.addressof(code)))
    set_no_new_privileges, set_seccomp, as_filter = 38, 22, 2
    _call_libc("prctl", set_no_new_privileges, 1, 0, 0, 0)
    _call_libc("prctl", set_seccomp, as_filter, ctypes.addressof(program), 0, 0)


class Decoder:
    """A reader of the arguments of a stopped thread's call."""

    def __init__(self, thread: int) -> None:
        self._thread = thread
        self._proc = f"/proc/{thread}"

    def decode(self, number: int, arguments: list[int]) -> Call | None:
        """Return the call that the thread is entering, or None if it is of no interest."""
        thread = self._thread
        first, second, third, fourth = arguments
        match name := _names()[number]:
            case "write" | "pwrite" | "writev" | "sendto" | "sendmsg":
                path = self._file(first)
                kind = "send" if path.startswith("socket:") else "overwrite" if name == "pwrite" else "append"
                return Call(kind, thread, path, self._written(name, second, third))
            case "fsync" | "fdatasync":
                return Call("sync", thread, self._file(first))
            case "openat" if third & os.O_CREAT and not os.path.exists(path := self._path(second, first)):
                return Call("create", thread, path)
            case "mkdir" | "unlink" | "rmdir":
                return Call("create" if name == "mkdir" else "remove", thread, self._path(first))
            case "mkdirat" | "unlinkat":
                return Call("create" if name == "mkdirat" else "remove", thread, self._path(second, first))
            case "rename" | "link":
                return Call(name, thread, self._path(first), target=self._path(second))
            case "renameat" | "renameat2" | "linkat":
                kind = "link" if name == "linkat" else "rename"
                return Call(kind, thread, self._path(second, first), target=self._path(fourth, third))
        return None

    def _written(self, name: str, address: int, count: int) -> bytes:
        if name == "sendmsg":
            return self._written("writev", *struct.unpack("16xQQ", self._read(address, 32)))
        if name == "writev":
            return b"".join(self._read(*part) for part in struct.iter_unpack("QQ", self._read(address, 16 * count)))
        return self._read(address, count)

    def _read(self, address: int, size: int) -> bytes:
        with open(f"{self._proc}/mem", "rb", buffering=0) as memory:
            return os.pread(memory.fileno(), size, address)

    def _file(self, register: int) -> str:
        fd = ctypes.c_int(register).value
        try:
            return os.readlink(f"{self._proc}/cwd" if fd == _AT_FDCWD else f"{self._proc}/fd/{fd}")
        except FileNotFoundError:  # the file is closed, and the call will fail
            return ""

    def _path(self, address: int, folder: int = _AT_FDCWD) -> str:
        name = os.fsdecode(self._read(address, _PATH_MAX).partition(b"\0")[0])
        return os.path.normpath(os.path.join(self._file(folder), name))


class Tracer:
    """The tracer of a child that has stopped after its exec. The child gets its SIGTERM, and dies with it."""

    def __init__(self, pid: int) -> None:
        self.calls: list[Call] = []
        self._pid = pid
        self._entered: dict[int, Call] = {}
        # Stopped threads, with the time at which each continues and the signal that it then gets.
        self._stopped = {pid: (0.0, 0)}
        _ptrace(_SETOPTIONS, pid, 0, _OPTIONS)

    def run(self) -> int:
        """Record calls until the child ends, and return its exit code."""
        signal.signal(signal.SIGTERM, lambda number, _: os.kill(self._pid, number))
        while True:
            self._resume_due()
            thread, status = os.waitpid(-1, _ALL_THREADS | (os.WNOHANG if self._stopped else 0))
            if not thread:
                time.sleep(0.0005)
            elif os.WIFSTOPPED(status):
                with suppress(ProcessLookupError, PermissionError):  # killed meanwhile; its /proc is then root's
                    self._on_stop(thread, os.WSTOPSIG(status))
            elif thread == self._pid:
                return os.waitstatus_to_exitcode(status)

    def _resume_due(self) -> None:
        for thread, (due, number) in list(self._stopped.items()):
            if due <= time.monotonic():
                del self._stopped[thread]
                with suppress(ProcessLookupError):
                    _ptrace(_SYSCALL if thread in self._entered else _CONT, thread, 0, number)

    def _on_stop(self, thread: int, number: int) -> None:
        is_from_tracing = number in (signal.SIGTRAP, signal.SIGTRAP | 0x80, signal.SIGSTOP)
        self._stopped[thread] = (0.0, 0 if is_from_tracing else number)
        if is_from_tracing:
            info = ctypes.create_string_buffer(64)
            _ptrace(_GET_SYSCALL_INFO, thread, len(info), ctypes.addressof(info))
            phase, number_or_result, *arguments = struct.unpack("B23xq4Q", info)
            if phase == _ENTRY:
                if call := Decoder(thread).decode(number_or_result, arguments):
                    self._on_entry(call)
            elif phase == _EXIT and (call := self._entered.pop(thread, None)) and number_or_result >= 0:
                kind = "synced" if call.kind == "sync" else call.kind
                self.calls.append(call._replace(kind=kind, data=call.data[:number_or_result]))

    def _on_entry(self, call: Call) -> None:
        if call.kind in ("send", "sync"):
            self.calls.append(call)
        if call.kind != "send":
            self._entered[call.thread] = call
        if call.kind == "sync" and call.path.endswith(".log"):
            self._stopped[call.thread] = (time.monotonic() + LOG_SYNC_S, 0)


def main(trace: str, *command: str) -> int:
    """Run `command`, write its calls into the file `trace`, and return its exit code."""
    if not (pid := os.fork()):
        _ptrace(_TRACEME, 0)
        _select_calls()
        os.execv(command[0], command)
    if not os.WIFSTOPPED(os.waitpid(pid, 0)[1]):
        return 1
    tracer = Tracer(pid)
    code = tracer.run()
    Path(trace).write_bytes(pickle.dumps([tuple(call) for call in tracer.calls]))
    return code


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
