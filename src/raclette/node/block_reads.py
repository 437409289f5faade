"""Block queries shared by all implementations of `view.NodeView`.

RPC and the explorer must tell a block that does not exist from one that pruning has deleted. `Chain` returns None for
both; this layer raises `Pruned` for the latter. A query by hash can do so only while the header survives, since nothing
else gives the block's number.

A *known* block may be on any branch; a *canonical* one is the head or its ancestor. Blocks are kept from `first` on,
and their states from `oldest_state` on, which is never lower.
"""

from collections.abc import Callable, Sequence

from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.header import Header
from raclette.chain.ledger import Executed, Transaction
from raclette.chain.receipt import Receipt
from raclette.node.view import Located
from raclette.primitives.errors import Pruned


def require_kept(first: int, low: int, high: int) -> None:
    """Raise Pruned if a node that keeps the blocks from `first` on lacks one of those from `low` to `high`."""
    # Block 0 is never pruned. Both bounds are inclusive, and an empty range (`low > high`) lacks nothing.
    low = max(low, 1)
    if low < first and low <= high:
        raise Pruned(f"block {low}" if low == high else f"blocks {low} to {min(high, first - 1)}", first)


class BlockReads:
    """The part of `view.NodeView` that needs only a chain. Subclasses add the rest, and may override the defaults."""

    # Defaults for `NodeView`: the customary tip in wei per gas, and whether RPC's "pending" block must reflect the
    # whole mempool at once.
    usual_tip = 0
    pending_is_exact = False

    def __init__(self, chain: Chain, decode: Callable[[bytes], Transaction]) -> None:
        """Use `decode` for the transactions that `locate` finds."""
        self._chain = chain
        self._decode = decode

    @property
    def genesis(self) -> Header:
        """Block 0."""
        return self._chain.genesis

    @property
    def first(self) -> int:
        """The number from which every block is kept; 0 if none is pruned."""
        return self._chain.first

    @property
    def head(self) -> Header:
        """The head of the canonical chain."""
        return self._chain.head

    @property
    def oldest_state(self) -> int:
        """Number of the lowest block whose state can be asked for."""
        return self._chain.oldest_state

    def header(self, block_hash: bytes) -> Header | None:
        """Return a block's header; None if unknown. Raises Pruned if only the header is left of the block."""
        header = self._chain.header(block_hash)
        if header is not None:
            require_kept(self.first, header.number, header.number)
        return header

    def canonical(self, number: int) -> Header | None:
        """Return the canonical header at `number`; None above the head. Raises Pruned."""
        require_kept(self.first, number, number)
        return self._chain.canonical(number)

    def headers_with(self, number: int, count: int, is_wanted: Callable[[bytes], bool]) -> list[Header]:
        """Return the headers, of `count` canonical blocks from `number`, whose log bloom `is_wanted`."""
        require_kept(self.first, number, number + count - 1)
        return self._chain.headers_with(number, count, is_wanted)

    def block(self, block_hash: bytes) -> Block | None:
        """Return a known block."""
        # On a pruned chain, `header` runs first, here and in `receipts`, so that it can raise Pruned.
        return None if self.first and self.header(block_hash) is None else self._chain.block(block_hash)

    def receipts(self, block_hash: bytes) -> tuple[Receipt, ...] | None:
        """Return the receipts of a block."""
        return None if self.first and self.header(block_hash) is None else self._chain.receipts(block_hash)

    def in_memory(self, block_hash: bytes) -> Executed | None:
        """Return a recent block's receipts and decoded transactions; None if they would have to be read."""
        return self._chain.in_memory(block_hash)

    def signers(self, block_hash: bytes) -> tuple[bytes, ...]:
        """Return the validators that signed the block's proof of finality. By default there is no such proof."""
        return ()

    def cautions(self) -> Sequence[str]:
        """Return warnings about risky genesis parameters; none by default."""
        return ()

    def beside(self) -> Sequence[Header]:
        """Return the headers of side branches, lowest first."""
        return self._chain.headers_beside()

    def locate(self, transaction_hash: bytes) -> Located | None:
        """Find a transaction in the canonical chain; None if it is absent or pruned. Never raises Pruned."""
        location = self._chain.locate(transaction_hash)
        if location is None:
            return None
        header, index = location
        block = self._chain.block(header.hash)
        if block is None:
            return None
        return Located(header, index, self._decode(block.transactions[index]))

    def prove(self, block_hash: bytes, key: bytes) -> list[bytes] | None:
        """Return the trie nodes from the block's state root to `key`; None if that state is unavailable or pruned."""
        return self._chain.prove(block_hash, key)

    def prove_slots(self, block_hash: bytes, address: bytes, slots: Sequence[int]) -> list[list[bytes]] | None:
        """Return the trie nodes from an account's storage root to each slot; None as in `prove`."""
        return self._chain.prove_slots(block_hash, address, slots)
