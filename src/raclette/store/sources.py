"""The source files of a custom protocol or ledger, with their hashes at the time when this process loaded it.

Imports are read from the text, so that one inside a function counts before it has run, and all processes find the same
files. A package counts as a whole, without its tests. Raclette, Python's library and installed libraries do not count.
"""

import ast
import sys
from collections.abc import Iterable, Iterator
from functools import cache
from hashlib import sha256
from importlib.util import find_spec
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

from raclette.store.files import visible

_LIBRARY_FOLDERS = frozenset({"site-packages", "dist-packages"})
_DIGITS = 16


class Source(NamedTuple):
    """A file and its hash when it was loaded. `name`, such as "agora/votes.py", is the same on every machine."""

    name: str
    path: Path
    digest: str

    def is_edited(self) -> bool:
        """Return whether the file differs from what was loaded."""
        return digest_of(self.path) != self.digest


def digest_of(file: Path) -> str:
    """Hash a file with Unix line ends; return "" if it cannot be read."""
    try:
        return sha256(file.read_bytes().replace(b"\r\n", b"\n")).hexdigest()[:_DIGITS]
    except OSError:
        return ""


@cache
def sources_of(module: ModuleType) -> tuple[Source, ...]:
    """Return the files of a module and of the user's modules that it imports, as they were at the first call."""
    # An entry point may name a class in place of a module.
    home = getattr(module, "__module__", None) or module.__name__
    waiting = _places(home.partition(".")[0])
    found: dict[Path, Source] = {}
    while waiting:
        place = waiting.pop()
        for file in _files_at(place):
            if file not in found:
                found[file] = Source(file.relative_to(place.parent).as_posix(), file, _first_digest(file))
                imported = (each for name in _imported_by(file) for each in _places(name))
                waiting += [each for each in imported if each.parent.name not in _LIBRARY_FOLDERS]
    return tuple(sorted(found.values()))


def record_modules(names: Iterable[str]) -> None:
    """Hash the files of these imported modules now, in case a later `sources_of` reaches them."""
    for name in names:
        if file := getattr(sys.modules.get(name), "__file__", None):
            _first_digest(Path(file))


@cache
def _first_digest(file: Path) -> str:
    """Hash a file once: Python does not load a module again when a second extension imports it."""
    return digest_of(file)


def _places(name: str) -> list[Path]:
    """Return the file of a top-level module, or the folders of a package, without importing it."""
    if name in ("raclette", "__main__") or name in sys.stdlib_module_names:
        return []
    try:
        spec = find_spec(name)
    except (ImportError, ValueError):
        return []
    if spec is None:
        return []
    if spec.submodule_search_locations:
        return [Path(folder) for folder in spec.submodule_search_locations]
    return [Path(spec.origin)] if spec.origin else []


def _files_at(place: Path) -> list[Path]:
    if not place.is_dir():
        return [place]
    return [
        file
        for file in visible(place, "**/*.py")
        if not any(part.startswith("test_") for part in file.relative_to(place).parts)
    ]


def _imported_by(file: Path) -> Iterator[str]:
    """Yield the top-level names of a file's absolute imports; none if it is no readable Python source."""
    try:
        tree = ast.parse(file.read_bytes(), str(file))
    except (OSError, SyntaxError, ValueError, RecursionError):
        return
    for node in ast.walk(tree):
        match node:
            case ast.Import(names=aliases):
                yield from (alias.name.partition(".")[0] for alias in aliases)
            case ast.ImportFrom(module=str(name), level=0):
                yield name.partition(".")[0]
