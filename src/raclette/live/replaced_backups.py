"""Checks that keep a new backup, a new snapshot or an empty database from destroying a node's history.

A *backup* file has a node's blocks and state; a *snapshot* file has the state at one final block. Both begin with a
*manifest* that describes them. A new file may overwrite an old one only if the database *continues* the old file's
chain: it has the same genesis, reaches at least as far, and agrees on the old file's last final block.
"""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, NamedTuple, Self

from raclette.chain.archive import FINALIZED_KEY, GENESIS_KEY, HEAD_KEY, Archive, read_kept
from raclette.live.folder_metadata import CHAIN_FILE, has_run, is_in_server_backup, read_metadata
from raclette.node import snapshot
from raclette.primitives.errors import StoreRefused
from raclette.store.contract import Store, Table
from raclette.store.database import FORMAT_VERSION
from raclette.store.row_file import manifest_of

# The keys of a manifest that name a format, each with the latest that this version knows.
_FORMATS = {"database_format": FORMAT_VERSION, "snapshot_format": snapshot.FORMAT}


class NotContinued(StoreRefused):
    """The refusal to replace a file whose chain the database does not continue."""


class Extent(NamedTuple):
    """The range of blocks that a file or database has. Hashes are hexadecimal, with 0x.

    `genesis` is the hash of block 0. `first` is the lowest stored block above it, `last` the last final block, and
    `head` the newest block, all as heights. A snapshot counts as an empty range: `first` is `last + 1`.
    """

    genesis: str
    first: int
    last: int
    last_hash: str
    head: int

    @classmethod
    def of(cls, file: Path, manifest: Mapping[str, Any]) -> Self:
        """Read the manifest of a `file` of either kind. Raises StoreRefused if this version cannot compare it."""
        for key, latest in _FORMATS.items():
            if (version := manifest.get(key, latest)) not in range(1, latest + 1):
                raise _refusal(file, f"has {key} {version!r:.20}, but this version reads up to {latest}")
        # The first case is a backup's manifest, and the second a snapshot's.
        match {"first": 0, **manifest}:  # releases without pruning wrote no `first`
            case {
                "genesis": str(genesis),
                "first": int(first),
                "final": int(last),
                "final_hash": str(last_hash),
                "head": int(head),
            }:
                return cls(genesis, max(first, 1), last, last_hash, head)
            case {"genesis": str(genesis), "block": int(last), "block_hash": str(last_hash)}:
                return cls(genesis, last + 1, last, last_hash, last)
        raise _refusal(file, "does not say which blocks it has")

    @classmethod
    def of_database(cls, store: Store) -> Self:
        """Return what a backup of this database would have. Raises StoreDamaged."""
        archive = Archive(store)
        genesis = archive.need_hash(Table.META, GENESIS_KEY)
        head, final = (archive.need_header(archive.need_hash(Table.META, key)) for key in (HEAD_KEY, FINALIZED_KEY))
        first = max(read_kept(store).block, 1)  # `block` is the lowest block that is not pruned
        return cls(f"0x{genesis.hex()}", first, final.number, f"0x{final.hash.hex()}", head.number)

    @property
    def blocks(self) -> int:
        """The number of blocks after block 0, final or not."""
        return self.head + 1 - self.first


def check_replaced(
    file: Path, target: Path, manifest: Mapping[str, Any], hash_at: Callable[[int], bytes | None]
) -> Path | None:
    """Check that a file with this manifest may replace `target`, which is `file` with its symbolic link followed.

    `hash_at` returns the database's block hash at a height. If `target` has history that the new file lacks, the result
    is a free path to which the caller must first move it; otherwise None. Raises StoreRefused, OSError.
    """
    new, old = Extent.of(file, manifest), extent_of(file, manifest["kind"])
    if old is None:
        return None
    if problem := why_not_continued(old, new, hash_at):
        raise _refusal(file, problem)
    if not loses_history(old, new):
        return None
    # The name may be taken: after a restore, a pruning node can pass the same heights a second time.
    name = f"{target.name}.{old.first}-{old.head}"
    preserved, copies = target.with_name(name), 1
    while preserved.exists():
        copies += 1
        preserved = target.with_name(f"{name}.{copies}")
    return preserved


def refuse_empty_chain(data_dir: Path, genesis_hash: bytes) -> None:
    """Raise StoreRefused if the folder's node may once have had blocks. Call it for a database that has none."""
    # A file beside the database records the last final height. If it is unreadable, any earlier run counts.
    metadata = read_metadata(data_dir, genesis_hash)
    had_blocks = metadata.final > 0 if metadata else has_run(data_dir, genesis_hash)
    if not had_blocks and is_in_server_backup(data_dir):  # the folder is part of a whole server's backup
        copied = extent_of(data_dir.absolute().parent / CHAIN_FILE, "backup")
        had_blocks = copied is None or copied.head > 0  # a missing or damaged copy may have had blocks
    if had_blocks:
        raise StoreRefused(
            f"{data_dir}: the database has no blocks, although this node has run before, so it would begin a second, "
            "empty chain. Restore a complete backup, or let the node catch up with its peers: "
            "see `raclette docs backup-and-upgrade`"
        )


def extent_of(file: Path, kind: str) -> Extent | None:
    """Return the file's extent; None if it is absent or empty, or its manifest is damaged. Raises StoreRefused."""
    if not file.exists() or not file.stat().st_size:
        return None
    with file.open("rb") as old:
        manifest = manifest_of(old, str(file))  # None for a foreign file; empty if the manifest is damaged
    if manifest is None or manifest.get("kind", kind) != kind:
        raise StoreRefused(f"{file}: exists and is not a {kind}; name another file")
    return Extent.of(file, manifest) if manifest else None


def why_not_continued(old: Extent, new: Extent, hash_at: Callable[[int], bytes | None]) -> str:
    """Return why `new` does not continue `old`, or "" if it does. `hash_at` returns None for pruned heights."""
    if old.genesis != new.genesis:
        return f"belongs to another chain, whose block 0 is {old.genesis:.66}"
    if old.last > new.last:
        return f"has final blocks up to {old.last:,}, but the database only up to {new.last:,}"
    if old.head > new.head:  # under proof of work, no block may ever be final
        return f"has blocks up to {old.head:,}, but the database only up to {new.head:,}"
    if (block_hash := hash_at(old.last)) is not None and f"0x{block_hash.hex()}" != old.last_hash:
        return f"differs from the database in final block {old.last:,}"
    return ""


def _refusal(file: Path, problem: str) -> StoreRefused:
    return NotContinued(f"{file}: {problem}, so it is not replaced; name another file, or move this one away")


def loses_history(old: Extent, new: Extent) -> bool:
    """Return whether `new` lacks more of `old` than the blocks that a pruning node drops between two backups.

    That is so if `new` starts later, and `old` either has the whole history or more than twice as many blocks: the
    number of blocks that a pruning node keeps varies over time, but ordinary pruning never halves it.
    """
    return new.first > old.first and old.blocks > 0 and (old.first == 1 or 2 * new.blocks < old.blocks)
