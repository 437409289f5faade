"""Setup of the standard streams for encodings that cannot represent all characters."""

import codecs
import json
import sys
from io import TextIOWrapper

from raclette.system.streams import normalise_streams

# ASCII replacements for the characters of our own texts and tables.
_PLAIN = {"…": "...", "–": "-", "—": "-", "−": "-", "→": "->", "“": "'", "”": "'", "’": "'", "·": "*", "×": "x"}
_SPELLED_OUT = "raclette-spelled-out"


def prepare_streams() -> None:
    """Install error handlers so that no character raises an encoding error on the standard streams."""
    normalise_streams()
    codecs.register_error(_SPELLED_OUT, _spell_out)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            stream.reconfigure(errors=_SPELLED_OUT)
    if isinstance(sys.stdin, TextIOWrapper):
        sys.stdin.reconfigure(errors="surrogateescape")


def _spell_out(error: UnicodeError) -> tuple[str, int]:
    if not isinstance(error, UnicodeEncodeError):
        raise error
    lacking = error.object[error.start : error.end]
    # Use JSON escapes, so that a JSON log stays valid.
    shown = (_PLAIN.get(character) or json.dumps(character)[1:-1] for character in lacking)
    return "".join(shown), error.end
