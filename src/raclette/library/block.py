"""`Block`: the library's view of a block, which adds the decoded values and the usual textbook attribute names."""

from collections.abc import Callable
from typing import Any

from raclette.chain import block
from raclette.chain.ledger import Transaction
from raclette.ledgers.data import Entry
from raclette.library.hashes import Hash
from raclette.library.values import read_record


class Block(block.Block):
    """Header and transactions of a block, and what a program reads of them: `index`, `data`, `prev_hash`, `nonce`."""

    def __init__(self, *parts: Any, **named: Any) -> None:
        """Take a header and its transactions. Other arguments, such as index and data, raise TypeError with advice."""
        try:
            super().__init__(*parts, **named)
        except TypeError:
            raise TypeError(
                "a Block is not made from index, data, prev_hash and nonce, since its header is signed or mined; "
                "call chain.mine_block(data), and then chain.add_block(block)"
            ) from None

    @classmethod
    def of(cls, found: block.Block, decode: Callable[[bytes], Transaction]) -> Block:
        """Wrap a chain's block; `decode` is the ledger's."""
        wrapped = cls(found.header, found.transactions)
        # The base class is frozen, so write to the instance's dictionary directly.
        vars(wrapped)["_decode"] = decode
        return wrapped

    @property
    def index(self) -> int:
        """Number of blocks before this one."""
        return self.number

    @property
    def prev_hash(self) -> bytes:
        """Hash of the block before this one."""
        return Hash(self.parent_hash)

    @property
    def hash(self) -> bytes:
        """Hash of this block."""
        return Hash(self.header.hash)

    @property
    def nonce(self) -> int:
        """Number that gives the header a hash below the target, where blocks need proof of work."""
        return int.from_bytes(self.header.nonce, "big")

    @property
    def data(self) -> Any:
        """The block's value, or a tuple if it has not exactly one. Other ledgers than `data` give bytes."""
        values = tuple(map(self._value, self.transactions))
        return values[0] if len(values) == 1 else values

    def _value(self, raw: bytes) -> Any:
        detail = vars(self)["_decode"](raw).detail
        return read_record(detail).value if isinstance(detail, Entry) else raw

    def __repr__(self) -> str:
        data = self.data if "_decode" in vars(self) else self.transactions
        hashes = f"hash={self.hash!r}, prev_hash={self.prev_hash!r}"
        return f"Block(index={self.index}, data={data!r}, nonce={self.nonce}, {hashes})"

    def __getstate__(self) -> dict[str, Any]:
        """Replace the ledger, whose rule cannot be pickled, with the transactions that it decodes."""
        decoded = {raw: vars(self)["_decode"](raw) for raw in self.transactions}
        return {**vars(self), "_decode": decoded.__getitem__}

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, block.Block):
            return NotImplemented
        return (self.header, self.transactions) == (other.header, other.transactions)

    __hash__ = block.Block.__hash__
