"""How a chain's blocks are laid out in the key-value store, and typed access to those records.

Only the state after one block, the *base*, is stored whole. The *tree* consists of the following blocks: the
canonical ones (on the head's branch) above the base, and the side branches. The tables are:

- HEADERS, BODIES and RECEIPTS, by block hash. With users' code, RECEIPTS also has the blocks' `results`.
- CERTIFICATES: block hash -> the consensus protocol's proof for the block, such as a quorum's signatures.
- UNDO: block hash -> the reward that it paid and the state values that it overwrote, so that the base can move back.
- CANONICAL: block number -> hash. INDEX: transaction hash -> its block and position.
- META: single values under the keys below, and one row for each block of the tree.

A record that fails to decode or hash raises StoreDamaged. The `put_*` and `forget*` functions only add to a `Batch`,
which the caller then writes atomically. *Pruning* deletes old blocks; their headers may be kept for longer.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.receipt import Log, Move, Receipt
from raclette.chain.rewards import Reward, decode_reward, encode_reward
from raclette.chain.state import Changes
from raclette.chain.undo import decode_undo
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, StoreDamaged
from raclette.primitives.rlp import as_bytes, as_list, bytes_to_int, int_to_bytes
from raclette.store import contract
from raclette.store.contract import Batch, Reader, Store, Table

# The values of FORMAT_KEY. A store switches to the second with its first receipt that has *moves* (the transfers and
# contract creations inside a transaction), which older releases would misread.
FORMAT, FORMAT_WITH_MOVES = 1, 2
# Keys of the table META.
FORMAT_KEY = b"chain/format"
CHAIN_ID_KEY = b"chain/id"
GENESIS_KEY = b"chain/genesis"
# A development chain can continue another network from one of its blocks. That header is stored under the network's
# hash, but hashes differently in our encoding. This row holds our hash, so that the mismatch is not taken for damage.
BORROWED_KEY = b"chain/borrowed"
# The hashes of the head, the last final block and the base.
HEAD_KEY = b"chain/head"
FINALIZED_KEY = b"chain/finalized"
BASE_KEY = b"chain/base"
# Number of the lowest block whose undo record is kept; absent while none was dropped.
UNDO_FROM_KEY = b"chain/undo-from"
# The blocks that the index of past state values (`history`) covers: the lowest one's number, then the highest's hash.
HISTORY_KEY = b"chain/history"
# The two numbers of `FirstKept`; absent while nothing is pruned.
FIRST_BLOCK_KEY = b"chain/first"
# Followed by number (8 bytes) and hash: a block of the tree. The value is the reward it paid.
TREE_PREFIX = b"tree/"
RESULTS_SUFFIX = b"/results"
HASH_BYTES = 32
# The most decoded headers in the cache, at about 1.5 KiB each. Consensus protocols often read recent ancestors.
HEADERS_CACHED_MAX = 2048


def number_key(number: int) -> bytes:
    """Return the CANONICAL key of a block number; keys sort by number."""
    return number.to_bytes(8, "big")


def tree_key(header: Header) -> bytes:
    """Return the META key of a block in the tree."""
    return TREE_PREFIX + number_key(header.number) + header.hash


def results_key(block_hash: bytes) -> bytes:
    """Return the RECEIPTS key of a block's `results`."""
    return block_hash + RESULTS_SUFFIX


def damaged(table: Table, key: bytes, what: str) -> StoreDamaged:
    """Return a StoreDamaged error with table and key."""
    return StoreDamaged(f"table {table.value}, key {key.hex() or 'empty'}: {what}")


class FirstKept(NamedTuple):
    """The lowest numbers from which a store has every whole `block` and every `header`; zeros if none is pruned."""

    block: int = 0
    header: int = 0


def read_kept(store: Reader) -> FirstKept:
    """Return the numbers of the first unpruned block and header. Raises StoreDamaged."""
    row = store.get(Table.META, FIRST_BLOCK_KEY)
    if row is None:
        return FirstKept()
    kept = FirstKept(int.from_bytes(row[:8]), int.from_bytes(row[8:]))
    if len(row) != 16 or kept.header > kept.block:
        raise damaged(Table.META, FIRST_BLOCK_KEY, "expected the numbers of the first block and the first header")
    return kept


def put_kept(batch: Batch, store: Reader, kept: FirstKept) -> None:
    """Record the first unpruned block and header, and raise the store's format so that older releases refuse it."""
    batch.put(Table.META, FIRST_BLOCK_KEY, number_key(kept.block) + number_key(kept.header))
    needed = contract.FORMAT_PRUNED.to_bytes(4, "big")
    # This is the format of the whole store, not `FORMAT` above. It is only ever raised, and a store without a format
    # row gets none.
    if (store.get(Table.META, contract.FORMAT_KEY) or needed) < needed:
        batch.put(Table.META, contract.FORMAT_KEY, needed)


class Archive:
    """The reader of block records. Deletions go through it too, since they must also drop its cached headers."""

    def __init__(self, store: Store) -> None:
        self.store = store
        self._headers: OrderedDict[bytes, Header] = OrderedDict()

    def read_decoded[T](self, table: Table, key: bytes, decode: Callable[[bytes], T]) -> T | None:
        """Return a decoded row, or None. Raises StoreDamaged."""
        data = self.store.get(table, key)
        if data is None:
            return None
        try:
            return decode(data)
        except DecodeError as error:
            raise damaged(table, key, str(error)) from error

    def header(self, block_hash: bytes) -> Header | None:
        """Return a stored header, or None."""
        header = self._headers.get(block_hash)
        if header is not None:
            self._headers.move_to_end(block_hash)
            return header
        header = self.read_decoded(Table.HEADERS, block_hash, Header.decode)
        if header is not None:
            if header.hash != block_hash:
                if self.store.get(Table.META, BORROWED_KEY) != header.hash:
                    raise damaged(Table.HEADERS, block_hash, f"the header there hashes to {header.hash.hex()}")
                header = header.known_as(block_hash)  # a copy that reports the forked chain's hash
            self.cache_header(header)
        return header

    def cache_header(self, header: Header) -> None:
        """Cache a stored header. A full cache evicts its least recently used one."""
        self._headers[header.hash] = header
        if len(self._headers) > HEADERS_CACHED_MAX:
            self._headers.popitem(last=False)

    def encoded_body(self, block_hash: bytes) -> bytes | None:
        """Return the RLP of a stored body, or None."""
        return self.store.get(Table.BODIES, block_hash)

    def need_header(self, block_hash: bytes) -> Header:
        """Return a stored header. Raises StoreDamaged if it is missing."""
        header = self.header(block_hash)
        if header is None:
            raise damaged(Table.HEADERS, block_hash, "missing")
        return header

    def block(self, header: Header) -> Block:
        """Return the block of a stored header. Raises StoreDamaged."""
        body = self.read_decoded(Table.BODIES, header.hash, Block.decode_body)
        if body is None:
            raise damaged(Table.BODIES, header.hash, "missing")
        return Block(header, body)

    def body_size(self, header: Header) -> int:
        """Return the size of a stored body in bytes, without decoding it; 0 if it is missing."""
        return len(self.store.get(Table.BODIES, header.hash) or b"")

    def receipts(self, block_hash: bytes) -> tuple[Receipt, ...] | None:
        """Return the receipts of a block that has been canonical, or None."""
        return self.read_decoded(Table.RECEIPTS, block_hash, decode_receipts)

    def canonical(self, number: int) -> bytes | None:
        """Return the canonical block hash at `number`, or None."""
        return self.hash_at(Table.CANONICAL, number_key(number))

    def canonical_many(self, numbers: Iterable[int]) -> list[bytes]:
        """Return the canonical block hashes at these numbers. Raises StoreDamaged."""
        keys = list(map(number_key, numbers))
        hashes = self.store.get_many(Table.CANONICAL, keys)
        # For a missing row, `need_hash` serves to raise the error.
        return [stored or self.need_hash(Table.CANONICAL, key) for key, stored in zip(keys, hashes, strict=True)]

    def hash_at(self, table: Table, key: bytes) -> bytes | None:
        """Return a value that must be a block hash, or None if it is missing."""
        value = self.store.get(table, key)
        if value is not None and len(value) != HASH_BYTES:
            raise damaged(table, key, f"{len(value)} bytes, expected a hash")
        return value

    def need_hash(self, table: Table, key: bytes) -> bytes:
        """Return a stored block hash. Raises StoreDamaged if it is missing."""
        value = self.hash_at(table, key)
        if value is None:
            raise damaged(table, key, "missing")
        return value

    def certificate(self, block_hash: bytes) -> bytes:
        """Return the block's certificate, or empty bytes."""
        return self.store.get(Table.CERTIFICATES, block_hash) or b""

    def place(self, transaction_hash: bytes) -> tuple[bytes, int] | None:
        """Return the block hash and position of a canonical transaction, or None."""
        value = self.store.get(Table.INDEX, transaction_hash)
        if value is None:
            return None
        # The value is the block's hash, followed by the position in 4 bytes.
        if len(value) != HASH_BYTES + 4:
            raise damaged(Table.INDEX, transaction_hash, f"{len(value)} bytes, expected {HASH_BYTES + 4}")
        return value[:HASH_BYTES], int.from_bytes(value[HASH_BYTES:], "big")

    def undo(self, block_hash: bytes) -> tuple[Reward, Changes] | None:
        """Return the reward and overwritten values of a block at or below the base, or None if pruned."""
        return self.read_decoded(Table.UNDO, block_hash, decode_undo)

    def tree(self) -> list[tuple[Header, Reward]]:
        """Return (header, reward) of every block of the tree, by number."""
        blocks = []
        # 0x30 is the byte after "/", so the scan covers exactly the prefix.
        for key, value in self.store.scan(Table.META, TREE_PREFIX, TREE_PREFIX[:-1] + b"\x30"):
            block_hash = key[len(TREE_PREFIX) + 8 :]
            try:
                blocks.append((self.need_header(block_hash), decode_reward(value)))
            except DecodeError as error:
                raise damaged(Table.META, key, f"not a reward: {error}") from error
        return blocks

    def forget(self, batch: Batch, header: Header) -> None:
        """Delete all records of a side block."""
        for table in (Table.HEADERS, Table.BODIES, Table.RECEIPTS, Table.CERTIFICATES):
            batch.delete(table, header.hash)
        batch.delete(Table.RECEIPTS, results_key(header.hash))
        batch.delete(Table.META, tree_key(header))
        self._headers.pop(header.hash, None)

    def forget_headers(self, batch: Batch, hashes: Sequence[bytes]) -> None:
        """Delete the headers and certificates of pruned blocks."""
        for table in (Table.HEADERS, Table.CERTIFICATES):
            batch.delete_all(table, hashes)
        for block_hash in hashes:
            self._headers.pop(block_hash, None)

    def forget_settled(self, batch: Batch, hashes: Sequence[bytes]) -> None:
        """Delete canonical blocks that the base moves back over. They must have no transactions or certificates."""
        for table in (Table.HEADERS, Table.BODIES, Table.RECEIPTS, Table.UNDO):
            batch.delete_all(table, hashes)
        for block_hash in hashes:
            self._headers.pop(block_hash, None)


def put_block(batch: Batch, block: Block, reward: Reward) -> None:
    """Add a validated block's header, body and tree row to `batch`."""
    header = block.header
    batch.put(Table.HEADERS, header.hash, header.encoded)
    batch.put(Table.BODIES, header.hash, block.encoded_body)
    put_tree(batch, header, reward)


def put_tree(batch: Batch, header: Header, reward: Reward) -> None:
    """Add the row that lists a block in the tree, with the reward that it paid."""
    batch.put(Table.META, tree_key(header), encode_reward(reward))


def encode_receipts(receipts: Iterable[Receipt]) -> bytes:
    """Encode receipts as an RLP list, without the log blooms, which can be recomputed from the logs.

    Each item is `record`, `[record, logs]` or `[record, logs, moves]`, the shortest form that holds the receipt.
    `record` is the transaction's type (one byte), its success (one byte) and the block's gas used so far.
    """
    return rlp.encode([_receipt_item(receipt) for receipt in receipts])


def _receipt_item(receipt: Receipt) -> rlp.Encodable:
    record = bytes((receipt.type, receipt.succeeded)) + int_to_bytes(receipt.cumulative_gas)
    if not (receipt.logs or receipt.moves):
        return record
    parts: list[rlp.Encodable] = [record, [log.fields() for log in receipt.logs]]
    if receipt.moves:
        parts.append([move.fields() for move in receipt.moves])
    return parts


def decode_receipts(data: bytes) -> tuple[Receipt, ...]:
    """Decode the output of `encode_receipts`. Raises DecodeError."""
    receipts = []
    for item in rlp.decode_list(data):
        parts = [item] if isinstance(item, bytes) else as_list(item)
        record = as_bytes(parts[0]) if parts else b""  # type byte, status byte (0 or 1), cumulative gas
        if len(record) < 2 or record[1] > 1:
            raise DecodeError("receipt-record", record.hex())
        logs = tuple(map(Log.from_fields, as_list(parts[1]))) if len(parts) > 1 else ()
        moves = tuple(map(Move.from_fields, as_list(parts[2]))) if len(parts) > 2 else ()
        receipts.append(Receipt(record[1] == 1, bytes_to_int(record[2:], size_max=8), record[0], logs, moves))
    return tuple(receipts)
