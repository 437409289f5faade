"""Snapshots: the state after one certified block, with the proof from genesis to that block. See spec/network.md.

A snapshot lets a node join without executing all earlier blocks. The receiver must be able to check it from genesis,
although the validators may have changed. The period of one validator set is a *term*; its last block, the *border*,
proves the next set. So the borders lead to the validators who signed the snapshot's block, their *certificate* proves
its header, and that header proves the state and the older headers. A *reset* is a border that the operators imposed,
and has no proof.

A snapshot is a sequence of (table, key, value) rows (`store/row_file.py`), whose tables come in this order:

    consensus     term number (4 bytes) -> the border or reset after which that term began, oldest first
    headers       hash -> header, from the certified block down
    certificates  hash -> certificate, of those recent blocks that have one
    bodies        hash -> RLP list of transactions, of the recent blocks
    receipts      hash -> RLP list of receipts in the encoding that headers commit to, of the recent blocks
    state         key -> value

The *recent* blocks are the newest of those headers' blocks, within limits of number and size (`chain.retention`).
This module produces the rows at the sender. The receiver uses `snapshot_verification.py` and `snapshot_install.py`.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from raclette.chain import archive as records
from raclette.chain.archive import number_key
from raclette.chain.chain import Chain
from raclette.primitives import rlp
from raclette.primitives.errors import StoreRefused
from raclette.protocols.terms import Terms
from raclette.store.contract import Reader, Store, Table
from raclette.store.row_file import Row

# The file's type and format version, as its manifest states them.
KIND, FORMAT = "snapshot", 1


class Moment:
    """The source of a snapshot: a frozen view of a chain at its last certified block, `header`.

    Create it in the chain's thread, so that no block is written meanwhile. `rows` may then run in another thread while
    the chain moves on. `borders` are those up to `header`, and `manifest` is the metadata that accompanies the rows.
    """

    def __init__(self, chain: Chain, store: Store, terms: Terms) -> None:
        """Choose the block. Raises StoreRefused if no block whose state is kept has a certificate."""
        # A block can be final through a descendant's certificate, without its own. So search downwards, as far as the
        # state (`oldest_state`) and the body (`first`) are not pruned, and at most to block 1.
        numbers = range(chain.finalized.number, max(chain.oldest_state, chain.first, 1) - 1, -1)
        header = next((one for one in map(chain.canonical, numbers) if one and chain.certificate(one.hash)), None)
        if header is None:
            raise StoreRefused("the chain has no recent block with a certificate yet; try again after the next block")
        # `_kept.block` and `_kept.header` are the lowest block numbers whose body and whose header are not pruned.
        self.header, self._kept, self._retention = header, chain.kept, chain.retention
        self.borders = [border for border in terms.borders if border.header.number <= header.number]
        # `store.snapshot()` is the database's point-in-time reader. `_state` iterates over the (key, value) pairs of
        # the state after `header`, likewise unaffected by later writes.
        self._reader, self._state = store.snapshot(), chain.entries(header)
        self.manifest: dict[str, Any] = {
            "kind": KIND,
            "snapshot_format": FORMAT,
            "chain_id": chain.chain_id,
            "genesis": f"0x{chain.genesis.hash.hex()}",
            "block": header.number,
            "block_hash": f"0x{header.hash.hex()}",
        }

    def rows(self) -> Iterator[Row]:
        """Yield the snapshot's rows. Call it only once, since it exhausts `_state`. Raises StoreDamaged."""
        for border in self.borders:
            # A border's `record` describes the term that follows it.
            yield Table.CONSENSUS, border.record.number.to_bytes(4), border.encode()
        top = self.header.number
        # The certified header and up to `snapshot_headers` ancestors, without pruned ones and genesis.
        numbers = range(top, max(top - self._retention.snapshot_headers, self._kept.header, 1) - 1, -1)
        hashes = [_read(self._reader, Table.CANONICAL, number_key(number)) for number in numbers]
        yield from ((Table.HEADERS, hash_, _read(self._reader, Table.HEADERS, hash_)) for hash_ in hashes)
        # Only the newest `snapshot_blocks` of these come with their bodies, as far as those are not pruned.
        recent = list(self._recent_blocks(hashes[: min(self._retention.snapshot_blocks, top - self._kept.block + 1)]))
        for block_hash, _, _ in recent:
            if certificate := self._reader.get(Table.CERTIFICATES, block_hash):
                yield Table.CERTIFICATES, block_hash, certificate
        yield from ((Table.BODIES, block_hash, body) for block_hash, body, _ in recent)
        yield from ((Table.RECEIPTS, block_hash, receipts) for block_hash, _, receipts in recent)
        yield from ((Table.STATE, key, value) for key, value in self._state)

    def _recent_blocks(self, hashes: Sequence[bytes]) -> Iterator[tuple[bytes, bytes, bytes]]:
        """Yield (hash, body, receipts) of the recent blocks, newest first, until the size limit is reached.

        The block that reaches the limit is still yielded, and so is the first one with `moves` (transfers made by
        contracts), which also ends the list. No header proves moves, so the yielded receipts omit them.
        """
        size = 0
        for block_hash in hashes:
            # Convert the receipts from the database's encoding to the one that the receiver can check.
            receipts = records.decode_receipts(_read(self._reader, Table.RECEIPTS, block_hash))
            body, encoded = _read(self._reader, Table.BODIES, block_hash), rlp.encode([r.encode() for r in receipts])
            size += len(body) + len(encoded)
            yield block_hash, body, encoded
            if size >= self._retention.snapshot_bytes or any(receipt.moves for receipt in receipts):
                return


def _read(reader: Reader, table: Table, key: bytes) -> bytes:
    """Return a row that must exist. Raises StoreDamaged."""
    value = reader.get(table, key)
    if value is None:
        raise records.damaged(table, key, "missing")
    return value
