"""The release number, and a hash of the package's files that tells apart builds with the same number.

Neither comes from the package's metadata, which is stale in an updated clone and absent in some images.
"""

import hashlib
from collections.abc import Iterator
from functools import cache
from importlib.resources import files
from importlib.resources.abc import Traversable

# Equal to the version in pyproject.toml and CITATION.cff, and to the newest section of CHANGELOG.md.
VERSION = "0.27.0"
# The only release that does not report `software()` to peers and clients, or store it with a sweep's results.
UNIDENTIFIED = "0.1.0"
# Code, pages and data. `.pyc` counts only outside `__pycache__`: in an installation without sources.
_SUFFIXES = (".py", ".pyc", ".json", ".toml", ".js", ".html", ".css")
_FINGERPRINT_DIGITS = 8
# The folder of the package into which a build copies the manual and the examples. A clone has them at its root.
MANUAL_FOLDER = "manual_files"


@cache
def software() -> str:
    """Return version and fingerprint, such as "0.27.0+1a2b3c4d". A clone and the wheel built from it give the same.

    The first call reads the package's files. A long-running process calls it at its start, since an upgrade may
    replace them.
    """
    return software_on_disk()


def software_on_disk() -> str:
    """Read the package's files again; the result differs from `software()` after an edit or an upgrade."""
    return f"{VERSION}+{fingerprint(files('raclette'))}"


def fingerprint(package: Traversable) -> str:
    """Hash the names and contents of a package's code and data, with Unix line ends."""
    digest = hashlib.sha256()
    for name, file in _files_in(package, ""):
        content = file.read_bytes().replace(b"\r\n", b"\n")
        digest.update(f"{name}\0{len(content)}\0".encode(errors="surrogateescape") + content)
    return digest.hexdigest()[:_FINGERPRINT_DIGITS]


def _files_in(folder: Traversable, prefix: str) -> Iterator[tuple[str, Traversable]]:
    for entry in sorted(folder.iterdir(), key=lambda entry: entry.name):
        if entry.name.startswith(".") or entry.name in ("__pycache__", MANUAL_FOLDER):
            continue
        if entry.name.endswith(_SUFFIXES):
            yield prefix + entry.name, entry
        elif entry.is_dir():
            yield from _files_in(entry, f"{prefix}{entry.name}/")


__all__ = ["MANUAL_FOLDER", "UNIDENTIFIED", "VERSION", "fingerprint", "software", "software_on_disk"]
