"""Block execution for `bank`: each account is decoded once, changed in memory and written once.

The state is unchanged until `finish`, so an invalid block leaves no trace. Hot path: a few microseconds per transfer.

A transaction is a transfer, a registration in the directory of names, or a change of the validator registry (the
*roll*). `Bank.decode` has run the stateless checks. `transaction.gas` is the gas used; `detail.gas` is the sender's
limit.
"""

from collections.abc import Callable

from raclette.chain.ledger import BlockContext, StateWriter, Transaction
from raclette.chain.receipt import Receipt
from raclette.chain.transaction import EthereumTransaction
from raclette.chain.validator_registry import ROLL_ADDRESS
from raclette.ledgers.bank import directory
from raclette.ledgers.bank.account import decode_account, encode_account
from raclette.ledgers.bank.registry import Registry


class _Account:
    """A working copy. `record` is what the state held when it was read."""

    __slots__ = ("balance", "nonce", "record")

    def __init__(self, record: bytes | None) -> None:
        self.record = record
        self.nonce, self.balance = decode_account(record)


class BlockExecutor:
    """Working set of one block. Call `obstacle`, then `run`, for each transaction; `finish` writes the state."""

    __slots__ = ("_accounts", "_context", "_registry", "_state", "gas_used")

    def __init__(
        self,
        context: BlockContext,
        state: StateWriter,
        chain_id: int,
        stake: Callable[[bytes], int] | None = None,
    ) -> None:
        """Start a block. With `stake` (account -> stake before the block), a full roll can evict its lowest stake."""
        self._context = context
        self._registry = Registry(state, chain_id, stake)  # buffers the changes of both directory and roll
        self._state = state
        # Touched accounts in order of first use, which is the order of writing.
        self._accounts: dict[bytes, _Account] = {}
        self.gas_used = 0

    def _account(self, address: bytes) -> _Account:
        account = self._accounts.get(address)
        if account is None:
            account = self._accounts[address] = _Account(self._state.get(address))
        return account

    def obstacle(self, transaction: Transaction) -> str | None:
        """Return the reason code if the transaction cannot be executed now, else None. Changes nothing."""
        detail: EthereumTransaction = transaction.detail
        # The direct lookup saves a call if the account is loaded already.
        account = self._accounts.get(transaction.sender) or self._account(transaction.sender)
        if detail.nonce != account.nonce:
            return "nonce-too-low" if detail.nonce < account.nonce else "nonce-too-high"
        if detail.max_fee < self._context.base_fee:
            return "fee-below-base"
        # EIP-1559: the balance must cover the transaction's maximum cost, even if less is charged.
        if detail.gas * detail.max_fee + detail.value > account.balance:
            return "insufficient-funds"
        return None

    def run(self, transaction: Transaction) -> Receipt:
        """Execute a transaction that `obstacle` accepts. The beneficiary can spend the fee within the same block."""
        detail: EthereumTransaction = transaction.detail
        gas, to, value = transaction.gas, detail.to, detail.value
        sender = self._accounts.get(transaction.sender) or self._account(transaction.sender)
        sender.nonce += 1
        if detail.max_fee:
            # `price` is the effective gas price of EIP-1559. The beneficiary gets all of it; no base fee is burnt.
            fee = gas * detail.price(self._context.base_fee)
            sender.balance -= fee
            self._account(self._context.beneficiary).balance += fee
        self.gas_used += gas
        succeeded = True
        if to == directory.DIRECTORY_ADDRESS:
            succeeded = self._registry.register(transaction.sender, detail.data)  # the fee is due either way
        elif to == ROLL_ADDRESS:
            succeeded = self._registry.enroll(transaction.sender, detail.data)
        elif value and to is not None:
            sender.balance -= value
            self._account(to).balance += value
        # The fields are success, cumulative gas, transaction type, logs, and internal transfers.
        return tuple.__new__(Receipt, (succeeded, self.gas_used, detail.type, (), ()))  # faster than the constructor

    def finish(self) -> None:
        """Pay the reward and write what changed; an account with nothing left is removed (EIP-161)."""
        if self._context.reward:
            self._account(self._context.beneficiary).balance += self._context.reward
        write = self._state.set
        for address, account in self._accounts.items():
            record = encode_account(account.nonce, account.balance) if account.nonce or account.balance else None
            if record != account.record:
                write(address, record)
        self._registry.write()
