"""An Ethereum test case's state as a node stores it, so that the case also tests the node's storage code.

A node stores the state twice: as flat key-value *records*, and as the nodes of the Merkle trie over them. Most cases
cannot run as blocks of a `Chain`: they choose their own headers, have no signatures, or have accounts that a genesis
refuses. So this module wires up the storage components itself.
"""

from raclette.chain.archive import Archive
from raclette.chain.base import Base
from raclette.chain.block import Block
from raclette.chain.dict_state import DictState
from raclette.chain.execution import Executor
from raclette.chain.header import Header
from raclette.chain.limits import ChainLimits
from raclette.chain.opening import begin
from raclette.chain.state import StateJournal
from raclette.chain.tree import TreeNode
from raclette.chain.trie.bulk import nodes_of_state, root_of_nodes
from raclette.lab.ethereum.state import MemoryState
from raclette.ledgers.evm.contract import AccountChange, Changes
from raclette.ledgers.evm.ledger import Evm
from raclette.ledgers.evm.records import write_changes
from raclette.ledgers.evm.simulated_calls import BlockReader
from raclette.primitives.hashing import ZERO_HASH
from raclette.store.contract import Table
from raclette.store.memory import MemoryStore

_CHAIN_ID = 1


class StoredState:
    """A stored copy of the state before one block. The EVM interpreter reads it through `reader`."""

    def __init__(self, state: MemoryState) -> None:
        records = _records_of(state)
        nodes = nodes_of_state(records)
        header = Header(ZERO_HASH, number=0, timestamp=0, state_root=root_of_nodes(nodes))
        self._store = MemoryStore()
        archive, ledger, limits = Archive(self._store), Evm(_CHAIN_ID), ChainLimits()
        # Write the state to the store as that of block 0.
        begin(archive, Block(header), records, _CHAIN_ID, nodes)
        self._executor = Executor(ledger, ledger.decode, limits)
        # `Base` manages the state in the store. The journal collects the block's writes in memory, on top of it.
        self._base = Base(archive, header, self._executor, limits)
        self._base.begin_history()
        self._journal = StateJournal(self._base.layer())
        self.reader = BlockReader(self._journal, state.block_hash)

    def write_and_compare(self, changes: Changes, root: bytes) -> str | None:
        """Store the block's changes. Return an error text unless trie, records and stored nodes all have `root`."""
        write_changes(changes, self._journal)
        written = self._journal.changes()
        trie = self._executor.update(self._base.trie, written)
        if trie.root_hash != root:
            return f"a node's trie has the root 0x{trie.root_hash.hex()} instead of 0x{root.hex()}"
        header = Header(self._base.header.hash, number=1, timestamp=1, state_root=root)
        # Commit the changes as block 1 (a `TreeNode` is a block in the block tree); the last two arguments keep all
        # undo records. Then rebuild the trie from the stored records alone, and compare.
        self._base.advance([TreeNode(header, reward=0, changes=written)], trie, (), self._base.undo_from)
        nodes = nodes_of_state(dict(self._store.scan(Table.STATE)))
        if root_of_nodes(nodes) != root:
            return f"a node's stored records have the root 0x{root_of_nodes(nodes).hex()} instead of 0x{root.hex()}"
        if differing := set(nodes) ^ set(self._store.scan(Table.TRIE)):
            path, _ = min(differing)
            return f"a node's stored trie differs from its records at key {path.hex() or 'root'}"
        return None


def _records_of(state: MemoryState) -> dict[bytes, bytes]:
    accounts = {
        address: AccountChange(account, state.storage.get(address, {})) for address, account in state.accounts.items()
    }
    records = DictState({})
    write_changes(Changes(accounts, state.codes), records)
    return records.entries
