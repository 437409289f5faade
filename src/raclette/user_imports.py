"""Import hook that records the hash of each of the user's modules at the moment when it is imported.

`store.sources` uses the hashes to identify the code of *extensions*, which are user-written protocols and ledgers.
Hashing a file later would not do: it may have been edited since Python ran it.

The hook also loads extensions from source, because Python trusts cached bytecode whenever the source has the same size
and modification time. Modules that the user's script imports itself are hashed, but loaded as usual. Raclette, the
standard library and installed packages other than extensions are left alone.
"""

import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType, ModuleType

_LIBRARY_FOLDERS = frozenset({"site-packages", "dist-packages"})
_DIGEST_HEX_DIGITS = 16

# The hash at the latest import, by module name and file.
digests: dict[tuple[str, str], str] = {}
# The modules that were imported before Raclette. Their hashes are those at Raclette's import.
earlier: set[str] = set()
# The top-level names of the loaded extensions and their helper modules; `store.extensions` fills it. Modules under
# these names are loaded from source even outside `loading()`, such as by an import inside a function.
reached: set[str] = set()
_is_loading = ContextVar("is_loading", default=False)


class FromSource(SourceFileLoader):
    """The loader of the user's modules that Raclette imports. It neither reads nor writes bytecode."""

    def get_code(self, fullname: str) -> CodeType:
        """Compile the file, and note the hash of the same bytes."""
        text = self.get_data(self.path)
        digests[fullname, self.path] = _digest(text)
        return self.source_to_code(text, self.path)

    def exec_module(self, module: ModuleType) -> None:
        """Run the module, and record its objects so that later changes to them can be detected."""
        from raclette.store.module_objects import note_imported

        super().exec_module(module)
        note_imported(module)


class _Finder:
    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        """Return the spec of a module that an extension imports; leave any other to the next finder."""
        is_extension = name.partition(".")[0] in reached
        if is_given(name) or (not is_extension and any(map(is_library, path or ()))):
            return None
        spec = PathFinder.find_spec(name, path, target)
        if spec is None or not (file := _source_file(spec)) or (not is_extension and is_library(file)):
            return None
        if is_extension or _is_loading.get():
            spec.loader = FromSource(name, file)
            return spec
        digests[name, file] = digest_of(file)
        return None


def install() -> None:
    """Note the modules that are imported already, and put the hook before the finder that searches `sys.path`."""
    for name, module in list(sys.modules.items()):
        # A module of another type may load itself when it is read.
        spec = vars(module).get("__spec__") if type(module) is ModuleType and not is_given(name) else None
        if spec is not None and (file := _source_file(spec)) and not is_library(file):
            digests[name, file] = digest_of(file)
            earlier.add(name)
    index = sys.meta_path.index(PathFinder) if PathFinder in sys.meta_path else len(sys.meta_path)
    sys.meta_path.insert(index, _Finder())


@contextmanager
def loading() -> Iterator[None]:
    """Import the user's modules from source within this block."""
    token = _is_loading.set(True)
    try:
        yield
    finally:
        _is_loading.reset(token)


def is_given(name: str) -> bool:
    """Return whether a module belongs to Raclette or to Python's library, or is the main program."""
    top = name.partition(".")[0]
    return top in ("raclette", "__main__", "__mp_main__") or top in sys.stdlib_module_names


def is_library(path: str | os.PathLike[str]) -> bool:
    """Return whether a file or folder lies among the installed packages."""
    return not _LIBRARY_FOLDERS.isdisjoint(os.fspath(path).split(os.sep))


def digest_of(file: str | os.PathLike[str]) -> str:
    """Hash a file with Unix line ends; return "" if it cannot be read."""
    try:
        with open(file, "rb") as opened:
            return _digest(opened.read())
    except OSError:
        return ""


def _digest(text: bytes) -> str:
    from hashlib import sha256  # loads OpenSSL, which `import raclette` does not need

    return sha256(text.replace(b"\r\n", b"\n")).hexdigest()[:_DIGEST_HEX_DIGITS]


def _source_file(spec: ModuleSpec) -> str:
    """Return a module's source file; "" if it has none, or has a loader of its own."""
    return spec.loader.path if type(spec.loader) is SourceFileLoader else ""
