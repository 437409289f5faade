"""Lookup of contract names, ABIs and sources in compiler artifacts.

The chain holds only a contract's bytecode. To show more, the block explorer needs an *artifact*: the compiler's output
(`Compiled`). Any visitor can upload one, and could lie in it, so only two kinds are shown to everybody:

- *Trusted*: it is in the node operator's folders or bundled with Raclette, and its bytecode matches the chain's.
- *Verified* ("proven" in names): the chain's bytecode embeds the hash of the artifact's *metadata*, the compiler's JSON
  with the name, the ABI and the hash of each source file. Only hashes are compared; nothing is recompiled.

`ArtifactIndex.find` searches both kinds, and `publish_verified` adds uploads. The module `visitors` keeps unverified
uploads, which only the uploader sees.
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
from raclette.ledgers.evm.compiled import Compiled, bundled, parse_contracts
from raclette.ledgers.evm.contracts import NAMES
from raclette.ledgers.evm.metadata import matches_metadata, name_and_abi_of, proven_sources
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
# Limits the cache of successful lookups, which drops its oldest, and that of failed ones, which is emptied.
KNOWN_MAX = 1_000
# Seconds before a failed lookup is repeated.
RETRY_AFTER_S = 2.0
NAME_LENGTH_MAX = 60
# Saved uploads share a folder with the operator's files. A file counts as an upload, and so is not trusted, if its name
# ends with the `_digest` of its text.
_UPLOAD_NAME = re.compile(r"-([0-9a-f]{12})\.(?:json|sol|vy)$")


class KnownContract(NamedTuple):
    """What may be shown of a contract: its name, ABI and source texts by file name (verified or bundled ones only)."""

    name: str
    interface: Interface
    sources: dict[str, str]


class _File(NamedTuple):
    """A parsed file of the searched folders."""

    changed: int  # modification time in ns
    size: int  # bytes charged to PROVEN_BYTES_MAX: non-zero for an upload, so 0 marks the contracts as trusted
    contracts: list[Compiled]  # empty if the file is unrelated, invalid or too large


class ArtifactIndex:
    """Index of compiler artifacts by contract code. Searches are slow; use it from one thread at a time."""

    def __init__(self, folders: Sequence[Path] = (), keep: Path | None = None) -> None:
        """Search `folders` and `keep`. Verified uploads are saved in `keep`; the operator may add files there."""
        self._folders = (*folders, keep) if keep else tuple(folders)
        self._upload_folder = keep
        self._bundled = [bundled(name) for name in NAMES]
        self._proven: list[Compiled] = []  # verified uploads, oldest first
        # Parsed files by path.
        self._files: dict[str, _File] = {}
        # By code hash: the results of successful searches, and the time of each failed one.
        self._known: OrderedDict[bytes, KnownContract] = OrderedDict()
        self._missed_at: dict[bytes, float] = {}

    def cached(self, code: bytes) -> KnownContract | None:
        """Return a cached result of `find` without searching."""
        return self._known.get(keccak256(code))

    def find(self, code: bytes) -> KnownContract | None:
        """Return the contract with this code, or None."""
        digest = keccak256(code)
        # Do not search for known code, or for code whose search has failed a moment ago. The default time is old
        # enough to let a first search through.
        if digest in self._known or monotonic() - self._missed_at.get(digest, -RETRY_AFTER_S) < RETRY_AFTER_S:
            return self._known.get(digest)
        known = self._search(code)
        if known is None:
            self._missed_at = {} if len(self._missed_at) > KNOWN_MAX else self._missed_at
            self._missed_at[digest] = monotonic()
            return None
        self._known[digest] = known
        if len(self._known) > KNOWN_MAX:
            self._known.popitem(last=False)
        return known

    def _search(self, code: bytes) -> KnownContract | None:
        """Search all artifacts. A trusted one that matches the code takes precedence for the name and the ABI."""
        files = list(self._scan_folders())
        trusted = [one for file in files if not file.size for one in file.contracts]
        uploads = [*self._proven, *(one for file in files if file.size for one in file.contracts)]
        matching = next((one for one in (*trusted, *self._bundled) if one.runtime.matches(code)), None)
        # Bundled sources are shown as they are. All others must be verified, even those of a trusted artifact.
        if matching is not None and any(matching is one for one in self._bundled):
            return KnownContract(matching.name, matching.interface, dict(matching.sources))
        proven = verify_contract(code, (*trusted, *uploads))
        if matching is None:
            return proven
        return KnownContract(matching.name, matching.interface, proven.sources if proven else {})

    def publish_verified(self, code: bytes, uploads: Sequence[Compiled]) -> None:
        """Make `find` return the parts of `uploads` that `code` verifies, and save them if there is a folder."""
        verified = verify_contract(code, uploads)
        metadata = next((one.metadata for one in uploads if one.metadata and matches_metadata(code, one.metadata)), "")
        if verified is None:
            return
        published = self.find(code)
        if published is not None and verified.sources.keys() <= published.sources.keys():
            return  # the upload adds no source file
        # The uploaded bytecode is not verified, so one zero byte stands in for it.
        artifact = Compiled(
            verified.name, code=b"\0", interface=verified.interface, metadata=metadata, sources=verified.sources
        )
        self._proven.append(artifact)
        while sum(map(_size, self._proven)) > PROVEN_BYTES_MAX:
            self._proven.pop(0)
        # Other bytecode may embed the same metadata hash, so any cached result may be outdated.
        self._known.clear()
        self._missed_at.clear()
        if self._upload_folder is not None:
            _save_upload(self._upload_folder, artifact)

    def _scan_folders(self) -> Iterator[_File]:
        """Yield the artifact files, parsing only those that changed. Exhausting the iterator updates `_files`."""
        current_files = {}
        upload_bytes_left = PROVEN_BYTES_MAX
        for path in self._paths():
            try:
                mtime_ns = os.stat(path).st_mtime_ns
                cached = self._files.get(path)
                file = (
                    cached if cached and cached.changed == mtime_ns else _parse_file(path, mtime_ns, upload_bytes_left)
                )
            except OSError:  # deleted meanwhile, or not readable
                continue
            upload_bytes_left -= file.size
            if upload_bytes_left >= 0:  # once it is negative, all later files are left out, trusted ones too
                current_files[path] = file
                yield file
        self._files = current_files

    def _paths(self) -> Iterator[str]:
        files_left = FILES_MAX
        for folder in self._folders:
            for directory, folders, files in os.walk(folder):
                folders[:] = sorted(name for name in folders if not name.startswith("."))
                for file in sorted(files):
                    if files_left and not file.startswith(".") and file.endswith((".json", ".sol", ".vy")):
                        files_left -= 1
                        yield os.path.join(directory, file)


def verify_contract(code: bytes, files: Iterable[Compiled]) -> KnownContract | None:
    """Return a contract's name, ABI and sources if its code embeds the hash of metadata in `files`."""
    files = list(files)
    metadata = next((one.metadata for one in files if one.metadata and matches_metadata(code, one.metadata)), None)
    if metadata is None:
        return None
    # `proven_sources` matches texts by hash and names them as the metadata does, so these keys need only be unique.
    texts = {f"{index}/{name}": text for index, one in enumerate(files) for name, text in one.sources.items()}
    name, abi = name_and_abi_of(metadata)
    try:
        interface = Interface(abi)
    except Misuse:  # a malformed ABI; the name and the sources are still verified
        interface = Interface([])
    return KnownContract(printable(name), interface, proven_sources(code, metadata, texts))


def printable(name: str) -> str:
    """Remove unprintable characters from a name and truncate it."""
    return "".join(filter(str.isprintable, name))[:NAME_LENGTH_MAX]


def parse_upload(text: str, name: str) -> list[Compiled]:
    """Parse an uploaded artifact or source file. Raises ConfigError."""
    if name.endswith((".sol", ".vy")):
        return [Compiled("", b"", Interface([]), sources={name: text})]  # only a source: no name, bytecode or ABI
    try:
        contracts = parse_contracts(text, name)
    except Misuse as error:
        raise ConfigError(f"{name}: {error}") from None
    if not contracts:
        raise ConfigError(f"{name} has no contract with code; choose a file compiled by solc, Foundry or Hardhat")
    return contracts


def _size(artifact: Compiled) -> int:
    return len(artifact.code) + len(artifact.metadata) + sum(map(len, artifact.sources.values()))


def _save_upload(folder: Path, artifact: Compiled) -> None:
    """Save an artifact under a name that marks it as an upload, unless saved uploads would pass PROVEN_BYTES_MAX."""
    sources = {name: {"content": text} for name, text in artifact.sources.items()}
    _, abi = name_and_abi_of(artifact.metadata)
    text = json.dumps(
        {
            "contractName": artifact.name,
            "abi": abi,
            "bytecode": "0x00",
            "rawMetadata": artifact.metadata,
            "sources": sources,
        }
    )
    folder.mkdir(parents=True, exist_ok=True)
    if (
        sum(file.stat().st_size for file in folder.iterdir() if _UPLOAD_NAME.search(file.name)) + len(text)
        > PROVEN_BYTES_MAX
    ):
        return
    stem = "".join(letter for letter in artifact.name if letter.isalnum())[:40] or "contract"
    file = folder / f"{stem}-{_digest(text)}.json"
    write_file(file, text)


def _digest(text: str) -> str:
    return keccak256(text.encode()).hex()[:12]


def _parse_file(path: str, mtime_ns: int, upload_bytes_max: int) -> _File:
    """Parse a file, ignoring unrelated JSON and uploads larger than `upload_bytes_max`. Raises OSError."""
    name_match, size = _UPLOAD_NAME.search(path), os.stat(path).st_size
    if name_match and size > upload_bytes_max:
        return _File(mtime_ns, size, [])
    try:
        text = read_text(Path(path), size_max=FILE_BYTES_MAX)
        is_upload = name_match is not None and name_match[1] == _digest(text)
        if not path.endswith(".json"):
            contracts = [Compiled("", b"", Interface([]), sources={Path(path).name: text})]
        else:
            contracts = parse_contracts(text, path) if '"abi"' in text or '"sources"' in text else []
    except ConfigError, Misuse:
        return _File(mtime_ns, 0, [])
    return _File(mtime_ns, size if is_upload else 0, contracts)


def sources_of(code: bytes, files: Sequence[Compiled]) -> Mapping[str, str]:
    """Return the sources in `files` that the code verifies."""
    known = verify_contract(code, files)
    return known.sources if known else {}
