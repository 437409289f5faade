"""The ledger interface: the deterministic state machine that consensus replicates (comparable to ABCI).

State maps byte keys to byte values. Its root is that of a secure Merkle-Patricia trie, keccak256(key) -> value, so a
ledger that maps addresses to Ethereum account records has Ethereum's state root and proofs.

`Ledger` has the required methods, and `OptionalMembers` the hooks that a ledger may add. A block's *terms* are its base
fee and gas limit. An *engine* is a node's consensus protocol. A *live* node is a real process, not a simulated one.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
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
        """Return all keys that start with `prefix` (whose first byte is not 255), sorted. Slow."""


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
    unit of `gas`, by which the mempool ranks. `detail` is the ledger's decoded form, `prepared` its precomputed data
    for execution.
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

    `next_nonce` is the first executable nonce, `funds` the most that all pending transactions may cost, `cost` the most
    that this one can cost. `futile` is (reason code, message) if the next block could include it but it would fail.
    """

    next_nonce: int | None
    funds: int
    cost: int
    futile: tuple[str, str] | None = None


class Early(Refused):
    """Rejection of a transaction without nonce that depends on the transactions with the hashes `needs`.

    The mempool holds it while those are in the pool.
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
    # Consensus has ordered the candidates and every replica builds this block: no local policy may leave one out.
    is_ordered: bool = False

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
    """The result of executing transactions. When proposing, invalid ones go to `refused` with their reason."""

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
        skipped and execution stops at the gas limit.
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


# The former name, which users' ledgers may import.
Terms = GasTerms


@runtime_checkable
class Adaptive(Protocol):
    """Optional ledger methods for terms that change per block. Without them, the genesis values apply."""

    def terms_after(self, parent: Header) -> GasTerms:
        """Return the terms of a block on `parent`. Every replica computes the same."""

    def price_at(self, transaction: Transaction, base_fee: int) -> int:
        """Return the price in wei per gas at `base_fee`; less than `base_fee` if the transaction must wait.

        Called for every mempool transaction after each block.
        """

    def check_next(self, transaction: Transaction, context: BlockContext) -> None:
        """Raise Refused if a block with this context cannot include the transaction at any fee."""


@runtime_checkable
class ChecksSlowly(Protocol):
    """Optional ledger method for checks that take milliseconds, which a live node runs off its event loop."""

    def slow_check(self, transaction: Transaction, state: StateReader) -> Callable[[], object] | None:
        """Return a function that makes `admit` and `execute` quick for this transaction; None if they are.

        The returned function may run on any thread, or never. It must read no state and change no result.
        """


class OptionalMembers(NamedTuple):
    """Attributes and methods that a ledger may omit, with the values that nodes then assume."""

    # Called with the node's time in nanoseconds before each consensus event or submitted transaction. The ledger can
    # use it to budget its work on admissions and proposals until the next call. It must not change the validity of
    # blocks.
    on_node_turn: Callable[[int], None] | None = None
    # Takes a new transaction, the mempool transactions that must run before it, and the state. Raises Refused if the
    # new one would be invalid even after those.
    check_after: Callable[[Transaction, Sequence[Transaction], StateReader], None] | None = None
    # Raises Refused to keep a transaction out of the mempool for now. Its last argument is the node's clock, in seconds
    # since 1970. `admit` cannot judge by time, since the last block of an idle chain may be old.
    check_at: Callable[[Transaction, StateReader, int], None] | None = None
    # Returns the accounts other than the sender whose nonces a transaction increments.
    counts_up: Callable[[Transaction], Iterable[bytes]] | None = None
    # The method of `ChecksSlowly`.
    slow_check: Callable[[Transaction, StateReader], Callable[[], object] | None] | None = None
    # The methods of `Adaptive`. The mempool ranks by them only if the ledger has all three.
    terms_after: Callable[[Header], GasTerms] | None = None
    price_at: Callable[[Transaction, int], int] | None = None
    check_next: Callable[[Transaction, BlockContext], None] | None = None
    # If True, nodes suggest no fee, and senders take turns in blocks.
    free_gas: bool = False
    # Returns how many of the header fields that Ethereum added after London (`header.LATER_FIELDS`) the block with this
    # number and timestamp has.
    later_fields: Callable[[int, int], int] = lambda number, timestamp: 0
    # Returns the blob gas that a block's transactions use.
    blob_gas_of: Callable[[Sequence[Transaction]], int] = lambda transactions: 0
    # Most blobs in a block.
    blobs_per_block: int = 0
    # Seconds after which the ledger may need an empty block; 0 or None for never.
    idle_seconds: int | None = None
    # Returns whether the ledger needs a further block after this state. Ignored if `idle_seconds` is None.
    awaits_block: Callable[[StateReader], bool] | None = None
    # Returns the addresses other than the sender that a transaction involves, for the explorer's address index. Order
    # and duplicates do not matter. It must be pure.
    mentions: Callable[[Transaction, Receipt], Iterable["Mention"]] = lambda transaction, receipt: ()
    # Returns the gas that a transaction with this recipient, data and access list uses. Raises Refused. A ledger that
    # has it has Ethereum's account records and transactions.
    gas_for: Callable[[bytes | None, bytes, AccessList], int] | None = None
    # True if accounts may be contracts. RPC then needs the methods of `rpc.lookup.ContractLedger`.
    has_contracts: bool = False
    # The `ledgers.permissions.Permissions` that the ledger enforces.
    permission_rules: object = None
    # Returns the time, in seconds since 1970, from which the ledger needs a block after this state, or None. Nodes
    # compare it with their clocks every `idle_seconds`.
    next_deadline: Callable[[StateReader], int | None] = lambda state: None
    # The chain's own currency, whose supply genesis fixes; None for the default unit, coins of 10**18 wei.
    own_currency: "Currency | None" = None
    # Like `check_at`, but only for transactions from the node's own clients. Raises Refused if a block made at this
    # time would include the transaction as failed. Check deadlines here, and let `execute` include a late transaction
    # as failed instead of skipping it: once a transaction is pooled, engines wait for a block.
    check_submission: Callable[[Transaction, StateReader, int], None] | None = None
    # Called by a live node before it votes or listens, to load what would delay a block. It must change no result.
    on_node_start: Callable[[], None] = lambda: None


def optional_members(ledger: object) -> OptionalMembers:
    """Return the ledger's optional members. It takes a microsecond: keep the result for use with each transaction."""
    defaults = OptionalMembers._field_defaults
    # For each field: getattr(ledger, name, default).
    return OptionalMembers._make(map(getattr, repeat(ledger), defaults, defaults.values()))


@dataclass(frozen=True, slots=True)
class Executed:
    """A block's verified result: what the chain keeps beside header and body."""

    header: Header
    receipts: tuple[Receipt, ...]
    transactions: tuple[Transaction, ...]
