"""Old snail blocks in the engine's archive, each with its work and committee schedule (HYB-5, HYB-52).

In the protocol `hybrid`, a slow proof-of-work chain, the *snail chain*, elects the committees that order the *log*, the
chain with the transactions. Old snail blocks leave memory for the *archive*, a key-value store in which putting None
deletes a key. Each is stored with the `Schedule` of committees after it, so that no replay from genesis is needed.

Many schedules share the following two parts. So each is stored once, under a snail block's hash as its *name*:

- A *day* (`Day`) is one committee's term of office. It is named by the block that elected the committee.
- An *end* (`EndedDay`) says which log block was a day's last. It is named by the block that *settled* (fixed) that.
  Ends form a linked list: `before` is the previous end, and `jump` skips further back, for fast searches.

In a record, an empty name stands for None. HYB-n are rules of spec/hybrid.md.

Records of blocks, days and ends never change, and refer only to records that were written before them. The *index*
(the keys number/) always holds one branch without gaps. So a crash between any two writes leaves a consistent archive.

| key            | value (RLP, except in the index)                                                       |
|----------------|----------------------------------------------------------------------------------------|
| block/HASH     | block, total work, and the fields of the `Schedule` after it, except `number`          |
| day/HASH       | the day that this block elected: number, the block's number, seats                     |
| end/HASH       | the end that this block settled: the day, `End`, `same_since` and links of `EndedDay`  |
| number/NUMBER  | hash of the block on the head's branch                                                 |
| side/NUMBER    | hashes of the blocks at this number that were archived as blocks of other branches      |
| first          | the lowest number that is not pruned; absent while none is                             |

A node that prunes its log deletes old blocks with their index. Days and ends stay, since schedules refer to them.
"""

from collections.abc import Callable, Iterator
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.engine.effects import ARCHIVE
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.rlp import Item, as_bytes, as_list, bytes_to_int, int_to_bytes
from raclette.protocols.hybrid.committee_schedule import Day, End, EndedDay, Entry, Schedule, StoredLinks
from raclette.protocols.hybrid.records import Body, decode_entry, decode_records, encode_entry
from raclette.protocols.records import Archive, damaged

BLOCK, DAY, END, NUMBER = (ARCHIVE + b"snail/" + kind for kind in (b"block/", b"day/", b"end/", b"number/"))
SIDE, FIRST = ARCHIVE + b"snail/side/", ARCHIVE + b"snail/first"
# Decoded records of each kind that stay in memory. That covers the blocks whose miners form one committee, or the ends
# that the search for one old day visits.
CACHED_MAX = 128
# Bytes of a block's total work: enough for the sum of 2**64 difficulties of 32 bytes.
WORK_BYTES_MAX = 40


class TreeBlock(NamedTuple):
    """A snail block of any branch, with its decoded body (None for genesis) and the committee schedule after it."""

    block: Block
    body: Body | None
    schedule: Schedule
    # Total work of the block and all its ancestors, in expected hashes.
    work: int


class SnailArchive:
    """Archived blocks of all branches, and an index of the head's branch up to `height`. Reads raise StoreDamaged."""

    def __init__(self, records: Archive, chain_id: int, first: Day) -> None:
        """Open the archive; `first` is the day of the genesis validators, which has no record."""
        self._records = records
        self._chain_id = chain_id
        self._first_day = first
        # Caches of decoded records, by the hash in their keys.
        self._tree_blocks: dict[bytes, TreeBlock] = {}
        self._days: dict[bytes, Day] = {}
        self._ends: dict[bytes, EndedDay] = {}
        # The index covers the block numbers `self.first` to `height`, and is empty if `height` is `self.first - 1`.
        # It starts at 1, since genesis is not archived.
        self.first = int.from_bytes(records.get(FIRST) or b"\x01")
        self.height = self._find_height()

    # --- index ----------------------------------------------------------------------------------------------------

    def hash_at(self, number: int) -> bytes:
        """Return the hash of an indexed block."""
        return self._read(_number_key(number), lambda value: as_bytes(value, HASH_BYTES))

    def extend(self, block_hash: bytes) -> None:
        """Index an archived child of the highest indexed block."""
        self.height += 1
        self._records.put(_number_key(self.height), block_hash)

    def truncate(self, height: int) -> None:
        """Remove the index above `height`, highest first."""
        while self.height > height:
            self._records.put(_number_key(self.height), None)
            self.height -= 1

    def note_side(self, number: int, block_hash: bytes) -> None:
        """Record an archived block that is not on the head's branch, so that `prune` finds it."""
        key = SIDE + number.to_bytes(8, "big")
        if block_hash not in (side_hashes := self._records.get(key) or b""):
            self._records.put(key, side_hashes + block_hash)

    def prune(self) -> None:
        """Give up the lowest block number. With `first` at 10, this deletes all blocks numbered 9 and sets it to 11.

        Deletion lags by one call, so a crash never damages a block from `first` on, and the next call completes it.
        """
        # Both values are concatenated block hashes; the index's has only one.
        keys = (SIDE + (self.first - 1).to_bytes(8, "big"), _number_key(self.first - 1))
        for key in keys:
            hashes = self._records.get(key) or b""
            for offset in range(0, len(hashes), HASH_BYTES):
                block_hash = hashes[offset : offset + HASH_BYTES]
                self._records.put(BLOCK + block_hash, None)
                self._tree_blocks.pop(block_hash, None)
            if hashes:
                self._records.put(key, None)
        self.first += 1
        self._records.put(FIRST, self.first.to_bytes(8, "big"))

    def _find_height(self) -> int:
        """Find the end of the index by exponential and binary search."""
        # The height is at least `low`, and after the first loop it is below `high`.
        low, high = self.first - 1, self.first
        while self._records.get(_number_key(high)) is not None:
            low, high = high, 2 * high
        while high - low > 1:
            middle = (low + high) // 2
            if self._records.get(_number_key(middle)) is None:
                high = middle
            else:
                low = middle
        return low

    # --- blocks ---------------------------------------------------------------------------------------------------

    def __contains__(self, block_hash: bytes) -> bool:
        return block_hash in self._tree_blocks or self._records.get(BLOCK + block_hash) is not None

    def block(self, block_hash: bytes) -> Block | None:
        """Return an archived block without decoding its body and schedule."""
        if block_hash in self._tree_blocks:
            return self._tree_blocks[block_hash].block
        if block_hash not in self:
            return None
        # The block is the first of the record's nine items (see `_decode_tree_block`).
        return self._read(BLOCK + block_hash, lambda value: _decode_block(block_hash, rlp.decode_list(value, 9)[0]))

    def tree_block(self, block_hash: bytes) -> TreeBlock:
        """Return a block that is known to be archived."""
        return self._load(self._tree_blocks, BLOCK, block_hash, self._decode_tree_block)

    def add(self, tree_block: TreeBlock) -> None:
        """Archive a block whose parent is archived, and release the earlier days that its schedule holds in memory."""
        for key, value in _encode(tree_block):
            self._records.put(key, value)
        # An end without `stored` links was settled by this block. `unlink` replaces its references to earlier ends by
        # their names, in place, so that they can leave memory and be loaded on demand.
        end = tree_block.schedule.past
        if end is not None and end.stored is None:
            end.unlink(
                StoredLinks(tree_block.block.hash, _name_of(end.before), _name_of(end.jump), self._load_ended_day)
            )

    def compare(self, tree_block: TreeBlock) -> None:
        """Check that the archive has the records that `add` would write for this block. Raises StoreDamaged."""
        for key, value in _encode(tree_block):
            if self._records.get(key) != value:
                raise damaged(key, ValueError(f"does not follow from snail block {tree_block.block.number}"))

    # --- decoding -------------------------------------------------------------------------------------------------

    def _read[T](self, key: bytes, decode: Callable[[bytes], T]) -> T:
        value = self._records.get(key)
        if value is None:
            raise damaged(key, ValueError("missing"))
        try:
            return decode(value)
        except DecodeError as error:
            raise damaged(key, error) from error

    def _load[T](self, cache: dict[bytes, T], prefix: bytes, name: bytes, decode: Callable[[bytes, bytes], T]) -> T:
        """Return a decoded record through its cache, which drops the least recently used."""
        # Popping and reinserting moves the record to the dict's end.
        record = cache.pop(name, None) or self._read(prefix + name, lambda value: decode(name, value))
        cache[name] = record
        if len(cache) > CACHED_MAX:
            del cache[next(iter(cache))]
        return record

    def _load_day(self, day_name: bytes) -> Day:
        if day_name == self._first_day.snail_hash:
            return self._first_day
        return self._load(self._days, DAY, day_name, _decode_day)

    def _load_ended_day(self, name: bytes) -> EndedDay | None:
        return self._load(self._ends, END, name, self._decode_end) if name else None

    def _decode_tree_block(self, block_hash: bytes, value: bytes) -> TreeBlock:
        """Decode a record block/HASH, as `_encode` writes it. After the block and its total work come:

        - `day`, `before`: the names of the newest elected day, and of its predecessor unless that has ended.
        - `entry`, `entry_before`: for each of the two, the highest log block that the snail chain has recorded, if any.
        - `complaints`: the members of `day` who say that it orders nothing.
        - `since`: the snail height from which the length of `day` counts.
        - `past`: the name of the latest end.
        """
        encoded, work, day, before, entry, entry_before, complaints, since, past = rlp.decode_list(value, 9)
        block = _decode_block(block_hash, encoded)
        schedule = Schedule(
            number=block.number,
            day=self._load_day(as_bytes(day)),
            before=self._load_day(as_bytes(before)) if before else None,
            entry=decode_entry(as_list(entry)) if entry else None,
            entry_before=decode_entry(as_list(entry_before)) if entry_before else None,
            complaints=frozenset(map(as_bytes, as_list(complaints))),
            since=bytes_to_int(since),
            past=self._load_ended_day(as_bytes(past)),
        )
        # A snail block carries its body's items in place of transactions.
        body = decode_records(self._chain_id, block.transactions)
        return TreeBlock(block, body, schedule, bytes_to_int(work, size_max=WORK_BYTES_MAX))

    def _decode_end(self, name: bytes, value: bytes) -> EndedDay:
        """Decode a record end/HASH. `forced` means that the committee did not end its day in time itself."""
        day_name, log_number, log_hash, forced, settled_at, same_since, before, jump = rlp.decode_list(value, 8)
        day = self._load_day(as_bytes(day_name))
        end = End(day.number, bytes_to_int(log_number), as_bytes(log_hash), bool(forced), at=bytes_to_int(settled_at))
        past = EndedDay(day, end)
        # The number of the first of the consecutive days that ended with this same log block.
        past.same_since = bytes_to_int(same_since)
        past.unlink(StoredLinks(name, as_bytes(before), as_bytes(jump), self._load_ended_day))
        return past


def _number_key(number: int) -> bytes:
    return NUMBER + number.to_bytes(8, "big")


def _name_of(past: EndedDay | None) -> bytes:
    """Return the name of an archived end; empty for None."""
    if past is None:
        return b""
    assert past.stored is not None, "a block is archived after its ancestors"
    return past.stored.name


def _encode(tree_block: TreeBlock) -> Iterator[tuple[bytes, bytes]]:
    """Yield the keys and values of a block's records; its own comes last, since it refers to the others."""
    name = tree_block.block.hash
    number, day, before, entry, entry_before, complaints, since, past = tree_block.schedule
    # A day is stored only with the block that elected it, and an end only with the block that settled it.
    if day.snail_hash == name:
        yield DAY + name, rlp.encode([int_to_bytes(day.number), int_to_bytes(day.elected), list(day.seats)])
    if past is not None and past.end.at == number:  # `at` is the number of the settling snail block
        _, log_number, log_hash, forced, settled_at = past.end
        end = [
            int_to_bytes(log_number),
            log_hash,
            int_to_bytes(int(forced)),
            int_to_bytes(settled_at),
            int_to_bytes(past.same_since),
        ]
        yield END + name, rlp.encode([past.day.snail_hash, *end, _name_of(past.before), _name_of(past.jump)])
        last_end = name
    else:
        last_end = _name_of(past)
    schedule: list[rlp.Encodable] = [
        day.snail_hash,
        before.snail_hash if before is not None else b"",
        _entry_items(entry),
        _entry_items(entry_before),
        sorted(complaints),
        int_to_bytes(since),
        last_end,
    ]
    yield BLOCK + name, rlp.encode([tree_block.block.encoded, int_to_bytes(tree_block.work), *schedule])


def _entry_items(entry: Entry | None) -> list[bytes]:
    return encode_entry(entry) if entry is not None else []


def _decode_block(block_hash: bytes, encoded: Item) -> Block:
    block = Block.decode(as_bytes(encoded))
    if block.hash != block_hash:
        raise DecodeError("snail-record", "not the block of that hash")
    return block


def _decode_day(day_name: bytes, value: bytes) -> Day:
    """Decode a record day/HASH. `elected` is the electing block's number, and `seats` has one node id per vote."""
    number, elected, seats = rlp.decode_list(value, 3)
    return Day(bytes_to_int(number), bytes_to_int(elected), day_name, tuple(map(as_bytes, as_list(seats))))
