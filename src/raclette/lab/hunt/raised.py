"""Conversion of an exception in the code under test to a breach that names the user's line.

A *breach* is the hunt's record of a failed run. The *user's modules* are those loaded from outside Raclette, such as a
custom protocol; `user_imports.digests` lists their files.
"""

from traceback import extract_tb, format_exception

from raclette import user_imports
from raclette.lab.hunt.outcome import EXCEPTION, Breach

# Innermost traceback frames that are kept.
FRAMES_KEPT = 30


def breach_of(error: Exception, node: int = -1) -> Breach:
    """Return the breach of a run that ended in this exception."""
    return Breach(
        EXCEPTION, f"{type(error).__name__}: {error}", node=node, traceback=traceback_of(error), where=users_line(error)
    )


def traceback_of(error: BaseException) -> str:
    """Format the innermost frames of the error's traceback."""
    return "".join(format_exception(error, limit=-FRAMES_KEPT))


def users_line(error: BaseException) -> str:
    """Return the innermost line in the user's modules, of the error or else of its cause; "" if there is none."""
    files = {file for _, file in user_imports.digests}
    for raised in (error, error.__cause__ or error):
        for frame in reversed(extract_tb(raised.__traceback__)):
            if frame.filename in files:
                return f"{frame.filename}:{frame.lineno} in {frame.name}"
    return ""
