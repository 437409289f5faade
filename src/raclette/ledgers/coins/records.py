"""State records of the ledger `coins` (unspent outputs, owner index) and their working copies during a block.

As in Bitcoin, money is a set of unspent transaction outputs (UTXOs). Validation looks up single outputs, while wallets
need all those of one owner, so the state holds both the outputs and an index by owner. The `read_` functions answer
queries. `Unspent` collects a block's changes and keeps the index in step with the outputs.

An *outpoint* identifies an output by transaction hash and position; a `Coin` is an output with its outpoint. An
output's *owner* is the address derived from its locking script (`lock`), the condition for spending it. Below, `|`
concatenates the parts of a key, and numbers in parentheses are lengths in bytes. An output's record is

    0x05 | outpoint (36)                        -> RLP [amount, locking script]

The owner index gives an owner's balance in one read and lists its outputs. With the genesis parameter `indexBySize` the
index is (`_SizeIndex`)

    0x06 | owner (20)                           -> RLP [sum, [[size, number of outputs], ...]], smallest size first
    0x07 | owner (20) | size (1) | outpoint     -> 0x01

where an output's *size* is the bit length of its amount: outputs of 5, 6 and 9 give [20, [[3, 2], [4, 1]]]. A payment
then writes a few short records however many outputs an owner has, and the largest are found without reading the small
ones. Without that parameter the index is (`_PageIndex`)

    0x06 | owner (20)                           -> RLP [sum, bitmap of the non-empty pages]
    0x07 | owner (20) | page (1)                -> outpoints whose hash begins with that byte, sorted

All records depend only on the set of unspent outputs, not on their order of creation. An owner without outputs has
no records. The records are part of the consensus state, so each chain must keep its format.
"""

from collections.abc import Iterable, Iterator
from heapq import nsmallest
from typing import Protocol

from raclette.chain.ledger import StateReader, StateWriter
from raclette.chain.state_records import decodes_record
from raclette.ledgers.coins.script import owner_of
from raclette.ledgers.coins.transaction import INDEX_BYTES, OUTPOINT_BYTES, Coin, Output
from raclette.primitives import rlp
from raclette.primitives.rlp import Item, as_bytes, as_list, bytes_to_int, int_to_bytes

_OUTPUT_PREFIX = b"\x05"
_OWNER_PREFIX = b"\x06"
_INDEX_PREFIX = b"\x07"
_OUTPUT_KEY_BYTES = 1 + OUTPOINT_BYTES
# An owner with up to this many outputs is listed in one scan of the index. More outputs are read in 256 batches, one
# for each first byte of an outpoint, so that a caller who stops early does not pay for loading and sorting them all.
LISTED_AT_ONCE_MAX = 20_000


def encode_output(output: Output) -> bytes:
    """Encode the record of an unspent output."""
    return rlp.encode([int_to_bytes(output.amount), output.lock])


def read_output(outpoint: bytes, state: StateReader) -> Output | None:
    """Return the unspent output at `outpoint`, or None."""
    record = state.get(_OUTPUT_PREFIX + outpoint)
    return None if record is None else _decode_output(record)


@decodes_record  # reports a malformed record as StoreDamaged
def _decode_output(record: bytes) -> Output:
    amount, lock = rlp.decode_list(record, 2)
    return Output(bytes_to_int(amount), as_bytes(lock))


def output_in(key: bytes, value: bytes) -> Output | None:
    """Decode a state entry as an unspent output; return None for other entries."""
    return _decode_output(value) if len(key) == _OUTPUT_KEY_BYTES and key.startswith(_OUTPUT_PREFIX) else None


def amount_of(key: bytes, value: bytes) -> int:
    """Return the amount in a state entry; 0 if it is not an output."""
    output = output_in(key, value)
    return 0 if output is None else output.amount


def read_total(owner: bytes, state: StateReader) -> int:
    """Return the sum of an owner's unspent outputs."""
    return _load_index(owner, state).total


def read_coins(owner: bytes, state: StateReader, after: bytes = b"") -> Iterator[Coin]:
    """Iterate over an owner's unspent outputs in order of outpoint, after the outpoint `after` if given."""
    return _load_coins(_load_index(owner, state).outpoints(after), state)


def read_largest(owner: bytes, state: StateReader, count: int, least: int = 1) -> list[Coin]:
    """Return up to `count` of an owner's outputs with an amount >= `least`: largest first, then by outpoint."""
    largest: list[Coin] = []
    for outpoints in _load_index(owner, state).groups_largest_first(least):
        coins = (coin for coin in _load_coins(outpoints, state) if coin.output.amount >= least)
        # Later groups have only smaller amounts, so this group's largest coins fill the remaining places first.
        largest += nsmallest(count - len(largest), coins, key=lambda coin: (-coin.output.amount, coin.outpoint))
        if len(largest) == count:
            break
    return largest


def _load_coins(outpoints: Iterable[bytes], state: StateReader) -> Iterator[Coin]:
    """Load the unspent output at each outpoint, and split the outpoint into transaction hash and index."""
    for outpoint in outpoints:
        output = read_output(outpoint, state)
        if output is not None:
            yield Coin(outpoint[:-INDEX_BYTES], int.from_bytes(outpoint[-INDEX_BYTES:]), output)


class _OwnerIndex(Protocol):
    """Working copy of one owner's index. `total` is the sum of the owner's unspent outputs.

    Queries use only the two listing methods, and `Unspent` only `change` and `write`. Do not mix the two uses on one
    copy: a listing need not show the changes that are not yet written.
    """

    total: int

    def outpoints(self, after: bytes) -> Iterator[bytes]:
        """Yield the outpoints after `after`, in order."""

    def groups_largest_first(self, least: int) -> Iterator[Iterable[bytes]]:
        """Yield the outpoints in unsorted groups, each with smaller amounts than the group before.

        Outputs with an amount below `least` may be skipped.
        """

    def change(self, outpoint: bytes, amount: int) -> None:
        """Add an output of `amount`, which must not be 0. To remove an output, pass its amount with a minus sign."""

    def write(self, state: StateWriter) -> None:
        """Write the records that changed."""


@decodes_record
def _load_index(owner: bytes, state: StateReader, *, by_size: bool = False) -> _OwnerIndex:
    """Load an owner's index in its stored format; `by_size` chooses the format of a new one."""
    record = state.get(_OWNER_PREFIX + owner)
    # The second field shows the format: a list of counts with `indexBySize`, else a bitmap. b"" is RLP's 0.
    empty_record: list[Item] = [b"", [] if by_size else b""]
    total, counts_or_bitmap = empty_record if record is None else rlp.decode_list(record, 2)
    if isinstance(counts_or_bitmap, list):
        return _SizeIndex(owner, state, bytes_to_int(total), counts_or_bitmap)
    return _PageIndex(owner, state, bytes_to_int(total), bytes_to_int(counts_or_bitmap))


class _SizeIndex:
    """One owner's index in the format of `indexBySize`: one record per output, grouped by size."""

    def __init__(self, owner: bytes, state: StateReader, total: int, index: list[Item]) -> None:
        self.total = total
        self._owner = owner
        self._state = state
        self._counts_by_size = {bytes_to_int(size): bytes_to_int(count) for size, count in map(as_list, index)}
        # State key of a 0x07 record -> True if `write` must create it, False if it must delete it.
        self._changes: dict[bytes, bool] = {}

    def outpoints(self, after: bytes) -> Iterator[bytes]:
        if sum(self._counts_by_size.values()) <= LISTED_AT_ONCE_MAX:
            yield from self._outpoints_with_prefix(b"", after)
            return
        for first_byte in range(after[0] if after else 0, 256):
            yield from self._outpoints_with_prefix(bytes((first_byte,)), after)

    def _outpoints_with_prefix(self, prefix: bytes, after: bytes) -> list[bytes]:
        """Return the outpoints that begin with `prefix` and follow `after`, in order."""
        # In a key the size precedes the outpoint, so a prefix takes one scan for each size.
        if prefix:
            keys = [key for size in self._counts_by_size for key in self._state.keys(self._key(size, prefix))]
        else:
            keys = self._state.keys(_INDEX_PREFIX + self._owner)
        return sorted(outpoint for key in keys if (outpoint := key[-OUTPOINT_BYTES:]) > after)

    def groups_largest_first(self, least: int) -> Iterator[Iterable[bytes]]:
        for size in sorted(self._counts_by_size, reverse=True):
            if size >= least.bit_length():
                yield [key[-OUTPOINT_BYTES:] for key in self._state.keys(self._key(size, b""))]

    def change(self, outpoint: bytes, amount: int) -> None:
        self.total += amount
        size = amount.bit_length()  # ignores the sign, so a removal finds the same size
        self._counts_by_size[size] = self._counts_by_size.get(size, 0) + (1 if amount > 0 else -1)
        self._changes[self._key(size, outpoint)] = amount > 0

    def write(self, state: StateWriter) -> None:
        for key, is_unspent in self._changes.items():
            _write_if_changed(state, key, b"\x01" if is_unspent else None)
        counts = [
            [int_to_bytes(size), int_to_bytes(count)] for size, count in sorted(self._counts_by_size.items()) if count
        ]
        _write_if_changed(
            state, _OWNER_PREFIX + self._owner, rlp.encode([int_to_bytes(self.total), counts]) if counts else None
        )

    def _key(self, size: int, outpoint: bytes) -> bytes:
        """Return the key of an output's 0x07 record; for a partial or empty `outpoint`, a prefix of such keys."""
        return _INDEX_PREFIX + self._owner + bytes((size,)) + outpoint


class _PageIndex:
    """One owner's index without `indexBySize`: up to 256 pages, each with the outpoints that share a first byte."""

    def __init__(self, owner: bytes, state: StateReader, total: int, page_bitmap: int) -> None:
        self.total = total
        self._page_bitmap = page_bitmap  # bit n is set if the state has page n
        self._owner = owner
        self._state = state
        # The pages loaded so far, by number.
        self._pages: dict[int, set[bytes]] = {}

    def groups_largest_first(self, least: int) -> Iterator[Iterable[bytes]]:
        """Yield a single group, since pages do not record amounts."""
        yield self.outpoints(b"")

    def outpoints(self, after: bytes) -> Iterator[bytes]:
        for number in range(after[0] if after else 0, 256):
            yield from (item for item in sorted(self._page(number)) if item > after)

    def change(self, outpoint: bytes, amount: int) -> None:
        self.total += amount
        page = self._page(outpoint[0])
        if amount > 0:
            page.add(outpoint)
        else:
            page.remove(outpoint)

    def write(self, state: StateWriter) -> None:
        for number, page in self._pages.items():
            bit = 1 << number
            self._page_bitmap = self._page_bitmap | bit if page else self._page_bitmap & ~bit
            _write_if_changed(state, self._page_key(number), b"".join(sorted(page)) or None)
        record = rlp.encode([int_to_bytes(self.total), int_to_bytes(self._page_bitmap)]) if self._page_bitmap else None
        _write_if_changed(state, _OWNER_PREFIX + self._owner, record)

    def _page_key(self, number: int) -> bytes:
        return _INDEX_PREFIX + self._owner + bytes((number,))

    def _page(self, number: int) -> set[bytes]:
        """Return the page's outpoints, loaded at first use. `write` stores any changes made to this set."""
        page = self._pages.get(number)
        if page is None:
            record = self._state.get(self._page_key(number)) if self._page_bitmap >> number & 1 else None
            page = self._pages[number] = set(_split_outpoints(record or b""))
        return page


def _split_outpoints(record: bytes) -> Iterator[bytes]:
    return (record[offset : offset + OUTPOINT_BYTES] for offset in range(0, len(record), OUTPOINT_BYTES))


def _write_if_changed(state: StateWriter, key: bytes, value: bytes | None) -> None:
    if state.get(key) != value:
        state.set(key, value)


class Unspent:
    """UTXO set during block execution; `by_size` is `indexBySize`. The state is unchanged until `write`."""

    def __init__(self, state: StateWriter, *, by_size: bool = False) -> None:
        self._state = state
        self._by_size = by_size
        # Changed outputs by outpoint, in order of first change, which is the order of writing; None if spent.
        self._outputs: dict[bytes, Output | None] = {}
        self._owner_indexes: dict[bytes, _OwnerIndex] = {}

    def get(self, outpoint: bytes) -> Output | None:
        """Return the unspent output at `outpoint`, or None."""
        if outpoint in self._outputs:
            return self._outputs[outpoint]
        return read_output(outpoint, self._state)

    def spend(self, coin: Coin) -> None:
        """Remove a coin, which must exist."""
        self._outputs[coin.outpoint] = None
        self._index_of(coin.output).change(coin.outpoint, -coin.output.amount)

    def add(self, coin: Coin) -> None:
        """Add a coin, which must be new and have a positive amount."""
        self._outputs[coin.outpoint] = coin.output
        self._index_of(coin.output).change(coin.outpoint, coin.output.amount)

    def write(self) -> None:
        """Write each changed record once."""
        for outpoint, output in self._outputs.items():
            _write_if_changed(self._state, _OUTPUT_PREFIX + outpoint, None if output is None else encode_output(output))
        for index in self._owner_indexes.values():
            index.write(self._state)

    def _index_of(self, output: Output) -> _OwnerIndex:
        owner = owner_of(output.lock)
        index = self._owner_indexes.get(owner)
        if index is None:
            index = self._owner_indexes[owner] = _load_index(owner, self._state, by_size=self._by_size)
        return index
