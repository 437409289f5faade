"""Expansion of paths that no shell has processed: in settings, variables and `--option=` values.

`~`, `$HOME` and `file://` are expanded. Taken literally they would create new folders, and a node would silently start
with a new key.

The expansion has four steps, one helper each: URL scheme, backslashes, variables, home folder. A helper's `path` is the
result so far, and `text` is the user's input, which errors quote.
"""

import os
import re
from pathlib import Path
from urllib.parse import unquote

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import bare
from raclette.system import IS_WINDOWS

_HERE = Path()
# The longest accepted path, in characters; the number is Linux's limit.
PATH_MAX = 4_096
# Characters of an overlong path that its error shows.
SHOWN_MAX = 40
# Pairs of opening and closing quotes that are removed from around a path.
_QUOTES = ('""', "''", "“”", "„“", "‘’", "``")
# $NAME, ${NAME} or %NAME%. A shell's $(command) matches too, and is rejected as an unknown variable.
_VARIABLE = re.compile(r"\$(?:(\w+)|\{([^}]*)\}|(\([^)]*\)))|%([A-Za-z_]\w*)%")
_SCHEME = re.compile(r"[A-Za-z][A-Za-z0-9+.-]+:/")
_DRIVE = re.compile(r"[A-Za-z]:(?=[\\/]|$)")
# Shell escapes of spaces, brackets and the like: "my\ folder".
_ESCAPED = re.compile(r"\\([ ()&'\"\[\]!$;,])")


def parse_path(text: str, base: Path = _HERE) -> Path:
    """Expand a path, unless it exists literally. Raises ConfigError, also for an empty one.

    A relative path stays relative; `base` is the folder from which it counts.
    """
    if len(text) > PATH_MAX:
        raise ConfigError(f"{text[:SHOWN_MAX]!r}…: {len(text):,} characters; accepted: a path of at most {PATH_MAX:,}")
    # `bare` strips white space and invisible characters. A leading ~ or $ is expanded even if the literal path exists.
    if bare(text) and text[:1] not in ("~", "$") and _exists(base / text):
        return Path(text)
    original, text = text, text.strip()
    if len(text) > 1 and text[0] + text[-1] in _QUOTES:
        text = text[1:-1].strip()
    if not bare(_without_scheme(text)):
        raise ConfigError(f"the path {original!r} is empty; name a file or folder (. is the current folder)")
    if any(character < " " for character in text):
        cause = "holds a control character: within double quotes, TOML treats \\n and \\t as escapes; write / for \\"
        raise ConfigError(f"{text!r} {cause}")
    literal = Path(text)
    literal_exists = _exists(base / literal)
    if literal_exists and text[:1] not in ("~", "$"):
        return literal
    path = _with_home(_with_variables(_without_backslashes(_without_scheme(text), text), text), text)
    # The data lies under a literal name such as "~/node". Using the expanded path would silently abandon it.
    if literal_exists and not _exists(base / path):
        raise ConfigError(
            f"{text!r} means {path}, which does not exist; your data is under the unexpanded name, so move the "
            f"existing {(base / literal).absolute()} there"
        )
    if "~" in Path(path).parts:
        raise ConfigError(f"{text!r}: ~ is the home folder only where a path begins with it")
    return Path(path)


def _exists(path: Path) -> bool:
    try:
        return path.exists()
    except OSError:  # a name that is too long, a folder that others may not read
        return False


def _without_scheme(text: str) -> str:
    """Convert a `file:` URL to a path, and return a plain path unchanged. Raises ConfigError for a remote URL."""
    if not text.lower().startswith("file:"):
        if _SCHEME.match(text):
            raise ConfigError(f"{text!r} is an address on a network; give a path on this machine")
        return text
    rest = unquote(text[len("file:") :])
    if not rest.startswith("//"):
        return rest
    host, slash, path = rest[2:].partition("/")
    # In file://~/data, file://$HOME/data and file://./data, the apparent host is the start of the path.
    if host.startswith(("~", "$")) or host == ".":
        return host + slash + path
    if host not in ("", "localhost"):
        raise ConfigError(f"{text!r} is on {host}; give a path on this machine, such as file:///folder/file")
    return slash + path


def _without_backslashes(path: str, text: str) -> str:
    """Convert Windows separators to slashes and remove shell escapes."""
    if IS_WINDOWS:
        return path[1:] if _DRIVE.match(path, 1) and path[0] == "/" else path  # as in file:///C:/folder
    if _DRIVE.match(path.lstrip("/")) or path.startswith("\\\\"):
        raise ConfigError(f"{text!r} is a Windows path, but this system is not Windows; give a path on this machine")
    path = _ESCAPED.sub(r"\1", path)
    if "\\" in path and "/" in path:
        raise ConfigError(f"{text!r} has both / and \\; use only /")
    return path.replace("\\", "/")


def _with_variables(path: str, text: str) -> str:
    def value(match: re.Match[str]) -> str:
        name = next(group for group in match.groups() if group is not None)
        if not os.environ.get(name):
            raise ConfigError(f"{text!r}: there is no variable {match[0]} here; set it, or write the full path")
        return os.environ[name]

    return _VARIABLE.sub(value, path)


def _with_home(path: str, text: str) -> str:
    expanded = os.path.expanduser(path)
    if path.startswith("~") and expanded == path:
        user = path[1:].partition("/")[0]
        raise ConfigError(f"{text!r}: there is no user {user!r} here; a name that begins with ~ is written ./{path}")
    return expanded
