"""Read-only interface of a node for RPC, CLI and checkers. Each answer is a consistent snapshot.

`reads.py` implements it for a node, and the development chain has its own implementation. The *engine* runs the
consensus protocol, a *certificate* is a quorum's signatures that make a block final, and a *term* is the period of one
validator set.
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
    index: int
    transaction: Transaction


class PeerInfo(NamedTuple):
    """A linked peer. `score` starts at 0 and falls with faults.

    `height` (its head) and `first` (its lowest unpruned block) are from its last status message, and unverified.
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

    `health/lag_watch.py` decides from it whether the node is behind. Always `head <= known <= believed <= claimed`.
    """

    first: int
    head: int
    # The height shown by certificates, proof of work, a block that the operator has configured as trusted, a download
    # under way, or the claims of more validators than may be Byzantine.
    known: int
    # Like `known`, but at least the height that all peers claim, unless one of them has failed to show its headers.
    believed: int
    # Like `known`, but at least the height that all peers claim, even if they have failed to show it.
    claimed: int
    # Whether a linked peer has reported its height.
    is_heard: bool = True
    # Whether the peers with later blocks have all pruned the block that this node needs next.
    is_pruned_away: bool = False
    # Whether no block can be made without this node's vote.
    is_indispensable: bool = False
    # The time since peers last confirmed that the node is current; None where no quorum decides blocks.
    age_ms: int | None = None
    # Whether the node is a validator, and the validators that it cannot reach are a quorum.
    misses_quorum: bool = False
    # The node's monotonic time in ns.
    now: int = 0
    # The number of the block `NodeView.safe`, and the latest time, on that clock, at which it can have been made.
    safe: int = 0
    safe_made_at: int = 0


@runtime_checkable
class SkimsHeaders(Protocol):
    """A view of a stored chain that can filter headers by log bloom without decoding them."""

    def headers_with(self, number: int, count: int, is_wanted: Callable[[bytes], bool]) -> list[Header]:
        """Return the headers, of `count` canonical blocks from `number`, whose log bloom `is_wanted`."""


class NodeView(Protocol):
    """The node's read side. `header`, `canonical`, `block` and `receipts` raise Pruned below `first`."""

    node_id: bytes
    # The tip, in wei per gas, that is customary on this chain even while blocks are not full.
    usual_tip: int
    ledger: Ledger
    # True if RPC's "pending" block must reflect the whole mempool at once; False allows a slightly stale one.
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
        """Return what a block pays."""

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
        """A value that changes whenever the head's state or the mempool does."""

    def next_context(self) -> BlockContext:
        """Return the context of a block that this node would make on the head now."""

    @property
    def oldest_state(self) -> int:
        """Number of the first block whose state, like that of all since, can be asked for."""

    def mempool(self) -> dict[str, Any]:
        """Return the mempool's counts and bytes: {"pending", "queued", "bytes", "limit"}."""

    def pooled_transactions(self, limit: int) -> Sequence[Transaction]:
        """Return pooled transactions, best first."""

    def peers(self) -> Sequence[PeerInfo]: ...
    def consensus(self) -> dict[str, Any]:
        """Return the engine's `status()`, with protocol name, validators and head."""

    def terms(self) -> "Terms | None":
        """Return the validator sets from genesis to the last final block; None if the protocol has no terms."""

    def proposals(self) -> "Sequence[Proposal]":
        """Return the open proposals for the next term."""

    def syncing(self) -> SyncProgress | None:
        """Return the sync progress; None when not behind."""

    def height_evidence(self) -> HeightEvidence:
        """Return what the node knows of later blocks."""

    def facts(self) -> "Facts":
        """Return the node's inputs to the health checks."""

    def evidence(self) -> Sequence[dict[str, Any]]:
        """Return the collected evidence of misbehaviour."""

    def cautions(self) -> Sequence[str]:
        """Return the risks of the genesis parameters, one line each (`ProtocolParameters.cautions`, `cautions_of`)."""
