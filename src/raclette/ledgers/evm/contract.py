"""Interface of an EVM interpreter (`Machine`), which executes one block's transactions on the parent's state.

A machine reads accounts, code and storage through a `Reader` and buffers its writes until `changes` returns them. The
caller has verified encoding and signatures; the machine checks what depends on the state. Addresses have 20 bytes,
hashes 32.

"Contract" in this module's name means that interface. The interpreters `plain` (Python) and `native` (compiled)
implement it. A *fork* is one of Ethereum's rule sets, such as Paris or Osaka.
"""

from collections.abc import Mapping
from typing import NamedTuple, Protocol, TypeAlias

from raclette.chain.receipt import Log as Log
from raclette.chain.receipt import Move as Move
from raclette.chain.transaction import AccessList
from raclette.ledgers.bank.account import EMPTY_CODE_HASH as EMPTY_CODE_HASH


class Environment(NamedTuple):
    """Values of the block that contracts can read.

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
    """EIP-7702 delegation of `authority` to the code at `address`. `authority` is None if recovery failed."""

    chain_id: int
    address: bytes
    nonce: int
    authority: bytes | None

    @property
    def is_revocation(self) -> bool:
        """Whether it names the zero address, which ends a delegation."""
        return not any(self.address)


class _Message(NamedTuple):
    """Fields of `Message`, which subclasses this tuple to have an instance dictionary."""

    sender: bytes
    nonce: int
    to: bytes | None
    value: int
    data: bytes
    gas: int
    max_fee: int = 0
    max_priority_fee: int = 0
    access_list: AccessList = ()
    authorizations: tuple[Authorization, ...] | None = None
    blobs: tuple[bytes, ...] | None = None
    max_blob_fee: int = 0
    surcharge: int = 0
    free: bool = False
    unlocked: bool = False
    may_create: bool = True


class Message(_Message):
    """A transaction as the interpreter receives it. Amounts are in wei, fees in wei per gas.

    If `to` is None, `data` creates a contract. A legacy gas price fills both fee fields. `authorizations` (EIP-7702)
    and `blobs` (versioned hashes, EIP-4844) are None unless the transaction's type has them. `surcharge` is extra
    intrinsic gas for a request to the ledger's name directory or validator registry.

    A `free` message is a read-only call: it pays nothing, and the sender's nonce, code and funds are not checked. For
    development, an `unlocked` message may come from a contract and exceed Osaka's gas cap. Without `may_create`, CREATE
    and CREATE2 halt their frame.

    A node uses the same `Message` object to build a block and to validate it. An interpreter may therefore cache
    derived data in `vars(message)`.
    """


class Result(NamedTuple):
    """Outcome of a valid transaction.

    `gas_used` is the charged gas, `gas_most` the gas before refunds. `output` is the return or revert data. `moves` are
    the value transfers within the outermost call. After a failure, `error` is "revert", "out-of-gas", "invalid-opcode",
    "stack-underflow", "stack-overflow", "bad-jump", "write-protection" (in a static call), "return-data" (read past its
    end), "address-taken", "code-size", "initcode-size", "reserved-code" (begins with 0xef), "bad-input" (of a
    precompile) or "creation-not-permitted".
    """

    succeeded: bool
    gas_used: int
    output: bytes
    logs: tuple[Log, ...]
    created: bytes | None = None  # the new contract's address, if the transaction is a successful creation
    error: str | None = None
    moves: tuple[Move, ...] = ()
    gas_most: int = 0


class AccountRecord(NamedTuple):
    """An account that exists, without its storage."""

    nonce: int
    balance: int
    code_hash: bytes


class AccountChange(NamedTuple):
    """An account after the block (None if deleted) and its changed slots; `wiped` clears all other slots."""

    account: AccountRecord | None
    storage: Mapping[int, int]
    wiped: bool = False


class Reader(Protocol):
    """The state before the block."""

    def account(self, address: bytes) -> AccountRecord | None:
        """Return the account, or None."""

    def code(self, code_hash: bytes) -> bytes:
        """Return the code with this hash, which an account must have."""

    def slot(self, address: bytes, slot: int) -> int:
        """Return a storage word; 0 if unset."""

    def has_storage(self, address: bytes) -> bool:
        """Return whether any storage word is non-zero, for the creation check of EIP-7610."""

    def block_hash(self, number: int) -> bytes:
        """Return the hash of one of the previous 256 blocks."""


Refusal: TypeAlias = str
"""Reason code, such as "nonce-too-low", why a transaction cannot come next in the block. The state is unchanged."""


class Changes(NamedTuple):
    """State changes of a block: the changed `accounts` by address, and the new `codes` by hash."""

    accounts: Mapping[bytes, AccountChange]
    codes: Mapping[bytes, bytes]


# Error message for using a machine after its reader raised an exception.
INTERRUPTED = "this machine was interrupted during a transaction: create a new one"


class Machine(Protocol):
    """One block's execution. Made with a fork, an `Environment` and a `Reader`."""

    def transact(self, message: Message) -> Result | Refusal:
        """Execute one transaction after those before it, its fee included."""

    def system_call(self, to: bytes, data: bytes) -> None:
        """Make a fee-free system call at the start of a block (EIP-2935, EIP-4788), if `to` has code."""

    def credit(self, address: bytes, amount: int) -> None:
        """Mint money to an account, for a block reward or withdrawal."""

    def changes(self) -> Changes:
        """Return all differences from the parent's state, sorted by address."""
