"""Tests of contract storage tries: roots and proofs of slots below the state trie, in memory and on disk."""

import pytest

from raclette.chain.header import EMPTY_ROOT
from raclette.chain.state import FlatState, StateJournal, StateLayer
from raclette.chain.storage_keys import HAS_STORAGE, code_key, slot_key, slots_of, with_root
from raclette.chain.trie.bulk import nodes_of_state, root_of_state
from raclette.chain.trie.nodes import path_of
from raclette.chain.trie.persistent import root_of_mapping
from raclette.chain.trie.proof import verify_proof
from raclette.chain.trie.state_trie import PathCache, StateTrie, updated
from raclette.chain.trie.table import TrieTable
from raclette.ledgers.bank.account import encode_account
from raclette.primitives.hashing import keccak256
from raclette.primitives.randomness import Random
from raclette.primitives.rlp import encode_bytes, int_to_bytes
from raclette.store.contract import Batch, Table
from raclette.store.memory import MemoryStore

ADDRESSES = [keccak256(bytes((index,)))[:20] for index in range(12)]


def draw(random: Random, state: dict[bytes, bytes]) -> dict[bytes, bytes | None]:
    """Draw changes as a ledger makes them: slots change with their account's record and are deleted with it."""
    changes: dict[bytes, bytes | None] = {}
    for address in random.sample(ADDRESSES, 4):
        own = [key for key in state if key[1:21] == address]
        if random.below(5) == 0:
            changes |= dict.fromkeys([*own, address])
            continue
        plain = encode_account(random.below(9), 1 + random.below(10**20))
        if random.below(3):
            for _ in range(1 + random.below(6)):
                word = int_to_bytes(random.below(3) * random.below(2**250))
                changes[slot_key(address, random.below(20))] = encode_bytes(word) if word else None
            changes[address] = with_root(plain, HAS_STORAGE)
        elif not own:
            changes[address] = plain
    changes[code_key(keccak256(b"code"))] = b"code"
    return changes


def expected_root(state: dict[bytes, bytes]) -> bytes:
    """Compute the state root as in the Yellow Paper, section 4.1."""
    accounts = {}
    for address in filter(state.get, ADDRESSES):
        slots = {key[21:]: value for key, value in state.items() if len(key) == 53 and key[1:21] == address}
        accounts[address] = with_root(state[address], root_of_mapping(slots))
    return root_of_mapping(accounts)


@pytest.mark.slow
def test_versions_in_memory_and_on_disk_agree_with_the_yellow_paper() -> None:
    random = Random(5)
    store, paths = MemoryStore(), PathCache()
    table = TrieTable(store)
    state: dict[bytes, bytes] = {}
    base = table.open(EMPTY_ROOT, EMPTY_ROOT)
    for step in range(40):
        new = base
        for _ in range(1 + random.below(3)):  # several blocks, then the base moves over them
            changes = draw(random, state)
            new = updated(new, changes, paths)
            state = {key: value for key, value in (state | changes).items() if value}
            assert new.root_hash == expected_root(state) == root_of_state(state), step
        batch = Batch()
        table.write(batch, base, new)
        store.write(batch)
        assert dict(store.scan(Table.TRIE)) == dict(nodes_of_state(state)), "nothing missing, no garbage"
        new.drop_shared_storages(base)
        if random.below(2):
            table = TrieTable(store)  # simulates a restart
        base = table.open(new.root_hash, EMPTY_ROOT) if random.below(2) else new


def test_a_slot_is_proven_from_its_accounts_record() -> None:
    random, state, trie = Random(2), dict[bytes, bytes](), StateTrie()
    for _ in range(9):
        changes = draw(random, state)
        trie = updated(trie, changes, PathCache())
        state = {key: value for key, value in (state | changes).items() if value}
    address = next(key[1:21] for key in state if len(key) == 53)
    root = trie.storage(path_of(keccak256(address))).root_hash
    record = verify_proof(trie.root_hash, keccak256(address), trie.prove(keccak256(address)))
    assert record == with_root(state[address], root)
    for slot, proof in enumerate(trie.prove_slots(address, range(20))):
        assert verify_proof(root, keccak256(slot.to_bytes(32)), proof) == state.get(slot_key(address, slot))


def test_keys_are_found_by_prefix_in_every_kind_of_state() -> None:
    """Includes a prefix that ends with 0xff."""
    address = bytes(19) + b"\xff"
    mine = [slot_key(address, slot) for slot in range(4)]
    store, batch = MemoryStore(), Batch()
    for key in (*mine[:3], slot_key(bytes(18) + b"\x01\x00", 0), address):
        batch.put(Table.STATE, key, b"\x01")
    store.write(batch)
    layer = StateLayer(FlatState(store)).child(1, {mine[0]: None, mine[3]: b"\x02"})
    journal = StateJournal(layer)
    journal.set(mine[1], None)
    assert (layer.keys(slots_of(address)), journal.keys(slots_of(address))) == (mine[1:], mine[2:])
