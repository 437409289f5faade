"""Discovery and loading of user-written protocols and ledgers by name.

A user writes, say, `agora.py` with a function `make_engine`, and names "agora" as a chain's protocol. `find` locates
the file and runs it as the module `raclette_own_agora`. It also has the files hashed, to identify the code that ran.

- An *extension* is such a module: a consensus protocol, or a ledger (the application that executes transactions).
- Its *place* is its file, or its folder if it is a package. Its *siblings* are the modules beside that place.
- Its *helpers* are the user's other modules that it imports.
- A *namesake* is another folder's `agora.py`, found after a change of directory, for example. Both need the same name
  in `sys.modules`, so `_make_current` swaps them.
- *The program* is a user's script that imports Raclette.

The search order is: entry points of installed packages, then NAME.py or NAME/__init__.py in the current folder and in
$RACLETTE_PATH. Child processes inherit both and find the same module. A chain's genesis file holds only the name, so
nodes need no common file layout.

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
from raclette.system.hash_seed import require_fixed_seed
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
    """A kind of extension. `word` is its name in messages, and `maker` the name of its factory function.

    Installed packages register their extensions in the entry point group "raclette.<word>s".
    """

    word: str
    maker: str


PROTOCOL = Kind("protocol", "make_engine")
LEDGER = Kind("ledger", "make_ledger")


def find(kind: Kind, name: str) -> ModuleType | None:
    """Return the module, or None. Raises ConfigError with the file name if it is unusable."""
    module = _find(kind, name)
    if module is not None and kind is LEDGER:
        require_fixed_seed()
    return module


def _find(kind: Kind, name: str) -> ModuleType | None:
    if not _is_valid_name(name):
        return None
    for entry in _installed(kind):
        if entry.name == name:
            return _load_entry_point(entry, kind)
    for file in map(Path.resolve, _candidate_files(name)):
        # Prefer the program's own copy of the module, so that the file does not run twice.
        if module := _imported_by_program(kind, file, name):
            return module
        if module := _load_if_extension(kind, file, name):
            # The module may come from the cache, and a namesake may have replaced it in `sys.modules` since.
            _make_current(module)
            return module
    return None


def names(kind: Kind) -> list[str]:
    """Return the sorted names of all discoverable extensions."""
    found = {entry.name for entry in _installed(kind) if _is_valid_name(entry.name)}
    for folder in _search_folders():
        found |= {name for name in _modules(folder) if any(_has_factory(file, kind) for file in _candidate_files(name))}
    return sorted(found)


def place_and_summary(kind: Kind, name: str) -> tuple[str, str]:
    """Return a module's location and the first line of its docstring, without running it.

    The summary of an installed package is empty. Raises ConfigError if there is no such module.
    """
    for entry in _installed(kind):
        if entry.name == name:
            return f"{entry.value} (installed)", ""
    for file in _candidate_files(name):
        if _has_factory(file, kind):
            return str(file), (ast.get_docstring(_parse_file(file)) or "").partition("\n")[0].rstrip(".")
    raise ConfigError(unknown(kind, name, names(kind)))


def unknown(kind: Kind, name: str, known: Iterable[str]) -> str:
    """Return the error message for an unknown name, with the `known` names and hints about local files."""
    if not _is_valid_name(name):
        # The user may have given a path ("x/agora.py"), or the name of a file that cannot be imported ("my-agora").
        stem = Path(name).stem
        fixed = re.sub(r"\W", "_", stem, flags=re.ASCII)
        can_rename = re.fullmatch(r"[\w-]{1,64}", name) and _is_valid_name(fixed) and Path(f"{name}.py").is_file()
        hint = f"{name}.py needs a name that Python can import, such as {fixed}.py; " if can_rename else ""
        # `accepted_are` suggests the closest known name, and lists them all.
        return f"{name!r} is unknown; {hint}{accepted_are(stem, known)}"
    file = next(_candidate_files(name), None)
    if file is not None:
        cause = f"{file} has no {kind.maker}(), so it is not a {kind.word}"
        return f"{name!r} is unknown; {cause}; {accepted_are(name, known)}"
    return f"{name!r} is unknown; {accepted_are(name, known)}, or your own file {name}.py"


def place_of(module: ModuleType) -> Path | None:
    """Return the file or folder to copy to another machine; None for an installed package."""
    return _places.get(module)


def place_as_named(module: ModuleType, name: str) -> Path | None:
    """Return the place of the extension `name` as the search finds it: like `place_of`, but keeping symbolic links."""
    place = place_of(module)
    return next((_place(file.absolute()) for file in _candidate_files(name) if _place(file.resolve()) == place), place)


def second_copy_of(module: ModuleType, name: str) -> ModuleType | None:
    """Return another loaded module that was made from the same file as the extension `module`, or None.

    Extensions are loaded under a prefixed name, so a later `import NAME` by the program runs the file again.
    """
    for other in map(sys.modules.get, (name, _PREFIX + name)):
        file = getattr(other, "__file__", None)
        if other is not module and file and _place(Path(file).resolve()) == place_of(module):
            return other
    return None


def refuse_borrowed(place: Path, sources: Iterable[Source]) -> None:
    """Raise ConfigError if the extension at `place` uses a helper module from the folder of an earlier extension.

    `sources` are the extension's files and those that it imports. Such an import works only because the earlier load
    changed `sys.path` or `sys.modules`, so a new process would not run the same code. The simulator calls this
    before it runs an extension, since it may spread the runs over new processes.
    """
    searched = {place.parent.resolve(), place.resolve().parent, *map(Path.resolve, _search_folders())}
    for source in sources:
        folder = source.place.parent.resolve()
        if folder in searched:
            continue
        # The helper is borrowed if its folder is on `sys.path` only because `_run` appended it for another extension (a
        # second entry would be someone else's), or if a namesake of this extension was loaded from that folder.
        is_only_appended = folder in _appended and sum(Path(entry).resolve() == folder for entry in sys.path) <= 1
        has_namesake = any((other.parent, other.stem) == (folder, place.stem) for other in _places.values())
        if is_only_appended or has_namesake:
            raise ConfigError(
                f"{place} uses {source.place}, which Python found only because a module of that other folder was "
                f"loaded earlier; use a separate process for each folder, or add the shared folder to ${PATH_VARIABLE}"
            )


def _is_valid_name(name: str) -> bool:
    """Return whether `name` can be an extension. Test files are excluded, since they import the factory."""
    return name.isascii() and name.isidentifier() and not name.startswith(("_", "test_"))


@cache
def _installed(kind: Kind) -> tuple[EntryPoint, ...]:
    from importlib.metadata import entry_points  # slow, since it imports much of the `email` package

    return tuple(entry_points(group=f"raclette.{kind.word}s"))


def _load_entry_point(entry: EntryPoint, kind: Kind) -> ModuleType:
    """Import an installed extension. Raises ConfigError."""
    before = set(sys.modules)
    try:
        # Within `loading()`, the user's modules are imported from source, never from possibly stale bytecode.
        with user_imports.loading():
            module: ModuleType = entry.load()
    except Exception as error:
        raise ConfigError(f"{entry.value} (an installed {kind.word}): {type(error).__name__}: {error}") from error
    if not hasattr(module, kind.maker):
        raise ConfigError(f"{entry.value} (an installed {kind.word}) has no {kind.maker}()")
    return _note_loaded(module, before)


def _search_folders() -> Iterator[Path]:
    """Yield the folders to search, in order: the current one, then those of $RACLETTE_PATH."""
    yield Path()
    yield from (parse_path(text) for text in os.environ.get(PATH_VARIABLE, "").split(os.pathsep) if text)


def _candidate_files(name: str) -> Iterator[Path]:
    """Yield the existing candidate files for this name."""
    for folder in _search_folders():
        for file in (folder / f"{name}.py", folder / name / "__init__.py"):
            if file.is_file():
                yield file


def _modules(folder: Path) -> list[str]:
    """Return the module names in a folder; none if it is unreadable."""
    try:
        found = sorted({path.stem for path in folder.iterdir() if path.suffix == ".py" or path.is_dir()})
    except OSError:
        return []
    return [name for name in found if _is_valid_name(name)][:LISTED_MAX]


def _has_factory(file: Path, kind: Kind) -> bool:
    try:
        return kind.maker in _top_level_names(file)
    except ConfigError, OSError:  # reported when it is requested by name
        return False


def _top_level_names(file: Path) -> set[str]:
    """Return the names bound by a top-level def, class, import or plain `=`, running nothing. Raises ConfigError."""
    defined: set[str] = set()
    for node in _parse_file(file).body:
        match node:
            case ast.FunctionDef(name=name) | ast.ClassDef(name=name):
                defined.add(name)
            case ast.Assign(targets=targets):
                defined.update(target.id for target in targets if isinstance(target, ast.Name))
            case ast.Import(names=aliases) | ast.ImportFrom(names=aliases):
                defined.update(alias.asname or alias.name for alias in aliases)
    return defined


def _parse_file(file: Path) -> ast.Module:
    """Parse a module's text. Raises ConfigError that names the file."""
    with file.open("rb") as opened:
        source = opened.read(SOURCE_BYTES_MAX + 1)
    if len(source) > SOURCE_BYTES_MAX:
        raise ConfigError(f"{file}: too large; a module may have at most {SOURCE_BYTES_MAX:,} bytes")
    try:
        return ast.parse(source, str(file))
    except (SyntaxError, ValueError, RecursionError, MemoryError) as error:
        if b"\0" in source or not _is_utf8(source):
            raise ConfigError(f"{file} is not UTF-8 text: save it as UTF-8") from None
        raise ConfigError(_describe_error(file, error)) from None


def _is_utf8(source: bytes) -> bool:
    try:
        source.decode()
    except UnicodeDecodeError:
        return False
    return True


def _imported_by_program(kind: Kind, file: Path, name: str) -> ModuleType | None:
    """Return the module if the program has imported this file itself, so that Raclette runs no second copy."""
    module = sys.modules.get(name)
    if module is None or not hasattr(module, kind.maker):
        return None
    # The loader `FromSource` normally shows that Raclette imported the module, not the program. The exception is a
    # module that the program imported and later reloaded; an earlier call has put that one into `_places`.
    if isinstance(module.__loader__, FromSource) and module not in _places:
        return None
    if Path(getattr(module, "__file__", None) or "").resolve() != file:
        return None
    _places[module] = _place(file)
    return _note_sources(module)


@cache
def _load_if_extension(kind: Kind, file: Path, name: str) -> ModuleType | None:
    """Load the module if it defines the factory function, else return None. Raises ConfigError."""
    return _run(file, name) if kind.maker in _top_level_names(file) else None


@cache
def _run(file: Path, name: str) -> ModuleType:
    """Execute the module. Its siblings become importable, after installed packages. Raises ConfigError.

    This cache has no `kind` in its key, so a file that is both a protocol and a ledger runs only once.
    """
    from raclette.store.sources import imported_by, refuse_shadowed

    module_name, place = _PREFIX + name, _place(file)
    loader = FromSource(module_name, str(file))
    spec = spec_from_file_location(module_name, file, loader=loader)
    assert spec is not None
    module = module_from_spec(spec)
    _make_current(module)
    modules_before = set(sys.modules) - {module_name}
    if str(place.parent) not in sys.path:
        sys.path.append(str(place.parent))
        _appended.add(place.parent)
    try:
        with user_imports.loading():
            loader.exec_module(module)
    except (Exception, SystemExit) as error:
        del sys.modules[module_name]
        if isinstance(error, ImportError | AttributeError):
            # If an import found another module than the sibling of that name, raise an error that says so instead.
            refuse_shadowed(place, imported_by(file))
        raise ConfigError(_describe_error(file, error)) from error
    _places[module] = place
    return _note_loaded(module, modules_before)


def _make_current(module: ModuleType) -> None:
    """Put an extension into `sys.modules` in place of its namesake, so that relative imports find its own files."""
    name = module.__name__
    if sys.modules.get(name) is module:
        return
    # Set the namesake and its submodules aside. Restore this module's own entries if it was displaced earlier.
    removed = {key: sys.modules.pop(key) for key in list(sys.modules) if key.partition(".")[0] == name}
    if name in removed:
        _displaced[removed[name]] = removed
    sys.modules.update(_displaced.pop(module, {name: module}))


@cache
def _note_sources(module: ModuleType) -> ModuleType:
    """Record the hashes of the module's files before the user can edit them; return the module. Runs once for each."""
    from raclette.store.sources import sources_of  # not needed by a validator without extensions

    # `sources_of` hashes the files of the module and of its helpers, and caches the result. `reached` holds the
    # top-level names that Raclette's import hook loads from source even outside `loading()`.
    user_imports.reached.update(source.module.partition(".")[0] for source in sources_of(module))
    return module


def _note_loaded(module: ModuleType, before: Container[str]) -> ModuleType:
    """Take a baseline of each module that loading the extension `module` has imported; return `module`.

    `note_imported` remembers a module's objects, so that the simulator can detect the program's later changes to them.
    It has already run after each module's own import. It runs again here because one module may have changed another
    during the load, which is not the program's doing. `before` has the names in `sys.modules` before the load.
    """
    from raclette.store.module_objects import note_imported
    from raclette.store.sources import sources_of

    for source in sources_of(module):
        if source.module in sys.modules and source.module not in before:
            note_imported(sys.modules[source.module])
    return _note_sources(module)


def _place(file: Path) -> Path:
    return file.parent if file.name == "__init__.py" else file


def _describe_error(file: Path, error: BaseException) -> str:
    """Format file, line and cause of an error as one line."""
    if isinstance(error, SyntaxError):
        return f"{error.filename or file}:{error.lineno or 1}: {error.msg}"
    lines = [frame.lineno for frame in extract_tb(error.__traceback__) if frame.filename == str(file)]
    location = f"{file}:{lines[-1]}" if lines else str(file)
    return f"{location}: {type(error).__name__}: {' '.join(str(error).split())}"


__all__ = ["LEDGER", "PATH_VARIABLE", "PROTOCOL", "Kind", "find", "names", "place_and_summary", "place_of", "unknown"]


def packages_beside(file: str, first: Sequence[str]) -> list[str]:
    """Return the packages in the folder of `file`, without importing them: those in `first`, then the rest by name."""
    found = {module.name for module in iter_modules([str(Path(file).parent)]) if module.ispkg}
    return [*(name for name in first if name in found), *sorted(found.difference(first))]


def lab_module(home: ModuleType, part: str) -> ModuleType | None:
    """Import `lab.PART` below `home`, the package of a protocol or ledger; return None if there is no such module.

    A `lab` subpackage holds the code for simulations, such as attacks and planted bugs.
    """
    name = f"{home.__name__}.lab.{part}"
    try:
        # Only a package has `__path__`; a single file cannot have a `lab`.
        return import_module(name) if hasattr(home, "__path__") else None
    except ModuleNotFoundError as error:
        # If another module is missing, the lab module exists and one of its own imports has failed.
        if error.name not in (name, f"{home.__name__}.lab"):
            raise
        return None
