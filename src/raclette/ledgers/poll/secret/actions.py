"""Actions of secret elections, their RLP encoding as transaction data, and the checks that need no state.

The elections follow the voting system Belenios: ballots are added up while encrypted, and only the sum is decrypted.

1. The organiser sends `Announce`, which names the *trustees*, and enrols the voters with `Invite`.
2. The trustees generate a shared key in a *ceremony* of one or three rounds (`Contribute`).
3. The voters `Cast` ballots until voting ends.
4. Any `threshold` trustees `Decrypt` the sum, and a trustee or the organiser sends the result (`Publish`).

All other actions are the organiser's. Each voter and trustee gets a *link*, a URL that holds the secret of an account;
in this file, a link is that account's address. A voter's link is *unused* until it casts a ballot. In every action,
`name` identifies the election. spec/belenios.md has the rules SEC-n.

A new action goes at the end of `SecretAction` and of `_READERS`, and needs a case in `check_secret` and `secret_gas`.
"""

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple, assert_never, get_args

from raclette.chain.state_records import decodes_record
from raclette.ledgers.poll.belenios.ballots import CIPHERTEXT_BYTES, VERSION, Answer, Ballot, Question
from raclette.ledgers.poll.belenios.group import POINT_BYTES
from raclette.ledgers.poll.belenios.proofs import PROOF_BYTES
from raclette.ledgers.poll.belenios.tally import Decryption
from raclette.ledgers.poll.election import Election, check_choices, check_election, check_text
from raclette.ledgers.poll.limits import (
    CHOICE_BYTES_MAX,
    CIPHERTEXTS_MAX,
    CONTRIBUTION_BYTES_MAX,
    DESCRIPTION_BYTES_MAX,
    GAS_PER_BALLOT,
    GAS_PER_CIPHERTEXT,
    GAS_PER_CONTRIBUTION,
    GAS_PER_ELECTION,
    GAS_PER_VOTER,
    QUESTION_BYTES_MAX,
    QUESTIONS_MAX,
    TIME_MAX,
    TRUSTEES_MAX,
    VOTERS_PER_ACTION_MAX,
    WEIGHT_MAX,
)
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.keys import ADDRESS_BYTES
from raclette.primitives.rlp import Encodable, Item, as_bytes, as_list, bytes_to_int, int_to_bytes


class Announce(NamedTuple):
    """A new election, whose organiser is the sender."""

    name: bytes
    version: int  # of the election format of Belenios
    title: str
    description: str
    questions: tuple[Question, ...]
    closes: int  # the end of voting, in seconds since 1970
    minimum: int  # voters that must vote for the election to be counted
    threshold: int  # trustees needed to decrypt
    trustees: tuple[tuple[str, bytes], ...]  # (trustee's name, link)


class Invite(NamedTuple):
    """Enrolment of voters: pairs of a link and a weight, which is how many times its ballot counts."""

    name: bytes
    voters: tuple[tuple[bytes, int], ...]


class Replace(NamedTuple):
    """Replacement of unused links: pairs of the old and the new account."""

    name: bytes
    links: tuple[tuple[bytes, bytes], ...]


class Restart(NamedTuple):
    """A new attempt at an unfinished ceremony, with new values for these fields of `Announce`."""

    name: bytes
    threshold: int
    trustees: tuple[tuple[str, bytes], ...]


class Close(NamedTuple):
    """The end of voting before its time."""

    name: bytes


class Contribute(NamedTuple):
    """A trustee's message in the ceremony. The trustee's link sends round 1, and `account` all later actions.

    `attempt` (see `Restart`), `trustee` (a position in `trustees`) and `round` count from 1. `message` is JSON.
    """

    name: bytes
    attempt: int
    trustee: int
    round: int
    message: str
    account: bytes


class Cast(NamedTuple):
    """An encrypted ballot, sent by a voter's link.

    `binding` is a signature by the voter's *credential*, the key that also signs the ballot. It ties the ballot to the
    transaction's sender and `nonce`, so that it cannot be copied or replayed.
    """

    name: bytes
    nonce: int
    ballot: Ballot
    binding: bytes


class Decrypt(NamedTuple):
    """A trustee's partial decryption of the sum."""

    name: bytes
    trustee: int
    decryption: Decryption


class Publish(NamedTuple):
    """The result: the decrypted number of votes for each answer or blank option, in the order of the questions."""

    name: bytes
    counts: tuple[int, ...]


class Remove(NamedTuple):
    """Removal of unused links, by their accounts."""

    name: bytes
    links: tuple[bytes, ...]


class Extend(NamedTuple):
    """A later end of voting, in seconds since 1970."""

    name: bytes
    closes: int


class Cancel(NamedTuple):
    """The end of an election without a count."""

    name: bytes


# The actions that need the genesis parameter `corrections`.
Correction = Remove | Extend | Cancel
SecretAction = Announce | Invite | Replace | Restart | Close | Contribute | Cast | Decrypt | Publish | Correction
KINDS: tuple[type[SecretAction], ...] = get_args(SecretAction)
# The number that identifies `Announce` in transaction data. The others follow in the order of `SecretAction`, so that
# order is part of the wire format.
FIRST_KIND = 16

# Converts a decoded RLP item to a value, or raises DecodeError.
type Reader = Callable[[Item], Any]


def encodable(value: Any) -> Encodable:
    """Convert numbers, flags and texts in nested tuples to RLP's bytes."""
    if isinstance(value, str):
        return value.encode("utf-8", "surrogatepass")
    if isinstance(value, int):
        return int_to_bytes(value)
    return value if isinstance(value, bytes) else [encodable(item) for item in value]


def encode_secret(action: SecretAction) -> bytes:
    """Encode an action as transaction data: its number, then its fields."""
    return rlp.encode(encodable((FIRST_KIND + KINDS.index(type(action)), *action)))


def number(item: Item) -> int:
    """Read a number of at most 8 bytes. Raises DecodeError."""
    return bytes_to_int(item, size_max=8)


def text(item: Item) -> str:
    """Read UTF-8. Raises DecodeError."""
    try:
        return as_bytes(item).decode()
    except UnicodeDecodeError:
        raise DecodeError("text", f"{item!r:.60} is not UTF-8") from None


def _flag(item: Item) -> bool:
    if number(item) > 1:
        raise DecodeError("flag", f"a flag is {number(item)}; accepted: 0, 1")
    return bool(item)


def _sized(size: int) -> Reader:
    return lambda item: as_bytes(item, size)


def list_of(read: Reader, count_max: int, what: str) -> Reader:
    """Return a reader of a list with 1 to `count_max` items."""

    def read_all(item: Item) -> tuple[Any, ...]:
        if not 1 <= len(items := as_list(item)) <= count_max:
            raise DecodeError("count", f"there are {len(items)} {what}; accepted: 1 to {count_max}")
        return tuple(map(read, items))

    return read_all


def record_of(make: Callable[..., Any] | None, *readers: Reader) -> Reader:
    """Return a reader of a list with one item for each reader. `make` takes their values; None gives a tuple."""

    def read_all(item: Item) -> Any:
        if len(items := as_list(item)) != len(readers):
            raise DecodeError("count", f"a list has {len(items)} fields; accepted: {len(readers)}")
        values = tuple(read(field) for read, field in zip(readers, items, strict=True))
        return values if make is None else make(*values)

    return read_all


_ADDRESS, _PROOF = _sized(ADDRESS_BYTES), _sized(PROOF_BYTES)
# The question, its answers, the fewest and the most that a voter selects, and whether a blank vote is allowed.
_QUESTION = record_of(Question, text, list_of(text, CIPHERTEXTS_MAX, "answers"), number, number, _flag)
_TRUSTEES = list_of(record_of(None, text, _ADDRESS), TRUSTEES_MAX, "trustees")
# A voter's response to one question: the ciphertexts, and three kinds of proof that they are a valid selection.
_ANSWER = record_of(Answer, as_bytes, as_bytes, as_bytes, as_bytes)
# The public credential, one response for each question, and the signature.
_BALLOT = record_of(Ballot, _sized(POINT_BYTES), list_of(_ANSWER, QUESTIONS_MAX, "answers"), _PROOF)
DECRYPTION = record_of(Decryption, as_bytes, as_bytes, as_bytes)  # the factors, and two kinds of proof of them
# One reader for each action, in the order of `KINDS`. The arguments after the class follow the order of its fields.
_READERS = (
    record_of(
        Announce, as_bytes, number, text, text, list_of(_QUESTION, QUESTIONS_MAX, "questions"), *[number] * 3, _TRUSTEES
    ),
    record_of(Invite, as_bytes, list_of(record_of(None, _ADDRESS, number), VOTERS_PER_ACTION_MAX, "voters")),
    record_of(Replace, as_bytes, list_of(record_of(None, _ADDRESS, _ADDRESS), VOTERS_PER_ACTION_MAX, "links")),
    record_of(Restart, as_bytes, number, _TRUSTEES),
    record_of(Close, as_bytes),
    record_of(Contribute, as_bytes, number, number, number, text, _ADDRESS),
    record_of(Cast, as_bytes, number, _BALLOT, _PROOF),
    record_of(Decrypt, as_bytes, number, DECRYPTION),
    record_of(Publish, as_bytes, list_of(number, CIPHERTEXTS_MAX, "counts")),
    record_of(Remove, as_bytes, list_of(_ADDRESS, VOTERS_PER_ACTION_MAX, "links")),
    record_of(Extend, as_bytes, number),
    record_of(Cancel, as_bytes),
)


def read_secret(kind: int, items: list[Item]) -> SecretAction:
    """Build an action from its fields, without `check_secret`. `kind` must be a valid number. Raises DecodeError."""
    action: SecretAction = _READERS[kind - FIRST_KIND](items)
    return action


@decodes_record  # reports a malformed record as StoreDamaged
def decode_stored(data: bytes) -> Any:
    """Decode an action from the state, which was checked when it arrived."""
    kind, *items = rlp.decode_list(data)
    return read_secret(number(kind), items)


def check_secret(action: SecretAction) -> SecretAction:
    """Return the action if it is within the limits (SEC-6). Raises Refused."""
    match action:
        case Announce():
            _check_announcement(action)
            _check_trustees(action.threshold, action.trustees)
        case Restart(_, threshold, trustees):
            _check_trustees(threshold, trustees)
        case Invite(_, voters):
            _check_distinct([account for account, _ in voters])
            for _, weight in voters:
                _check_range("a weight", weight, 1, WEIGHT_MAX)
        case Replace(_, links):
            _check_distinct([account for pair in links for account in pair])
        case Remove(_, accounts):
            _check_distinct(accounts)
        case Extend(_, closes):
            _check_range("the end of voting", closes, 1, TIME_MAX)
        case Contribute():
            _check_range("the size of a trustee's message", len(action.message), 1, CONTRIBUTION_BYTES_MAX)
        case Close() | Cast() | Decrypt() | Publish() | Cancel():  # no limits here beyond those of `_READERS`
            pass
        case _:
            assert_never(action)
    return action


def _check_range(what: str, value: int, low: int, high: int) -> None:
    if not low <= value <= high:
        raise Refused("bad-election", f"{what} is {value}; accepted: {low}" + f" to {high}" * (low < high))


def _check_distinct(accounts: Sequence[bytes]) -> None:
    if len(set(accounts)) < len(accounts):
        raise Refused(
            "bad-action", "poll: the account of a voter's or trustee's invitation link appears twice; list it once"
        )


def _utf8(value: str) -> bytes:
    """Encode a text. Lone surrogates pass, so that `check_text` refuses them with its own message."""
    return value.encode("utf-8", "surrogatepass")


def _check_announcement(action: Announce) -> None:
    _check_range("the election's version", action.version, VERSION, VERSION)
    check_text(_utf8(action.title), QUESTION_BYTES_MAX, "a title")
    if action.description:
        check_text(_utf8(action.description), DESCRIPTION_BYTES_MAX, "a description")
    _check_range("the number of questions", len(action.questions), 1, QUESTIONS_MAX)
    for question in action.questions:
        answers = tuple(map(_utf8, question.answers))
        # The name, the question, its answers and the end follow the same rules as in an election with public votes. So
        # build such an election and check it.
        public = Election(
            action.name,
            _utf8(question.text),
            answers,
            opens=0,
            closes=action.closes,
            reveals=0,
            organiser=b"",
            is_timed=True,
        )
        check_election(public)
        # A voter selects `least` to `most` answers. `size` counts the answers, and the blank option if there is one.
        _check_range(f"the maximum number of answers to {question.text!r}", question.most, 1, len(answers))
        _check_range(f"the minimum number of answers to {question.text!r}", question.least, 0, question.most)
    _check_range("the number of all answers", sum(question.size for question in action.questions), 2, CIPHERTEXTS_MAX)
    _check_range("the minimum number of ballots", action.minimum, 1, WEIGHT_MAX)


def _check_trustees(threshold: int, trustees: Sequence[tuple[str, bytes]]) -> None:
    _check_range("the number of trustees", len(trustees), 1, TRUSTEES_MAX)
    _check_range("the number of trustees that decrypt", threshold, 1, len(trustees))
    names = [_utf8(name) for name, _ in trustees]
    for name in names:
        check_text(name, CHOICE_BYTES_MAX, "a trustee's name")
    check_choices(names, noun="trustee")  # refuses names that are blank or look alike
    _check_distinct([link for _, link in trustees])


def secret_gas(action: SecretAction) -> int:
    """Return the gas of an action beyond what any transaction pays for itself and its data (SEC-22)."""
    match action:
        case Announce() | Restart():
            return GAS_PER_ELECTION + GAS_PER_VOTER * len(action.trustees)
        case Invite(_, entries) | Replace(_, entries) | Remove(_, entries):
            return GAS_PER_VOTER * len(entries)
        case Contribute():
            return GAS_PER_CONTRIBUTION
        case Cast():
            return GAS_PER_CIPHERTEXT * (len(action.ballot.ciphertexts) // CIPHERTEXT_BYTES)
        case Decrypt():
            # A partial decryption has one curve point, its "factor", for each ciphertext.
            return GAS_PER_CIPHERTEXT * (len(action.decryption.factors) // POINT_BYTES)
        case Publish():
            return GAS_PER_CIPHERTEXT * len(action.counts)
        case Close() | Extend() | Cancel():
            return GAS_PER_BALLOT
        case _:
            assert_never(action)
