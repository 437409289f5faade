"""State snapshots for worker threads, so that slow reads do not delay consensus.

Rebuilding a state below the base takes a millisecond per block that changed a thousand accounts, a proof takes longer,
and a contract call can take seconds.

The *base* is the block whose state is on disk. `FrozenState` binds a state that the chain already has at hand to a
store snapshot. `PastState` is for an ancestor of the base, and leaves the rebuilding to the worker.
"""

from collections.abc import Mapping, Sequence
from typing import cast

from raclette.chain.archive import Archive
from raclette.chain.base import Base
from raclette.chain.execution import Executor
from raclette.chain.header import Header
from raclette.chain.history import OldState
from raclette.chain.ledger import StateReader
from raclette.chain.limits import ChainLimits
from raclette.chain.receipt import Receipt
from raclette.chain.state import StateLayer
from raclette.chain.state_versions import BlockStates
from raclette.chain.tree import BlockTree
from raclette.primitives.hashing import ZERO_HASH, keccak256
from raclette.store.contract import Reader, Store


class FrozenState:
    """A snapshot of the state `layer`. `ancestor_hashes` has the block's non-canonical ancestors by number."""

    def __init__(self, snapshot: Reader, layer: StateLayer | OldState, ancestor_hashes: Mapping[int, bytes]) -> None:
        """Bind the layer to `snapshot`, a store snapshot taken while the layer was valid."""
        self._archive = Archive(cast(Store, snapshot))  # nothing here writes
        self._layer = layer.on_snapshot(snapshot)
        self._ancestor_hashes = ancestor_hashes

    def state(self) -> StateReader:
        """Return the state."""
        return self._layer

    def block_hash(self, number: int) -> bytes:
        """Return the hash of the ancestor at `number`, or zeros."""
        return self._ancestor_hashes.get(number) or self._archive.canonical(number) or ZERO_HASH

    def receipts(self, block_hash: bytes) -> tuple[Receipt, ...] | None:
        """Return the receipts of a block that has been canonical, or None."""
        return self._archive.receipts(block_hash)


class PastState:
    """The lazily rebuilt state after `header`. Use it in one thread; the result of `state` may be read in another."""

    def __init__(self, snapshot: Reader, base: Header, header: Header, executor: Executor, limits: ChainLimits) -> None:
        """Read from `snapshot`, a store snapshot taken while `base` was the base."""
        archive = self._archive = Archive(cast(Store, snapshot))
        self._base, self._header = Base(archive, base, executor, limits), header
        # `BlockStates` rebuilds states and tries. Its tree of blocks above the base is empty, since none is needed
        # here.
        self._states = BlockStates(archive, BlockTree(), self._base, executor, limits)

    def state(self) -> StateReader | None:
        """Return the state, or None if it is pruned. The first call is slow."""
        # Very old states come from the per-key history; newer ones are rebuilt by undoing blocks from the base.
        return self._base.state_from_history(self._header) or self._states.layer(self._header)

    def block_hash(self, number: int) -> bytes:
        """Return the hash of the ancestor at `number`, or zeros."""
        return self._archive.canonical(number) or ZERO_HASH

    def prove(self, key: bytes) -> list[bytes] | None:
        """Return the Merkle proof of `key`, or None if unavailable."""
        trie = self._states.proof_trie(self._header)
        return None if trie is None else trie.prove(keccak256(key))

    def prove_slots(self, address: bytes, slots: Sequence[int]) -> list[list[bytes]] | None:
        """Return the Merkle proof of each storage slot, or None if unavailable."""
        trie = self._states.proof_trie(self._header)
        return None if trie is None else trie.prove_slots(address, slots)
