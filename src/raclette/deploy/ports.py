"""Race-free allocation of ports for child processes on this machine.

A port from bind(0) is in the ephemeral range, so any outgoing connection may take it before the child listens. These
ports come from below that range. Concurrent programs, such as tests, reserve blocks of ports through lock files, which
the system releases when the owner exits.

`free_port` returns any port of that range. `claim_port` reserves a preferred port or one after it, and `hold_port`
exactly the given port.
"""

import socket
import tempfile
from collections.abc import Container, Iterable, Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import IO

from raclette.store.files import claim_folder
from raclette.system.files import default_cache, user_id
from raclette.system.locks import lock
from raclette.system.network import LOCAL_CONNECT_SECONDS, prepare_listener

# Between the well-known ports and the ephemeral range (Linux: 32768 to 60999).
FIRST, END = 20_000, 32_000
# Ports of one lock: more than most networks need.
BLOCK = 50

_LOOPBACK = "127.0.0.1"


class NoPort(OSError):
    """All ports of the range are taken."""


class PortPool:
    """Allocator of ports that are free and not reserved by another program of this user."""

    def __init__(self, folder: Path) -> None:
        """Use `folder` for the lock files; it is created on demand."""
        self._folder = folder
        # Lock files of `take`, `claim` and `hold`. They stay open, since closing a file releases its lock.
        self._block_locks: list[IO[bytes]] = []
        self._claim_locks: list[IO[bytes]] = []
        self._hold_locks: dict[int, IO[bytes]] = {}
        self._avoided: set[int] = set()
        self._ports = self._candidate_ports()

    def take(self) -> int:
        """Return a free port, wrapping around at the end of the range. Raises NoPort."""
        for attempt in range(2):  # first the rest of the current pass over the range, then a new pass
            for port in self._ports:
                if port not in self._avoided and is_free(port):
                    return port
            if attempt == 0:
                self._ports = self._candidate_ports()
        raise NoPort(f"no free port from {FIRST} to {END - 1}")

    def claim(self, first: int, tries: int = 100, *, taken: Container[int] = ()) -> int:
        """Reserve the first free, unclaimed port from `first` until this process exits; return `first` if none is.

        Ports in `taken` are skipped.
        If the lock folder is unusable, as when another user owns it, a free port is returned without a lock.
        """
        for port in range(first, first + tries):
            if port in taken or not can_listen(port):
                continue
            try:
                lock_file = self._locked(port)
            except OSError:
                return port
            if lock_file is not None:
                self._claim_locks.append(lock_file)
                return port
        return first

    def avoid(self, ports: Iterable[int]) -> None:
        """Exclude ports from `take`, because a process that has not started yet will listen there."""
        self._avoided.update(ports)

    def hold(self, port: int) -> bool:
        """Reserve this very port until the process exits; return False if another program holds it."""
        if port not in self._hold_locks:
            with suppress(OSError):  # an unusable lock folder, as in `claim`
                # The prefix keeps this lock apart from those of `take` and `claim`.
                if (lock_file := self._locked(f"only-{port}")) is None:
                    return False
                self._hold_locks[port] = lock_file
        self._avoided.add(port)
        return True

    def _candidate_ports(self) -> Iterator[int]:
        """Yield the ports of this pool's blocks, then those of blocks that can be locked."""
        own_blocks = [int(Path(lock_file.name).stem) for lock_file in self._block_locks]  # as first ports
        for first in own_blocks:
            yield from range(first, first + BLOCK)
        for first in range(FIRST, END, BLOCK):
            if first not in own_blocks and self._lock(first):
                yield from range(first, first + BLOCK)

    def _lock(self, first: int) -> bool:
        """Try to reserve the block of ports that begins at `first`; return whether that worked."""
        lock_file = self._locked(first)
        if lock_file is not None:
            self._block_locks.append(lock_file)
        return lock_file is not None

    def _locked(self, port: int | str) -> IO[bytes] | None:
        """Open and lock the file `PORT.lock`, and return it; None if another program holds the lock."""
        claim_folder(self._folder)  # creates it, or raises if other users control it
        lock_file = (self._folder / f"{port}.lock").open("ab")
        try:
            lock(lock_file.fileno())
        except OSError:
            lock_file.close()
            return None
        return lock_file


def is_free(port: int) -> bool:
    """Return whether the port can be bound on loopback."""
    with socket.socket() as probe:
        try:
            probe.bind((_LOOPBACK, port))
        except OSError:
            return False
        return True


def can_listen(port: int, host: str | None = None) -> bool:
    """Return whether a server can have the port at `host`, or else at the loopback addresses of IPv4 and IPv6.

    Unlike `is_free`, this accepts a port with a closed connection in the state TIME_WAIT.
    """
    if host is None:
        with suppress(OSError), socket.socket(socket.AF_INET6) as probe:  # the machine may lack IPv6
            probe.settimeout(LOCAL_CONNECT_SECONDS)
            if probe.connect_ex(("::1", port)) == 0:
                return False
        host = _LOOPBACK
    # With SO_REUSEADDR, macOS lets a socket bind to loopback although another listens there on all addresses.
    with socket.socket() as probe:
        probe.settimeout(LOCAL_CONNECT_SECONDS)
        if probe.connect_ex((host, port)) == 0:
            return False
    with socket.socket() as probe:
        prepare_listener(probe)  # sets SO_REUSEADDR, except on Windows
        try:
            probe.bind((host, port))
        except OSError:
            return False
        return True


@cache
def _pool() -> PortPool:
    """Return this process's pool.

    Locks are in the temporary folder, or in the user's cache if another user has taken the lock folder's name.
    """
    folder = Path(tempfile.gettempdir()) / f"raclette-ports-{user_id()}"
    try:
        claim_folder(folder)
    except OSError:
        user_cache = default_cache()
        folder = folder if user_cache is None else user_cache / "ports"
    return PortPool(folder)


def free_port() -> int:
    """Return a port for a process that is about to start."""
    return _pool().take()


def avoid_ports(ports: Iterable[int]) -> None:
    """Exclude these ports from `free_port`."""
    _pool().avoid(ports)


def hold_port(port: int) -> bool:
    """Reserve `port` for this process; return False if a concurrent program has."""
    return _pool().hold(port)


def claim_port(first: int, taken: Container[int] = ()) -> int:
    """Reserve `first` or a following port, not in `taken`, for this process; concurrent programs get different ones."""
    return _pool().claim(first, taken=taken)
