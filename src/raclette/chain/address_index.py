"""Who has to do with which transaction: the index that explorers need.

    "mention/" | kind (1 byte) | whom it is about | block number (5) | position in the block (3) | number of the log (3)

A row is only a hint where to look: whoever reads it asks the ledger again whether that transaction mentions whom it is
said to. So rows of blocks that have left the head's branch need not be found and deleted; nobody sees them any more.
Writing a row twice changes nothing, and so a crash or a reorganisation costs no more than some blocks done again.

Rows without a place say that somebody has had a token. Who has it now, its contract knows.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from heapq import merge
from itertools import groupby
from typing import NamedTuple, Protocol, TypeAlias, runtime_checkable

from raclette.chain.ledger import Ledger, Transaction
from raclette.chain.receipt import Receipt
from raclette.chain.state import end_of
from raclette.store.contract import Reader, Table

# Kinds. It has sent the transaction; has to do with it otherwise; was created by it.
SENT, MET, CREATED = 1, 2, 3
# The log tells of a transfer of this token; of one from or to this account.
TOKEN, HOLDER = 4, 5
# Without a place: account | token | id, if it has one, and token | account | id.
HAS_HAD, WAS_HAD_BY = 6, 7
# What rows begin with. Versions that do not know them ask the table for hashes of transactions only.
MARK = b"mention/"
ROW = [MARK + bytes((kind,)) for kind in range(WAS_HAD_BY + 1)]

NUMBER_BYTES = 5
# Bits of a position, and of a log's number.
_PART = 24
_PART_MAX = (1 << _PART) - 1
PLACE_BYTES = NUMBER_BYTES + 2 * _PART // 8


class Mention(NamedTuple):
    """That a transaction has to do with somebody; `log` is which of its logs says so, from 0."""

    kind: int
    whom: bytes
    log: int = 0


@runtime_checkable
class Mentioning(Protocol):
    """What a ledger has beside, if more can be said than who has sent a transaction."""

    def mentions(self, transaction: Transaction, receipt: Receipt) -> Iterable[Mention]:
        """All but its sender, in any order, perhaps repeatedly. Follows from the two alone."""
        ...


def row_of(mention: Mention, number: int, index: int) -> bytes:
    """By the transaction at that place."""
    kind, whom, log = mention
    return ROW[kind] + whom + (b"" if kind >= HAS_HAD else Place(number, index, log).encode())


class Place(NamedTuple):
    """Of a transaction, and of a log in it."""

    number: int
    position: int
    log: int = 0

    def encode(self) -> bytes:
        """In the order of events."""
        return ((self.number << _PART | self.position) << _PART | self.log).to_bytes(PLACE_BYTES)

    @classmethod
    def decode(cls, data: bytes) -> "Place":
        """Inverse of `encode`."""
        both = int.from_bytes(data)
        return cls(both >> 2 * _PART, both >> _PART & _PART_MAX, both & _PART_MAX)


START, END = Place(0, 0), Place((1 << 8 * NUMBER_BYTES) - 1, 0)


Teller: TypeAlias = Callable[[Transaction, Receipt], set[Mention]]


def teller_of(ledger: Ledger) -> Teller:
    """What finds all mentions in a transaction. Its sender is mentioned as that alone."""
    more = ledger.mentions if isinstance(ledger, Mentioning) else lambda transaction, receipt: ()

    def tell(transaction: Transaction, receipt: Receipt) -> set[Mention]:
        found = set(more(transaction, receipt))
        found.discard(Mention(MET, transaction.sender))
        found.add(Mention(SENT, transaction.sender))
        return found

    return tell


def places(
    reader: Reader, kinds: Sequence[int], whom: bytes, first: Place = START, end: Place = END, *, newest: bool = True
) -> Iterator[Place]:
    """Where somebody may be mentioned, from `first` on and before `end`, the newest first or last."""
    scans = []
    for kind in kinds:
        about = ROW[kind] + whom
        rows = reader.scan(Table.INDEX, about + first.encode(), about + end.encode(), reverse=newest)
        scans.append(Place.decode(row[-PLACE_BYTES:]) for row, _ in rows if len(row) == len(about) + PLACE_BYTES)
    # A row that leads nowhere may stand at the place of a good one.
    return (place for place, _ in groupby(merge(*scans, reverse=newest)))


def companions(reader: Reader, kind: int, whom: bytes, after: bytes = b"") -> Iterator[bytes]:
    """What stands behind `whom` in the rows without a place, in order."""
    about = ROW[kind] + whom
    start = about + after + b"\0" if after else about
    return (row[len(about) :] for row, _ in reader.scan(Table.INDEX, start, end_of(about)))
