"""The state while a block is executed: what was read, what has changed, and how to take it back.

All that a call can change stands in tables, and every change of a table goes through `put`, which notes what was there
before. So a call that fails is undone by one loop, however deep it was (Yellow Paper, 6.1 and 8: the checkpoint state).
"""

from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple, TypeVar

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

Key = TypeVar("Key")
Value = TypeVar("Value")

EMPTY = AccountRecord(0, 0, EMPTY_CODE_HASH)
# The precompile that once ran out of gas on the main chain and was touched nevertheless (EIP-161, addendum).
_RIPEMD160 = (3).to_bytes(20)


class Table(dict[Key, Value]):
    """A dictionary that asks `load` for what it lacks, and remembers what the answer was."""

    def __init__(self, load: Callable[[Key], Value]) -> None:
        super().__init__()
        self._load = load
        self.loaded: dict[Key, Value] = {}

    def __missing__(self, key: Key) -> Value:
        value = self[key] = self.loaded[key] = self._load(key)
        return value

    def changed(self) -> dict[Key, Value]:
        """What differs from what was loaded."""
        loaded = self.loaded
        return {key: value for key, value in self.items() if value != loaded[key]}


class Mark(NamedTuple):
    """A moment to which `undo` can return."""

    journal: int
    logs: int
    refund: int
    moves: int


class World:
    """Accounts, code and storage of a block, and what only the present transaction knows of (Yellow Paper, 6.1: A)."""

    def __init__(self, fork: Fork, reader: Reader) -> None:
        self._has_empty_accounts = fork < Fork.SPURIOUS  # EIP-161
        self.accounts: Table[bytes, AccountRecord | None] = Table(reader.account)
        self._storage: dict[bytes, Table[int, int]] = {}
        self._reader = reader
        self._codes: Table[bytes, Code] = Table(lambda code_hash: stored_code(reader.code(code_hash)))
        self._codes[EMPTY_CODE_HASH] = NO_CODE
        self._new_codes: dict[bytes, bytes] = {}
        self._wiped: set[bytes] = set()
        self._journal: list[tuple[Table[Any, Any], Any, Any]] = []
        self.begin()

    def begin(self) -> None:
        """A transaction begins."""
        self._journal.clear()
        self._originals: dict[tuple[bytes, int], int] = {}
        self.logs: list[Log] = []
        self.moves: list[Move] = []
        self.refund = 0
        # Of addresses; `warm` of (address, slot) as well (EIP-2929).
        self.warm: Table[bytes | tuple[bytes, int], bool] = Table(_no)
        self.touched: Table[bytes, bool] = Table(_no)
        self.created: Table[bytes, bool] = Table(_no)
        self.destroyed: Table[bytes, bool] = Table(_no)
        self.transient: Table[tuple[bytes, int], int] = Table(_zero)  # EIP-1153

    def put(self, table: Table[Key, Value], key: Key, value: Value) -> None:
        """Change an entry, for as long as the present call does not fail."""
        self._journal.append((table, key, table[key]))
        table[key] = value

    def mark(self) -> Mark:
        """Now."""
        return Mark(len(self._journal), len(self.logs), self.refund, len(self.moves))

    def undo(self, mark: Mark) -> None:
        """Take back all that was done since."""
        journal = self._journal
        while len(journal) > mark.journal:
            table, key, before = journal.pop()
            table[key] = before
        del self.logs[mark.logs :]
        del self.moves[mark.moves :]
        self.refund = mark.refund

    def account(self, address: bytes) -> AccountRecord:
        """The account; an empty one if there is none."""
        return self.accounts[address] or EMPTY

    def is_dead(self, address: bytes) -> bool:
        """Is there nothing, or only an empty account? Before EIP-161 an empty account was something."""
        account = self.accounts[address]
        return account is None or (account == EMPTY and not self._has_empty_accounts)

    def is_taken(self, address: bytes) -> bool:
        """Can no contract be created there, because one is, or somebody who has sent transactions (EIP-684), or what
        one has left (EIP-7610)?"""
        account = self.account(address)
        if account.nonce or account.code_hash != EMPTY_CODE_HASH:
            return True
        return address not in self._wiped and self._reader.has_storage(address)

    def touch(self, address: bytes) -> None:
        """What is still empty at the end of the transaction goes (EIP-161); before, whoever was called existed."""
        if self._has_empty_accounts:
            if self.accounts[address] is None:
                self.put(self.accounts, address, EMPTY)
        elif address == _RIPEMD160:
            self.touched[address] = True
        else:
            self.put(self.touched, address, True)

    def change(
        self, address: bytes, *, nonce: int | None = None, balance: int | None = None, code: bytes | None = None
    ) -> None:
        """Set what is given."""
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
        """Money from nowhere, or nothing, which touches an account all the same."""
        self.touch(address)
        if amount:
            self.change(address, balance=self.account(address).balance + amount)

    def debit(self, address: bytes, amount: int) -> None:
        """The caller knows that the account has it."""
        if amount:
            self.touch(address)
            self.change(address, balance=self.account(address).balance - amount)

    def code(self, address: bytes) -> Code:
        """The account's code."""
        return self._codes[self.account(address).code_hash]

    def slots(self, address: bytes) -> Table[int, int]:
        """The account's storage."""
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
        """What the slot held when the transaction began."""
        return self._originals.get((address, slot), self.slots(address)[slot])

    def finish(self) -> None:
        """The transaction ends: accounts go that destroyed themselves, or were met and are empty (EIP-161)."""
        gone = [address for address, is_so in self.destroyed.items() if is_so]
        gone += [address for address, is_so in self.touched.items() if is_so and self.accounts[address] == EMPTY]
        for address in gone:
            self.accounts[address] = None
            self._storage[address] = Table(_zero)
            self._wiped.add(address)

    def changes(self) -> Changes:
        """What the block has done, in the order of addresses."""
        accounts: dict[bytes, AccountChange] = {}
        codes: dict[bytes, bytes] = {}
        changed = self.accounts.changed()
        for address in sorted(changed.keys() | self._storage.keys() | self._wiped):
            account = self.accounts[address]
            before = self.accounts.loaded[address]
            wiped = address in self._wiped and before is not None
            slots = self._storage[address].changed() if address in self._storage else {}
            if address in changed or slots or wiped:
                accounts[address] = AccountChange(account, slots, wiped)
            code_hash = (account or EMPTY).code_hash
            if code_hash != (before or EMPTY).code_hash and code_hash in self._new_codes:
                codes[code_hash] = self._new_codes[code_hash]
        return Changes(accounts, codes)


def _no(_: object) -> bool:
    return False


def _zero(_: object) -> int:
    return 0
