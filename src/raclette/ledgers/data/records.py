"""State records of the `data` ledger, and the view of earlier entries that a rule receives.

The ledger is an append-only list of signed *entries*; the *rule* is the user's function that validates each new one.
Each author's entries form a linked list, newest first. A *link* is an entry's index + 1, so that 0 means none.
Numbers in parentheses are lengths in bytes.

    0x11 "count"          -> number of entries
    0x12 | index (8)      -> RLP [RLP [author, data], link to the author's previous entry]
    0x13 | author (20)    -> link to the author's last entry
    0x14 | entry id (32)  -> link to the entry; 0x00 for a change of permissions, which is not in the list
"""

from collections.abc import Callable, Iterator, Sequence
from typing import overload

from raclette.chain.ledger import StateReader, StateWriter
from raclette.chain.state_records import decodes_record
from raclette.ledgers.data.entry import Entry
from raclette.ledgers.user_code import GuardedState
from raclette.primitives import rlp
from raclette.primitives.keys import ADDRESS_BYTES
from raclette.primitives.rlp import as_bytes, bytes_to_int, int_to_bytes

# A scan for entries must also check the key's length: a balance is stored under an address, which may have this prefix.
ENTRY_PREFIX, ENTRY_KEY_BYTES = b"\x12", 9
_COUNT = b"\x11count"


class Past(Sequence[Entry]):
    """Lazily read sequence of the entries in a state, oldest first."""

    def __init__(self, state: StateReader) -> None:
        self._state = state

    def __len__(self) -> int:
        return _decode_number(self._state.get(_COUNT))

    @overload
    def __getitem__(self, index: int) -> Entry: ...
    @overload
    def __getitem__(self, index: slice) -> list[Entry]: ...
    def __getitem__(self, index: int | slice) -> Entry | list[Entry]:
        if isinstance(index, slice):
            return [self._entry_and_link(position)[0] for position in range(*index.indices(len(self)))]
        absolute = index + len(self) if index < 0 else index
        if not 0 <= absolute < len(self):
            raise IndexError(index)
        return self._entry_and_link(absolute)[0]

    def __iter__(self) -> Iterator[Entry]:
        return (self._entry_and_link(index)[0] for index in range(len(self)))

    def __contains__(self, entry: object) -> bool:
        return isinstance(entry, Entry) and self._state.get(_id_key(entry.id)) is not None

    def by(self, author: bytes) -> Iterator[Entry]:
        """Yield an author's entries, newest first, without reading those of others."""
        link = _decode_number(self._state.get(_author_key(author)))
        while link:
            entry, link = self._entry_and_link(link - 1)
            yield entry

    def read[Result](self, reader: Callable[..., Result], *arguments: object) -> Result:
        """Return `reader(state, *arguments)`.

        While a rule runs, the state is a `GuardedState`, which charges each access against the rule's limit on work.
        The whole call then costs as much as one access.
        """
        if isinstance(self._state, GuardedState):
            return self._state.read(reader, *arguments)
        return reader(self._state, *arguments)

    @decodes_record  # reports a malformed record as StoreDamaged
    def _entry_and_link(self, index: int) -> tuple[Entry, int]:
        """Return the entry at `index`, and the link to its author's previous entry."""
        record = self._state.get(_index_key(index))
        if record is None:
            raise IndexError(index)
        entry, previous_link = rlp.decode_list(record, 2)
        return Entry.decode(as_bytes(entry)), bytes_to_int(previous_link, size_max=8)


def data_in(record: bytes) -> bytes:
    """Return the data in an entry's state record, without decoding the rest. Raises DecodeError."""
    start = 0
    for _ in range(3):  # the headers of the record's list, its first string, and the entry's list
        # The low six bits of an RLP header are a length below 56, or 55 + the number of length bytes that follow.
        length_code = record[start] & 0x3F if start < len(record) else 0
        start += 1 if length_code < 56 else length_code - 54
    # Skip the author: a header of one byte, and the address. `header_at` gives the bounds of the next item's payload.
    _, start, end = rlp.header_at(record, start + 1 + ADDRESS_BYTES, len(record))
    return record[start:end]


def append(state: StateWriter, entry: Entry) -> None:
    """Append an entry to the state."""
    index = _decode_number(state.get(_COUNT))
    previous_link = state.get(_author_key(entry.author)) or b""
    link = int_to_bytes(index + 1)
    state.set(_index_key(index), rlp.encode([entry.encode(), previous_link]))
    state.set(_author_key(entry.author), link)
    state.set(_id_key(entry.id), link)
    state.set(_COUNT, link)  # the link to the last entry equals the number of entries


def mark_used(state: StateWriter, entry: Entry) -> None:
    """Record the id of an entry that changes permissions, so that it cannot be replayed. It does not join the list."""
    state.set(_id_key(entry.id), b"\x00")


def _decode_number(record: bytes | None) -> int:
    return int.from_bytes(record or b"")


def _index_key(index: int) -> bytes:
    return ENTRY_PREFIX + index.to_bytes(8)


def _author_key(author: bytes) -> bytes:
    return b"\x13" + author


def _id_key(entry_id: bytes) -> bytes:
    return b"\x14" + entry_id
