"""What RPC, CLI and checkers may ask of a node. Reads only; answers are a consistent moment of the machine."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol, runtime_checkable

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Ledger, StateReader, Transaction
from raclette.chain.mempool import Mempool
from raclette.chain.receipt import Receipt
from raclette.node.conditions import Facts


@dataclass(frozen=True, slots=True)
class Located:
    """A transaction in a canonical block."""

    header: Header
    index: int
    transaction: Transaction


class PeerInfo(NamedTuple):
    """A linked peer. `score` starts at 0 and falls with faults; `height` is what it last said."""

    node_id: bytes
    height: int
    score: int
    is_validator: bool


class SyncProgress(NamedTuple):
    """Catching up: from where, where we are, and the highest anybody claims."""

    starting: int
    current: int
    highest: int


@runtime_checkable
class SkimsHeaders(Protocol):
    """What a view of a stored chain has beside: reading what blocks hint at without decoding their headers."""

    def headers_with(self, number: int, count: int, is_wanted: Callable[[bytes], bool]) -> list[Header]:
        """Of `count` blocks of the head's branch from `number` up those whose filter of logs is wanted."""


class NodeView(Protocol):
    """The node's read side."""

    node_id: bytes
    # Wei per gas that one offers here above the base fee, also while there is room.
    usual_tip: int
    ledger: Ledger
    # True if `pending` must reflect the whole mempool at once; False allows RPC to use a slightly stale block.
    pending_is_exact: bool

    @property
    def chain_id(self) -> int: ...
    @property
    def genesis(self) -> Header: ...
    @property
    def head(self) -> Header: ...
    @property
    def safe(self) -> Header:
        """Deep or certain enough for most: final for BFT engines, a few blocks back for proof of work."""

    @property
    def finalized(self) -> Header: ...
    def header(self, block_hash: bytes) -> Header | None: ...
    def canonical(self, number: int) -> Header | None: ...
    def block(self, block_hash: bytes) -> Block | None: ...
    def receipts(self, block_hash: bytes) -> tuple[Receipt, ...] | None: ...
    def certificate(self, block_hash: bytes) -> bytes: ...
    def signers(self, block_hash: bytes) -> tuple[bytes, ...]:
        """Ids of the nodes whose signatures prove the block final; empty where none are kept, or needed."""

    def beside(self) -> Sequence[Header]:
        """Blocks that are known, and not on the head's branch, as far back as the node keeps them at hand."""

    def locate(self, transaction_hash: bytes) -> Located | None:
        """A transaction on the head's branch."""

    def pooled(self, transaction_hash: bytes) -> Transaction | None:
        """A transaction that waits."""

    def state(self, block_hash: bytes) -> StateReader | None:
        """State after a block, or None if it is no longer kept."""

    def issued(self, number: int) -> int:
        """New money that the protocol has paid for blocks 1 to `number`, in the ledger's smallest unit."""

    def entries(self) -> Iterator[tuple[bytes, bytes]]:
        """Every (key, value) of the state after the head, as of this moment: to be read in another thread, if long."""

    def prove(self, block_hash: bytes, key: bytes) -> list[bytes] | None:
        """Trie nodes from the state root to `key` (present or absent), or None if no longer kept."""

    def prove_slots(self, block_hash: bytes, address: bytes, slots: Sequence[int]) -> list[list[bytes]] | None:
        """As `prove`, from an account's storage root to each of its slots."""

    def next_nonce(self, sender: bytes) -> int:
        """First nonce after the sender's mined and pooled transactions."""

    @property
    def pool(self) -> Mempool:
        """What waits, to be read and not changed."""

    @property
    def version(self) -> object:
        """Another value whenever the head's state or what waits has changed."""

    def next_context(self) -> BlockContext:
        """Of a block on the head that this node would make now."""

    @property
    def oldest_state(self) -> int:
        """Number of the first block whose state, like that of all since, can be asked for."""

    def mempool(self) -> dict[str, Any]:
        """Counts and bytes: {"pending", "queued", "bytes", "limit"}."""

    def pooled_transactions(self, limit: int) -> Sequence[Transaction]:
        """What waits, best first."""

    def peers(self) -> Sequence[PeerInfo]: ...
    def consensus(self) -> dict[str, Any]:
        """The engine's `status()`, with protocol name, validators and head."""

    def syncing(self) -> SyncProgress | None:
        """None when not behind."""

    def facts(self) -> Facts:
        """What the node knows of its own condition."""

    def evidence(self) -> Sequence[dict[str, Any]]:
        """Proofs of guilt collected so far."""

    def cautions(self) -> Sequence[str]:
        """Risks of the parameters in genesis, one line each (`ProtocolParameters.cautions`, `ledgers.cautions_of`)."""
