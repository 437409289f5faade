"""The comparison of a new backup or snapshot with the file that it would replace, by their manifests."""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, NamedTuple, Self

from raclette.primitives.errors import StoreRefused


class Extent(NamedTuple):
    """The chain of a file, its first and last final block, and its head. A snapshot counts as its last block."""

    genesis: str
    first: int
    last: int
    last_hash: str
    head: int

    @classmethod
    def of(cls, manifest: Mapping[str, Any]) -> Self | None:
        """Read a manifest of either kind; None if it lacks a value."""
        match manifest:
            case {"genesis": str(genesis), "head": int(head), "final": int(last), "final_hash": str(last_hash)}:
                first = manifest.get("first", 0)  # releases without pruning wrote none
                return cls(genesis, max(first, 1), last, last_hash, head) if isinstance(first, int) else None
            case {"genesis": str(genesis), "block": int(last), "block_hash": str(last_hash)}:
                return cls(genesis, last + 1, last, last_hash, last)
        return None

    @property
    def blocks(self) -> int:
        """The number of final blocks after block 0."""
        return self.last + 1 - self.first


def check_continues(file: Path, old: Extent, new: Extent, hash_at: Callable[[int], bytes | None]) -> None:
    """Raise StoreRefused unless the database's chain continues that of `file`. `hash_at` is None for pruned numbers."""
    if old.genesis != new.genesis:
        problem = f"is of another chain, with block 0 {old.genesis:.66}"
    elif old.last > new.last:
        problem = f"has final blocks up to {old.last:,}, but the database only up to {new.last:,}"
    elif old.head > new.head:  # under proof of work, no block may ever be final
        problem = f"has blocks up to {old.head:,}, but the database only up to {new.head:,}"
    elif (found := hash_at(old.last)) is not None and f"0x{found.hex()}" != old.last_hash:
        problem = f"has another final block {old.last:,} than the database"
    else:
        return
    raise StoreRefused(f"{file}: {problem}, so it is not replaced; name another file, or move this one away")


def loses_history(old: Extent, new: Extent) -> bool:
    """Return whether `new` lacks more of `old` than the blocks that a pruning node drops between two backups.

    The number of blocks that such a node has varies by less than half.
    """
    return new.first > old.first and old.blocks > 0 and (old.first == 1 or 2 * new.blocks < old.blocks)
