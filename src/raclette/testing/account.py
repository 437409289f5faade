"""`Account`: an address with access to its balance, code and storage on a test chain.

Reads go through `Chain.look`, which applies a function to the newest state. Setters use `Chain.edit`, which changes the
state directly, without a transaction.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from raclette.ledgers.evm.contract import AccountRecord
from raclette.ledgers.evm.records import read_account, read_code, read_slot
from raclette.primitives.keys import checksum_address, parse_address
from raclette.testing.values import checked_int, to_data

if TYPE_CHECKING:
    from raclette.testing.chain import Chain
    from raclette.testing.contract import Receipt


class Account(str):
    """A checksummed address (a `str`) bound to a chain. Any account can send, even without its key."""

    _chain: Chain

    def __new__(cls, chain: Chain, address: bytes) -> Account:
        account = super().__new__(cls, checksum_address(address))
        account._chain = chain
        return account

    def __bytes__(self) -> bytes:
        return parse_address(self)

    def __reduce__(self) -> tuple[type[str], tuple[str]]:
        return str, (str(self),)  # a copy is a plain string, so that it does not copy the chain

    @property
    def _record(self) -> AccountRecord:
        return self._chain.look(lambda state: read_account(state, bytes(self)))

    @property
    def balance(self) -> int:
        """Balance in wei; can be set."""
        return self._record.balance

    @balance.setter
    def balance(self, wei: int) -> None:
        self._chain.edit(self, balance=checked_int("balance", wei))

    @property
    def nonce(self) -> int:
        """Number of its next transaction."""
        return self._record.nonce

    @property
    def code(self) -> bytes:
        """The contract's code; can be set."""
        return self._chain.look(lambda state: read_code(state, read_account(state, bytes(self)).code_hash))

    @code.setter
    def code(self, code: bytes) -> None:
        self._chain.edit(self, code=to_data("code", code))

    @property
    def key(self) -> str | None:
        """The private key, for wallets; None if this chain does not have it."""
        return self._chain.keys.get(bytes(self))

    def slot(self, number: int) -> int:
        """Return a word of the contract's storage."""
        slot = checked_int("slot", number)
        return self._chain.look(lambda state: read_slot(state, bytes(self), slot))

    def set_slot(self, number: int, word: int) -> None:
        """Set a word of the contract's storage."""
        self._chain.edit(self, storage={number: word})

    def pay(self, receiver: object, wei: int, data: bytes = b"") -> Receipt:
        """Send money. Raises Reverted if a contract there does not take it."""
        return self._chain.send(receiver, data, sender=self, value=wei)
