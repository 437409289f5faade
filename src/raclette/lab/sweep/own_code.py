"""The user's files that rows depend on: custom protocols, mining rules and ledgers, and a scenario's data files."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from raclette.ledgers import LEDGERS
from raclette.primitives.errors import ConfigError
from raclette.protocols import MINING_RULES, PROTOCOLS
from raclette.store.extensions import LEDGER, PROTOCOL, Kind, find
from raclette.store.sources import Source, digest_of, sources_of


@dataclass(frozen=True)
class OwnCode:
    """Custom extensions by kind and name, and the hashes of their source files by name. It travels to the workers.

    `files` has the hashes of the data files by absolute path.
    """

    extensions: tuple[tuple[Kind, str], ...] = ()
    digests: Mapping[str, str] = field(default_factory=dict)
    files: Mapping[str, str] = field(default_factory=dict)

    def difference(self) -> str:
        """Say how this process's code differs, in memory or on disk; return "" if it is the same.

        The disk counts since an import inside a function reads it later, as does a new process.
        """
        try:
            sources = _load(self.extensions)
        except ConfigError as error:
            return str(error)
        loaded = {source.name: source.digest for source in sources}
        edited = {source.name: "" for source in sources if source.is_edited()}
        files = {path: digest_of(Path(path)) for path in self.files}
        return changes({**self.digests, **self.files}, loaded | edited | files)


def own_code(protocols: Iterable[str], ledgers: Iterable[str], files: Iterable[Path] = ()) -> OwnCode:
    """Hash the custom protocols and ledgers as this process loaded them, and the data files. Raises ConfigError."""
    extensions = (
        *((PROTOCOL, name) for name in sorted(set(protocols).difference(PROTOCOLS, MINING_RULES))),
        *((LEDGER, name) for name in sorted(set(ledgers).difference(LEDGERS))),
    )
    digests = {source.name: source.digest for source in _load(extensions)}
    return OwnCode(extensions, digests, {str(path): digest_of(path) for path in sorted(files)})


def changes(before: Mapping[str, str], after: Mapping[str, str]) -> str:
    """Name the files whose hashes differ, as in "agora.py has changed"; return "" if there are none."""
    names = sorted(name for name in {*before, *after} if before.get(name) != after.get(name))
    return f"{', '.join(names)} {'has' if len(names) == 1 else 'have'} changed" if names else ""


def _load(extensions: Iterable[tuple[Kind, str]]) -> list[Source]:
    sources: list[Source] = []
    for kind, name in extensions:
        module = find(kind, name)
        if module is None:
            raise ConfigError(f"the {kind.word} {name!r} is missing")
        sources += sources_of(module)
    return sources
