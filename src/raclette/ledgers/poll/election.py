"""Definition and validation of an election of the ledger `poll`: question, choices and phases.

Block heights delimit the phases, or, in a *timed* election, the chain's time: the greatest timestamp of a block and its
ancestors. A ballot counts if its block is in the right phase. Load and proposers can advance the height at any rate,
but the time only as far ahead of the clocks as the consensus protocol allows. A block's *position* is its height or
that time. It determines the phase, for each of the two kinds of election:

    position  < opens     < closes     < reveals
    open      pending  |  voting    |  closed
    sealed    pending  |  voting    |  revealing  |  closed

In an open election a ballot is a choice. In a sealed one it is a *commitment*: the hash of chain, election, voter,
choice and a random salt. After voting closes, voters reveal choice and salt; votes not revealed in time do not count.
Votes are hidden only until they are revealed. The package `secret` has ballots that stay secret.
"""

import re
from collections.abc import Sequence
from typing import NamedTuple

from raclette.ledgers.poll.limits import CHOICE_BYTES_MAX, CHOICES_MAX, NEVER, QUESTION_BYTES_MAX, TIME_MAX
from raclette.ledgers.poll.results import result_of
from raclette.primitives.errors import Refused
from raclette.primitives.frozen_unicode import is_printable, strict_visual_form, visual_form
from raclette.primitives.hashing import keccak256
from raclette.primitives.spelling import name_meant, quoted
from raclette.primitives.text import STEERING

PENDING, VOTING, REVEALING, CLOSED = "pending", "voting", "revealing", "closed"
NAME_RULE = "1 to 32 of a-z, 0-9 and -, beginning with a letter or digit"
_NAME = re.compile(rb"[a-z0-9][a-z0-9-]{0,31}")


class Election(NamedTuple):
    """An election. `reveals` is 0 unless it is sealed. Only `organiser` (an address, or empty) may enrol voters.

    Voting lasts from `opens` to `closes`, and revealing from `closes` to `reveals`. All three are heights, or seconds
    since 1970 if the election `is_timed`. Texts are UTF-8.
    """

    name: bytes
    question: bytes
    choices: tuple[bytes, ...]
    opens: int
    closes: int
    reveals: int
    organiser: bytes
    is_timed: bool = False

    @property
    def is_sealed(self) -> bool:
        """Whether it uses commit and reveal."""
        return self.reveals > 0

    def phase(self, position: int) -> str:
        """Return the phase of a block at `position`: its height, or the chain's time if the election is timed."""
        if position < self.opens:
            return PENDING
        if position < self.closes:
            return VOTING
        return REVEALING if position < self.reveals else CLOSED

    def started(self, time: int) -> Election:
        """Return this timed election as it is stored when a block at `time` creates it.

        Voting begins at once, so `opens` becomes 0. If the block is later than the requested `opens`, both ends move by
        that delay, so that no phase is shortened. They never move to an earlier time, since a block's timestamp can be
        stale: under the consensus protocol `mysticeti`, the first block after a pause can have one from before the
        pause. A `reveals` of 0 stays 0, and `NEVER` is the greatest possible end.
        """
        delay = max(0, time - self.opens)
        closes, reveals = (min(end + delay, NEVER) if end else 0 for end in (self.closes, self.reveals))
        return self._replace(opens=0, closes=closes, reveals=reveals)


def check_election(election: Election, *, allows_lookalikes: bool = False) -> Election:
    """Return the election if it is valid, else raise Refused.

    `allows_lookalikes` skips `check_choices`, which does not apply if the genesis parameter `rules` is below 2.
    """
    if not _NAME.fullmatch(election.name):
        hint = name_meant(election.name.decode(errors="ignore"))  # a "did you mean" suffix, or ""
        raise Refused("bad-election", f"an election's name is {NAME_RULE}, not {quoted(election.name)}{hint}")
    check_text(election.question, QUESTION_BYTES_MAX, "a question")
    if not 2 <= len(election.choices) <= CHOICES_MAX:
        raise Refused("bad-election", f"an election has 2 to {CHOICES_MAX} choices, not {len(election.choices)}")
    for choice in election.choices:
        check_text(choice, CHOICE_BYTES_MAX, "a choice")
    if len(set(election.choices)) < len(election.choices):
        raise Refused("bad-election", "a choice appears twice")
    if not allows_lookalikes:
        check_choices(election.choices)
    unit, end_max = ("time", TIME_MAX) if election.is_timed else ("height", NEVER)
    if not 0 <= election.opens < election.closes <= end_max:
        rule = f"an election must close after it opens, and by {unit} {end_max}"
        raise Refused(
            "bad-election", f"the election opens at {unit} {election.opens} and closes at {election.closes}; {rule}"
        )
    if election.reveals and not election.closes < election.reveals <= end_max:
        problem = f"it closes at {unit} {election.closes} and reveals end at {election.reveals}"
        raise Refused("bad-election", f"{problem}; revealing must end after voting, and by {unit} {end_max}")
    return election


def check_choices(choices: Sequence[bytes], noun: str = "choice") -> None:
    """Raise Refused if a choice is blank or looks like another."""
    by_shape: dict[str, str] = {}
    for text in (choice.decode() for choice in choices):
        shape = visual_form(text)  # drops invisible characters, and unifies letters that look alike
        if not shape:
            raise Refused("bad-election", f"the {noun} {text!r} is blank")
        if shape in by_shape:
            raise Refused("bad-election", f"the {noun}s {by_shape[shape]!r} and {text!a} look the same")
        by_shape[shape] = text


def check_marks(texts: Sequence[str]) -> None:
    """Raise Refused if two texts look alike although `check_choices` tells them apart, by marks newer than Unicode 3.2.

    Only the mempool applies this. Releases up to 0.27 refuse a block with such texts if their Python knows the marks.
    So nodes must not propose one, but stored chains may have one.
    """
    by_shape: dict[str, str] = {}
    for text in texts:
        first = by_shape.setdefault(strict_visual_form(text), text)
        if first != text and visual_form(first) != visual_form(text):
            raise Refused("bad-election", f"{first!a} and {text!a} look the same; change one of them")


def check_text(text: bytes, bytes_max: int, what: str) -> None:
    """Raise Refused unless `text` is one line of UTF-8 with 1 to `bytes_max` bytes."""
    if not 0 < len(text) <= bytes_max:
        raise Refused("bad-election", f"{what} must have 1 to {bytes_max} bytes, not {len(text)}")
    decoded = text.decode(errors="replace")
    # `STEERING` matches control and bidirectional override characters. Invalid UTF-8 fails the round trip.
    if STEERING.search(decoded) or decoded.encode() != text:
        raise Refused("bad-election", f"{what} must be one line of text, not {decoded!r:.80}")


def check_printable(election: Election) -> None:
    """Raise Refused if the question or a choice is not printable in Unicode 16.

    This rule applies to chains without the genesis parameter `everyScript`. It rejects newer letters, and
    the invisible joiners that some scripts need.
    """
    for text in (election.question, *election.choices):
        if not is_printable(text.decode()):
            raise Refused("bad-election", f"{text.decode()!r} has characters that this chain does not allow")


def commitment(chain_id: int, election: bytes, voter: bytes, choice: int, salt: bytes) -> bytes:
    """Return a vote's 32-byte commitment. The name `election` is hashed first; the other parts have fixed widths."""
    return keccak256(b"raclette/poll" + chain_id.to_bytes(8) + keccak256(election) + voter + choice.to_bytes(4) + salt)


def winners(choices: Sequence[bytes], counts: Sequence[int]) -> list[str]:
    """Return the choices with the most votes, except abstentions: several in a tie, none without votes."""
    # Rank the choices as a question with one answer per voter. `result_of` recognises choices such as "Abstain".
    question = {"question": "", "answers": [choice.decode() for choice in choices], "max": 1}
    result = result_of(question, counts, sum(counts))
    return result.winners + result.tied
