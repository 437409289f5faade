"""Snapshots: the state after one certified block, with the proof from genesis to that block. See spec/network.md.

A snapshot is a row file (`store/row_file.py`) whose tables come in this order:

    consensus     term (4 bytes) -> border or reset, oldest first
    headers       hash -> header, from the certified block down
    certificates  hash -> certificate, of the recent blocks
    bodies        hash -> RLP list of transactions, likewise
    receipts      hash -> RLP list of receipts in their consensus encoding, likewise
    state         key -> value

This module produces the rows at the sender. The receiver uses `snapshot_verification.py` and `snapshot_install.py`.

A *term* is the period of one validator set. A *border* is a term's last block with the proof of the next set, so the
borders prove the current validators from genesis. A *reset* is a border that the operators imposed, without a proof.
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

    Create it in the chain's thread; `rows` may run in another.
    """

    def __init__(self, chain: Chain, store: Store, terms: Terms) -> None:
        """Choose the block. Raises StoreRefused if no block whose state is kept has a certificate."""
        # Search down from the last final block, through those whose state and body are not pruned, excluding genesis.
        numbers = range(chain.finalized.number, max(chain.oldest_state, chain.first, 1) - 1, -1)
        header = next((one for one in map(chain.canonical, numbers) if one and chain.certificate(one.hash)), None)
        if header is None:
            raise StoreRefused("the chain has no recent block with a certificate yet; try again after the next block")
        # `kept` has the numbers of the lowest unpruned block and header. `retention` has the snapshot's size limits.
        self.header, self._kept, self._retention = header, chain.kept, chain.retention
        self.borders = [border for border in terms.borders if border.header.number <= header.number]
        # Both read from point-in-time views of the database. `_state` iterates over the state's (key, value) pairs.
        self._reader, self._state = store.snapshot(), chain.entries(header)
        # The metadata that accompanies the rows.
        self.manifest: dict[str, Any] = {
            "kind": KIND,
            "snapshot_format": FORMAT,
            "chain_id": chain.chain_id,
            "genesis": f"0x{chain.genesis.hash.hex()}",
            "block": header.number,
            "block_hash": f"0x{header.hash.hex()}",
        }

    def rows(self) -> Iterator[Row]:
        """Yield the snapshot's rows, once. Raises StoreDamaged."""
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

        The encoded receipts lack their `moves` (internal transfers), which no header proves. So the first block that
        has any is the last one yielded.
        """
        size = 0
        for key in hashes:
            # Receipts are stored in another encoding than the consensus one, so they are converted.
            receipts = records.decode_receipts(_read(self._reader, Table.RECEIPTS, key))
            body, encoded = _read(self._reader, Table.BODIES, key), rlp.encode([one.encode() for one in receipts])
            size += len(body) + len(encoded)
            yield key, body, encoded
            if size >= self._retention.snapshot_bytes or any(receipt.moves for receipt in receipts):
                return


def _read(reader: Reader, table: Table, key: bytes) -> bytes:
    """Return a row that must exist. Raises StoreDamaged."""
    value = reader.get(table, key)
    if value is None:
        raise records.damaged(table, key, "missing")
    return value
