"""State records of the `poll` ledger: elections, tallies and ballots.

This module lays them out in the chain's key-value state; `execution` decides what a transaction may change.

An *organiser* creates an election and enrols voters. Voting lasts from `opens` to `closes`. In a commit-reveal
election, voters first send a hash (*commitment*), and disclose their choice from `closes` to `reveals`; in any other,
`reveals` is 0. The later of the two is the election's *end*. All these are *positions*: block heights or, in a *timed*
election, seconds since 1970.

"`rules` n" means that the genesis parameter `rules`, the version of the ledger's rules, is at least n. The tables map
keys to values; `|` concatenates, (n) is a size in bytes, and RLP is Ethereum's encoding of nested lists.

    address (20)                       -> the account: Ethereum's record with nonce and balance, as in `bank`
    0x08 | name                        -> RLP [question, [choice, ...], opens, closes, reveals, organiser]
    0x09 | name                        -> RLP [enrolled, ballots cast, [votes of each choice]]
    0x0a | keccak256(name) | address   -> RLP [status, choice or commitment]: a voter's `Ballot`
    0x0b | address                     -> 0x01: may open elections
    0x0c "height"                      -> the height of the block whose state this is
    0x0c "elections"                   -> RLP [name, ...], in the order in which they were created

With `rules` 2, these replace the record "elections". "until" keeps a chain without transactions making blocks, so that
phases still change. "of" serves to limit the number of each organiser's unfinished elections.

    0x0c "opened" | number (8)         -> name of the election with that number, from 0 on
    0x0c "count"                       -> number of elections
    0x0c "until"                       -> the greatest height at which an election opens, closes or ends
    0x0c "of" | organiser              -> RLP [height, ...]: sorted ends of its elections that had not ended when it
                                          created its latest one

With `rules` 3, a timed election's record has a seventh field, 1, and its ends are listed separately:

    0x0c "time"                        -> the chain's time: the greatest timestamp since genesis
    0x0c "timed-until"                 -> as "until", in seconds
    0x0c "timed-of" | organiser        -> as "of", in seconds

A name of 19 letters gives a key as long as an address, and one address in 128 begins with 8 or 9. So the key of an
election or tally can equal that of an account. `is_election_record` tells them apart by the stored value.
`execution` refuses a name whose election key, or with `rules` 2 whose tally key, an account occupies.
"""

from typing import NamedTuple

from raclette.chain.ledger import StateReader, StateWriter
from raclette.chain.state_records import decodes_record
from raclette.ledgers.bank.account import EMPTY_CODE_HASH
from raclette.ledgers.poll.election import Election
from raclette.ledgers.poll.limits import NEVER
from raclette.primitives import rlp
from raclette.primitives.hashing import keccak256
from raclette.primitives.rlp import as_bytes, as_list, bytes_to_int, int_to_bytes

HEIGHT_KEY = b"\x0cheight"
ELECTIONS_KEY = b"\x0celections"
COUNT_KEY = b"\x0ccount"
_TIME, _OPENED = b"\x0ctime", b"\x0copened"
# Keys and key prefixes, indexed by `is_timed`.
_UNTIL = {False: b"\x0cuntil", True: b"\x0ctimed-until"}
_ENDS_OF = {False: b"\x0cof", True: b"\x0ctimed-of"}
_ELECTION, _TALLY = b"\x08", b"\x09"

# Values of `Ballot.standing`: the voter has not voted, voted publicly, sent a commitment, or revealed its choice.
ENROLLED, CAST, COMMITTED, REVEALED = range(4)


class Ballot(NamedTuple):
    """A voter's status (`standing`) in one election.

    `held` is the choice's index (`int_to_bytes`) if CAST or REVEALED, the commitment if COMMITTED, and else empty.
    """

    standing: int
    held: bytes = b""


class Tally(NamedTuple):
    """Totals of an election: voters, ballots `cast` (including commitments), and valid votes for each choice."""

    enrolled: int
    cast: int
    counts: tuple[int, ...]


def is_election_record(key: bytes, record: bytes) -> bool:
    """Return whether a state entry is an election or tally, not an account. Only the key's first byte matters.

    An account's record always ends with the hash of empty code, since this ledger has no contracts.
    """
    return key[:1] in (_ELECTION, _TALLY) and not record.endswith(EMPTY_CODE_HASH)


def is_election_key_an_account(name: bytes, state: StateReader) -> bool:
    """Return whether an account occupies the state key of this election."""
    return _is_account(_ELECTION + name, state)


def is_tally_key_an_account(name: bytes, state: StateReader) -> bool:
    """Return whether an account occupies the state key of this election's tally."""
    return _is_account(_TALLY + name, state)


def _is_account(key: bytes, state: StateReader) -> bool:
    record = state.get(key)
    return record is not None and not is_election_record(key, record)


def organiser_key(account: bytes) -> bytes:
    """Return the state key of the permission to open elections."""
    return b"\x0b" + account


def read_height(state: StateReader) -> int:
    """Return the height of the block that produced this state."""
    return int.from_bytes(state.get(HEIGHT_KEY) or b"")


def write_height(state: StateWriter, height: int) -> None:
    """Store the block's height."""
    state.set(HEIGHT_KEY, height.to_bytes(8))


def read_time(state: StateReader) -> int:
    """Return the chain's time in seconds since 1970; 0 before the first block and without `rules` 3."""
    return int.from_bytes(state.get(_TIME) or b"")


def advance_time(state: StateWriter, timestamp: int) -> None:
    """Store a block's timestamp if it is the greatest so far.

    Under proof of work, timestamps can decrease, and that must not reopen an election.
    """
    if timestamp > read_time(state):
        state.set(_TIME, timestamp.to_bytes(8))


def read_position(height: int, state: StateReader, *, is_timed: bool) -> int:
    """Return the position of the block at `height` for an election: that height, or the chain's time."""
    return read_time(state) if is_timed else height


def has_rules_2(state: StateReader) -> bool:
    """Return whether the chain has `rules` 2 or later. Only then does genesis create the record "count"."""
    return state.get(COUNT_KEY) is not None


@decodes_record  # reports a malformed record as StoreDamaged
def read_names(state: StateReader) -> list[bytes]:
    """Return the names of all elections, oldest first."""
    if (count := state.get(COUNT_KEY)) is not None:
        return [state.get(_OPENED + number.to_bytes(8)) or b"" for number in range(int.from_bytes(count))]
    record = state.get(ELECTIONS_KEY)
    return [] if record is None else [as_bytes(name) for name in rlp.decode_list(record)]


def write_names(state: StateWriter, names: list[bytes]) -> None:
    """Store the names of all elections, on a chain before `rules` 2."""
    state.set(ELECTIONS_KEY, rlp.encode(names))


def count_unclosed(organiser: bytes, height: int, state: StateReader) -> int:
    """Count an organiser's elections, timed or not, whose end the block at `height` has not reached (`rules` 2)."""
    return sum(len(_read_ends(organiser, height, state, is_timed)) for is_timed in (False, True))


@decodes_record
def _read_ends(organiser: bytes, height: int, state: StateReader, is_timed: bool) -> list[int]:
    """Return the ends of an organiser's timed, or untimed, elections that the block at `height` has not reached."""
    record = state.get(_ENDS_OF[is_timed] + organiser)
    position = read_position(height, state, is_timed=is_timed)
    ends = [] if record is None else [bytes_to_int(end) for end in rlp.decode_list(record)]
    return [end for end in ends if end > position]


def index_election(election: Election, height: int, state: StateWriter) -> None:
    """Add an election created in the block at `height` to "opened", "count", "of" and "until" (`rules` 2)."""
    count = int.from_bytes(state.get(COUNT_KEY) or b"")
    state.set(_OPENED + count.to_bytes(8), election.name)
    state.set(COUNT_KEY, (count + 1).to_bytes(8))
    is_timed = election.is_timed
    # `_read_ends` omits past ends, so rewriting the record also prunes it.
    ends = sorted([*_read_ends(election.organiser, height, state, is_timed), max(election.closes, election.reveals)])
    state.set(_ENDS_OF[is_timed] + election.organiser, rlp.encode([int_to_bytes(end) for end in ends]))
    # `NEVER` is the end of an election that stays open. It must not keep an idle chain making blocks for ever.
    times = (time for time in (election.opens, election.closes, election.reveals) if time < NEVER)
    require_blocks_until(max(times), state, is_timed=is_timed)


def require_blocks_until(position: int, state: StateWriter, *, is_timed: bool) -> None:
    """Raise "until" or "timed-until" to at least `position`, so that an idle chain makes blocks up to there."""
    state.set(_UNTIL[is_timed], max(read_last_phase_change(state, is_timed=is_timed), position).to_bytes(8))


def read_last_phase_change(state: StateReader, *, is_timed: bool) -> int:
    """Return the greatest height or time at which an election opens, closes or ends, or 0 (`rules` 2)."""
    return int.from_bytes(state.get(_UNTIL[is_timed]) or b"")


@decodes_record
def read_election(name: bytes, state: StateReader) -> Election | None:
    """Return the election called `name`, or None."""
    record = state.get(_ELECTION + name)
    if record is None or not is_election_record(_ELECTION, record):  # the key's first byte suffices
        return None
    question, choices, opens, closes, reveals, organiser, *timed = rlp.decode_list(record)
    return Election(
        name,
        as_bytes(question),
        tuple(as_bytes(choice) for choice in as_list(choices)),
        bytes_to_int(opens),
        bytes_to_int(closes),
        bytes_to_int(reveals),
        as_bytes(organiser),
        bool(timed),  # `is_timed`: whether the record has a seventh field
    )


def write_election(election: Election, state: StateWriter) -> None:
    """Store an election."""
    times = map(int_to_bytes, (election.opens, election.closes, election.reveals))
    timed = [b"\x01"] if election.is_timed else []
    record = rlp.encode([election.question, election.choices, *times, election.organiser, *timed])
    state.set(_ELECTION + election.name, record)


@decodes_record
def read_tally(name: bytes, state: StateReader) -> Tally | None:
    """Return an election's tally, or None."""
    record = state.get(_TALLY + name)
    if record is None or not is_election_record(_TALLY, record):
        return None
    enrolled, cast, counts = rlp.decode_list(record, 3)
    return Tally(bytes_to_int(enrolled), bytes_to_int(cast), tuple(bytes_to_int(item) for item in as_list(counts)))


def write_tally(name: bytes, tally: Tally, state: StateWriter) -> None:
    """Store an election's tally."""
    counts = [int_to_bytes(count) for count in tally.counts]
    state.set(_TALLY + name, rlp.encode([int_to_bytes(tally.enrolled), int_to_bytes(tally.cast), counts]))


@decodes_record
def read_ballot(name: bytes, voter: bytes, state: StateReader) -> Ballot | None:
    """Return a voter's ballot; None if the voter is not enrolled."""
    record = state.get(_ballot_key(name, voter))
    if record is None:
        return None
    standing, held = rlp.decode_list(record, 2)
    return Ballot(bytes_to_int(standing), as_bytes(held))


def write_ballot(name: bytes, voter: bytes, ballot: Ballot, state: StateWriter) -> None:
    """Store a voter's ballot."""
    state.set(_ballot_key(name, voter), rlp.encode([int_to_bytes(ballot.standing), ballot.held]))


def _ballot_key(name: bytes, voter: bytes) -> bytes:
    return b"\x0a" + keccak256(name) + voter
