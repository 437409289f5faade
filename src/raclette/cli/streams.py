"""Setup of the standard streams for encodings that cannot represent all characters, and for `--json`."""

import codecs
import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from io import TextIOWrapper
from typing import TextIO

from raclette.system.streams import normalise_streams, reserved_output

# ASCII replacements for the characters of our own texts and tables.
_ASCII_REPLACEMENTS = {
    "…": "...",
    "–": "-",
    "—": "-",
    "−": "-",
    "→": "->",
    "“": "'",
    "”": "'",
    "’": "'",
    "·": "*",
    "×": "x",
}
_ERROR_HANDLER = "raclette-spelled-out"
# A stack of the real standard outputs of the running --json commands. Commands nest inside `raclette console`.
_json_streams: list[TextIO] = []


def prepare_streams() -> None:
    """Install error handlers so that no character raises an encoding error on the standard streams."""
    normalise_streams()
    codecs.register_error(_ERROR_HANDLER, _replace_unencodable)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            stream.reconfigure(errors=_ERROR_HANDLER)
    if isinstance(sys.stdin, TextIOWrapper):
        sys.stdin.reconfigure(errors="surrogateescape")


@contextmanager
def only_json_on_output() -> Iterator[None]:
    """Send everything to standard error that is not written to `result_stream`, such as the prints of users' code."""
    # A command within `raclette console --json` shares that stream, unless its caller has set another standard output.
    if _json_streams and sys.stdout in (sys.__stdout__, sys.stderr):
        yield
        return
    with reserved_output() as stream:
        _json_streams.append(stream)
        try:
            yield
        finally:
            _json_streams.pop()


def result_stream() -> TextIO:
    """Return the command's standard output, which under `--json` is not `sys.stdout`."""
    return _json_streams[-1] if _json_streams else sys.stdout


def _replace_unencodable(error: UnicodeError) -> tuple[str, int]:
    if not isinstance(error, UnicodeEncodeError):
        raise error
    unencodable = error.object[error.start : error.end]
    # Use JSON escapes, so that a JSON log stays valid.
    shown = (_ASCII_REPLACEMENTS.get(character) or json.dumps(character)[1:-1] for character in unencodable)
    return "".join(shown), error.end
