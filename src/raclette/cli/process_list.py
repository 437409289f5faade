"""Hiding of secret arguments from the system's process list."""

import ctypes
import os
from contextlib import suppress
from pathlib import Path

# Places of two numbers in Linux' file of a process, counted after its name: the addresses of its arguments.
_ARGUMENTS = slice(45, 47)


def hide_argument(secret: str) -> None:
    """Overwrite `secret` with asterisks in this process's arguments; does nothing outside Linux.

    The secret was visible until now, unlike an environment variable.
    """
    data = os.fsencode(secret)
    if not data:
        return
    with suppress(OSError, ValueError):
        state = Path("/proc/self/stat").read_text("utf-8", "replace").rpartition(")")[2].split()
        begin, end = map(int, state[_ARGUMENTS])
        arguments = Path("/proc/self/cmdline").read_bytes()
        if not begin or len(arguments) != end - begin:
            return
        place = arguments.find(data)
        while place >= 0:
            ctypes.memset(begin + place, ord("*"), len(data))
            place = arguments.find(data, place + len(data))
