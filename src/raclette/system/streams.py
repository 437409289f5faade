"""The standard streams of a command."""

import io
import os
import sys

if sys.platform == "win32":
    from raclette.system import windows


def normalise_streams() -> None:
    """On Windows, let files and pipes have UTF-8 and Unix line ends, and do not take NUL for a terminal."""
    if sys.platform == "win32":
        encoding = None if "PYTHONIOENCODING" in os.environ else "utf-8"
        for stream in (sys.stdout, sys.stderr):
            if isinstance(stream, io.TextIOWrapper) and not stream.isatty():
                stream.reconfigure(encoding=encoding, newline="\n")
        if isinstance(sys.stdin, io.TextIOWrapper):
            if not sys.stdin.isatty():
                sys.stdin.reconfigure(encoding=encoding)
            elif not windows.is_console(sys.stdin.fileno()):
                sys.stdin = io.TextIOWrapper(io.BytesIO(), encoding)


def can_prompt_for_secret() -> bool:
    """Return whether `getpass` can get an answer. On Windows it reads only the console, and would wait for ever."""
    return sys.platform != "win32" or sys.stdin.isatty()
