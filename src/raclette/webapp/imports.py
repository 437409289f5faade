"""The files that a page's modules and styles need, which a browser would find only level by level."""

import posixpath
import re
from collections.abc import Iterable, Mapping

# Folder in `static/vendor` by the name of its npm package.
PACKAGES = {
    "@noble/ciphers": "noble-ciphers-2.4.0",
    "@noble/curves": "noble-curves-2.4.0",
    "@noble/hashes": "noble-hashes-2.4.0",
    "@scure/base": "scure-base-2.4.0",
    "@scure/bip32": "scure-bip32-2.4.0",
    "@scure/bip39": "scure-bip39-2.4.0",
    "fflate": "fflate-0.8.4",
    "qr": "qr-0.7.2",
    "saxen": "saxen-11.2.0",
}
IMPORT_MAP = {
    name + end: f"/vendor/{folder}/{file}"
    for name, folder in PACKAGES.items()
    for end, file in (("", "index.js"), ("/", ""))
}
# A statement begins its line, unlike the examples and types in comments.
_IMPORT = re.compile(rb"""^(?:import|export)\s(?:[\w\s{},*$]*?\bfrom\s)?["']([^"']+)["']""", re.MULTILINE)
_FONT = re.compile(rb"url\(/([^)]+\.woff2)\)")


def modules_of(entries: Iterable[str], files: Mapping[str, bytes]) -> list[str]:
    """Return the entries and all modules that they import, without those that `import()` fetches on demand."""
    modules = list(entries)
    for module in modules:
        for specifier in _IMPORT.findall(files[module]):
            if (name := _resolved(specifier.decode(), module)) not in modules:
                modules.append(name)
    return modules


def fonts_of(style: bytes) -> list[str]:
    """Return the fonts that a style sheet names."""
    return [name.decode() for name in _FONT.findall(style)]


def _resolved(specifier: str, importer: str) -> str:
    for package, folder in PACKAGES.items():
        if f"{specifier}/".startswith(f"{package}/"):
            return f"vendor/{folder}{specifier.removeprefix(package) or '/index.js'}"
    return posixpath.normpath(posixpath.join(posixpath.dirname(importer), specifier))
