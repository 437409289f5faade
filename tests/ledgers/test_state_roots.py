"""Tests of the state roots that a node computes and stores, against py-evm, py-trie and Ethereum's cases.

All nodes would agree on a wrong root, so only an outside reference notices it.
"""

import random
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest
import rlp
from eth_utils import keccak
from further_seeds import further
from py_evm_chain import PyEvmChain
from state_workload import ADDRESSES, CELLS, CHAIN_ID, CONTRACTS, DELEGATING, FUNDS, SLOTS, draw_transactions
from trie import HexaryTrie

from raclette.chain import transaction
from raclette.chain.chain import Chain, ChainCallbacks
from raclette.chain.genesis import Genesis, make_genesis_block
from raclette.chain.limits import ChainLimits
from raclette.chain.storage_keys import slot_key, slots_of
from raclette.chain.trie import subtrees
from raclette.chain.trie.bulk import nodes_of_state, root_of_state
from raclette.engine.contract import Draft
from raclette.lab.ethereum.case_files import Task, run
from raclette.ledgers import ledger_of
from raclette.ledgers.evm.machines import machine_called
from raclette.ledgers.evm.records import read_account, read_code, read_slot
from raclette.primitives import hashing
from raclette.store.contract import Table
from raclette.store.database import open_store
from raclette.store.memory import MemoryStore

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:SELFDESTRUCT opcode:DeprecationWarning")]

BLOCKS = {"bank": 30, "shanghai": 80, "prague": 50}
PRAGUE_TIME = 20
# The base follows the head closely, so that short reorganisations move it back, and older states come from the history.
TIGHT = ChainLimits(layers_kept=1, flush_blocks=2, undo_depth=3, bodies_kept=2, side_layers_max=2, trie_nodes_max=40)
# Only before Cancun does self-destruction delete storage that earlier blocks wrote.
SHANGHAI = {"londonBlock": 0, "shanghaiTime": 0}
PRAGUE = SHANGHAI | {"cancunTime": PRAGUE_TIME, "pragueTime": PRAGUE_TIME}


def evm_genesis(**parameters):
    return Genesis("pbft", "evm", CHAIN_ID, ledger_parameters=parameters, alloc=FUNDS | CONTRACTS, base_fee=100)


GENESES = {
    "bank": Genesis("pbft", "bank", CHAIN_ID, alloc=FUNDS, base_fee=100),
    "shanghai": evm_genesis(fork=SHANGHAI),
    "prague": evm_genesis(fork=PRAGUE, burnBaseFee=True, movingBaseFee=True),
}


def block_reward(number):
    return 10**9 if number % 3 else 0


class Chains:
    """The same blocks in py-evm, in a `Chain` with default limits in memory, and in one with `TIGHT` on RocksDB."""

    def __init__(self, genesis, folder, draw):
        self._genesis, self._folder, self._draw = genesis, folder, draw
        self._first, self._first_state = make_genesis_block(genesis, ledger_of(genesis), root_of_state)
        self.reference = PyEvmChain(genesis, self._first.hash)
        self.in_memory = self._open(MemoryStore(), ChainLimits())
        self.store = open_store(folder, CHAIN_ID, self._first.hash)
        self.on_disk = self._open(self.store, TIGHT)

    def _open(self, store, limits):
        ledger, callbacks = ledger_of(self._genesis), ChainCallbacks(block_reward)
        return Chain.open(
            store, self._first, self._first_state, ledger, chain_id=CHAIN_ID, callbacks=callbacks, limits=limits
        )

    def reopen(self, *, with_database):
        """Open the chain on disk anew, without a flush. Reopening the database too takes a tenth of a second."""
        if with_database:
            self.store.close()
            self.store = open_store(self._folder, CHAIN_ID, self._first.hash)
        limits = replace(TIGHT, layers_kept=self._draw.randrange(4), flush_blocks=self._draw.randint(1, 3))
        self.on_disk = self._open(self.store, limits)

    def close(self):
        self.store.close()

    def add_block(self, parent):
        """Build a random block in one chain, compare its root, and adopt it in both."""
        draw = self._draw
        timestamp = parent.timestamp + draw.randint(1, 3)
        raws = draw_transactions(
            draw,
            self.reference.accounts(parent.hash),
            has_contracts=self._genesis.ledger == "evm",
            has_delegations=self.reference.is_prague(timestamp),
        )
        draft = Draft(timestamp, draw.choice(ADDRESSES), transactions=tuple(raws))
        block = draw.choice([self.in_memory, self.on_disk]).build(parent, draft)
        assert list(block.transactions) == raws
        expected = self.reference.execute(block, block_reward(block.number))
        assert block.header.state_root.hex() == expected.hex(), f"root of block {block.number}"
        transaction.recover_ahead(raws)
        for chain in (self.in_memory, self.on_disk):
            chain.check(block)
            chain.adopt(block.hash)
        return block.header


def assert_reads_agree(chain, header, accounts):
    """Compare the flat state, which contracts and clients read, and the proofs of slots with py-evm's `accounts`."""
    state = chain.state(header.hash)
    for address in ADDRESSES:
        account = read_account(state, address)
        assert (state.get(address) is not None) == accounts.account_exists(address)
        assert (account.nonce, account.balance) == (accounts.get_nonce(address), accounts.get_balance(address))
        assert read_code(state, account.code_hash) == accounts.get_code(address)
    for address in (*CELLS, DELEGATING):
        storage = {slot: accounts.get_storage(address, slot) for slot in SLOTS}
        assert {slot: read_slot(state, address, slot) for slot in SLOTS} == storage
        assert state.keys(slots_of(address)) == [slot_key(address, slot) for slot in SLOTS if storage[slot]]
        if record := proven(header.state_root, address, chain.prove(header.hash, address)):
            storage_root = rlp.decode(record)[2]
            for slot, proof in zip(SLOTS, chain.prove_slots(header.hash, address, SLOTS), strict=True):
                expected = rlp.encode(storage[slot]) if storage[slot] else b""
                assert proven(storage_root, slot.to_bytes(32), proof) == expected


def proven(root, key, proof):
    return HexaryTrie.get_from_proof(root, keccak(key), [rlp.decode(node) for node in proof])


def disable_compiled_code(monkeypatch):
    monkeypatch.setattr("raclette.ledgers.evm.ledger.best_machine", lambda: machine_called("plain"))
    monkeypatch.setattr(subtrees, "operations", subtrees.SubtreeOperations())
    monkeypatch.setattr(hashing, "_keccak256", hashing._by_library)
    monkeypatch.setattr(transaction, "_read_transfer", transaction._read_no_transfer)


@pytest.mark.parametrize("seed", [0, *further(*range(1, 10))])
@pytest.mark.parametrize("code", ["compiled", "python"])
@pytest.mark.parametrize("rules", GENESES)
def test_chain_has_py_evms_state_through_reorganisations_and_restarts(rules, code, seed, tmp_path, monkeypatch):
    if code == "python":
        disable_compiled_code(monkeypatch)
    draw = random.Random(f"{rules} {code} {seed}")
    with closing(Chains(GENESES[rules], tmp_path / "chain", draw)) as chains:
        headers = [chains.on_disk.genesis]
        assert headers[0].state_root == chains.reference.blocks[headers[0].hash].state_root
        for step in range(1, BLOCKS[rules] + 1):
            chain = chains.on_disk
            parents = [header for header in headers[-8:] if chain.is_ancestor(chain.finalized.hash, header.hash)]
            head = chains.add_block(draw.choice(parents) if step % 4 == 0 else chain.head)
            headers.append(head)
            if step % 13 == 0:
                chain.finalize(head.hash)
            if step % 9 == 0:
                chains.reopen(with_database=step == 27)
                chain = chains.on_disk
            assert root_of_state(dict(chain.entries())) == head.state_root
            assert dict(chains.store.scan(Table.TRIE)) == dict(nodes_of_state(dict(chains.store.scan(Table.STATE))))
            if step % 3 == 0:  # reads fill caches, which most blocks should find empty
                earlier = chain.canonical(max(head.number - draw.randrange(10), 0))
                assert_reads_agree(chain, earlier, chains.reference.accounts(earlier.hash))
        assert chains.reference.is_prague(head.timestamp) == (rules == "prague")
        for chain in (chains.in_memory, chains.on_disk):
            chain.finalize(head.hash)
            chain.flush()
            assert_reads_agree(chain, head, chains.reference.accounts(head.hash))
            assert list(chain.verify()) == []


@pytest.mark.parametrize(
    "name",
    [
        "evmone/part-1/state_transition",
        "legacy-constantinople/part-2/stSystemOperationsTest",
        "legacy-constantinople/part-2/stZeroCallsTest",
        "tests-cancun/part-1/stCreate2",
        "tests-cancun/part-1/stRefundTest",
    ],
)
def test_stored_state_has_the_roots_of_ethereums_cases(name):
    """These files create, clear and delete accounts and storage. `make nightly-evm` runs all."""
    path = Path(__file__).parent / "ethereum_cases" / f"{name}.json.gz"
    report = run(Task(path, "native", every=1, only="", seconds=60))
    assert report.failures == []
    assert report.passed > 0
