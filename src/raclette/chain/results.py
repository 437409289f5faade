"""A block's *results*: its receipts and its writes to the state.

Users' code can give other results under another Python. So a chain that runs such code stores each block's results.
Its nodes restore their own blocks from them, and take a peer's for a decided block that they cannot reproduce. The
header's roots prove them (CODE-2 in spec/user-code.md).

A record is the RLP list of its format, the receipts, and the writes in the form of an undo record (empty if unknown).
"""

from typing import NamedTuple

from raclette.chain.archive import Archive, decode_receipts, encode_receipts, results_key
from raclette.chain.block import Block
from raclette.chain.header import ADDRESS_BYTES
from raclette.chain.ledger import StateReader
from raclette.chain.receipt import Receipt
from raclette.chain.state import Changes
from raclette.chain.storage_keys import is_code, is_contract, is_slot
from raclette.chain.undo import decode_undo, encode_undo
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.rlp import as_bytes
from raclette.store.contract import Batch, Table

FORMAT = b"\x01"
# The reason of `Unjudged` for a block whose results differ from this node's.
RESULTS_DIFFER = "results-differ"
NAMED_MAX = 3


class Results(NamedTuple):
    """`changes` is None if they are unknown, as for a block that a release before 0.28 has stored."""

    receipts: tuple[Receipt, ...]
    changes: Changes | None = None

    def encode(self) -> bytes:
        """Encode for the store and the wire."""
        changes = b"" if self.changes is None else encode_undo(0, self.changes)
        return rlp.encode([FORMAT, encode_receipts(self.receipts), changes])

    @classmethod
    def decode(cls, data: bytes) -> Results:
        """Decode the output of `encode`. Raises DecodeError."""
        version, receipts, changes = map(as_bytes, rlp.decode_list(data, 3))
        if version != FORMAT:
            raise DecodeError("results-format", version[:8].hex())
        return cls(decode_receipts(receipts), decode_undo(changes)[1] if changes else None)

    def put(self, batch: Batch, block_hash: bytes) -> Batch:
        """Add them to a batch as the results of this block, and return the batch."""
        batch.put(Table.RECEIPTS, results_key(block_hash), self.encode())
        return batch

    def provable(self, before: StateReader) -> Results:
        """Return as much of a peer's results as a header can prove, given the state before the block (CODE-5).

        No root covers receipts' moves, a write that changes nothing, or contracts' code. A contract's record has its
        storage root, and would match whatever slots come with it.
        """
        receipts = tuple(receipt._replace(moves=()) for receipt in self.receipts)
        changes = {key: value for key, value in (self.changes or {}).items() if value != before.get(key)}
        records = (
            one for key in changes if len(key) == ADDRESS_BYTES for one in (changes[key], before.get(key)) if one
        )
        has_contracts = any(map(is_contract, records)) or any(is_slot(key) or is_code(key) for key in changes)
        return Results(receipts, None if self.changes is None or has_contracts else changes)


def name_transactions(block: Block) -> str:
    """Name the transactions that may have caused a difference. A header's roots do not tell which one it was."""
    hashes = block.transaction_hashes
    others = f" and {len(hashes) - NAMED_MAX:,} more" if len(hashes) > NAMED_MAX else ""
    return (", ".join(f"0x{one.hex()}" for one in hashes[:NAMED_MAX]) or "no transaction") + others


def stored_results(archive: Archive, block_hash: bytes) -> Results | None:
    """Return a block's stored results, or else its receipts alone; None without either. Raises StoreDamaged."""
    if (results := archive.read_decoded(Table.RECEIPTS, results_key(block_hash), Results.decode)) is not None:
        return results
    return None if (receipts := archive.receipts(block_hash)) is None else Results(receipts)
