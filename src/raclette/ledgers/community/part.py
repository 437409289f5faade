"""A ledger as a part of `community`: it gets the transactions to its address, and a state of its own.

The ledger `community` consists of a *host*, the base ledger that executes every transaction and owns nonces and
balances, and of *parts*: embedded ledgers such as the one for elections. A part's state keys get a prefix of 33 bytes,
so none has the length of the host's keys for accounts, names or contracts. A part sees one account: the current
sender's, with the host's nonce and no balance.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Protocol, cast

from raclette.chain.address_index import Mention
from raclette.chain.ledger import BlockContext, Ledger, StateReader, StateWriter, Transaction
from raclette.chain.receipt import Receipt
from raclette.chain.transaction import AccessList
from raclette.ledgers.bank.account import encode_account


class PartLedger(Ledger, Protocol):
    """A ledger with Ethereum's transactions and no fees.

    Its `execute` must finish each transaction before it takes the next from the iterator, because taking one makes the
    state show that transaction's sender instead of the previous one.
    """

    def gas_for(self, to: bytes | None, data: bytes, access_list: AccessList = ()) -> int:
        """Return the gas that such a transaction uses. Raises Refused."""

    def mentions(self, transaction: Transaction, receipt: Receipt) -> Iterable[Mention]:
        """Yield the accounts that the transaction concerns."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PartTransaction(Transaction):
    """A transaction as the host has decoded it; `inner` is the same transaction as its part has decoded it."""

    inner: Transaction


def prefix_of(name: str) -> bytes:
    """Return the prefix of a part's state keys."""
    return b"\xc0" + name.encode().ljust(32, b"\x00")


class PartState:
    """A `StateWriter` for the keys behind `prefix`. Writes to the sender's account are dropped: the host makes them."""

    def __init__(self, state: StateReader, prefix: bytes) -> None:
        self._state = cast(StateWriter, state)  # only `execute` writes, and it gets a writer
        self._prefix = prefix
        self._sender: bytes | None = None
        self._sender_record = b""

    def set_sender(self, sender: bytes, nonce: int) -> None:
        """Make `get(sender)` return an account with this next nonce. The previous sender's account disappears."""
        self._sender, self._sender_record = sender, encode_account(nonce, balance=0)

    def get(self, key: bytes) -> bytes | None:
        return self._sender_record if key == self._sender else self._state.get(self._prefix + key)

    def keys(self, prefix: bytes) -> list[bytes]:
        return [key[len(self._prefix) :] for key in self._state.keys(self._prefix + prefix)]

    def set(self, key: bytes, value: bytes | None) -> None:
        if key != self._sender:
            self._state.set(self._prefix + key, value)

    def checkpoint(self) -> int:
        return self._state.checkpoint()

    def revert(self, mark: int) -> None:
        self._state.revert(mark)


class Part:
    """Adapter between the host and the `ledger` that owns `address`."""

    def __init__(self, address: bytes, ledger: PartLedger) -> None:
        self.address = address
        self.ledger = ledger
        self._prefix = prefix_of(ledger.name)

    def view(self, state: StateReader) -> PartState:
        """Return the part's view of the chain's state."""
        return PartState(state, self._prefix)

    def genesis(self, members: Mapping[str, Any]) -> dict[bytes, bytes]:
        """Return the part's initial state entries. `members` has the form of genesis' `alloc`. Raises ConfigError."""
        return {self._prefix + key: value for key, value in self.ledger.genesis(members).items()}

    def admit(self, transaction: PartTransaction, next_nonce: int, state: StateReader) -> tuple[str, str] | None:
        """Check a transaction for the mempool, given the sender's `next_nonce` from the host. Raises Refused.

        Returns (reason code, message) if it is *futile*: a block could include it, but it would fail. Otherwise returns
        None.
        """
        if self._collides_with_record(transaction.sender, state):
            return "reserved-address", f"the sender's address is the key of a record of {self.ledger.name}"
        view = self.view(state)
        view.set_sender(transaction.sender, next_nonce)
        return self.ledger.admit(transaction.inner, view).futile

    def execute(self, context: BlockContext, transactions: Sequence[PartTransaction], state: StateWriter) -> set[bytes]:
        """Execute a block's transactions to this part, and return the hashes of those that succeeded.

        Call this for every block, even without such transactions. The host has already included them in the block, so
        a transaction that the part skips counts as failed.
        """
        view = self.view(state)

        def with_sender_set() -> Iterator[Transaction]:
            for transaction in transactions:
                if not self._collides_with_record(transaction.sender, state):
                    view.set_sender(transaction.sender, transaction.detail.nonce)
                    yield transaction.inner

        # The host has paid the reward and fixed the block's contents. `is_ordered` forbids the part to omit a
        # transaction by a local policy. With `strict=False`, it skips an invalid one instead of rejecting the block.
        result = self.ledger.execute(replace(context, reward=0, is_ordered=True), with_sender_set(), view, strict=False)
        return {tx.hash for tx, receipt in zip(result.included, result.receipts, strict=True) if receipt.succeeded}

    def _collides_with_record(self, sender: bytes, state: StateReader) -> bool:
        """Return whether the sender's address equals the key of one of the part's records.

        `PartState` would then return the account instead of the record. Any key of 20 bytes can collide, such as that
        of the tally of an election whose name has 19 letters.
        """
        return state.get(self._prefix + sender) is not None

    def inner_transaction(self, transaction: Transaction) -> Transaction | None:
        """Return the transaction as this part has decoded it; None if it has another recipient."""
        if isinstance(transaction, PartTransaction) and transaction.detail.to == self.address:
            return transaction.inner
        return None
