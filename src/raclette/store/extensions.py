"""Discovery and loading of user-written protocols and ledgers by name.

The search order is: entry points of installed packages, then NAME.py or NAME/__init__.py in the current folder and in
$RACLETTE_PATH. Child processes inherit both and find the same module. Genesis holds only the name, so nodes need no
common file layout.

The name may come from an untrusted genesis. It must therefore be an identifier, Python's path is not searched, and a
file is run only if parsing shows the factory function at its top level. A running process does not reload a changed
module.
"""

import ast
import os
import re
import sys
from collections.abc import Container, Iterable, Iterator, Sequence
from functools import cache
from importlib import import_module
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from pkgutil import iter_modules
from traceback import extract_tb
from types import ModuleType
from typing import TYPE_CHECKING, NamedTuple

from raclette import user_imports
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.store.paths import parse_path
from raclette.user_imports import FromSource

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

    from raclette.store.sources import Source

PATH_VARIABLE = "RACLETTE_PATH"
# Largest module source that is parsed.
SOURCE_BYTES_MAX = 1 << 20
# Most modules of a folder that are parsed to list the names; a folder may have thousands.
LISTED_MAX = 500
# Prefix of users' modules in `sys.modules`, which avoids clashes such as "token".
_PREFIX = "raclette_own_"
# The file or folder of each extension that was found in a folder.
_places: dict[ModuleType, Path] = {}
# The entries of `sys.modules` of each extension that a namesake from another folder has displaced.
_displaced: dict[ModuleType, dict[str, ModuleType]] = {}
# The folders that were appended to `sys.path` for an extension's siblings.
_appended: set[Path] = set()


class Kind(NamedTuple):
    """A kind of extension: its `word` and the name of its factory function. Entry point group: "raclette.<word>s"."""

    word: str
    maker: str


PROTOCOL = Kind("protocol", "make_engine")
LEDGER = Kind("ledger", "make_ledger")


def find(kind: Kind, name: str) -> ModuleType | None:
    """Return the module, or None. Raises ConfigError with the file name if it is unusable."""
    if not _is_name(name):
        return None
    for entry in _installed(kind):
        if entry.name == name:
            return _of_package(entry, kind)
    for file in map(Path.resolve, _files(name)):
        if module := _of_program(kind, file, name):
            return module
        if module := _read(kind, file, name):
            _make_current(module)
            return module
    return None


def names(kind: Kind) -> list[str]:
    """Return the sorted names of all discoverable extensions."""
    found = {entry.name for entry in _installed(kind) if _is_name(entry.name)}
    for folder in _folders():
        found |= {name for name in _modules(folder) if any(_looks_like(file, kind) for file in _files(name))}
    return sorted(found)


def place_and_summary(kind: Kind, name: str) -> tuple[str, str]:
    """Return a module's location and the first line of its docstring, without running it.

    The summary of an installed package is empty. Raises ConfigError if there is no such module.
    """
    for entry in _installed(kind):
        if entry.name == name:
            return f"{entry.value} (installed)", ""
    for file in _files(name):
        if _looks_like(file, kind):
            return str(file), (ast.get_docstring(_parsed(file)) or "").partition("\n")[0].rstrip(".")
    raise ConfigError(unknown(kind, name, names(kind)))


def unknown(kind: Kind, name: str, known: Iterable[str]) -> str:
    """Return the error message for an unknown name, with the `known` names and hints about local files."""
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
    """Return the file or folder to copy to another machine; None for an installed package."""
    return _places.get(module)


def place_as_named(module: ModuleType, name: str) -> Path | None:
    """Return `place_of` the extension `name`, or else the symbolic link by which it is found."""
    place = place_of(module)
    return next((_place(file.absolute()) for file in _files(name) if _place(file.resolve()) == place), place)


def second_copy_of(module: ModuleType, name: str) -> ModuleType | None:
    """Return another module from the file of the extension `name`: an import by that name runs the file again."""
    for other in map(sys.modules.get, (name, _PREFIX + name)):
        file = getattr(other, "__file__", None)
        if other is not module and file and _place(Path(file).resolve()) == place_of(module):
            return other
    return None


def refuse_borrowed(place: Path, sources: "Iterable[Source]") -> None:
    """Raise ConfigError if the extension at `place` uses a helper that the load of another folder has left behind."""
    searched = {place.parent.resolve(), place.resolve().parent, *map(Path.resolve, _folders())}
    for source in sources:
        folder = source.place.parent.resolve()
        if folder in searched:
            continue
        is_only_appended = folder in _appended and sum(Path(entry).resolve() == folder for entry in sys.path) <= 1
        has_namesake = any((other.parent, other.stem) == (folder, place.stem) for other in _places.values())
        if is_only_appended or has_namesake:
            raise ConfigError(
                f"{place} uses {source.place}, a helper of a folder that was loaded earlier; measure each folder in "
                f"a process of its own, or name a shared folder in ${PATH_VARIABLE}"
            )


def _is_name(name: str) -> bool:
    """Return whether `name` can be an extension. Test files are excluded, since they import the factory."""
    return name.isascii() and name.isidentifier() and not name.startswith(("_", "test_"))


@cache
def _installed(kind: Kind) -> tuple["EntryPoint", ...]:
    from importlib.metadata import entry_points  # brings half of Python's mail library

    return tuple(entry_points(group=f"raclette.{kind.word}s"))


def _of_package(entry: "EntryPoint", kind: Kind) -> ModuleType:
    before = set(sys.modules)
    try:
        with user_imports.loading():
            module: ModuleType = entry.load()
    except Exception as error:
        raise ConfigError(f"{entry.value} (an installed {kind.word}): {type(error).__name__}: {error}") from error
    if not hasattr(module, kind.maker):
        raise ConfigError(f"{entry.value} (an installed {kind.word}) has no {kind.maker}()")
    return _note_loaded(module, before)


def _folders() -> Iterator[Path]:
    yield Path()
    yield from (parse_path(text) for text in os.environ.get(PATH_VARIABLE, "").split(os.pathsep) if text)


def _files(name: str) -> Iterator[Path]:
    """Yield the existing candidate files for this name."""
    for folder in _folders():
        for file in (folder / f"{name}.py", folder / name / "__init__.py"):
            if file.is_file():
                yield file


def _modules(folder: Path) -> list[str]:
    """Return the module names in a folder; none if it is unreadable."""
    try:
        found = sorted({path.stem for path in folder.iterdir() if path.suffix == ".py" or path.is_dir()})
    except OSError:
        return []
    return [name for name in found if _is_name(name)][:LISTED_MAX]


def _looks_like(file: Path, kind: Kind) -> bool:
    try:
        return kind.maker in _made_by(file)
    except (ConfigError, OSError):  # reported when it is requested by name
        return False


def _made_by(file: Path) -> set[str]:
    """Return the module's top-level names without running it. Raises ConfigError."""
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
            raise ConfigError(f"{file} is not UTF-8 text: save it as UTF-8") from None
        raise ConfigError(_said(file, error)) from None


def _is_utf8(source: bytes) -> bool:
    try:
        source.decode()
    except UnicodeDecodeError:
        return False
    return True


def _of_program(kind: Kind, file: Path, name: str) -> ModuleType | None:
    """Return the module if the program has imported this file itself, so that Raclette runs no second copy."""
    module = sys.modules.get(name)
    if module is None or not hasattr(module, kind.maker):
        return None
    # The program's own module gets this loader by a reload.
    if isinstance(module.__loader__, FromSource) and module not in _places:
        return None
    if Path(getattr(module, "__file__", None) or "").resolve() != file:
        return None
    _places[module] = _place(file)
    return _note_sources(module)


@cache
def _read(kind: Kind, file: Path, name: str) -> ModuleType | None:
    """Load the module if it defines the factory function, else return None. Raises ConfigError."""
    return _run(file, name) if kind.maker in _made_by(file) else None


@cache
def _run(file: Path, name: str) -> ModuleType:
    """Execute the module once. Its siblings become importable, after installed packages. Raises ConfigError."""
    from raclette.store.sources import imported_by, refuse_shadowed

    called, place = _PREFIX + name, _place(file)
    loader = FromSource(called, str(file))
    spec = spec_from_file_location(called, file, loader=loader)
    assert spec is not None
    module = module_from_spec(spec)
    _make_current(module)
    before = set(sys.modules) - {called}
    if str(place.parent) not in sys.path:
        sys.path.append(str(place.parent))
        _appended.add(place.parent)
    try:
        with user_imports.loading():
            loader.exec_module(module)
    except (Exception, SystemExit) as error:
        del sys.modules[called]
        if isinstance(error, ImportError | AttributeError):
            refuse_shadowed(place, imported_by(file))
        raise ConfigError(_said(file, error)) from error
    _places[module] = place
    return _note_loaded(module, before)


def _make_current(module: ModuleType) -> None:
    """Put an extension into `sys.modules` in place of its namesake, so that relative imports find its own files."""
    called = module.__name__
    if sys.modules.get(called) is module:
        return
    former = {known: sys.modules.pop(known) for known in list(sys.modules) if known.partition(".")[0] == called}
    if called in former:
        _displaced[former[called]] = former
    sys.modules.update(_displaced.pop(module, {called: module}))


@cache
def _note_sources(module: ModuleType) -> ModuleType:
    """Hash the module's files now, before an edit, and have their later imports loaded from source."""
    from raclette.store.sources import sources_of  # not needed by a validator without extensions

    user_imports.reached.update(source.module.partition(".")[0] for source in sources_of(module))
    return module


def _note_loaded(module: ModuleType, before: Container[str]) -> ModuleType:
    """Remember the objects of an extension's new modules again, since one import may have changed an earlier one."""
    from raclette.store.module_objects import note_imported
    from raclette.store.sources import sources_of

    for source in sources_of(module):
        if source.module in sys.modules and source.module not in before:
            note_imported(sys.modules[source.module])
    return _note_sources(module)


def _place(file: Path) -> Path:
    return file.parent if file.name == "__init__.py" else file


def _said(file: Path, error: BaseException) -> str:
    """Format file, line and cause of an error as one line."""
    if isinstance(error, SyntaxError):
        return f"{error.filename or file}:{error.lineno or 1}: {error.msg}"
    lines = [frame.lineno for frame in extract_tb(error.__traceback__) if frame.filename == str(file)]
    place = f"{file}:{lines[-1]}" if lines else str(file)
    return f"{place}: {type(error).__name__}: {' '.join(str(error).split())}"


__all__ = ["LEDGER", "PATH_VARIABLE", "PROTOCOL", "Kind", "find", "names", "place_and_summary", "place_of", "unknown"]


def packages_beside(file: str, first: Sequence[str]) -> list[str]:
    """Return the packages in the folder of `file`, without importing them: those in `first`, then the rest by name."""
    found = {module.name for module in iter_modules([str(Path(file).parent)]) if module.ispkg}
    return [*(name for name in first if name in found), *sorted(found.difference(first))]


def lab_module(home: ModuleType, part: str) -> ModuleType | None:
    """Import `lab.PART` below the package of a protocol or ledger; return None if there is no such module."""
    name = f"{home.__name__}.lab.{part}"
    try:
        return import_module(name) if hasattr(home, "__path__") else None
    except ModuleNotFoundError as error:
        if error.name not in (name, f"{home.__name__}.lab"):
            raise
        return None
