"""Protocols and ledgers that users have written, found by name.

What is not built in is looked for among the entry points of installed packages, then as NAME.py or NAME/__init__.py in
the current folder and in those of $RACLETTE_PATH. Processes inherit both, so all that we start find the same.

A name may stand in a stranger's genesis. So it has to be an identifier, nothing else on Python's path is looked at, and
a file is read before it is run: it must have, at its top, the function that makes it what is looked for.
"""

import ast
import os
import re
import sys
from collections.abc import Iterable, Iterator
from functools import cache
from importlib import import_module
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from traceback import extract_tb
from types import ModuleType
from typing import TYPE_CHECKING, NamedTuple

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.store.paths import parse_path

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

PATH_VARIABLE = "RACLETTE_PATH"
# Nobody writes a module of more bytes by hand.
SOURCE_BYTES_MAX = 1 << 20
# Modules of a folder that are read when all names are wanted: somebody may stand in a folder of thousands.
LISTED_MAX = 500
# Before the names of users' modules in Python's list, where theirs may be taken: "token", say.
_PREFIX = "raclette_own_"


class Kind(NamedTuple):
    """What is looked for: a `word` for it, and the function by which such a module is known. Its entry points are in
    the group "raclette.<word>s"."""

    word: str
    maker: str


PROTOCOL = Kind("protocol", "make_engine")
LEDGER = Kind("ledger", "make_ledger")


def find(kind: Kind, name: str) -> ModuleType | None:
    """The module, or None if there is none. Raises ConfigError that names the file if it cannot be used."""
    if not _is_name(name):
        return None
    for entry in _installed(kind):
        if entry.name == name:
            return _of_package(entry, kind)
    return next(filter(None, (_read(kind, file.resolve(), name) for file in _files(name))), None)


def names(kind: Kind) -> list[str]:
    """Of all that can be found, in order."""
    found = {entry.name for entry in _installed(kind) if _is_name(entry.name)}
    for folder in _folders():
        found |= {name for name in _modules(folder) if any(_looks_like(file, kind) for file in _files(name))}
    return sorted(found)


def place_and_summary(kind: Kind, name: str) -> tuple[str, str]:
    """Return where the module called `name` is and the first line of its docstring, without running it. The summary of
    an installed package is empty. Raises ConfigError if there is none."""
    for entry in _installed(kind):
        if entry.name == name:
            return f"{entry.value} (installed)", ""
    for file in _files(name):
        if _looks_like(file, kind):
            return str(file), (ast.get_docstring(_parsed(file)) or "").partition("\n")[0].rstrip(".")
    raise ConfigError(unknown(kind, name, names(kind)))


def unknown(kind: Kind, name: str, known: Iterable[str]) -> str:
    """What to say of a name that nothing has, where these are `known`: also to whoever expected to find his own."""
    if not _is_name(name):
        word = Path(name).stem
        can_be = re.sub(r"\W", "_", word, flags=re.ASCII)
        is_here = re.fullmatch(r"[\w-]{1,64}", name) and _is_name(can_be) and Path(f"{name}.py").is_file()
        near = f"{name}.py needs a name that Python can import, such as {can_be}.py; " if is_here else ""
        return f"{name!r} is unknown; {near}{accepted_are(word, known)}"
    file = next(_files(name), None)
    if file is not None:
        return (
            f"{name!r} is unknown; {file} has no {kind.maker}(), so it is no {kind.word}; {accepted_are(name, known)}"
        )
    return f"{name!r} is unknown; {accepted_are(name, known)}, or a {name}.py of your own"


def place_of(module: ModuleType) -> Path | None:
    """The file, or the package's folder, that another machine needs; None for a part of an installed package."""
    if not module.__name__.startswith(_PREFIX) or module.__file__ is None:
        return None
    file = Path(module.__file__)
    return file.parent if file.name == "__init__.py" else file


def _is_name(name: str) -> bool:
    """What a test imports does not make it what it tests."""
    return name.isascii() and name.isidentifier() and not name.startswith(("_", "test_"))


@cache
def _installed(kind: Kind) -> tuple["EntryPoint", ...]:
    from importlib.metadata import entry_points  # brings half of Python's mail library

    return tuple(entry_points(group=f"raclette.{kind.word}s"))


def _of_package(entry: "EntryPoint", kind: Kind) -> ModuleType:
    try:
        module: ModuleType = entry.load()
    except Exception as error:
        raise ConfigError(f"{entry.value} (an installed {kind.word}): {type(error).__name__}: {error}") from error
    if not hasattr(module, kind.maker):
        raise ConfigError(f"{entry.value} (an installed {kind.word}) has no {kind.maker}()")
    return module


def _folders() -> Iterator[Path]:
    yield Path()
    yield from (parse_path(text) for text in os.environ.get(PATH_VARIABLE, "").split(os.pathsep) if text)


def _files(name: str) -> Iterator[Path]:
    """Where a module of this name may stand, if it is there."""
    for folder in _folders():
        for file in (folder / f"{name}.py", folder / name / "__init__.py"):
            if file.is_file():
                yield file


def _modules(folder: Path) -> list[str]:
    """Names of a folder's modules; none if it cannot be read."""
    try:
        found = sorted({path.stem for path in folder.iterdir() if path.suffix == ".py" or path.is_dir()})
    except OSError:
        return []
    return [name for name in found if _is_name(name)][:LISTED_MAX]


def _looks_like(file: Path, kind: Kind) -> bool:
    try:
        return kind.maker in _made_by(file)
    except (ConfigError, OSError):  # who asks for it by name is told
        return False


def _made_by(file: Path) -> set[str]:
    """The names that the module's top level has, from its text alone. Raises ConfigError."""
    made: set[str] = set()
    for node in _parsed(file).body:
        match node:
            case ast.FunctionDef(name=name) | ast.ClassDef(name=name):
                made.add(name)
            case ast.Assign(targets=targets):
                made.update(target.id for target in targets if isinstance(target, ast.Name))
            case ast.Import(names=aliases) | ast.ImportFrom(names=aliases):
                made.update(alias.asname or alias.name for alias in aliases)
    return made


def _parsed(file: Path) -> ast.Module:
    """Parse a module's text. Raises ConfigError that names the file."""
    with file.open("rb") as opened:
        source = opened.read(SOURCE_BYTES_MAX + 1)
    if len(source) > SOURCE_BYTES_MAX:
        raise ConfigError(f"{file}: accepted is a module of at most {SOURCE_BYTES_MAX:,} bytes")
    try:
        return ast.parse(source, str(file))
    except (SyntaxError, ValueError, RecursionError, MemoryError) as error:
        if b"\0" in source or not _is_utf8(source):
            raise ConfigError(f"{file} is no text in UTF-8; accepted is the same, saved as UTF-8") from None
        raise ConfigError(_said(file, error)) from None


def _is_utf8(source: bytes) -> bool:
    try:
        source.decode()
    except UnicodeDecodeError:
        return False
    return True


@cache
def _read(kind: Kind, file: Path, name: str) -> ModuleType | None:
    """The module, if that is what it is by its text. Raises ConfigError."""
    return _run(file, name) if kind.maker in _made_by(file) else None


@cache
def _run(file: Path, name: str) -> ModuleType:
    """The module made from this file, once. What lies beside it can be imported, after all that is installed. Raises
    ConfigError."""
    is_package = file.name == "__init__.py"
    called = _PREFIX + name
    for old in [known for known in sys.modules if known.partition(".")[0] == called]:
        del sys.modules[old]
    spec = spec_from_file_location(called, file, submodule_search_locations=[str(file.parent)] if is_package else None)
    assert spec is not None
    assert spec.loader is not None
    module = sys.modules[called] = module_from_spec(spec)
    beside = str(file.parent.parent if is_package else file.parent)
    if beside not in sys.path:
        sys.path.append(beside)
    try:
        spec.loader.exec_module(module)
    except (Exception, SystemExit) as error:
        del sys.modules[called]
        raise ConfigError(_said(file, error)) from error
    return module


def _said(file: Path, error: BaseException) -> str:
    """File, line and cause, in one line."""
    if isinstance(error, SyntaxError):
        return f"{error.filename or file}:{error.lineno or 1}: {error.msg}"
    lines = [frame.lineno for frame in extract_tb(error.__traceback__) if frame.filename == str(file)]
    place = f"{file}:{lines[-1]}" if lines else str(file)
    return f"{place}: {type(error).__name__}: {' '.join(str(error).split())}"


__all__ = ["LEDGER", "PATH_VARIABLE", "PROTOCOL", "Kind", "find", "names", "place_and_summary", "place_of", "unknown"]


def lab_module(home: ModuleType, part: str) -> ModuleType | None:
    """Import `lab.PART` below the package of a protocol or ledger; return None if there is no such module."""
    name = f"{home.__name__}.lab.{part}"
    try:
        return import_module(name) if hasattr(home, "__path__") else None
    except ModuleNotFoundError as error:
        if error.name not in (name, f"{home.__name__}.lab"):
            raise
        return None
