"""State and block overrides for simulated calls, such as those of `eth_call`.

A client can ask what a call would do if accounts or the block had other values. `overlay_with_overrides` applies the
account overrides, and `SimulatedContext` carries those of the block.
"""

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

    `storage` changes single slots, or replaces the whole storage if `is_whole`. `moved_to` is the new address of a
    precompile; `overlay_with_overrides` ignores it, and `rpc.overrides` turns it into `SimulatedContext.precompiles`.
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

    `chosen`, if set, is the value of PREVRANDAO. `precompiles`, if set, replaces the table of precompiled contracts: it
    maps each address that has one to that precompile's standard address.
    """

    chosen: bytes | None = None
    blob_base_fee: int = 1
    precompiles: Mapping[bytes, bytes] | None = None

    @property
    def random(self) -> bytes:
        """Value of PREVRANDAO."""
        # `slots=True` replaces the class, which breaks `super()` without arguments.
        return self.chosen or super(SimulatedContext, self).random


def overlay_with_overrides(state: StateReader, accounts: Mapping[bytes, AccountOverride]) -> StateWriter:
    """Return an overlay of `state` with the overrides applied. `state` is never written."""
    # To replace a whole storage, hide its old slots. `slots_of` gives the prefix of their keys in the state.
    hidden_prefixes = frozenset(slots_of(address) for address, account in accounts.items() if account.is_whole)
    journal = StateJournal(_HiddenStorage(state, hidden_prefixes))  # buffers all writes in memory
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


class _HiddenStorage(NamedTuple):
    """State view that hides, without reading them, all slots with the given key prefixes."""

    state: StateReader
    # One key prefix for each account. A slot's key is that prefix followed by the 32-byte slot number.
    slots: frozenset[bytes]

    def get(self, key: bytes) -> bytes | None:
        return None if is_slot(key) and key[:-32] in self.slots else self.state.get(key)

    def keys(self, prefix: bytes) -> list[bytes]:
        return [] if prefix in self.slots else self.state.keys(prefix)
