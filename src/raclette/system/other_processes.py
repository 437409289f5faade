"""The processor time of other processes, for benchmarks and local networks. A node does not need it."""

import os
import sys
from contextlib import suppress
from pathlib import Path


def cpu_seconds_of(pid: int) -> float | None:
    """Return a process's user and system time; None if it has ended, or without both /proc and psutil."""
    if sys.platform == "win32":  # the `python.exe` of a virtual environment runs the interpreter as its child
        import psutil

        with suppress(psutil.Error):
            process = psutil.Process(pid)
            return float(sum(sum(each.cpu_times()[:2]) for each in (process, *process.children())))
        return None
    with suppress(OSError):
        # Skip the command's name, which is in parentheses and may have spaces. Indexes 11 and 12 are then utime and
        # stime of proc(5), in clock ticks.
        fields = Path(f"/proc/{pid}/stat").read_text("utf-8", "replace").rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    with suppress(ImportError, OSError):
        import psutil

        with suppress(psutil.Error):
            return float(sum(psutil.Process(pid).cpu_times()[:2]))  # user and system time
    return None
