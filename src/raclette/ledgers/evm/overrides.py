"""State and block overrides for simulated calls, such as those of `eth_call`."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

from raclette.chain.ledger import BlockContext, StateReader, StateWriter
from raclette.chain.state import StateJournal
from raclette.chain.storage_keys import is_slot, slots_of
from raclette.ledgers.evm.contract import AccountChange, Changes
from raclette.ledgers.evm.records import read_account, write_changes
from raclette.primitives.hashing import keccak256


class AccountOverride(NamedTuple):
    """Override of an account; None keeps a field.

    `storage` changes single slots, or replaces all if `is_whole`. `moved_to` is the new address of a precompile.
    """

    nonce: int | None = None
    balance: int | None = None
    code: bytes | None = None
    storage: Mapping[int, int] = {}
    is_whole: bool = False
    moved_to: bytes | None = None


@dataclass(frozen=True, slots=True)
class SimulatedContext(BlockContext):
    """Context of a simulated block.

    `chosen` overrides its randomness. `precompiles` maps addresses to the original addresses of moved precompiles.
    """

    chosen: bytes | None = None
    blob_base_fee: int = 1
    precompiles: Mapping[bytes, bytes] | None = None

    @property
    def random(self) -> bytes:
        """Value of PREVRANDAO."""
        return self.chosen or super(SimulatedContext, self).random


def suppose(state: StateReader, accounts: Mapping[bytes, AccountOverride]) -> StateWriter:
    """Return an overlay of `state` with the overrides applied. `state` is never written."""
    emptied = frozenset(slots_of(address) for address, account in accounts.items() if account.is_whole)
    journal = StateJournal(_Emptied(state, emptied))
    codes = {keccak256(account.code): account.code for account in accounts.values() if account.code}
    changes: dict[bytes, AccountChange] = {}
    for address, account in accounts.items():
        record = read_account(journal, address)
        if account.nonce is not None:
            record = record._replace(nonce=account.nonce)
        if account.balance is not None:
            record = record._replace(balance=account.balance)
        if account.code is not None:
            record = record._replace(code_hash=keccak256(account.code))
        changes[address] = AccountChange(record, account.storage)
    write_changes(Changes(changes, codes), journal)
    return journal


class _Emptied(NamedTuple):
    """State view that hides, without reading them, all slots with the given key prefixes."""

    state: StateReader
    slots: frozenset[bytes]

    def get(self, key: bytes) -> bytes | None:
        return None if is_slot(key) and key[:-32] in self.slots else self.state.get(key)

    def keys(self, prefix: bytes) -> list[bytes]:
        return [] if prefix in self.slots else self.state.keys(prefix)
