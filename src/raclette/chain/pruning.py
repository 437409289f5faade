"""Deletion of old final blocks, in bounded atomic steps. The current state is not affected.

A pruned store has whole blocks from number `FirstKept.block` on, and headers from `FirstKept.header` on. Below those it
has block 0 and the *anchors*: the blocks after which a new validator set took over. An anchor keeps its header, its row
in the table of canonical numbers, and its certificate (the proof of finality).
"""

from collections.abc import Container
from itertools import islice

from raclette.chain.address_index import HAS_HAD, MARK, PLACE_BYTES, ROW, Place
from raclette.chain.archive import Archive, FirstKept, number_key, put_kept, results_key
from raclette.chain.limits import RETENTION, Retention
from raclette.store.contract import Batch, Store, Table


def prune_step(
    archive: Archive, kept: FirstKept, target: int, anchors: Container[int], retention: Retention = RETENTION
) -> FirstKept:
    """Delete some blocks below number `target` in one batch, and return the new lower bounds. Raises StoreDamaged.

    `kept` has the present bounds, `anchors` the anchors' block numbers, and `retention` the limits of one step.
    """
    batch, first_block, transaction_count, total_bytes = Batch(), max(kept.block, 1), 0, 0
    end = min(target, first_block + retention.step_blocks)
    while first_block < end and transaction_count < retention.step_transactions and total_bytes < retention.step_bytes:
        block = archive.block(archive.need_header(archive.need_hash(Table.CANONICAL, number_key(first_block))))
        batch.delete_all(Table.INDEX, block.transaction_hashes)
        batch.delete(Table.BODIES, block.hash)
        batch.delete_all(Table.RECEIPTS, (block.hash, results_key(block.hash)))
        transaction_count += len(block.transactions)
        total_bytes += sum(map(len, block.transactions))
        first_block += 1
    # Headers are kept for `headers_below` more blocks than bodies, and one step deletes a bounded number of them.
    first_header = max(kept.header, min(first_block - retention.headers_below, kept.header + 2 * retention.step_blocks))
    numbers = [number for number in range(max(kept.header, 1), first_header) if number not in anchors]
    archive.forget_headers(batch, archive.canonical_many(numbers))
    batch.delete_all(Table.CANONICAL, map(number_key, numbers))
    put_kept(batch, archive.store, FirstKept(first_block, first_header))
    archive.store.write(batch)
    return FirstKept(first_block, first_header)


def sweep_mentions(store: Store, start: bytes, first_block: int, count: int) -> bytes | None:
    """Scan `count` rows of the address index from key `start` on; delete the rows of blocks below `first_block`.

    Returns the key at which to continue, or None at the end. Looking up a block's rows directly would need its senders,
    whose recovery costs far more than a scan. The rows from kind `HAS_HAD` on record who has held a token; they belong
    to no block, and stay.
    """
    # `MARK` is the prefix of all rows of the index, and `ROW[kind]` that of one kind.
    rows = [row for row, _ in islice(store.scan(Table.INDEX, max(start, MARK), ROW[HAS_HAD]), count)]
    # A row's key ends with its `Place`, which sorts by block number.
    batch, lowest = Batch(), Place(number=first_block, position=0).encode()
    batch.delete_all(Table.INDEX, (row for row in rows if row[-PLACE_BYTES:] < lowest))
    if batch.operations:
        store.write(batch)
    return rows[-1] + b"\0" if len(rows) == count else None
