"""Commands that a user can paste into the system's shell: a POSIX one, or PowerShell on Windows."""

import re
import shlex
from collections.abc import Iterable

from raclette.system import IS_WINDOWS

# Arguments that need no quotes in PowerShell. It splits an argument that starts with a single dash at a dot or colon,
# so such an argument is safe only if the rest is word characters.
_PLAIN = re.compile(r"(?:--)?[\w+=:./\\][\w+=:./\\-]*|--?\w*", re.ASCII)
# PowerShell takes typographic quotes for plain ones.
_SINGLE_QUOTE = re.compile("['‘’‚‛]")


def quote(word: str) -> str:
    """Quote `word`, if necessary, so that the shell reads it as one argument."""
    if not IS_WINDOWS:
        return shlex.quote(word)  # noqa: TID251
    return word if _PLAIN.fullmatch(word) else _powershell_text(word)


def command_line(words: Iterable[str]) -> str:
    """Return the words as the arguments of a command."""
    return " ".join(map(quote, words))


def program(path: str) -> str:
    """Quote `path` as the start of a command. Without the operator `&`, PowerShell would only print a quoted path."""
    return f"& {quote(path)}" if IS_WINDOWS and quote(path) != path else quote(path)


def set_variable(name: str, value: str) -> str:
    """Return the command that sets an environment variable for later commands."""
    return f"$env:{name} = {_powershell_text(value)}" if IS_WINDOWS else f"export {name}={quote(value)}"


def in_sequence(*commands: str) -> str:
    """Return one line that runs the commands in order. Windows PowerShell 5.1 has no `&&`."""
    return ("; " if IS_WINDOWS else " && ").join(commands)


def _powershell_text(text: str) -> str:
    """Return a PowerShell string literal, in which single quotes are escaped by doubling."""
    return "'" + _SINGLE_QUOTE.sub(r"\g<0>\g<0>", text) + "'"
