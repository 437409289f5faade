"""In-memory EVM state with Ethereum's state root."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from raclette.chain.trie.persistent import root_of_mapping
from raclette.ledgers.evm.contract import AccountRecord, Changes
from raclette.primitives import rlp
from raclette.primitives.errors import Misuse
from raclette.primitives.hashing import keccak256
from raclette.primitives.rlp import int_to_bytes


def _no_block(number: int) -> bytes:
    raise Misuse(f"there is no block {number}")


@dataclass
class MemoryState:
    """Accounts, code and storage in dictionaries. Implements `raclette.ledgers.evm.contract.Reader`."""

    block_hash: Callable[[int], bytes] = _no_block
    accounts: dict[bytes, AccountRecord] = field(default_factory=dict)
    codes: dict[bytes, bytes] = field(default_factory=dict)
    storage: dict[bytes, dict[int, int]] = field(default_factory=dict)

    def put(
        self,
        address: bytes,
        *,
        nonce: int = 0,
        balance: int = 0,
        code: bytes = b"",
        storage: Mapping[int, int] | None = None,
    ) -> None:
        """Create or replace an account."""
        code_hash = keccak256(code)
        self.accounts[address] = AccountRecord(nonce, balance, code_hash)
        self.codes[code_hash] = code
        self.storage[address] = {slot: value for slot, value in (storage or {}).items() if value}

    def account(self, address: bytes) -> AccountRecord | None:
        """Return the account, or None."""
        return self.accounts.get(address)

    def code(self, code_hash: bytes) -> bytes:
        """Return the code with this hash."""
        return self.codes[code_hash]

    def slot(self, address: bytes, slot: int) -> int:
        """Return the value of a storage slot."""
        return self.storage.get(address, {}).get(slot, 0)

    def has_storage(self, address: bytes) -> bool:
        """Return whether the account has a non-zero storage slot."""
        return bool(self.storage.get(address))

    def copy(self) -> MemoryState:
        """Return an independent copy."""
        storage = {address: dict(slots) for address, slots in self.storage.items()}
        return MemoryState(self.block_hash, dict(self.accounts), dict(self.codes), storage)

    def apply(self, changes: Changes) -> None:
        """Apply a block's changes. A `wiped` account loses its earlier slots, and one that is None is deleted."""
        self.codes |= changes.codes
        for address, change in changes.accounts.items():
            slots = {} if change.wiped else self.storage.get(address, {})
            slots |= change.storage
            self.storage[address] = {slot: value for slot, value in slots.items() if value}
            if change.account is None:
                self.accounts.pop(address, None)
            else:
                self.accounts[address] = change.account

    def root(self) -> bytes:
        """Compute Ethereum's state root (Yellow Paper, 4.1)."""
        return root_of_mapping({address: self._encode(address, record) for address, record in self.accounts.items()})

    def _encode(self, address: bytes, record: AccountRecord) -> bytes:
        slots = self.storage.get(address, {})
        storage_root = root_of_mapping(
            {slot.to_bytes(32): rlp.encode_bytes(int_to_bytes(value)) for slot, value in slots.items()}
        )
        return rlp.encode([int_to_bytes(record.nonce), int_to_bytes(record.balance), storage_root, record.code_hash])
