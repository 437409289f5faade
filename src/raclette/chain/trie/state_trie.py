"""The state trie together with the storage tries of its accounts.

Each block's state is one *version* of the trie. The *base* is the version on disk (table.py); later versions are in
memory, and hold only the storage tries that differ from the base's. A *path* is a hashed key with one byte per nibble.
On disk, storage nodes are keyed by the account's full path followed by their own.

Ledgers write a flat state (`chain.storage_keys`), in which the record of an account with storage has a placeholder for
its storage root. `updated` applies such writes to the tries and fills in the roots.
"""

from collections.abc import Mapping, Sequence

from raclette.chain.header import ADDRESS_BYTES, EMPTY_ROOT
from raclette.chain.state import Changes
from raclette.chain.storage_keys import has_stub_root, is_code, is_slot, root_in, with_root
from raclette.chain.trie.nodes import Subtree, path_of
from raclette.chain.trie.persistent import Change, NodeSource, NoSource, Trie
from raclette.primitives.hashing import HASH_BYTES, keccak256

# Cached key hashes, about 250 bytes each; active accounts recur.
PATHS_REMEMBERED_MAX = 100_000
KEY_BYTES_REMEMBERED_MAX = 256  # a peer's false results may have keys of megabytes


class StateTrie(Trie):
    """One version of the state trie. It inherits `root`, the top node, and `source`, which loads nodes from disk.

    `storages` has, by account path, the storage tries changed since the base; the method `storage` finds any account's.
    Versions may share that mapping, so it is only ever replaced, never changed in place.
    """

    __slots__ = ("storages",)

    def __init__(
        self,
        root: Subtree | None = None,
        source: NodeSource | None = None,
        storages: Mapping[bytes, Trie] | None = None,
    ) -> None:
        super().__init__(root, source)
        self.storages: Mapping[bytes, Trie] = storages or {}

    def storage(self, path: bytes) -> Trie:
        """Return the storage trie of the account at `path` (its hashed address). Raises StoreDamaged."""
        changed = self.storages.get(path)
        if changed is not None:
            return changed
        root = root_in(self.get_path(path))  # from the account's record; `EMPTY_ROOT` if there is no such account
        return Trie() if root == EMPTY_ROOT else _storage_of(self.source, path, root)

    def update_paths(self, changes: list[Change]) -> StateTrie:
        """Return a new version with these (path, value) pairs. Unlike `updated`, it leaves all storage as it is."""
        return StateTrie(super().update_paths(changes).root, self.source, self.storages)

    def prove_slots(self, address: bytes, slots: Sequence[int]) -> list[list[bytes]]:
        """Return a proof from the account's storage root for each slot."""
        storage = self.storage(path_of(keccak256(address)))
        return [storage.prove(keccak256(slot.to_bytes(HASH_BYTES))) for slot in slots]

    def drop_shared_storages(self, base: StateTrie) -> None:
        """Drop the storage tries that are shared with `base`, the version that has just become the base.

        This version must descend from `base`. The shared tries are on disk by now, where `storage` finds them again.
        `base` itself keeps its own until `drop_storages`, so that further versions can be compared with it.
        """
        if self.storages and self is not base:
            self.storages = {path: trie for path, trie in self.storages.items() if base.storages.get(path) is not trie}

    def drop_storages(self) -> None:
        """Drop all storage tries from memory, since they are now on disk.

        Call this on the new base, after `drop_shared_storages` has compared the other versions with it.
        """
        self.storages = {}


def _storage_of(source: NodeSource, path: bytes, root: bytes) -> Trie:
    """Open a stored storage trie. Only a `TrieTable` can; with another source, `NoSource` raises InvariantBroken."""
    storage = getattr(source, "storage", None)
    return NoSource().load(path, root) if storage is None else storage(path, root)  # type: ignore[return-value]


class PathCache:
    """A cache of the trie paths of keys. A path depends on its key alone, so no entry goes stale."""

    def __init__(self) -> None:
        self._paths: dict[bytes, bytes] = {}

    def of(self, key: bytes) -> bytes:
        """Return the trie path of a state key."""
        path = self._paths.get(key)
        if path is None:
            if len(key) > KEY_BYTES_REMEMBERED_MAX:
                return path_of(keccak256(key))
            if len(self._paths) > PATHS_REMEMBERED_MAX:
                self._paths.clear()
            path = self._paths[key] = path_of(keccak256(key))
        return path


def updated(trie: StateTrie, changes: Changes, paths: PathCache) -> StateTrie:
    """Return the trie after `changes`, which must include the account record of every changed slot.

    That holds even if the flat record is unchanged: only the records in `changes` get a new storage root.
    A value of None deletes its key. The given version stays as it is.
    """
    # Writes to the state trie itself; slot writes by account path; and (path, record) of the accounts whose storage
    # root must be filled in. Contract code is in no trie.
    writes: list[Change] = []
    slots: dict[bytes, list[Change]] = {}
    awaiting_root: list[tuple[bytes, bytes]] = []
    for key, value in changes.items():
        if len(key) == ADDRESS_BYTES:
            # The "stub" is the placeholder. A deleted account, or one without storage, needs no root filled in.
            if value is None or not has_stub_root(value):
                writes.append((paths.of(key), value))
            else:
                awaiting_root.append((paths.of(key), value))
        elif is_slot(key):
            # A slot's key is one prefix byte, the account's address and the slot's number.
            owner, slot = key[1 : 1 + ADDRESS_BYTES], key[1 + ADDRESS_BYTES :]
            slots.setdefault(paths.of(owner), []).append((paths.of(slot), value))
        elif not is_code(key):  # any other record of the ledger goes into the state trie itself
            writes.append((paths.of(key), value))
    storages = trie.storages
    if slots:
        storages = {**storages} | {path: trie.storage(path).update_paths(edits) for path, edits in slots.items()}
    # The slots must be applied first, since they determine the roots. An account without slot writes keeps its root.
    for path, record in awaiting_root:
        storage = storages.get(path) or trie.storage(path)
        writes.append((path, with_root(record, storage.root_hash)))
    trie = trie.update_paths(writes)
    trie.storages = storages  # safe: `StateTrie.update_paths` returns a new object, even without writes
    return trie
