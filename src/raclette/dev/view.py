"""What the RPC may ask of the development chain (`raclette.node.view.NodeView`)."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from raclette.chain.ledger import BlockContext, Ledger, StateReader, Transaction
from raclette.chain.mempool import Mempool
from raclette.chain.next_block_fees import next_context
from raclette.chain.past import FrozenState, PastState
from raclette.dev.chain import DevChain
from raclette.dev.ledger import DevLedger
from raclette.node.block_reads import BlockReads
from raclette.node.conditions import Facts
from raclette.node.view import PeerInfo, SyncProgress


class DevView(BlockReads):
    """Reads. Every block is final: nobody could object."""

    # What Anvil and Hardhat suggest. Nobody has to pay for a place, but contracts may look at what a block earns.
    usual_tip = 10**9
    # A test may look at `pending` right after a change: no block of a moment ago will do.
    pending_is_exact = True

    def __init__(self, dev: DevChain) -> None:
        super().__init__(dev.chain, dev.ledger.decode)
        self._dev = dev
        self.node_id = bytes(32)
        if not dev.genesis.base_fee:  # somebody wants gas to be free
            self.usual_tip = 0
        self.ledger: Ledger = dev.ledger

    @property
    def chain_id(self) -> int:
        """Chain id of the next block."""
        return self._dev.ledger.chain_id

    # Blocks. Those that somebody has gone back from are known for a while; what was changed by hand is proven by the
    # root of the next one.

    safe = finalized = BlockReads.head

    def certificate(self, block_hash: bytes) -> bytes:
        """There are no votes."""
        return b""

    # Transactions

    def pooled(self, transaction_hash: bytes) -> Transaction | None:
        """One that waits."""
        return self._dev.pool.get(transaction_hash)

    def pooled_transactions(self, limit: int) -> Sequence[Transaction]:
        """What waits, best first."""
        return self._dev.pool.best(limit)

    @property
    def pool(self) -> Mempool:
        """What waits."""
        return self._dev.pool

    @property
    def version(self) -> object:
        """Value that changes with the head, the pool, the clock, and all that was set by hand."""
        dev = self._dev
        return self.head.hash, dev.pool.version, dev.deeds, dev.clock.due(dev.head.timestamp), dev.coinbase

    def next_context(self) -> BlockContext:
        """Of the block that would come now."""
        dev = self._dev
        context = next_context(dev.ledger, dev.head)
        return replace(context, timestamp=dev.clock.due(dev.head.timestamp), beneficiary=dev.coinbase)

    def mempool(self) -> dict[str, Any]:
        """Counts and bytes."""
        return dict(self._dev.pool.stats())

    def next_nonce(self, sender: bytes) -> int:
        """First nonce after the sender's mined and waiting transactions."""
        return self._dev.pool.next_nonce(sender, self._dev.state)

    def decode(self, raw: bytes) -> Transaction:
        """One of a block."""
        return self.ledger.decode(raw)

    # The state

    def state(self, block_hash: bytes) -> StateReader | None:
        """After a block of the chain, with what was changed by hand."""
        if block_hash == self.head.hash:
            return self._dev.state
        header = self.header(block_hash)
        state = self._chain.state_or_none(block_hash) if header and self._chain.is_canonical(header) else None
        return None if state is None else self._dev.ledger.changed(state, block_hash)

    def past(self, block_hash: bytes) -> PastState | None:
        """Old states are at hand, too."""
        return None

    def frozen(self, block_hash: bytes) -> FrozenState | None:
        """A state that is at hand, for another thread."""
        header = self.header(block_hash)
        found = self._chain.frozen(block_hash) if header and self._chain.is_canonical(header) else None
        return None if found is None else _Changed(found, block_hash, self._dev.ledger)

    def entries(self) -> Iterator[tuple[bytes, bytes]]:
        """All of it, as of this moment."""
        return iter(list(self._dev.entries()))

    def issued(self, number: int) -> int:
        """No block is rewarded."""
        return 0

    # The rest of a node, of which there is none

    def peers(self) -> Sequence[PeerInfo]:
        """Nobody."""
        return ()

    def consensus(self) -> dict[str, Any]:
        """One process decides."""
        return {"protocol": self._dev.genesis.protocol}

    def syncing(self) -> SyncProgress | None:
        """Never behind."""
        return None

    def facts(self) -> Facts:
        """Nothing can be wrong with it."""
        return Facts(height=self.head.number, final=self.head.number)

    def evidence(self) -> Sequence[dict[str, Any]]:
        """Nobody is accused."""
        return ()


class _Changed(FrozenState):
    """One to which changes by hand are added when somebody reads it: they may be younger than what is frozen."""

    def __init__(self, frozen: FrozenState, block_hash: bytes, ledger: DevLedger) -> None:
        self.block_hash, self.receipts = frozen.block_hash, frozen.receipts  # type: ignore[method-assign]
        self._frozen, self._hash, self._ledger = frozen, block_hash, ledger

    def state(self) -> StateReader:
        """As it is now."""
        return self._ledger.changed(self._frozen.state(), self._hash)
