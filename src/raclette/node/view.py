"""Read-only interface of a node for RPC, CLI and checkers. Each answer is a consistent snapshot.

With `NodeView`, those readers need not know a node's parts, and work equally on a networked node (`reads.py`) and on
the single-process development chain. The chain that it shows is ordered like this:

    genesis <= finalized (never reverted) <= safe (unlikely to be reverted) <= head

- *Canonical* blocks are those on the head's branch. A block's *number* is its height.
- The *engine* runs the consensus protocol, and the *ledger* is the application that executes transactions.
- A *certificate* is a quorum's signatures that make a block final. Proof of work has none.
- A *term* is the period of one validator set.
- To *prune* is to delete old blocks. Old states are dropped separately (`oldest_state`).
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol, runtime_checkable

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Ledger, StateReader, Transaction
from raclette.chain.mempool import Mempool
from raclette.chain.receipt import Receipt
from raclette.chain.rewards import Reward

if TYPE_CHECKING:  # so that a development chain starts without importing these
    from raclette.node.health.conditions import Facts
    from raclette.protocols.terms import Proposal, Terms


@dataclass(frozen=True, slots=True)
class Located:
    """A transaction in a canonical block."""

    header: Header
    index: int  # its position in the block
    transaction: Transaction


class PeerInfo(NamedTuple):
    """A connected peer. `score` starts at 0 and falls with faults.

    `height` (its head) and `first` (its lowest unpruned block) are from its last status message, and unverified. Both
    are 0 before its first one.
    """

    node_id: bytes
    height: int
    score: int
    is_validator: bool
    first: int = 0


class SyncProgress(NamedTuple):
    """Sync progress: the starting, current and highest claimed block number."""

    starting: int
    current: int
    highest: int


class HeightEvidence(NamedTuple):
    """What a node with the blocks from `first` to `head` knows of the chain's height.

    Peers can lie about their height, so there are three estimates, from the best founded to the most trusting:
    `head <= known <= believed <= claimed`. `health/lag_watch.py` decides from them whether the node is behind.
    """

    first: int
    head: int
    # The height shown by certificates, proof of work, a block that the operator has configured as trusted, a download
    # under way, or the claims of more validators than may be Byzantine.
    known: int
    # Equal to `claimed`, but only `known` once a peer has failed to deliver the headers that it claimed to have.
    believed: int
    # The lowest height that any peer reports, if all are ahead of us and that is more than `known`; else `known`.
    claimed: int
    # Whether a linked peer has reported its height.
    is_heard: bool = True
    # Whether the peers with later blocks have all pruned the block that this node needs next.
    is_pruned_away: bool = False
    # Whether no block can be made without this node's vote. Peers' claims are then ignored.
    is_indispensable: bool = False
    # The time since peers last confirmed that the node is current; None where no quorum decides blocks.
    age_ms: int | None = None
    # Whether the node is a validator, and the validators that it cannot reach are a quorum: they could decide
    # blocks without its noticing.
    misses_quorum: bool = False
    # When this was collected, in ns on the node's monotonic clock.
    now: int = 0
    # The number of the block `NodeView.safe`, and the latest time, on that clock, at which it can have been made.
    safe: int = 0
    safe_made_at: int = 0
    # Whether a linked validator seems to be in a later term.
    is_outrun: bool = False


@runtime_checkable
class SkimsHeaders(Protocol):
    """An optional ability of a view: to filter headers, without decoding them, by the Bloom filter of their logs."""

    def headers_with(self, number: int, count: int, is_wanted: Callable[[bytes], bool]) -> list[Header]:
        """Return the headers, of `count` canonical blocks from `number`, whose log bloom `is_wanted`."""


class NodeView(Protocol):
    """The node's read side.

    `header`, `canonical`, `block` and `receipts` return None for an unknown block, and raise Pruned for one that is
    known to lie below `first`.
    """

    node_id: bytes
    # The tip, in wei per gas, that is customary on this chain even while blocks are not full.
    usual_tip: int
    ledger: Ledger
    # RPC's "pending" block previews the next block. True if it must reflect the whole mempool at once, without a lag.
    pending_is_exact: bool

    @property
    def chain_id(self) -> int: ...
    @property
    def genesis(self) -> Header: ...
    @property
    def first(self) -> int:
        """The number from which every block is kept; 0 if none is pruned. Block 0 is always kept."""

    @property
    def head(self) -> Header: ...
    @property
    def safe(self) -> Header:
        """The final block for BFT engines; a few blocks below the head for proof of work."""

    @property
    def finalized(self) -> Header: ...
    def header(self, block_hash: bytes) -> Header | None: ...
    def canonical(self, number: int) -> Header | None: ...
    def block(self, block_hash: bytes) -> Block | None: ...
    def receipts(self, block_hash: bytes) -> tuple[Receipt, ...] | None: ...
    def certificate(self, block_hash: bytes) -> bytes: ...  # empty if the block has none
    def signers(self, block_hash: bytes) -> tuple[bytes, ...]:
        """Return the ids of the nodes that signed the block's certificate; empty without one."""

    def beside(self) -> Sequence[Header]:
        """Return the headers of the side branches that the node still keeps."""

    def locate(self, transaction_hash: bytes) -> Located | None:
        """Find a transaction in the canonical chain."""

    def pooled(self, transaction_hash: bytes) -> Transaction | None:
        """Return a transaction from the mempool."""

    def state(self, block_hash: bytes) -> StateReader | None:
        """Return the state after a block, or None if it is no longer kept."""

    def reward(self, header: Header) -> Reward:
        """Return a block's reward: an amount for its beneficiary, or shares for several accounts."""

    def issued(self, number: int) -> int:
        """Return the rewards paid for blocks 1 to `number`, in the ledger's smallest unit."""

    def entries(self) -> Iterator[tuple[bytes, bytes]]:
        """Iterate over a snapshot of the head's state as (key, value); another thread may read it."""

    def prove(self, block_hash: bytes, key: bytes) -> list[bytes] | None:
        """Return the trie nodes from the state root to `key` (present or absent); None if no longer kept."""

    def prove_slots(self, block_hash: bytes, address: bytes, slots: Sequence[int]) -> list[list[bytes]] | None:
        """Return the trie nodes from an account's storage root to each slot; None if no longer kept."""

    def next_nonce(self, sender: bytes) -> int:
        """Return the first nonce after the sender's mined and pooled transactions."""

    @property
    def pool(self) -> Mempool:
        """The mempool; callers must not change it."""

    @property
    def version(self) -> object:
        """An opaque value, to compare for equality, that changes whenever the head's state or the mempool does."""

    def next_context(self) -> BlockContext:
        """Return what transactions would see of a block made on the head now, such as its number and time."""

    @property
    def oldest_state(self) -> int:
        """Number of the first block whose state, like that of all since, can be asked for."""

    def mempool(self) -> dict[str, Any]:
        """Return the mempool's statistics.

        Among them are "pending" (transactions with no nonce missing before them), "queued" (the others), "bytes" and
        "limit" (the capacity in transactions).
        """

    def pooled_transactions(self, limit: int) -> Sequence[Transaction]:
        """Return up to `limit` pending transactions, in the order in which a block would take them."""

    def peers(self) -> Sequence[PeerInfo]: ...
    def consensus(self) -> dict[str, Any]:
        """Return the engine's `status()`, with protocol name, validators and head."""

    def terms(self) -> Terms | None:
        """Return the validator sets from genesis to the last final block; None if the protocol has no terms."""

    def proposals(self) -> Sequence[Proposal]:
        """Return the proposed changes of validators or parameters that are open for approval."""

    def syncing(self) -> SyncProgress | None:
        """Return the sync progress; None when not behind."""

    def height_evidence(self) -> HeightEvidence:
        """Return what the node knows of later blocks."""

    def facts(self) -> Facts:
        """Return the node's inputs to the health checks."""

    def evidence(self) -> Sequence[dict[str, Any]]:
        """Return proofs of misbehaviour, such as double votes, each as {"accused", "reason", "proof"}."""

    def cautions(self) -> Sequence[str]:
        """Return warnings about risky protocol and ledger parameters in force, one line each."""
