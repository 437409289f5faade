"""The source files of a custom protocol or ledger, with their hashes at the time when this process loaded them.

Imports are read from the text, so that one inside a function counts before it has run, and all processes find the same
files. A package counts as a whole, without its tests. Raclette, Python's library and installed libraries do not count.

Such a user-written module is an *extension* (`store.extensions`). The simulator uses the hashes to identify the code
that it measures, and to notice edits. A module's *place* is its file, or its folder if it is a package; its *siblings*
are the modules beside that place. The import hook `user_imports` records the hashes at import time. Its `is_given`
recognises Raclette, the standard library and the main script, and `is_library` recognises installed packages.
"""

import ast
import sys
from collections.abc import Iterable, Iterator
from functools import cache
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

from raclette import user_imports
from raclette.primitives.errors import ConfigError
from raclette.store.files import visible
from raclette.user_imports import digest_of


class Source(NamedTuple):
    """A file and its hash when it was loaded. `name`, such as "agora/votes.py", is the same on every machine.

    `module` is its key in `sys.modules`, and `imports` are the top-level names of its absolute imports.
    `is_miscompiled` says that the user's script imported it from stale cached bytecode, which differs from the file.
    """

    name: str
    path: Path
    digest: str
    module: str
    imports: tuple[str, ...]
    is_miscompiled: bool

    @property
    def place(self) -> Path:
        """The file or folder of its top-level module."""
        # Go up one folder for each slash in `name`: "agora/votes.py" gives the folder "agora".
        return (self.path, *self.path.parents)[self.name.count("/")]

    def is_edited(self) -> bool:
        """Return whether the file differs from what was loaded."""
        return digest_of(self.path) != self.digest


@cache
def sources_of(module: ModuleType) -> tuple[Source, ...]:
    """Return the files of a module and of the user's modules that it imports."""
    # An entry point may name a class in place of a module.
    root = (getattr(module, "__module__", None) or module.__name__).partition(".")[0]
    pending, seen = [root], {root}
    all_sources: list[Source] = []
    while pending:
        top_name = pending.pop()
        for place in () if user_imports.is_given(top_name) else _places(top_name):
            # The extension itself counts even if it is an installed package.
            if top_name == root or not user_imports.is_library(place):
                sources = [_source(top_name, place, file) for file in _files_at(place)]
                imported = {name for source in sources for name in source.imports}
                pending += imported - seen
                seen |= imported
                all_sources += sources
    return tuple(sorted(all_sources))


def latest_sources_of(module: ModuleType) -> Iterator[Source]:
    """Yield the module's sources that have been imported, each with its hash at the last import or reload."""
    for source in sources_of(module):
        if file := getattr(sys.modules.get(source.module), "__file__", None):
            yield source._replace(digest=user_imports.digests.get((source.module, file), source.digest))


def refuse_shadowed(place: Path, imports: Iterable[str], loaded: Iterable[Source] = ()) -> None:
    """Raise ConfigError if one of these imports names a sibling of the extension at `place`, but resolves elsewhere.

    If `place` is a symbolic link, siblings are sought beside the link first, then beside its target. `loaded` are the
    extension's sources. They are checked too, since it keeps using them even if the import would now resolve correctly.
    """
    loaded_from = {source.module: source.place for source in loaded}
    folders = [str(place.parent), str(place.resolve().parent)]
    for name in sorted({*imports} - {"raclette", "__main__"}):
        siblings = _places_of(PathFinder.find_spec(name, folders))
        if not siblings or not _files_at(siblings[0]):
            continue
        actual = _places(name)
        if actual and _is_shadowed(siblings[0], actual[0], place):
            raise ConfigError(
                f"{place.name}: `import {name}` gives {actual[0]}, not {siblings[0]} from its own folder; rename that "
                "second module, or move it into a package with relative imports"
            )
        if name in loaded_from and _is_shadowed(siblings[0], loaded_from[name], place):
            raise ConfigError(
                f"{place.name} was loaded with {loaded_from[name]}, not {siblings[0]} from its own folder; Python "
                "loads each module name only once, so use a separate process for each folder"
            )


def _is_shadowed(sibling: Path, used: Path, place: Path) -> bool:
    """Return whether an import that gives `used` was meant to give the `sibling` of the extension at `place`."""
    if used.resolve().is_relative_to(sibling.resolve()):
        return False
    is_installed = user_imports.is_given(sibling.stem) or user_imports.is_library(used)
    # An installed module rightly wins in two cases: an extension such as `queue.py` imports Python's own `queue`, or
    # the sibling is a folder without `__init__.py`, to which Python prefers any library.
    is_plain_folder = sibling.is_dir() and not (sibling / "__init__.py").is_file()
    return not (is_installed and (is_plain_folder or sibling.stem == place.stem))


def imported_by(file: Path) -> Iterator[str]:
    """Yield the top-level names of a file's absolute imports; nothing if it cannot be read or parsed."""
    try:
        tree = ast.parse(file.read_bytes(), str(file))
    except OSError, SyntaxError, ValueError, RecursionError:
        return
    for node in ast.walk(tree):
        match node:
            case ast.Import(names=aliases):
                yield from (alias.name.partition(".")[0] for alias in aliases)
            case ast.ImportFrom(module=str(name), level=0):
                yield name.partition(".")[0]


def _source(top: str, place: Path, file: Path) -> Source:
    """Describe a file of the top-level module `top`, which lies at `place`."""
    name = file.relative_to(place.parent)
    # "agora/votes.py" becomes "agora.votes", and "agora/__init__.py" becomes "agora".
    module = ".".join((top, *name.with_suffix("").parts[1:])).removesuffix(".__init__")
    digest, loaded = digest_of(file), sys.modules.get(module)
    if loaded is not None:
        # Prefer the hash from the time of the import, since the file may have been edited after it.
        digest = user_imports.digests.setdefault((module, getattr(loaded, "__file__", "")), digest)
    imports = tuple(sorted(set(imported_by(file))))
    return Source(name.as_posix(), file, digest, module, imports, _is_miscompiled(loaded))


def _is_miscompiled(module: ModuleType | None) -> bool:
    """Return whether Python's standard loader uses cached bytecode for the module that differs from its source."""
    loader = getattr(getattr(module, "__spec__", None), "loader", None)
    if type(loader) is not SourceFileLoader:
        return False
    try:
        return loader.get_code(loader.name) != loader.source_to_code(loader.get_data(loader.path), loader.path)
    except OSError, SyntaxError, ValueError:  # the file was changed or deleted, which `is_edited` reports
        return False


def _places(name: str) -> list[Path]:
    """Return the file of a top-level module, or the folders of a package, without importing it."""
    try:
        return _places_of(find_spec(name))
    except ImportError, ValueError:
        return []


def _places_of(spec: ModuleSpec | None) -> list[Path]:
    if spec is None:
        return []
    if spec.submodule_search_locations:
        return [Path(folder) for folder in spec.submodule_search_locations]
    return [Path(spec.origin)] if spec.origin else []


def _files_at(place: Path) -> list[Path]:
    """Return a module's one file, or all Python files of a package except hidden ones and tests."""
    if not place.is_dir():
        return [place]
    return [
        file
        for file in visible(place, "**/*.py")
        if not any(part.startswith("test_") for part in file.relative_to(place).parts)
    ]
