"""Lookup of contract names, ABIs and sources in compiler artifacts.

Names and functions are public only if they come from a trusted artifact that matches the code (in the operator's
folders, or bundled with Raclette), or if the code verifies them: it embeds the hash of the compiler's metadata, which
holds the name, the ABI and the source hashes. Other uploads are visible only to the uploader (`visitors`).
"""

import json
import os
import re
from collections import OrderedDict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from time import monotonic
from typing import NamedTuple

from raclette.ledgers.evm.abi import Interface
from raclette.ledgers.evm.compiled import Compiled, bundled, contracts_in
from raclette.ledgers.evm.contracts import NAMES
from raclette.ledgers.evm.metadata import is_noted_in, named_in, proven_sources
from raclette.primitives.errors import ConfigError, Misuse
from raclette.primitives.hashing import keccak256
from raclette.primitives.units import MEBIBYTE
from raclette.store.files import write_file
from raclette.store.text_files import read_text

# Most files searched, and their largest size; enough for a large project.
FILES_MAX = 5_000
FILE_BYTES_MAX = 16 * MEBIBYTE
# Most bytes of verified uploads, in memory and on disk: a few hundred contracts.
PROVEN_BYTES_MAX = 16 * MEBIBYTE
# Most lookups cached.
KNOWN_MAX = 1_000
# Seconds before a failed lookup is repeated.
PATIENCE_S = 2.0
NAME_LENGTH_MAX = 60
# Names of uploaded files end with their digest. Such files count only if a contract's code verifies them.
_SHOWN = re.compile(r"-([0-9a-f]{12})\.(?:json|sol|vy)$")


class KnownContract(NamedTuple):
    """A contract whose artifact matches its code. `sources` are verified."""

    name: str
    interface: Interface
    sources: dict[str, str]


class _File(NamedTuple):
    """The contracts in one file. `size` is 0 for the operator's files."""

    changed: int
    size: int
    contracts: list[Compiled]


class ArtifactIndex:
    """Index of compiler artifacts by contract code. Searches are slow; use it from one thread at a time."""

    def __init__(self, folders: Sequence[Path] = (), keep: Path | None = None) -> None:
        """Search `folders` and `keep`. Verified uploads are saved in `keep`; the operator may add files there."""
        self._folders = (*folders, keep) if keep else tuple(folders)
        self._keep_in = keep
        self._ours = [bundled(name) for name in NAMES]
        self._proven: list[Compiled] = []
        # Parsed files by path.
        self._files: dict[str, _File] = {}
        self._known: OrderedDict[bytes, KnownContract] = OrderedDict()
        self._missed: dict[bytes, float] = {}

    def recall(self, code: bytes) -> KnownContract | None:
        """Return a cached result of `find` without searching."""
        return self._known.get(keccak256(code))

    def find(self, code: bytes) -> KnownContract | None:
        """Return the contract with this code, or None."""
        digest = keccak256(code)
        if digest in self._known or monotonic() - self._missed.get(digest, -PATIENCE_S) < PATIENCE_S:
            return self._known.get(digest)
        known = self._search(code)
        if known is None:
            self._missed = {} if len(self._missed) > KNOWN_MAX else self._missed
            self._missed[digest] = monotonic()
            return None
        self._known[digest] = known
        if len(self._known) > KNOWN_MAX:
            self._known.popitem(last=False)
        return known

    def _search(self, code: bytes) -> KnownContract | None:
        files = list(self._in_folders())
        trusted = [one for file in files if not file.size for one in file.contracts]
        shown = [*self._proven, *(one for file in files if file.size for one in file.contracts)]
        fitting = next((one for one in (*trusted, *self._ours) if one.runtime.matches(code)), None)
        if fitting is not None and any(fitting is one for one in self._ours):
            return KnownContract(fitting.name, fitting.interface, dict(fitting.sources))
        proven = prove(code, (*trusted, *shown))
        if fitting is None:
            return proven
        return KnownContract(fitting.name, fitting.interface, proven.sources if proven else {})

    def keep(self, code: bytes, shown: Sequence[Compiled]) -> None:
        """Publish the parts of an upload that the contract's code verifies."""
        known = prove(code, shown)
        metadata = next((one.metadata for one in shown if one.metadata and is_noted_in(code, one.metadata)), "")
        if known is None:
            return
        published = self.find(code)
        if published is not None and known.sources.keys() <= published.sources.keys():
            return
        found = Compiled(known.name, b"\0", known.interface, metadata, known.sources)
        self._proven.append(found)
        while sum(map(_size, self._proven)) > PROVEN_BYTES_MAX:
            self._proven.pop(0)
        self._known.clear()
        self._missed.clear()
        if self._keep_in is not None:
            _write(self._keep_in, found)

    def _in_folders(self) -> Iterator[_File]:
        """Yield the artifact files, parsing only those that changed."""
        seen = {}
        left = PROVEN_BYTES_MAX
        for path in self._paths():
            try:
                changed = os.stat(path).st_mtime_ns
                known = self._files.get(path)
                file = known if known and known.changed == changed else _read(path, changed, left)
            except OSError:  # deleted meanwhile, or not readable
                continue
            left -= file.size
            if left >= 0:
                seen[path] = file
                yield file
        self._files = seen

    def _paths(self) -> Iterator[str]:
        left = FILES_MAX
        for folder in self._folders:
            for place, folders, files in os.walk(folder):
                folders[:] = sorted(name for name in folders if not name.startswith("."))
                for file in sorted(files):
                    if left and not file.startswith(".") and file.endswith((".json", ".sol", ".vy")):
                        left -= 1
                        yield os.path.join(place, file)


def prove(code: bytes, files: Iterable[Compiled]) -> KnownContract | None:
    """Return a contract's name, ABI and sources if its code embeds the hash of metadata in `files`."""
    files = list(files)
    metadata = next((one.metadata for one in files if one.metadata and is_noted_in(code, one.metadata)), None)
    if metadata is None:
        return None
    texts = {f"{place}/{name}": text for place, one in enumerate(files) for name, text in one.sources.items()}
    name, abi = named_in(metadata)
    try:
        interface = Interface(abi)
    except Misuse:
        interface = Interface([])
    return KnownContract(printable(name), interface, proven_sources(code, metadata, texts))


def printable(name: str) -> str:
    """Remove unprintable characters from a name and truncate it."""
    return "".join(filter(str.isprintable, name))[:NAME_LENGTH_MAX]


def read_shown(text: str, name: str) -> list[Compiled]:
    """Parse an uploaded artifact or source file. Raises ConfigError."""
    if name.endswith((".sol", ".vy")):
        return [Compiled("", b"", Interface([]), sources={name: text})]
    try:
        found = contracts_in(text, name)
    except Misuse as error:
        raise ConfigError(f"{name}: {error}") from None
    if not found:
        raise ConfigError(f"{name} has no contract with code; accepted: what solc, Foundry or Hardhat write")
    return found


def _size(one: Compiled) -> int:
    return len(one.code) + len(one.metadata) + sum(map(len, one.sources.values()))


def _write(folder: Path, found: Compiled) -> None:
    """Save a contract under a content-derived name, so that nothing is overwritten; skip if the folder is full."""
    sources = {name: {"content": text} for name, text in found.sources.items()}
    _, abi = named_in(found.metadata)
    text = json.dumps(
        {"contractName": found.name, "abi": abi, "bytecode": "0x00", "rawMetadata": found.metadata, "sources": sources}
    )
    folder.mkdir(parents=True, exist_ok=True)
    if sum(file.stat().st_size for file in folder.iterdir() if _SHOWN.search(file.name)) + len(text) > PROVEN_BYTES_MAX:
        return
    plain = "".join(letter for letter in found.name if letter.isalnum())[:40] or "contract"
    file = folder / f"{plain}-{_digest(text)}.json"
    write_file(file, text)


def _digest(text: str) -> str:
    return keccak256(text.encode()).hex()[:12]


def _read(path: str, changed: int, shown_bytes_max: int) -> _File:
    """Parse a file, ignoring unrelated JSON and uploads larger than `shown_bytes_max`. Raises OSError."""
    named, size = _SHOWN.search(path), os.stat(path).st_size
    if named and size > shown_bytes_max:
        return _File(changed, size, [])
    try:
        text = read_text(Path(path), size_max=FILE_BYTES_MAX)
        is_shown = named is not None and named[1] == _digest(text)
        if not path.endswith(".json"):
            found = [Compiled("", b"", Interface([]), sources={Path(path).name: text})]
        else:
            found = contracts_in(text, path) if '"abi"' in text or '"sources"' in text else []
    except (ConfigError, Misuse):
        return _File(changed, 0, [])
    return _File(changed, size if is_shown else 0, found)


def sources_of(code: bytes, files: Sequence[Compiled]) -> Mapping[str, str]:
    """Return the sources in `files` that the code verifies."""
    known = prove(code, files)
    return known.sources if known else {}
