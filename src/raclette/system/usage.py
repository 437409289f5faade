"""Cores, processor time and memory of processes, in the same units on every system. None means not measured."""

import os
import re
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING or sys.platform != "win32":
    import resource

_GROUPS, _OWN_GROUP = Path("/sys/fs/cgroup"), Path("/proc/self/cgroup")


def usable_cores() -> int:
    """Return the cores that this process may use, which SLURM, `taskset` or a container's quota may limit."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    return min([cores, *_quotas()])


def _quotas() -> Iterator[int]:
    """Yield the CPU quotas of this process's control group (version 2) and its ancestors, rounded up to cores."""
    own_group = Path()
    with suppress(OSError, IndexError):
        # The line "0::/PATH" names the process's group of version 2.
        own_group = Path(re.findall("^0::/(.*)", _OWN_GROUP.read_text("utf-8", "replace"), re.MULTILINE)[0])
    for group in (own_group, *own_group.parents):
        with suppress(OSError, ValueError):  # a group without a quota has "max" instead of a number
            quota, period = map(int, (_GROUPS / group / "cpu.max").read_bytes().split())
            yield -(-quota // period)


def peak_memory() -> int:
    """Return this process's peak resident memory in bytes."""
    if sys.platform == "win32":
        import psutil

        return int(psutil.Process().memory_info().peak_wset)
    # macOS reports bytes, and Linux kibibytes.
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)


def physical_memory() -> int:
    """Return this machine's memory in bytes."""
    if sys.platform == "win32":
        import psutil

        return int(psutil.virtual_memory().total)
    return os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")


def cpu_seconds_of_children() -> float:
    """Return the user and system time of all child processes that have ended. Raises OSError on Windows."""
    if sys.platform == "win32":
        raise OSError("Windows does not add up the time of child processes")
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime
