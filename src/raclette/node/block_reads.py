"""What every view of a chain answers about blocks, whoever makes them."""

from collections.abc import Callable, Sequence

from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.chain.receipt import Receipt
from raclette.node.view import Located


class BlockReads:
    """A part of `view.NodeView`."""

    usual_tip = 0
    pending_is_exact = False

    def __init__(self, chain: Chain, decode: Callable[[bytes], Transaction]) -> None:
        """`decode` is for what `locate` finds."""
        self._chain = chain
        self._decode = decode

    @property
    def genesis(self) -> Header:
        """Block 0."""
        return self._chain.genesis

    @property
    def head(self) -> Header:
        """The adopted block."""
        return self._chain.head

    @property
    def oldest_state(self) -> int:
        """Number of the lowest block whose state can be asked for."""
        return self._chain.oldest_state

    def header(self, block_hash: bytes) -> Header | None:
        """A known block's header."""
        return self._chain.header(block_hash)

    def canonical(self, number: int) -> Header | None:
        """The block at `number` on the head's branch."""
        return self._chain.canonical(number)

    def headers_with(self, number: int, count: int, is_wanted: Callable[[bytes], bool]) -> list[Header]:
        """Of `count` blocks of the head's branch from `number` up those whose filter of logs is wanted."""
        return self._chain.headers_with(number, count, is_wanted)

    def block(self, block_hash: bytes) -> Block | None:
        """A known block."""
        return self._chain.block(block_hash)

    def receipts(self, block_hash: bytes) -> tuple[Receipt, ...] | None:
        """What its transactions left behind."""
        return self._chain.receipts(block_hash)

    def signers(self, block_hash: bytes) -> tuple[bytes, ...]:
        """Nobody has to sign, where nothing else is said."""
        return ()

    def cautions(self) -> Sequence[str]:
        """Return no risks: for chains whose genesis has no protocol parameters."""
        return ()

    def beside(self) -> Sequence[Header]:
        """Blocks that the head's branch went past, lowest first."""
        return self._chain.headers_beside()

    def locate(self, transaction_hash: bytes) -> Located | None:
        """A transaction on the head's branch."""
        found = self._chain.locate(transaction_hash)
        if found is None:
            return None
        header, index = found
        block = self._chain.block(header.hash)
        if block is None:
            return None
        return Located(header, index, self._decode(block.transactions[index]))

    def prove(self, block_hash: bytes, key: bytes) -> list[bytes] | None:
        """Trie nodes from the state root to `key`."""
        return self._chain.prove(block_hash, key)

    def prove_slots(self, block_hash: bytes, address: bytes, slots: Sequence[int]) -> list[list[bytes]] | None:
        """Trie nodes from an account's storage root to each slot."""
        return self._chain.prove_slots(block_hash, address, slots)
