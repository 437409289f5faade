"""Finds the JavaScript modules and fonts that a page needs, so that `site` can add preload links for them.

Without those links, a browser needs one round trip for each level of imports.
"""

import posixpath
import re
from collections.abc import Iterable, Mapping

# Folder in `static/vendor` by the name of its npm package.
PACKAGES = {
    "@noble/ciphers": "noble-ciphers-2.5.0",
    "@noble/curves": "noble-curves-2.5.2",
    "@noble/hashes": "noble-hashes-2.5.1",
    "@scure/base": "scure-base-2.5.1",
    "@scure/bip32": "scure-bip32-2.5.0",
    "@scure/bip39": "scure-bip39-2.5.0",
    "fflate": "fflate-0.8.4",
    "qr": "qr-0.7.3",
    "saxen": "saxen-11.2.0",
}
# The browser's import map. Each package has two entries: "NAME" for its index.js, and "NAME/" for its other files.
IMPORT_MAP = {
    name + end: f"/vendor/{folder}/{file}"
    for name, folder in PACKAGES.items()
    for end, file in (("", "index.js"), ("/", ""))
}
# Captures the specifier of a static import or re-export. It must begin its line, unlike imports in comments.
_IMPORT = re.compile(rb"""^(?:import|export)\s(?:[\w\s{},*$]*?\bfrom\s)?["']([^"']+)["']""", re.MULTILINE)
_FONT = re.compile(rb"url\(/([^)]+\.woff2)\)")


def modules_of(entries: Iterable[str], files: Mapping[str, bytes]) -> list[str]:
    """Return the entries and all modules that they import, without those that `import()` fetches on demand."""
    modules = list(entries)
    for module in modules:  # the list grows during the loop
        for specifier in _IMPORT.findall(files[module]):
            if (name := _resolved(specifier.decode(), module)) not in modules:
                modules.append(name)
    return modules


def fonts_of(style: bytes) -> list[str]:
    """Return the fonts that a style sheet names."""
    return [name.decode() for name in _FONT.findall(style)]


def _resolved(specifier: str, importer: str) -> str:
    """Return the path, within `static`, of the file that the module `importer` imports as `specifier`."""
    for package, folder in PACKAGES.items():
        if f"{specifier}/".startswith(f"{package}/"):
            return f"vendor/{folder}{specifier.removeprefix(package) or '/index.js'}"
    return posixpath.normpath(posixpath.join(posixpath.dirname(importer), specifier))
