"""Merkle proofs of a block's transactions and receipts, and of the state that a query reads.

To prove a query, a node runs it on a `RecordedState` and sends the trie nodes for the keys that it read. The client
repeats the query on a `ProvenState`, which answers only from those nodes.
"""

from collections.abc import Iterable, Sequence
from typing import NoReturn

from raclette.chain.header import ADDRESS_BYTES, EMPTY_ROOT
from raclette.chain.ledger import StateReader
from raclette.chain.storage_keys import HAS_STORAGE, is_account, is_code, is_slot, root_in, with_root
from raclette.chain.trie.persistent import trie_of_mapping
from raclette.chain.trie.proof import InvalidProof, value_among, verify_proof
from raclette.primitives.errors import RacletteError, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.rlp import encode_bytes, int_to_bytes

# Most state keys that one proven query may read. A page of 1,000 results reads up to three keys for each.
KEYS_MAX = 4_096
# A leaf holds a whole transaction or receipt, and a receipt's logs may have megabytes.
ITEM_BYTES_MAX = 16 << 20


def prove_item(items: Sequence[bytes], index: int) -> list[bytes]:
    """Build the proof for `proven_item`: the trie nodes from `roots.ordered_root(items)` to one item."""
    # Unlike the state trie, a list's trie does not hash its keys (`secure`).
    trie = trie_of_mapping({_index_key(position): item for position, item in enumerate(items)}, secure=False)
    return trie.prove(_index_key(index))


def proven_item(root: bytes, index: int, proof: Sequence[bytes]) -> bytes:
    """Verify a proof and return its item. Raises InvalidProof, also if it proves that the list has no such item."""
    item = verify_proof(root, _index_key(index), proof, ITEM_BYTES_MAX)
    if item is None:
        raise InvalidProof("proof-absent", f"the list has no item {index}")
    return item


def _index_key(index: int) -> bytes:
    return encode_bytes(int_to_bytes(index))


def _scan_refused() -> Refused:
    return Refused(
        "scans-keys",
        "this query cannot be verified: it scans a range of keys, and the state trie cannot prove that none is missing",
    )


def slot_parts(key: bytes) -> tuple[bytes, bytes]:
    """Split the state key of a contract's storage slot, after its prefix byte, into the address and the slot."""
    return key[1 : 1 + ADDRESS_BYTES], key[1 + ADDRESS_BYTES :]


class RecordedState:
    """A `StateReader` that collects in `read` what a query reads. It raises Refused at a scan and beyond KEYS_MAX."""

    def __init__(self, state: StateReader) -> None:
        self._state = state
        # Key -> value. An absent key (None) is recorded too, since its absence needs a proof as well.
        self.read: dict[bytes, bytes | None] = {}

    def get(self, key: bytes) -> bytes | None:
        if key not in self.read:
            _check_key_limit(len(self.read))
            self.read[key] = self._state.get(key)
        return self.read[key]

    def keys(self, prefix: bytes) -> list[bytes]:
        raise _scan_refused()


def _check_key_limit(keys_read: int) -> None:
    if keys_read >= KEYS_MAX:
        raise Refused("too-many-keys", f"this query cannot be verified: it reads more than {KEYS_MAX:,} keys")


class ProvenState:
    """A `StateReader` that returns only values that are proven against the state root `root`.

    `parts` is the untrusted proof: trie nodes and contract code, in any order. A read raises InvalidProof if the proof
    is insufficient, and Refused at a scan or beyond KEYS_MAX. The ledger's query may catch these errors, so call
    `check` after the query.
    """

    def __init__(self, root: bytes, parts: Iterable[bytes]) -> None:
        self._root = root
        # Parts are found only by the hash computed here, so a forged or surplus one is never read.
        self._by_hash = {keccak256(part): part for part in parts}
        # The proven reads. As in `RecordedState`, a key counts once towards KEYS_MAX, however often it is read.
        self._read: dict[bytes, bytes | None] = {}
        self._failure: RacletteError | None = None

    def get(self, key: bytes) -> bytes | None:
        if key not in self._read:
            try:
                _check_key_limit(len(self._read))
                self._read[key] = self._proven_value(key)
            except (InvalidProof, Refused) as failure:
                self.fail(failure)
        return self._read[key]

    def keys(self, prefix: bytes) -> list[bytes]:
        self.fail(_scan_refused())

    def fail(self, failure: RacletteError) -> NoReturn:
        """Raise `failure`, and keep the first for `check`. Clients call this for other unprovable inputs too."""
        self._failure = self._failure or failure
        raise failure

    def check(self) -> None:
        """Raise the failure of an earlier read, if any."""
        if self._failure is not None:
            raise self._failure

    def _proven_value(self, key: bytes) -> bytes | None:
        """Return the proven value in the form that ledgers read (`storage_keys`).

        In that form, an account with storage has the placeholder `HAS_STORAGE` instead of its storage root.
        """
        # A code key is one prefix byte and the code's hash, so the code proves itself. A slot is in the storage trie
        # whose root its account's record holds. Every other key is in the state trie.
        if is_code(key):
            # Code is in no trie, so its absence cannot be proven: None would let the node hide it.
            if key[1:] not in self._by_hash:
                raise InvalidProof("proof-incomplete", f"it lacks the code 0x{key[1:].hex()}")
            return self._by_hash[key[1:]]
        if is_slot(key):
            address, slot = slot_parts(key)
            return self._trie_value(_storage_root(self._trie_value(self._root, address)), slot)
        value = self._trie_value(self._root, key)
        # An account's key is its bare address. A value there that is no account record is returned unchanged.
        if value is not None and len(key) == ADDRESS_BYTES and _storage_root(value) != EMPTY_ROOT:
            return with_root(value, HAS_STORAGE)
        return value

    def _trie_value(self, root: bytes, key: bytes) -> bytes | None:
        """Look up `key` in the trie with this root, using only the proof's nodes. None means proven absence."""
        return value_among(root, keccak256(key), self._by_hash)


def _storage_root(record: bytes | None) -> bytes:
    # An absent account, or a value of another form, has no storage. A look-up under EMPTY_ROOT gives None without any
    # trie node.
    return root_in(record) if record is not None and is_account(record) else EMPTY_ROOT
