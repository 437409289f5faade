"""Read access to a development chain for the RPC methods. `raclette.node.view.NodeView` documents the interface.

A *direct edit* changes the state without a transaction, as `anvil_setBalance` does. The states returned here include
the edits made after their block, although only the next block's state root covers them.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Ledger, StateReader, Transaction
from raclette.chain.mempool import Mempool
from raclette.chain.next_block_fees import expected_context
from raclette.chain.state_snapshots import FrozenState, PastState
from raclette.dev.chain import DevChain
from raclette.dev.ledger import DevLedger
from raclette.node.block_reads import BlockReads
from raclette.node.view import HeightEvidence, PeerInfo, SyncProgress

if TYPE_CHECKING:
    from raclette.node.health.conditions import Facts


class DevView(BlockReads):
    """The read side of a development chain. Every block is final."""

    # The suggested priority fee in wei, as in Anvil and Hardhat. No tip is needed, but contracts may look at a block's
    # earnings.
    usual_tip = 10**9
    # Tests read `pending` right after a change, so it must never be stale.
    pending_is_exact = True

    def __init__(self, dev: DevChain) -> None:
        super().__init__(dev.chain, dev.ledger.decode)
        self._dev = dev
        self.node_id = bytes(32)
        if not dev.genesis.base_fee:  # the user chose free gas
            self.usual_tip = 0
        self.ledger: Ledger = dev.ledger

    @property
    def chain_id(self) -> int:
        """Chain id of the next block."""
        return self._dev.ledger.chain_id

    # Blocks. Without validators, there are no finality certificates, validator terms or proposals.

    safe = finalized = BlockReads.head

    def certificate(self, block_hash: bytes) -> bytes:
        return b""

    def terms(self) -> None:
        return None

    def proposals(self) -> tuple[()]:
        return ()

    # Transactions

    def pooled(self, transaction_hash: bytes) -> Transaction | None:
        return self._dev.pool.get(transaction_hash)

    def pooled_transactions(self, limit: int) -> Sequence[Transaction]:
        return self._dev.pool.best(limit)

    @property
    def pool(self) -> Mempool:
        return self._dev.pool

    @property
    def version(self) -> object:
        """Value that changes with the head, the pool, the clock and all direct edits."""
        dev = self._dev
        return (
            self.head.hash,
            dev.pool.version,
            dev.edit_count,
            dev.clock.next_timestamp(dev.head.timestamp),
            dev.coinbase,
        )

    def next_context(self) -> BlockContext:
        dev = self._dev
        timestamp = dev.clock.next_timestamp(dev.head.timestamp)
        context = expected_context(dev.ledger, dev.head, timestamp, dev.coinbase)
        # A timestamp (`fixed`) or interval (`step`) that a test has set applies exactly, even if no time then passes.
        return context if dev.clock.fixed is None and dev.clock.step is None else replace(context, timestamp=timestamp)

    def mempool(self) -> dict[str, Any]:
        return dict(self._dev.pool.stats())

    def next_nonce(self, sender: bytes) -> int:
        return self._dev.pool.next_nonce(sender, self._dev.state)

    def decode(self, raw: bytes) -> Transaction:
        return self.ledger.decode(raw)

    # The state

    def state(self, block_hash: bytes) -> StateReader | None:
        """Return the state after a canonical block, with its direct edits."""
        if block_hash == self.head.hash:
            return self._dev.state
        header = self.header(block_hash)
        state = self._chain.state_or_none(block_hash) if header and self._chain.is_canonical(header) else None
        return None if state is None else self._dev.ledger.with_edits(state, block_hash)

    def past(self, block_hash: bytes) -> PastState | None:
        """Return None: `state` and `frozen` serve old states too."""
        return None

    def frozen(self, block_hash: bytes) -> FrozenState | None:
        """Return a snapshot of the state after a canonical block, or None if there is none."""
        header = self.header(block_hash)
        snapshot = self._chain.frozen(block_hash) if header and self._chain.is_canonical(header) else None
        return None if snapshot is None else _EditedFrozenState(snapshot, block_hash, self._dev.ledger)

    def entries(self) -> Iterator[tuple[bytes, bytes]]:
        return iter(list(self._dev.entries()))

    def reward(self, header: Header) -> int:
        return 0

    def issued(self, number: int) -> int:
        return 0

    # Network and consensus, which this chain does not have

    def peers(self) -> Sequence[PeerInfo]:
        return ()

    def consensus(self) -> dict[str, Any]:
        return {"protocol": self._dev.genesis.protocol}

    def height_evidence(self) -> HeightEvidence:
        """Report the head as the chain's known, believed and claimed height: no block is made without this process."""
        head = self.head.number
        return HeightEvidence(self.first, head, head, head, head, is_indispensable=True)

    def syncing(self) -> SyncProgress | None:
        return None

    def facts(self) -> Facts:
        from raclette.node.health.conditions import Facts

        return Facts(height=self.head.number, final=self.head.number)

    def evidence(self) -> Sequence[dict[str, Any]]:
        return ()


class _EditedFrozenState(FrozenState):
    """A frozen state that applies direct edits when read, since they may be newer than the snapshot."""

    def __init__(self, frozen: FrozenState, block_hash: bytes, ledger: DevLedger) -> None:
        # Delegate the methods `block_hash` and `receipts`, which edits do not affect.
        self.block_hash, self.receipts = frozen.block_hash, frozen.receipts  # type: ignore[method-assign]
        self._frozen, self._hash, self._ledger = frozen, block_hash, ledger

    def state(self) -> StateReader:
        return self._ledger.with_edits(self._frozen.state(), self._hash)
