"""The state that the *plain* interpreter, the EVM written in Python, reads and changes during one block.

A failed call must undo its own changes and those of its nested calls, but not its caller's (Yellow Paper, 6.1 and 8).
So accounts, storage and flags are in `Table`s, and `put` notes each old value in a journal that `undo` plays backwards.

The interpreter calls `begin` and `finish` around each transaction, `mark` before each call, and `undo` if it fails.
Nothing is written to the chain's state: at the end, `changes` returns the block's differences.

An account is *absent* if it has no record, and *empty* if its record has no nonce, balance or code. Since the fork
Spurious Dragon (EIP-161), a transaction deletes the empty accounts that it *touches*, for example by paying them 0.
"""

from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from raclette.ledgers.evm.contract import (
    EMPTY_CODE_HASH,
    AccountChange,
    AccountRecord,
    Changes,
    Log,
    Move,
    Reader,
)
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.plain.code import NO_CODE, Code, stored_code
from raclette.primitives.hashing import keccak256

EMPTY = AccountRecord(nonce=0, balance=0, code_hash=EMPTY_CODE_HASH)
# Address of the one account whose `touch` a revert does not undo. Ethereum keeps this exception because mainnet once
# deleted that precompile's empty account after a call to it ran out of gas (EIP-161, addendum).
_RIPEMD160 = (3).to_bytes(20)


class Table[Key, Value](dict[Key, Value]):
    """A read-through cache: `table[key]` loads a missing key, and `loaded` keeps that value despite later writes."""

    def __init__(self, load: Callable[[Key], Value]) -> None:
        super().__init__()
        self._load = load
        self.loaded: dict[Key, Value] = {}

    def __missing__(self, key: Key) -> Value:
        value = self[key] = self.loaded[key] = self._load(key)
        return value

    def changed(self) -> dict[Key, Value]:
        """Return the entries that differ from their loaded values. Each key must have been read before it was set."""
        loaded = self.loaded
        return {key: value for key, value in self.items() if value != loaded[key]}


class Checkpoint(NamedTuple):
    """The point to which `undo` reverts: the lengths of the journal, logs and moves, and the refund counter."""

    journal: int
    logs: int
    refund: int
    moves: int


class World:
    """Accounts, code and storage of a block, and the current transaction's substate (Yellow Paper, 6.1: A).

    The substate is what lasts for only one transaction; `begin` lists it. `reader` supplies the state before the block.
    """

    def __init__(self, fork: Fork, reader: Reader) -> None:
        self._has_empty_accounts = fork < Fork.SPURIOUS  # from that fork on, empty means absent (EIP-161)
        self.accounts: Table[bytes, AccountRecord | None] = Table(reader.account)  # None if absent
        self._storage: dict[bytes, Table[int, int]] = {}  # address -> slot -> value; filled by `slots`
        self._reader = reader
        # Both are keyed by code hash: all code in use, prepared for execution, and the bytes of code set in this block.
        # Neither needs a journal: a revert restores the account's code hash, and just leaves an unused entry here.
        self._codes: Table[bytes, Code] = Table(lambda code_hash: stored_code(reader.code(code_hash)))
        self._codes[EMPTY_CODE_HASH] = NO_CODE
        self._new_codes: dict[bytes, bytes] = {}
        # Accounts deleted in this block, whose earlier storage no longer counts.
        self._wiped: set[bytes] = set()
        # (table, key, old value) for each `put` of the current transaction.
        self._journal: list[tuple[Table[Any, Any], Any, Any]] = []
        self.begin()

    def begin(self) -> None:
        """Reset the substate for a new transaction."""
        self._journal.clear()
        # For each written (address, slot), its value at the start of the transaction.
        self._originals: dict[tuple[bytes, int], int] = {}
        self.logs: list[Log] = []
        self.moves: list[Move] = []  # internal transfers and creations, for the receipt
        self.refund = 0  # gas to give back at the end, for example for clearing a slot
        # Four sets of addresses, kept as tables of flags so that `undo` covers them. `warm` holds what the transaction
        # has accessed, including (address, slot) pairs (EIP-2929).
        self.warm: Table[bytes | tuple[bytes, int], bool] = Table(_false)
        self.touched: Table[bytes, bool] = Table(_false)  # `finish` deletes these if they are empty
        self.created: Table[bytes, bool] = Table(_false)  # since Cancun, SELFDESTRUCT deletes only these (EIP-6780)
        self.destroyed: Table[bytes, bool] = Table(_false)  # by SELFDESTRUCT; they exist until `finish`
        self.transient: Table[tuple[bytes, int], int] = Table(_zero)  # transient storage by (address, slot), EIP-1153

    def put[Key, Value](self, table: Table[Key, Value], key: Key, value: Value) -> None:
        """Set an entry and journal its old value."""
        self._journal.append((table, key, table[key]))
        table[key] = value

    def mark(self) -> Checkpoint:
        """Return a checkpoint."""
        return Checkpoint(len(self._journal), len(self.logs), self.refund, len(self.moves))

    def undo(self, mark: Checkpoint) -> None:
        """Revert all changes since the checkpoint."""
        journal = self._journal
        while len(journal) > mark.journal:
            table, key, before = journal.pop()
            table[key] = before
        del self.logs[mark.logs :]
        del self.moves[mark.moves :]
        self.refund = mark.refund

    def account(self, address: bytes) -> AccountRecord:
        """Return the account, or an empty one."""
        return self.accounts[address] or EMPTY

    def is_dead(self, address: bytes) -> bool:
        """Return whether an account is absent or, since EIP-161, empty."""
        account = self.accounts[address]
        return account is None or (account == EMPTY and not self._has_empty_accounts)

    def is_taken(self, address: bytes) -> bool:
        """Return whether a nonce, code (EIP-684) or storage (EIP-7610) prevents a creation at this address."""
        account = self.account(address)
        if account.nonce or account.code_hash != EMPTY_CODE_HASH:
            return True
        # Only storage from before the block is considered, and not if the account has been deleted since.
        return address not in self._wiped and self._reader.has_storage(address)

    def touch(self, address: bytes) -> None:
        """Mark an account for removal if it ends up empty (EIP-161); before that fork, create it."""
        if self._has_empty_accounts:
            if self.accounts[address] is None:
                self.put(self.accounts, address, EMPTY)
        elif address == _RIPEMD160:
            self.touched[address] = True  # not journalled, so `undo` keeps it
        else:
            self.put(self.touched, address, True)

    def change(
        self, address: bytes, *, nonce: int | None = None, balance: int | None = None, code: bytes | None = None
    ) -> None:
        """Set the fields that are not None, creating the account if it is absent. `code=b""` removes its code."""
        before = self.account(address)
        code_hash = before.code_hash
        if code == b"":
            code_hash = EMPTY_CODE_HASH
        elif code is not None:
            code_hash = keccak256(code)
            self._codes[code_hash] = Code(code)
            self._new_codes[code_hash] = code
        after = AccountRecord(
            before.nonce if nonce is None else nonce, before.balance if balance is None else balance, code_hash
        )
        self.put(self.accounts, address, after)

    def credit(self, address: bytes, amount: int) -> None:
        """Add to a balance. Zero still touches the account."""
        self.touch(address)
        if amount:
            self.change(address, balance=self.account(address).balance + amount)

    def debit(self, address: bytes, amount: int) -> None:
        """Subtract from a balance that the caller has checked."""
        if amount:
            self.touch(address)
            self.change(address, balance=self.account(address).balance - amount)

    def code(self, address: bytes) -> Code:
        """Return the account's code."""
        return self._codes[self.account(address).code_hash]

    def slots(self, address: bytes) -> Table[int, int]:
        """Return the account's storage for reading. Change it with `write`, which can be undone."""
        table = self._storage.get(address)
        if table is None:
            table = self._storage[address] = Table(partial(self._reader.slot, address))
        return table

    def write(self, address: bytes, slot: int, value: int) -> None:
        """Set a word of the account's storage."""
        slots = self.slots(address)
        self._originals.setdefault((address, slot), slots[slot])
        self.put(slots, slot, value)

    def original(self, address: bytes, slot: int) -> int:
        """Return the slot's value at the start of the transaction, on which SSTORE's gas and refund depend."""
        return self._originals.get((address, slot), self.slots(address)[slot])

    def finish(self) -> None:
        """End the transaction: delete self-destructed accounts, and empty touched ones (EIP-161)."""
        deleted = [address for address, flag in self.destroyed.items() if flag]
        deleted += [address for address, flag in self.touched.items() if flag and self.accounts[address] == EMPTY]
        # No `put`, since nothing is undone after this. The table of zeros hides the slots that `reader` still has.
        for address in deleted:
            self.accounts[address] = None
            self._storage[address] = Table(_zero)
            self._wiped.add(address)

    def changes(self) -> Changes:
        """Return the block's changes, sorted by address."""
        accounts: dict[bytes, AccountChange] = {}
        codes: dict[bytes, bytes] = {}
        changed = self.accounts.changed()
        for address in sorted(changed.keys() | self._storage.keys() | self._wiped):
            account = self.accounts[address]
            before = self.accounts.loaded[address]  # as before the block; the line above has loaded it if necessary
            # `wiped` tells the caller to delete the slots that the account had before the block.
            wiped = address in self._wiped and before is not None
            slots = self._storage[address].changed() if address in self._storage else {}
            if address in changed or slots or wiped:
                accounts[address] = AccountChange(account, slots, wiped)
            # Report new code only if an account ends up with it, and not if it was reverted or deleted.
            code_hash = (account or EMPTY).code_hash
            if code_hash != (before or EMPTY).code_hash and code_hash in self._new_codes:
                codes[code_hash] = self._new_codes[code_hash]
        return Changes(accounts, codes)


def _false(_: object) -> bool:
    return False


def _zero(_: object) -> int:
    return 0
