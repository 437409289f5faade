"""The state trie together with the storage tries of its accounts.

On disk, storage nodes are keyed by the account's full path followed by their own. An in-memory version holds only the
storage tries that differ from the base's.
"""

from collections.abc import Mapping, Sequence

from raclette.chain.header import ADDRESS_BYTES, EMPTY_ROOT
from raclette.chain.state import Changes
from raclette.chain.storage_keys import is_code, is_slot, lacks_root, root_in, with_root
from raclette.chain.trie.nodes import Kept, path_of
from raclette.chain.trie.persistent import Change, NodeSource, NoSource, Trie
from raclette.primitives.hashing import HASH_BYTES, keccak256

# Cached key hashes, about 250 bytes each; active accounts recur.
PATHS_REMEMBERED_MAX = 100_000


class StateTrie(Trie):
    """One version of the state trie. `storages` holds the changed storage tries by account path."""

    __slots__ = ("storages",)

    def __init__(
        self, root: Kept | None = None, source: NodeSource | None = None, storages: Mapping[bytes, Trie] | None = None
    ) -> None:
        super().__init__(root, source)
        self.storages: Mapping[bytes, Trie] = storages or {}

    def storage(self, path: bytes) -> Trie:
        """Return the storage trie of the account at `path` (its hashed address). Raises StoreDamaged."""
        known = self.storages.get(path)
        if known is not None:
            return known
        root = root_in(self.get_path(path))
        return Trie() if root == EMPTY_ROOT else _storage_of(self.source, path, root)

    def update_paths(self, changes: list[Change]) -> "StateTrie":
        """Return a new version of the account trie with the same storage tries."""
        return StateTrie(super().update_paths(changes).root, self.source, self.storages)

    def prove_slots(self, address: bytes, slots: Sequence[int]) -> list[list[bytes]]:
        """Return a proof from the account's storage root for each slot."""
        storage = self.storage(path_of(keccak256(address)))
        return [storage.prove(keccak256(slot.to_bytes(HASH_BYTES))) for slot in slots]

    def settled(self, base: "StateTrie") -> None:
        """Drop the storage tries that are shared with the new `base`."""
        if self.storages and self is not base:
            self.storages = {path: trie for path, trie in self.storages.items() if base.storages.get(path) is not trie}

    def leave_accounts(self) -> None:
        """Drop all storage tries. Call on the new base after `settled` has run on the other versions."""
        self.storages = {}


def _storage_of(source: NodeSource, path: bytes, root: bytes) -> Trie:
    storage = getattr(source, "storage", None)
    return NoSource().load(path, root) if storage is None else storage(path, root)  # type: ignore[return-value]


class Paths:
    """A cache of the trie paths of state keys, which saves hashing."""

    def __init__(self) -> None:
        self._known: dict[bytes, bytes] = {}

    def of(self, key: bytes) -> bytes:
        """Return the trie path of a state key."""
        path = self._known.get(key)
        if path is None:
            if len(self._known) > PATHS_REMEMBERED_MAX:
                self._known.clear()
            path = self._known[key] = path_of(keccak256(key))
        return path


def updated(trie: StateTrie, changes: Changes, paths: Paths) -> StateTrie:
    """Return the trie after `changes`, which must include the account record of every changed slot."""
    moves: list[Change] = []
    slots: dict[bytes, list[Change]] = {}
    rootless: list[tuple[bytes, bytes]] = []
    for key, value in changes.items():
        if len(key) == ADDRESS_BYTES:
            if value is None or not lacks_root(value):
                moves.append((paths.of(key), value))
            else:
                rootless.append((paths.of(key), value))
        elif is_slot(key):
            owner, slot = key[1 : 1 + ADDRESS_BYTES], key[1 + ADDRESS_BYTES :]
            slots.setdefault(paths.of(owner), []).append((paths.of(slot), value))
        elif not is_code(key):
            moves.append((paths.of(key), value))
    storages = trie.storages
    if slots:
        storages = {**storages} | {path: trie.storage(path).update_paths(own) for path, own in slots.items()}
    for path, record in rootless:
        storage = storages.get(path) or trie.storage(path)
        moves.append((path, with_root(record, storage.root_hash)))
    trie = trie.update_paths(moves)
    trie.storages = storages
    return trie
