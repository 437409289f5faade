"""Index from addresses to the transactions that involve them, for explorers.

A *mention* is one occurrence of an address, its *subject*, in a transaction or among those that a block pays. Each is
a row with an empty value and this key, so one range scan lists a subject's mentions of one kind in chain order:

    "mention/" | kind (1 byte) | subject | block number (5) | position in the block (3) | log index (3)

The last three columns are the *place*. `indexing` writes the rows; this module defines and scans them.

A row is only a hint: a reader loads the transaction at that place and checks that it really involves the address.
Rows of reverted blocks therefore need no deletion. Writes are idempotent, so a crash or reorganisation only re-indexes
some blocks. Likewise, a row that says that an account has held a token stays when the token is spent: the reader asks
the contract for the current balance.
"""

from collections.abc import Callable, Iterator, Sequence
from heapq import merge
from itertools import groupby
from typing import NamedTuple

from raclette.chain.ledger import Ledger, Transaction, optional_members
from raclette.chain.receipt import Receipt
from raclette.chain.state import end_of
from raclette.store.contract import Reader, Table

# Kinds of mention. EARNED: the block may pay the subject a reward or fees. SENT: the subject sent the transaction. MET:
# it is otherwise involved, for example as the recipient. CREATED: the transaction created it.
EARNED, SENT, MET, CREATED = 0, 1, 2, 3
# A log records a token transfer. TOKEN: the subject is the token's contract. HOLDER: it is the sender or recipient.
TOKEN, HOLDER = 4, 5
# These two kinds record that an account has held a token, and their rows have no place. HAS_HAD lists an account's
# tokens; its subject is account | token | token id (if the token has ids). WAS_HAD_BY lists a token's holders; its
# subject is token | account | token id.
HAS_HAD, WAS_HAD_BY = 6, 7
# The prefix of all rows. They share their table with the index by transaction hash. Older releases look up only hashes
# in that table, so these rows do not disturb them.
MARK = b"mention/"
# The key prefix of each kind. Kinds are stored, so keep their numbers. `row_of` gives none from HAS_HAD on a place.
ROW = [MARK + bytes((kind,)) for kind in range(WAS_HAD_BY + 1)]

NUMBER_BYTES = 5
# Bits of a transaction's position in its block, and of a log's index.
_INDEX_BITS = 24
_INDEX_MAX = (1 << _INDEX_BITS) - 1
# The position of a block's earnings: after all its transactions.
BLOCK_END = _INDEX_MAX
PLACE_BYTES = NUMBER_BYTES + 2 * _INDEX_BITS // 8


class Mention(NamedTuple):
    """A transaction's reference to `subject`. `log` is the index of the log that contains it, and 0 if none does."""

    kind: int
    subject: bytes
    log: int = 0


def row_of(mention: Mention, number: int, index: int) -> bytes:
    """Return the row key of a mention in block `number`. `index` is the transaction's position, or `BLOCK_END`."""
    kind, subject, log = mention
    return ROW[kind] + subject + (b"" if kind >= HAS_HAD else Place(number, index, log).encode())


class Place(NamedTuple):
    """A block's `number`, a transaction's `position` in the block, and the index of a `log` in the transaction."""

    number: int
    position: int
    log: int = 0

    def encode(self) -> bytes:
        """Return bytes that sort chronologically."""
        return ((self.number << _INDEX_BITS | self.position) << _INDEX_BITS | self.log).to_bytes(PLACE_BYTES)

    @classmethod
    def decode(cls, data: bytes) -> Place:
        """Decode the output of `encode`."""
        packed = int.from_bytes(data)
        return cls(packed >> 2 * _INDEX_BITS, packed >> _INDEX_BITS & _INDEX_MAX, packed & _INDEX_MAX)


# The bounds of a scan over the whole chain. `END` is exclusive, and has the highest block number that a key can hold.
START, END = Place(0, 0), Place((1 << 8 * NUMBER_BYTES) - 1, 0)


type MentionFinder = Callable[[Transaction, Receipt], set[Mention]]


def mention_finder(ledger: Ledger) -> MentionFinder:
    """Return a function that lists a transaction's mentions. The sender gets the kind SENT instead of MET."""
    # The ledger, which executes transactions, may have a hook that lists what they involve. The default lists nothing.
    ledger_mentions = optional_members(ledger).mentions

    def find(transaction: Transaction, receipt: Receipt) -> set[Mention]:
        mentions = set(ledger_mentions(transaction, receipt))
        mentions.discard(Mention(MET, transaction.sender))
        mentions.add(Mention(SENT, transaction.sender))
        return mentions

    return find


def places(
    reader: Reader, kinds: Sequence[int], subject: bytes, first: Place = START, end: Place = END, *, newest: bool = True
) -> Iterator[Place]:
    """Return the places that may mention `subject` in [first, end), in descending order if `newest`."""
    scans = []
    for kind in kinds:
        prefix = ROW[kind] + subject
        rows = reader.scan(Table.INDEX, prefix + first.encode(), prefix + end.encode(), reverse=newest)
        # The length check skips other keys in the range, such as those of a longer subject with the same beginning.
        # It runs lazily and so sees the last kind's `prefix`, which is safe because all kinds' are equally long.
        scans.append(Place.decode(row[-PLACE_BYTES:]) for row, _ in rows if len(row) == len(prefix) + PLACE_BYTES)
    # Yield each place once: a row left by a reverted block may have the same place as a valid row of another kind.
    return (place for place, _ in groupby(merge(*scans, reverse=newest)))


def row_suffixes(reader: Reader, kind: int, subject: bytes, after: bytes = b"") -> Iterator[bytes]:
    """Return, in order, the rest of each key that begins with `subject`, for a kind whose rows have no place.

    Here `subject` is only a row's leading part: HAS_HAD with an account gives each of its "token | token id".
    A non-empty `after` continues a listing after that suffix.
    """
    prefix = ROW[kind] + subject
    start = prefix + after + b"\0" if after else prefix  # a zero byte gives the next possible key
    return (row[len(prefix) :] for row, _ in reader.scan(Table.INDEX, start, end_of(prefix)))
