"""State records of elections with secret ballots. SEC-n are rules of spec/belenios.md.

An organiser announces an election and enrols voters. *Trustees* jointly generate its key in a *ceremony* of one or
three rounds of messages; a restart of the ceremony begins a new *attempt*. Voters cast encrypted ballots, of which the
trustees decrypt only the sum. Each step is an *action*, the content of a transaction, such as `Announce` or `Cast`.
`execution.py` stores its results with `write`, and `Records` reads them.

- A *link* is the account that the organiser gives a voter or trustee.
- A *credential* is the public key, a curve point, with which a voter's ballots are verified.
- A *receipt* is a ballot's hash.
- *Corrections* are the removal of links, and an election's extension or cancellation.

A record's key is 0x0f | keccak256(RLP [election's name, label, ...]), so it cannot collide with a 20-byte address. The
labels and their values follow. A `round` and a `trustee` are numbers from 1, and classes are stored as RLP lists.

"terms"                      `ElectionSetup`: RLP [organiser, uuid, the encoded `Announce`]
"progress"                   `Progress`
"committee"                  `Committee`
"message", round, trustee    the trustee's text in the current attempt
"election"                   the election's JSON text in the Belenios protocol, once the ceremony is complete
"voter", account             `Voter`
"roll", number               the current account of the voter with this number, from 0
"credential", point          the account whose first ballot had this credential
"receipt", text              the account that cast this ballot
"sum"                        the encrypted sum of each voter's last ballot times that voter's weight
"decryption", trustee        `Decryption`: the trustee's partial decryption of the sum
"result"                     RLP [count, ...]
"casts" or "trace", number   `Event`: of a ballot, or of any other action

The list of all elections is under the empty name: ("count",) has its length, and ("name", n) its entry n, from 0.

`Progress` and `Voter` end with fields for corrections, from `removed` on. Those are left out while they are all 0, so
a chain without corrections has the same records, and thus state roots, in releases that lack these fields.
"""

from collections.abc import Callable
from functools import lru_cache
from typing import Any, NamedTuple

from raclette.chain.ledger import StateReader, StateWriter
from raclette.chain.state_records import decodes_record
from raclette.ledgers.poll.belenios.ceremony import Ceremony, rounds_of
from raclette.ledgers.poll.belenios.tally import Decryption
from raclette.ledgers.poll.limits import TRUSTEES_MAX
from raclette.ledgers.poll.records import read_time
from raclette.ledgers.poll.secret.actions import (
    DECRYPTION,
    Announce,
    Reader,
    decode_stored,
    encodable,
    list_of,
    number,
    record_of,
    text,
)
from raclette.primitives import rlp
from raclette.primitives.hashing import keccak256
from raclette.primitives.rlp import Item, as_bytes, as_list

# Phases, which are not stored but derived by `Records.phase`. The normal order is CEREMONY, VOTING, CLOSED (awaiting
# the result), COUNTED. An election that ends before the announced minimum of voters has voted is VOID, and not counted.
CEREMONY, VOTING, CLOSED, COUNTED, VOID = "ceremony", "voting", "closed", "counted", "void"
CANCELLED = "cancelled"
# The two logs: of ballots, and of all other actions. Each name is also a field of `Progress`.
CASTS, TRACE = "casts", "trace"


class ElectionSetup(NamedTuple):
    """What never changes in an election. The trustees in `announced` are those of the first attempt."""

    organiser: bytes
    uuid: str  # the election's id in Belenios: a hash of chain id, organiser and announcement
    announced: Announce


class Progress(NamedTuple):
    """The end time of an election, and its counters."""

    closes: int  # the end of voting, in seconds since 1970; closing early, extending and cancelling move it
    voters: int = 0  # current links of voters
    weight: int = 0  # their total weight
    voted: int = 0  # links that have cast a ballot
    voted_weight: int = 0  # their total weight
    late: int = 0  # links enrolled after the first ballot
    replaced: int = 0  # links replaced by the organiser
    casts: int = 0  # length of the log `CASTS`
    trace: int = 0  # length of the log `TRACE`
    removed: int = 0  # links removed; the fields for corrections begin here
    extended_to: int = 0  # the end that the last extension has set; 0 without one
    cancelled: int = 0  # 0 or 1


class Trustee(NamedTuple):
    """A trustee. `account` sends its actions: at first its link, then the account that it names in round 1."""

    name: str
    link: bytes
    account: bytes


class Committee(NamedTuple):
    """The trustees of the current attempt at the ceremony, which counts from 1."""

    attempt: int
    threshold: int  # trustees needed to decrypt
    trustees: tuple[Trustee, ...]


class Voter(NamedTuple):
    """The record of a voter's link."""

    number: int  # index in the "roll"
    weight: int  # 0 once the link was replaced or removed
    ballots: int = 0  # ballots cast, of which only the last counts
    last: bytes = b""  # the last `Cast`, encoded
    removed: int = 0  # 1 if the link was removed; 0 if it is current or was replaced by another


class Event(NamedTuple):
    """The log entry of a successful action.

    `place` is its sequence number across both logs, from 0. `data_hash` is the keccak256 of the encoded action, and
    `kind` the number of its type. `size` is the number of links in `Invite`, `Replace` and `Remove`, and otherwise 0.
    `height` is the number of its block, and `time` the chain's time at that block.
    """

    place: int
    height: int
    time: int
    sender: bytes
    data_hash: bytes
    kind: int
    size: int


def _correctable(kind: type[Progress | Voter], *readers: Reader) -> Reader:
    """Return a reader of a record that may lack its fields for corrections."""
    size = kind._fields.index("removed")
    short, whole = record_of(kind, *readers[:size]), record_of(kind, *readers)
    return lambda item: (short if len(as_list(item)) == size else whole)(item)


# A `Reader` decodes one RLP item, as `number`, `text` and `as_bytes` do. `record_of` builds the reader of a class from
# one reader for each field, and `list_of` that of a list with a maximum length.
_PROGRESS = _correctable(Progress, *[number] * len(Progress._fields))
_COMMITTEE = record_of(
    Committee, number, number, list_of(record_of(Trustee, text, as_bytes, as_bytes), TRUSTEES_MAX, "trustees")
)
_VOTER = _correctable(Voter, number, number, number, as_bytes, number)
_EVENT = record_of(Event, number, number, number, as_bytes, as_bytes, number, number)


def key_of(name: bytes, *label: bytes | str | int) -> bytes:
    """Return the state key of an election's record."""
    return b"\x0f" + keccak256(rlp.encode(encodable((name, *label))))


def write(state: StateWriter, name: bytes, label: tuple[bytes | str | int, ...], value: Any) -> None:
    """Store a record of the election `name`, under a label such as ("voter", account).

    Bytes and text are stored as they are, a number in big-endian form, and a tuple as RLP. None removes the record.
    """
    # Leave out the fields for corrections while they are all 0.
    if isinstance(value, (Progress, Voter)) and not any(value[(size := value._fields.index("removed")) :]):
        value = value[:size]
    record = None if value is None else encodable(value)  # turns numbers and texts into bytes
    state.set(key_of(name, *label), record if record is None or isinstance(record, bytes) else rlp.encode(record))


def count_elections(state: StateReader) -> int:
    """Return the number of secret elections."""
    return int.from_bytes(state.get(key_of(b"", "count")) or b"")


def exists(name: bytes, state: StateReader) -> bool:
    """Return whether a secret election has this name."""
    return state.get(key_of(name, "terms")) is not None


@lru_cache(maxsize=64)
@decodes_record  # reports a malformed record as StoreDamaged
def _decode_terms(record: bytes) -> ElectionSetup:
    organiser, uuid, data = rlp.decode_list(record, 3)
    return ElectionSetup(as_bytes(organiser), text(uuid), decode_stored(as_bytes(data)))


class Records:
    """A view of one election's records. Check `exists` first: "terms", "progress" and "committee" must be there."""

    def __init__(self, name: bytes, state: StateReader) -> None:
        self.name, self._state = name, state

    def get(self, *label: bytes | str | int) -> bytes:
        """Return a record; empty if there is none."""
        return self._state.get(key_of(self.name, *label)) or b""

    @decodes_record
    def _read(self, read: Callable[[Item], Any], *label: bytes | str | int) -> Any:
        """Decode the record with this label by `read`; return None if there is none."""
        return read(rlp.decode(record)) if (record := self.get(*label)) else None

    def terms(self) -> ElectionSetup:
        """Return what was announced."""
        return _decode_terms(self.get("terms"))

    def progress(self) -> Progress:
        """Return end time and counters."""
        record: Progress = self._read(_PROGRESS, "progress")
        return record

    def committee(self) -> Committee:
        """Return the trustees."""
        record: Committee = self._read(_COMMITTEE, "committee")
        return record

    def ceremony(self) -> Ceremony:
        """Return the messages of the current attempt, by round and trustee; "" for one that has not been sent."""
        _, threshold, trustees = self.committee()
        rounds, numbers = range(1, rounds_of(threshold, len(trustees)) + 1), range(1, len(trustees) + 1)
        texts = (tuple(self.get("message", round_, trustee).decode() for trustee in numbers) for round_ in rounds)
        return Ceremony(threshold, tuple(texts))

    def voter(self, account: bytes) -> Voter | None:
        """Return a link's record; None if it was never enrolled."""
        record: Voter | None = self._read(_VOTER, "voter", account)
        return record

    def event(self, log: str, index: int) -> Event:
        """Return the entry with this index in the log `CASTS` or `TRACE`. The entry must exist."""
        record: Event = self._read(_EVENT, log, index)
        return record

    def decryptions(self) -> dict[int, Decryption]:
        """Return the partial decryptions by the numbers of their trustees, ascending."""
        numbers = range(1, len(self.committee().trustees) + 1)
        return {trustee: record for trustee in numbers if (record := self._read(DECRYPTION, "decryption", trustee))}

    def counts(self) -> list[int] | None:
        """Return the result, if it is published."""
        record: list[int] | None = self._read(lambda item: [*map(number, as_list(item))], "result")
        return record

    def phase(self) -> str:
        """Return the phase at the chain's time, the greatest block timestamp so far (SEC-17, SEC-18, SEC-29)."""
        progress = self.progress()
        if progress.cancelled:
            return CANCELLED
        if read_time(self._state) < progress.closes:
            # Voting opens as soon as the ceremony has produced the key, and with it the record "election".
            return VOTING if self.get("election") else CEREMONY
        if progress.voted < self.terms().announced.minimum:
            return VOID
        return COUNTED if self.get("result") else CLOSED
