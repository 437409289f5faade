"""What is known of contracts: names, functions and sources, from files that compilers wrote.

Pages show a name or function to everybody only if it comes from the operator (a file in one of his folders, or one that
Raclette brings, which fits the code), or if the code proves it: it carries the digest of its compiler's notes, and they
have the name, the functions and the digests of the sources. What else a visitor shows is for him alone (`visitors`).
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
from raclette.ledgers.evm.compiled import Compiled, contracts_in
from raclette.ledgers.evm.contracts import NAMES, contract_called, is_made_by
from raclette.ledgers.evm.metadata import is_noted_in, named_in, proven_sources
from raclette.primitives.errors import ConfigError, Misuse
from raclette.primitives.hashing import keccak256
from raclette.primitives.units import MEBIBYTE
from raclette.store.files import write_file
from raclette.store.text_files import read_text

# Files that are looked at, and their largest size: what a large project has.
FILES_MAX = 5_000
FILE_BYTES_MAX = 16 * MEBIBYTE
# Bytes of what visitors have shown and codes have proven, in memory and on disk: some hundred contracts.
PROVEN_BYTES_MAX = 16 * MEBIBYTE
# Contracts whose fit is remembered.
KNOWN_MAX = 1_000
# Seconds before folders are searched again for what was not there.
PATIENCE_S = 2.0
NAME_LENGTH_MAX = 60
# Names of files that visitors have shown end with their digest. They count only if a code proves them.
_SHOWN = re.compile(r"-([0-9a-f]{12})\.(?:json|sol|vy)$")


class Known(NamedTuple):
    """A contract whose file fits its code. `sources` are proven to be what was compiled."""

    name: str
    interface: Interface
    sources: dict[str, str]


class _File(NamedTuple):
    """A file's contracts. `size` is 0 for those of the operator."""

    changed: int
    size: int
    contracts: list[Compiled]


class Shelf:
    """Finds the file of a contract by its code. Slow where it searches: any thread may ask, one at a time."""

    def __init__(self, folders: Sequence[Path] = (), keep: Path | None = None) -> None:
        """What visitors show, and a code proves, is kept in the folder `keep`, if there is one. The operator may put
        files there, too."""
        self._folders = (*folders, keep) if keep else tuple(folders)
        self._keep_in = keep
        self._ours = [_ours(name) for name in NAMES]
        self._proven: list[Compiled] = []
        # What each file has, by path.
        self._files: dict[str, _File] = {}
        self._known: OrderedDict[bytes, Known] = OrderedDict()
        self._missed: dict[bytes, float] = {}

    def recall(self, code: bytes) -> Known | None:
        """What `find` has found before; at once."""
        return self._known.get(keccak256(code))

    def find(self, code: bytes) -> Known | None:
        """The contract with this code."""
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

    def _search(self, code: bytes) -> Known | None:
        files = list(self._in_folders())
        trusted = [one for file in files if not file.size for one in file.contracts]
        shown = [*self._proven, *(one for file in files if file.size for one in file.contracts)]
        fitting = next((one for one in (*trusted, *self._ours) if is_made_by(one.code, code)), None)
        if fitting is not None and any(fitting is one for one in self._ours):
            return Known(fitting.name, fitting.interface, dict(fitting.sources))
        proven = prove(code, (*trusted, *shown))
        if fitting is None:
            return proven
        return Known(fitting.name, fitting.interface, proven.sources if proven else {})

    def keep(self, code: bytes, shown: Sequence[Compiled]) -> None:
        """Keep for everybody what a visitor has shown of the contract with this code, as far as the code proves it."""
        known = prove(code, shown)
        metadata = next((one.metadata for one in shown if one.metadata and is_noted_in(code, one.metadata)), "")
        if known is None or self.find(code) not in (None, known):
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
        """Files that have changed are read anew."""
        seen = {}
        left = PROVEN_BYTES_MAX
        for path in self._paths():
            try:
                changed = os.stat(path).st_mtime_ns
                known = self._files.get(path)
                file = known if known and known.changed == changed else _read(path, changed, left)
            except OSError:  # gone meanwhile, or not ours to read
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
                folders.sort()
                for file in sorted(files):
                    if left and file.endswith((".json", ".sol", ".vy")):
                        left -= 1
                        yield os.path.join(place, file)


def prove(code: bytes, files: Iterable[Compiled]) -> Known | None:
    """What the compiler's notes say of a contract, and its sources, if the code has the digest of notes in `files`."""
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
    return Known(printable(name), interface, proven_sources(code, metadata, texts))


def printable(name: str) -> str:
    """A name as pages may show it."""
    return "".join(filter(str.isprintable, name))[:NAME_LENGTH_MAX]


def read_shown(text: str, name: str) -> list[Compiled]:
    """The contracts of a file that a visitor shows: what a compiler wrote, or a source. Raises ConfigError."""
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
    """Under a name that depends on the content: nobody writes over anything. Nothing is written into a full folder."""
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
    """Other JSON lies in such folders as well. Of what visitors have shown, nothing larger than `shown_bytes_max` is
    read. Raises OSError."""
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


def _ours(name: str) -> Compiled:
    ours = contract_called(name)
    return Compiled(name, ours.code, ours.interface, sources={f"{name}.sol": ours.source})


def sources_of(code: bytes, files: Sequence[Compiled]) -> Mapping[str, str]:
    """The texts of `files` from which the code was made, as far as it proves that."""
    known = prove(code, files)
    return known.sources if known else {}
