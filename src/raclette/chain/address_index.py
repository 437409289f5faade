"""Index from addresses to the transactions that involve them, for explorers.

    "mention/" | kind (1 byte) | subject | block number (5) | position in the block (3) | log index (3)

A row is only a hint: readers confirm it with the ledger. Rows of reverted blocks therefore need no deletion. Writes are
idempotent, so a crash or reorganisation only re-indexes some blocks.

Rows without a position record that an account has held a token. The current balance comes from the contract, which may
compute it in any way.
"""

from collections.abc import Callable, Iterator, Sequence
from heapq import merge
from itertools import groupby
from typing import NamedTuple, TypeAlias

from raclette.chain.ledger import Ledger, Transaction, optional_members
from raclette.chain.receipt import Receipt
from raclette.chain.state import end_of
from raclette.store.contract import Reader, Table

# Kinds: a block may pay the address a reward or fees; it sent the transaction, is otherwise involved, or was created.
EARNED, SENT, MET, CREATED = 0, 1, 2, 3
# A log records a transfer of this token, or from or to this account.
TOKEN, HOLDER = 4, 5
# Without a place: account | token | id, if it has one, and token | account | id.
HAS_HAD, WAS_HAD_BY = 6, 7
# Row prefix. Older versions read this table by transaction hash only.
MARK = b"mention/"
ROW = [MARK + bytes((kind,)) for kind in range(WAS_HAD_BY + 1)]

NUMBER_BYTES = 5
# Bits of a position, and of a log's number.
_PART = 24
_PART_MAX = (1 << _PART) - 1
# The position of a block's earnings: after all its transactions.
BLOCK_END = _PART_MAX
PLACE_BYTES = NUMBER_BYTES + 2 * _PART // 8


class Mention(NamedTuple):
    """A transaction's reference to `subject`; `log` is the index of the log that contains it."""

    kind: int
    subject: bytes
    log: int = 0


def row_of(mention: Mention, number: int, index: int) -> bytes:
    """Return the row key of a mention in transaction `index` of block `number`."""
    kind, subject, log = mention
    return ROW[kind] + subject + (b"" if kind >= HAS_HAD else Place(number, index, log).encode())


class Place(NamedTuple):
    """The position of a transaction, and of a log within it."""

    number: int
    position: int
    log: int = 0

    def encode(self) -> bytes:
        """Return bytes that sort chronologically."""
        return ((self.number << _PART | self.position) << _PART | self.log).to_bytes(PLACE_BYTES)

    @classmethod
    def decode(cls, data: bytes) -> "Place":
        """Decode the output of `encode`."""
        both = int.from_bytes(data)
        return cls(both >> 2 * _PART, both >> _PART & _PART_MAX, both & _PART_MAX)


START, END = Place(0, 0), Place((1 << 8 * NUMBER_BYTES) - 1, 0)


MentionFinder: TypeAlias = Callable[[Transaction, Receipt], set[Mention]]


def mention_finder(ledger: Ledger) -> MentionFinder:
    """Return a function that lists a transaction's mentions. The sender is SENT, not also MET."""
    more = optional_members(ledger).mentions

    def find(transaction: Transaction, receipt: Receipt) -> set[Mention]:
        found = set(more(transaction, receipt))
        found.discard(Mention(MET, transaction.sender))
        found.add(Mention(SENT, transaction.sender))
        return found

    return find


def places(
    reader: Reader, kinds: Sequence[int], subject: bytes, first: Place = START, end: Place = END, *, newest: bool = True
) -> Iterator[Place]:
    """Return the candidate positions that mention `subject` in [first, end), in descending order if `newest`."""
    scans = []
    for kind in kinds:
        about = ROW[kind] + subject
        rows = reader.scan(Table.INDEX, about + first.encode(), about + end.encode(), reverse=newest)
        scans.append(Place.decode(row[-PLACE_BYTES:]) for row, _ in rows if len(row) == len(about) + PLACE_BYTES)
    # A stale row may have the same position as a valid one.
    return (place for place, _ in groupby(merge(*scans, reverse=newest)))


def row_suffixes(reader: Reader, kind: int, subject: bytes, after: bytes = b"") -> Iterator[bytes]:
    """Return the suffixes after `subject` of the rows without a position, in order."""
    about = ROW[kind] + subject
    start = about + after + b"\0" if after else about
    return (row[len(about) :] for row, _ in reader.scan(Table.INDEX, start, end_of(about)))
