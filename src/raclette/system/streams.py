"""Setup and redirection of the standard input, output and error of Raclette's command line."""

import atexit
import io
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stdout, suppress
from typing import TextIO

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
                # The input is a device such as NUL, for which `isatty` is true. Replace it with an empty stream.
                sys.stdin = io.TextIOWrapper(io.BytesIO(), encoding)


@contextmanager
def reserved_output() -> Iterator[TextIO]:
    """Reserve standard output for a command's result: yield the only stream that reaches it. The caller flushes it.

    All other output goes to standard error, also that of child processes, of C code and of exit handlers. For that, the
    yielded stream writes to a duplicate of descriptor 1, and descriptor 1 itself is redirected to descriptor 2.
    """
    stream = sys.stdout
    if stream is not sys.__stdout__ or not isinstance(stream, io.TextIOWrapper) or not sys.stderr:
        with redirect_stdout(sys.stderr):  # a captured or closed stream has no descriptor to replace
            yield stream
        return
    reserved = os.fdopen(os.dup(1), "w", encoding=stream.encoding, errors=stream.errors, newline="\n")
    stream.reconfigure(line_buffering=True)  # a forked worker ends without a flush
    _point_output_at(2)
    try:
        # On Windows, `sys.stdout` must be replaced too: a console's stream fails if its descriptor now leads to a file.
        # Elsewhere it stays, because `input` offers line editing only with the original stream.
        with redirect_stdout(sys.stderr if sys.platform == "win32" else stream):
            yield reserved
    finally:
        _point_output_at(reserved.fileno())
        # Redirect again at exit. This runs before all exit handlers that were registered earlier.
        atexit.register(_point_output_at, 2)
        with suppress(OSError):  # a write error here has already been raised by the caller's flush
            reserved.close()


def _point_output_at(descriptor: int) -> None:
    """Flush standard output, then redirect descriptor 1 to the file of `descriptor`."""
    with suppress(OSError):
        sys.stdout.flush()
    os.dup2(descriptor, 1)


def can_prompt_for_secret() -> bool:
    """Return whether `getpass` can get an answer. On Windows it reads only the console, and would wait for ever."""
    return sys.platform != "win32" or sys.stdin.isatty()
