"""The ledger interface: the deterministic state machine that consensus replicates (comparable to ABCI).

State maps byte keys to byte values. Its root is that of a secure Merkle-Patricia trie, keccak256(key) -> value, so a
ledger that maps addresses to Ethereum account records has Ethereum's state root and proofs.

The node owns the state, and passes it to the ledger. A transaction goes through three of `Ledger`'s required methods:

1. `decode` turns its bytes into a `Transaction`.
2. `admit` tells the mempool whether the transaction may wait there for a block.
3. `execute` applies it: when a proposer builds a block, and again when other nodes validate that block.

`OptionalMembers` lists all hooks that a ledger may add; `Adaptive` and `ChecksSlowly` describe four of them as types.
A block's *terms* are its base fee and gas limit. A *live* node is a real process, not a simulated one.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import repeat
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol, Self, runtime_checkable

from raclette.chain.header import Header
from raclette.chain.receipt import Receipt
from raclette.chain.transaction_lists import AccessList
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import ZERO_HASH, keccak256

if TYPE_CHECKING:
    from raclette.chain.address_index import Mention
    from raclette.primitives.currency import Currency


class StateReader(Protocol):
    """State after some block."""

    def get(self, key: bytes) -> bytes | None:
        """Return the value, or None."""

    def keys(self, prefix: bytes) -> list[bytes]:
        """Return all keys that start with `prefix`, sorted. Slow.

        The prefix must not begin with byte 255: the scan ends at the prefix plus one, which must not overflow.
        """


class StateWriter(StateReader, Protocol):
    """A journalled state in which a block is being executed."""

    def set(self, key: bytes, value: bytes | None) -> None:
        """Write (None removes)."""

    def checkpoint(self) -> int:
        """Return a mark for `revert`."""

    def revert(self, mark: int) -> None:
        """Undo every `set` since `mark`."""


@dataclass(frozen=True, slots=True)
class Transaction:
    """A decoded transaction with a verified sender. All fields follow from `raw` alone.

    `hash` is keccak256(raw). `sender` and `nonce` order an account's transactions; a ledger without accounts leaves
    `nonce` None and lists in `conflicts` the resources that only one transaction can consume. `fee` is the price per
    unit of `gas`, by which the mempool ranks. The ledger chooses the types of `detail`, the parsed fields, and
    `prepared`, whatever `decode` computes in advance for `execute`, such as the EVM's call message.
    """

    raw: bytes
    hash: bytes
    sender: bytes
    nonce: int | None
    fee: int
    gas: int
    conflicts: tuple[bytes, ...] = ()
    detail: Any = None
    prepared: Any = None

    @property
    def size(self) -> int:
        """Bytes on the wire."""
        return len(self.raw)


class Standing(NamedTuple):
    """The sender's position in the current state, as returned by `Ledger.admit`.

    `next_nonce` is the first executable nonce, or None without accounts. `cost` is the most that this transaction can
    cost; the mempool refuses it if the costs of the sender's pooled transactions would then exceed `funds`.

    `futile` is (reason code, message) if the next block could include the transaction, but only as failed. The mempool
    then refuses it from a local client, but accepts it from a peer, since later transactions may depend on it.
    """

    next_nonce: int | None
    funds: int
    cost: int
    futile: tuple[str, str] | None = None


class Early(Refused):
    """Rejection of a transaction without nonce that depends on the transactions with the hashes `needs`.

    For example, it spends a coin that one of those creates. The mempool holds it back while they are in the pool.
    """

    def __init__(self, reason: str, detail: str, needs: tuple[bytes, ...]) -> None:
        super().__init__(reason, detail)
        self.needs = needs


def no_hash(number: int) -> bytes:
    """Return the zero hash: the default for a context without ancestors."""
    return ZERO_HASH


@dataclass(frozen=True, slots=True)
class BlockContext:
    """The block data that execution may read besides the transactions."""

    number: int
    timestamp: int
    beneficiary: bytes
    base_fee: int
    gas_limit: int
    # What consensus pays the beneficiary for this block, in the ledger's smallest unit. New money, counted in supply.
    reward: int = 0
    parent_hash: bytes = ZERO_HASH
    # Returns the hash of this block's ancestor at a height.
    block_hash: Callable[[int], bytes] = no_hash
    # True if consensus has already ordered the transactions, and every replica builds this block from them. `execute`
    # may then skip invalid ones, but none by a local policy such as a work budget, or the blocks would differ.
    is_ordered: bool = False
    # For a block that is known to be valid: the hashes of its transactions that have succeeded, as its header proves.
    # Users' code then decides no outcome, and gets more steps.
    succeeded: Container[bytes] | None = None

    @classmethod
    def of(cls, header: Header, block_hash: Callable[[int], bytes], reward: int = 0) -> Self:
        """Return the context of an existing block."""
        return cls(
            header.number,
            header.timestamp,
            header.beneficiary,
            header.base_fee,
            header.gas_limit,
            reward,
            header.parent_hash,
            block_hash,
        )

    @property
    def random(self) -> bytes:
        """A value that is unpredictable until the parent exists.

        The parent's author can bias it by trying many variants of its block. Each try costs only a signature in a
        voting protocol, but the mining of a whole block under proof of work.
        """
        return keccak256(self.parent_hash)


@dataclass(slots=True)
class Execution:
    """The result of `Ledger.execute`: a receipt for each `included` transaction, a reason code for each skipped one."""

    included: list[Transaction] = field(default_factory=list)
    receipts: list[Receipt] = field(default_factory=list)
    refused: list[tuple[Transaction, str]] = field(default_factory=list)
    gas_used: int = 0


class Ledger(Protocol):
    """A deterministic state machine over opaque transactions. Integers only; every collection in a defined order."""

    name: str

    def genesis(self, alloc: Mapping[str, Any]) -> dict[bytes, bytes]:
        """Return the initial state for `alloc` (geth's JSON). Raises ConfigError with the bad key's path."""

    def decode(self, raw: bytes) -> Transaction:
        """Decode a transaction and verify its sender. Pure, thread-safe and stateless. Raises Refused."""

    def admit(self, transaction: Transaction, state: StateReader) -> Standing:
        """Check that a transaction is valid on `state`, now or after earlier nonces. Raises Refused, Early.

        Check for a used nonce first: clients take another reason to mean that the transaction was not executed.
        """

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Run the transactions in order, then pay `context.reward`.

        If `strict` (validating), the first invalid one raises InvalidBlock. Otherwise (proposing), invalid ones are
        skipped and execution stops at the gas limit. A valid transaction may still *fail*, as a reverted call does:
        it is included, and its receipt records the failure.
        """

    def supply(self, entries: Iterable[tuple[bytes, bytes]]) -> int:
        """Return the money supply from all (key, value) pairs. It is checked against genesis plus rewards."""

    def stake(self, account: bytes, state: StateReader) -> int:
        """Return the account's voting weight in the ledger's smallest unit; 0 for an unknown account."""

    def query(self, path: str, arguments: Sequence[Any], state: StateReader) -> Any:
        """Answer a named query such as `query("balance", [address], state)` as JSON data. Raises Misuse."""


class GasTerms(NamedTuple):
    """A block's base fee (wei per gas) and gas limit, which follow from its parent."""

    base_fee: int
    gas_limit: int


@runtime_checkable
class Adaptive(Protocol):
    """Optional ledger methods for terms that change per block. Without them, the genesis values apply."""

    def terms_after(self, parent: Header) -> GasTerms:
        """Return the terms of a block on `parent`. Every replica computes the same."""

    def price_at(self, transaction: Transaction, base_fee: int) -> int:
        """Return the transaction's price in wei per gas. A result below `base_fee` means that it must wait.

        Called for every mempool transaction after each block.
        """

    def check_next(self, transaction: Transaction, context: BlockContext) -> None:
        """Raise Refused if a block with this context cannot include the transaction at any fee."""


@runtime_checkable
class ChecksSlowly(Protocol):
    """Optional ledger method for checks that take milliseconds, which a live node runs off its event loop."""

    def slow_check(self, transaction: Transaction, state: StateReader) -> Callable[[], object] | None:
        """Return a function that makes `admit` and `execute` quick for this transaction; None if they are.

        The function does the costly work in advance, for the ledger to cache. It may run on any thread, or never, so it
        must read no state and change no result.
        """


class OptionalMembers(NamedTuple):
    """Attributes and methods that a ledger may omit, with the values that nodes then assume.

    A ledger defines them under these names on its own class, where `optional_members` finds them. A hook that is None
    is not called. For a new transaction, the mempool calls these checks in order, and each may raise Refused:
    `check_next`, `Ledger.admit`, `check_at`, `check_submission`, `check_after`.

    Consensus normally makes blocks only for transactions. A ledger that also needs empty ones, for example to close an
    election, sets `idle_seconds`, and defines `awaits_block` (a block is needed now) or `next_deadline` (at a time).
    """

    # The node calls this with its time in nanoseconds before each consensus event or submitted transaction. The ledger
    # may then renew a budget for its work on admissions and proposals, on which no block's validity may depend.
    on_node_turn: Callable[[int], None] | None = None
    # Takes a new transaction, the mempool transactions that must run before it, and the state. Raises Refused if the
    # new one would be invalid even after those.
    check_after: Callable[[Transaction, Sequence[Transaction], StateReader], None] | None = None
    # Raises Refused to keep any transaction out of the mempool for now, as under a daily quota. The `int` is the node's
    # clock, in seconds since 1970. `admit` cannot judge by time, since the last block of an idle chain may be old.
    check_at: Callable[[Transaction, StateReader, int], None] | None = None
    # Returns the accounts other than the sender whose nonces a transaction increments (as in EIP-7702). After a block,
    # the mempool rechecks their transactions too.
    counts_up: Callable[[Transaction], Iterable[bytes]] | None = None
    # The method of `ChecksSlowly`.
    slow_check: Callable[[Transaction, StateReader], Callable[[], object] | None] | None = None
    # The methods of `Adaptive`. The chain uses `terms_after` even alone; the mempool uses the others only if all exist.
    terms_after: Callable[[Header], GasTerms] | None = None
    price_at: Callable[[Transaction, int], int] | None = None
    check_next: Callable[[Transaction, BlockContext], None] | None = None
    # If True, nodes suggest no fee to clients, and proposers fill a block from each sender in turn.
    free_gas: bool = False
    # Returns how many of the header fields that Ethereum added after London (`header.LATER_FIELDS`) the block with this
    # number and timestamp has.
    later_fields: Callable[[int, int], int] = lambda number, timestamp: 0
    # Returns the gas for data blobs (EIP-4844) that a block's transactions use. The header must state this amount.
    blob_gas_of: Callable[[Sequence[Transaction]], int] = lambda transactions: 0
    # The most blobs that the ledger allows in a block, for RPC to report.
    blobs_per_block: int = 0
    # Seconds between the node's polls of `awaits_block` and `next_deadline`. With 0 or None, the node does not poll.
    idle_seconds: int | None = None
    # Returns whether the ledger needs a block after this state, even an empty one. Ignored if `idle_seconds` is None.
    awaits_block: Callable[[StateReader], bool] | None = None
    # Returns the addresses other than the sender that a transaction involves, for the explorer's address index. Order
    # and duplicates do not matter. It must be pure.
    mentions: Callable[[Transaction, Receipt], Iterable[Mention]] = lambda transaction, receipt: ()
    # Returns the gas that a transaction with this recipient, data and access list uses. Raises Refused. RPC also takes
    # the presence of this hook to mean that the ledger has Ethereum's account records and transactions.
    gas_for: Callable[[bytes | None, bytes, AccessList], int] | None = None
    # True if accounts may be contracts. RPC then needs the methods of `rpc.lookup.ContractLedger`.
    has_contracts: bool = False
    # The `ledgers.permissions.Permissions`, which say who may send, deploy and connect; None if anyone may.
    permission_rules: object = None
    # Returns the time, in seconds since 1970, from which the ledger needs a block after this state, or None. Nodes
    # compare it with their clocks every `idle_seconds`.
    next_deadline: Callable[[StateReader], int | None] = lambda state: None
    # The chain's own currency, whose supply genesis fixes; None for the default unit, coins of 10**18 wei.
    own_currency: Currency | None = None
    # Has the arguments of `check_at`, but is called only for the node's own clients. Raises Refused if the transaction
    # would fail in a block made now, for example after a deadline. If a deadline passes once a transaction is pooled,
    # `execute` should include it as failed, not skip it: a pooled transaction makes validators expect a block.
    check_submission: Callable[[Transaction, StateReader, int], None] | None = None
    # Called by a live node before it votes or listens, to load what would delay a block. It must change no result.
    on_node_start: Callable[[], None] = lambda: None


def optional_members(ledger: object) -> OptionalMembers:
    """Look up the ledger's optional members. This takes a microsecond, so do not repeat it for each transaction."""
    defaults = OptionalMembers._field_defaults
    # For each field: getattr(ledger, name, default).
    return OptionalMembers._make(map(getattr, repeat(ledger), defaults, defaults.values()))


@dataclass(frozen=True, slots=True)
class Executed:
    """A block's verified result: what the chain keeps beside header and body."""

    header: Header
    receipts: tuple[Receipt, ...]
    transactions: tuple[Transaction, ...]
