"""Finds and copies the Python files of a user's own protocol or ledger, which each node's folder must contain."""

import sys
from pathlib import Path

from raclette.ledgers import LEDGERS
from raclette.protocols import PROTOCOLS
from raclette.store import extensions
from raclette.store.files import make_folder, visible, write_file


def extension_paths(protocol: str, ledger: str) -> list[Path]:
    """Return the paths of the user's protocol and ledger modules, and of the imported modules in the same folders.

    Built-in and installed extensions are left out.
    """
    paths: dict[Path, None] = {}
    for kind, name, built_in in ((extensions.PROTOCOL, protocol, PROTOCOLS), (extensions.LEDGER, ledger, LEDGERS)):
        module = None if name in built_in else extensions.find(kind, name)
        path = None if module is None else extensions.place_of(module)
        if path is not None:
            paths |= dict.fromkeys((path, *_imported_from(path.parent)))
    return list(paths)


def _imported_from(folder: Path) -> list[Path]:
    """Return the top-level modules and packages that this process imported from `folder`."""
    file_names = [getattr(module, "__file__", None) for name, module in list(sys.modules.items()) if "." not in name]
    files = [Path(file) for file in file_names if file is not None]
    paths = [file.parent if file.name == "__init__.py" else file for file in files]
    return sorted(path for path in paths if path.parent == folder)


def copy_into(folder: Path, path: Path) -> None:
    """Copy a module or a package, without what Python has compiled."""
    target = folder / path.name
    if not path.is_dir():
        write_file(target, path.read_bytes())
    elif path.name != "__pycache__":
        make_folder(target, is_private=False)
        for child in visible(path):
            copy_into(target, child)
