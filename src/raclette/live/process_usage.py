"""Processor time and memory of processes, in the same units on Linux and macOS. None means not measured."""

import os
import resource
import sys
from contextlib import suppress
from pathlib import Path


def peak_memory() -> int:
    """Return this process's peak resident memory in bytes."""
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)


def cpu_seconds_of(pid: int) -> float | None:
    """Return a process's user and system time; None if it has ended, or without both /proc and psutil."""
    with suppress(OSError):
        fields = Path(f"/proc/{pid}/stat").read_text("utf-8", "replace").rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    with suppress(ImportError, OSError):
        import psutil

        with suppress(psutil.Error):
            return float(sum(psutil.Process(pid).cpu_times()[:2]))
    return None


def total(*seconds: float | None) -> float | None:
    """Return the sum, or None if a part was not measured."""
    known = [part for part in seconds if part is not None]
    return sum(known) if len(known) == len(seconds) else None


def used_per(units: float, before: float | None, after: float | None) -> float | None:
    """Return the difference of two readings divided by `units`, or None if one was not measured."""
    return None if before is None or after is None else (after - before) / units
