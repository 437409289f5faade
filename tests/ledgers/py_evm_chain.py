"""Reference for a chain's states: py-evm executes the signed transactions, and py-trie computes the roots.

It uses none of Raclette's code. It takes number, time, beneficiary, gas limit and base fee from Raclette's headers.
"""

from typing import NamedTuple

import rlp
from eth.constants import BLANK_ROOT_HASH
from eth.db.account import AccountDB
from eth.db.atomic import AtomicDB
from eth.vm.execution_context import ExecutionContext
from eth.vm.forks import PragueVM, ShanghaiVM
from eth.vm.forks.prague.constants import HISTORY_SERVE_WINDOW, HISTORY_STORAGE_ADDRESS
from eth_utils import int_to_big_endian, keccak, to_bytes
from trie import HexaryTrie
from trie.iter import NodeIterator

# The records that Raclette's trie has beyond Ethereum's (`ledgers.evm.records`).
BURNT_KEY, FORK_KEY = b"\x0cburnt", b"\x0cfork"
PRAGUE_RECORD = b"\x0d"


class ReferenceBlock(NamedTuple):
    """py-evm's root after a block, the root with Raclette's records, and all money that was ever issued."""

    accounts_root: bytes
    state_root: bytes
    issued: int


class PyEvmChain:
    """The states of a tree of blocks: under Shanghai's rules, and from the genesis' `pragueTime` on under Prague's."""

    def __init__(self, genesis, genesis_hash):
        self._database = AtomicDB()
        self._chain_id = genesis.chain_id
        self._burns = genesis.ledger_parameters.get("burnBaseFee", False)
        self._prague_time = genesis.ledger_parameters.get("fork", {}).get("pragueTime")
        accounts = AccountDB(self._database, BLANK_ROOT_HASH)
        for text, entry in genesis.alloc.items():
            address = to_bytes(hexstr=text)
            accounts.set_balance(address, entry.get("balance", 0))
            if "code" in entry:
                accounts.set_nonce(address, 1)
                accounts.set_code(address, to_bytes(hexstr=entry["code"]))
            for slot, word in entry.get("storage", {}).items():
                accounts.set_storage(address, int(slot, 16), int(word, 16))
        accounts.persist()
        root = accounts.state_root
        self.blocks = {genesis_hash: ReferenceBlock(root, root, self._sum_of_balances(root))}

    def accounts(self, block_hash):
        """Return py-evm's accounts after a block."""
        return AccountDB(self._database, self.blocks[block_hash].accounts_root)

    def is_prague(self, timestamp):
        return self._prague_time is not None and timestamp >= self._prague_time

    def execute(self, block, reward):
        """Execute a block on its parent's state, and return the state root that its header must have."""
        header, parent = block.header, self.blocks[block.header.parent_hash]
        is_prague = self.is_prague(header.timestamp)
        rules = PragueVM if is_prague else ShanghaiVM
        state = rules.get_state_class()(self._database, self._context(header), parent.accounts_root)
        if is_prague:
            slot = (header.number - 1) % HISTORY_SERVE_WINDOW
            state.set_storage(HISTORY_STORAGE_ADDRESS, slot, int.from_bytes(header.parent_hash))
        for raw in block.transactions:
            transaction = rules.get_transaction_builder().decode(raw)
            state.lock_changes()
            computation = state.apply_transaction(transaction)
            # The base fee is paid with the tip, so a beneficiary that self-destructs loses both.
            if not self._burns and header.beneficiary not in computation.get_accounts_for_deletion():
                gas = rules.finalize_gas_used(transaction, computation)
                state.delta_balance(header.beneficiary, gas * header.base_fee)
        if reward:
            state.delta_balance(header.beneficiary, reward)
        state.persist()

        trie, issued = HexaryTrie(self._database, state.state_root), parent.issued + reward
        if burnt := issued - self._sum_of_balances(state.state_root):
            trie[keccak(BURNT_KEY)] = int_to_big_endian(burnt)
        if is_prague:
            trie[keccak(FORK_KEY)] = PRAGUE_RECORD
        self.blocks[block.hash] = ReferenceBlock(state.state_root, trie.root_hash, issued)
        return trie.root_hash

    def _context(self, header):
        return ExecutionContext(
            coinbase=header.beneficiary,
            timestamp=header.timestamp,
            block_number=header.number,
            difficulty=0,
            mix_hash=header.mix_hash,
            gas_limit=header.gas_limit,
            prev_hashes=[header.parent_hash],
            chain_id=self._chain_id,
            base_fee_per_gas=header.base_fee,
            excess_blob_gas=0,
        )

    def _sum_of_balances(self, root):
        records = NodeIterator(HexaryTrie(self._database, root)).values()
        return sum(int.from_bytes(rlp.decode(record)[1]) for record in records)
