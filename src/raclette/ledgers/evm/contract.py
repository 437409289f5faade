"""Interface of an EVM interpreter (`Machine`), which executes one block's transactions on the parent's state.

For each block, the caller creates a machine, makes the fork's `system_call`s, calls `transact` for each transaction
and `credit` for rewards, and stores the result of `changes`. The machine itself writes nothing: it reads the parent's
state through a `Reader`, and buffers all changes.

The caller has verified encoding and signatures; the machine checks what depends on the state. An invalid transaction
gives a `Refusal`, and must stay out of the block. A valid one gives a `Result`, and pays its fee even if it fails.
Addresses have 20 bytes, hashes 32. Imports of the form `X as X` are re-exported as part of this interface.

"Contract" in this module's name means that interface. The interpreters `plain` (Python) and `native` (compiled)
implement it. A *fork* is one of Ethereum's rule sets, such as Paris or Osaka.
"""

from collections.abc import Mapping
from typing import NamedTuple, Protocol

from raclette.chain.receipt import Log as Log
from raclette.chain.receipt import Move as Move
from raclette.chain.transaction import AccessList
from raclette.ledgers.bank.account import EMPTY_CODE_HASH as EMPTY_CODE_HASH


class Environment(NamedTuple):
    """Values of the block that contracts can read, and two rules of the chain: `burns` and `code_max`.

    `random` is PREVRANDAO (since Paris), which replaced `difficulty`; `blob_base_fee` is wei per blob gas. With `burns`
    the base fee is burnt, as on Ethereum; otherwise the beneficiary gets it. `code_max`, unless 0, replaces the fork's
    limit on a contract's size in bytes; only development chains set it, and only the plain machine honours it.
    """

    number: int
    timestamp: int
    beneficiary: bytes
    gas_limit: int
    base_fee: int = 0
    random: bytes = bytes(32)
    difficulty: int = 0
    chain_id: int = 1
    blob_base_fee: int = 1
    burns: bool = True
    code_max: int = 0


class Authorization(NamedTuple):
    """EIP-7702 delegation of `authority` to the code at `address`.

    `authority` is the signer, or None if the signature is invalid. `nonce` must be its nonce; `chain_id` 0 means any.
    """

    chain_id: int
    address: bytes
    nonce: int
    authority: bytes | None

    @property
    def is_revocation(self) -> bool:
        """Whether it names the zero address, which ends a delegation."""
        return not any(self.address)


class _Message(NamedTuple):
    """The fields of `Message`. They are separate because only a subclass of a NamedTuple can have a `__dict__`."""

    sender: bytes
    nonce: int
    to: bytes | None  # None creates a contract, with `data` as its init code
    value: int
    data: bytes
    gas: int  # the gas limit
    max_fee: int = 0  # EIP-1559; a legacy transaction's gas price fills both this field and the next
    max_priority_fee: int = 0
    access_list: AccessList = ()
    authorizations: tuple[Authorization, ...] | None = None  # None unless the transaction has EIP-7702's type
    blobs: tuple[bytes, ...] | None = None  # versioned hashes; None unless the transaction has EIP-4844's type
    max_blob_fee: int = 0
    # Gas added to the intrinsic (up-front) cost if the transaction uses the chain's built-in directory of account names
    # or registry of validators.
    surcharge: int = 0
    # For eth_call and the setup of genesis: no fee is paid, and the sender's nonce, code and funds are not checked. A
    # sender that lacks `value` is given the difference. The message's writes still appear in `Machine.changes`.
    free: bool = False
    # For development chains: the sender may be a contract, and `gas` may exceed Osaka's cap per transaction.
    unlocked: bool = False
    # False if the chain forbids this sender to deploy: a call that reaches CREATE or CREATE2 then fails.
    may_create: bool = True


class Message(_Message):
    """A transaction as the interpreter receives it. Amounts are in wei, fees in wei per gas.

    A node uses the same `Message` object to build a block and to validate it. An interpreter may therefore cache
    derived data in `vars(message)`, as `native` does with its own encoding of the message.
    """


class Result(NamedTuple):
    """Outcome of a valid transaction.

    After a failure, `error` is "revert", "out-of-gas", "invalid-opcode", "stack-underflow", "stack-overflow",
    "bad-jump", "write-protection" (a write in a static call), "return-data" (a read past the end of that data),
    "address-taken", "code-size", "initcode-size", "reserved-code" (new code begins with 0xef), "bad-input" (of a
    precompile) or "creation-not-permitted" (see `may_create`).
    """

    succeeded: bool
    gas_used: int  # the gas charged, after refunds
    output: bytes  # the return or revert data
    logs: tuple[Log, ...]
    created: bytes | None = None  # the new contract's address, if the transaction is a successful creation
    error: str | None = None  # None if and only if `succeeded`
    moves: tuple[Move, ...] = ()  # internal transfers and creations, except those of reverted calls
    gas_most: int = 0  # what `gas_used` would be without refunds; RPC reports it as `maxUsedGas`


class AccountRecord(NamedTuple):
    """An account that exists, without its storage."""

    nonce: int
    balance: int
    code_hash: bytes


class AccountChange(NamedTuple):
    """An account as the block leaves it."""

    account: AccountRecord | None  # None if the account was deleted
    storage: Mapping[int, int]  # the new value of each changed slot; 0 clears the slot
    # The block deleted the account, and may have created it again: erase all old slots before applying `storage`.
    wiped: bool = False


class Reader(Protocol):
    """The state before the block."""

    def account(self, address: bytes) -> AccountRecord | None:
        """Return the account, or None."""

    def code(self, code_hash: bytes) -> bytes:
        """Return the code with this hash. Machines ask only for the `code_hash` of an existing account."""

    def slot(self, address: bytes, slot: int) -> int:
        """Return a storage word; 0 if unset."""

    def has_storage(self, address: bytes) -> bool:
        """Return whether any storage word is non-zero, which forbids creating a contract there (EIP-7610)."""

    def block_hash(self, number: int) -> bytes:
        """Return the hash of one of the previous 256 blocks."""


Refusal = str
"""Reason code, such as "nonce-too-low", why a transaction cannot come next in the block. The state is unchanged."""


class Changes(NamedTuple):
    """State changes of a block: the changed `accounts` by address, and the new `codes` by hash."""

    accounts: Mapping[bytes, AccountChange]
    codes: Mapping[bytes, bytes]


# An exception during `transact`, as from the `Reader`, may leave a transaction half applied. Later calls of `transact`
# therefore raise Misuse with this message.
INTERRUPTED = "this machine was interrupted during a transaction: create a new one"


class Machine(Protocol):
    """One block's execution. Made with a fork, an `Environment` and a `Reader`."""

    def transact(self, message: Message) -> Result | Refusal:
        """Execute a transaction on the state that earlier calls have left, and charge its fee."""

    def system_call(self, to: bytes, data: bytes) -> None:
        """Make a fee-free system call at the start of a block (EIP-2935, EIP-4788), if `to` has code."""

    def credit(self, address: bytes, amount: int) -> None:
        """Mint money to an account, for a block reward or withdrawal."""

    def changes(self) -> Changes:
        """Return all differences from the parent's state, sorted by address."""
