"""Attribution of engine errors, and muting of the authors that cause them.

When the consensus engine raises an exception, the node restarts it (`engine_restart`). This module keeps the error from
recurring at once: the node drops the messages of a *muted* author before the engine sees them. Times are nanoseconds.

A message's *author* signed it, and its *peer* delivered it; the peer stands in for a missing author. A *suspect* is the
sender of the event that failed, and a *culprit* a node that really causes errors.

The event during which an engine fails need not be the cause: engines buffer messages, orphans and votes, and an earlier
message may have damaged their state. So an error bans no peer, and an author is muted in one of two ways:

- An error that the event raises in a fresh engine too is *reproducible*. Its author is muted, twice as long each time.
  An attacker can make any number of node ids, and each restart cancels the view timer. So once a few non-validators
  have caused such errors, all non-validators are muted together.
- Any other error starts the next *trial*, which mutes one group for seconds: first the suspect,
  then the non-validators, then the other validators, f (the tolerated number of faults) at a time.
  One pass through these groups is a *round*. A trial under which the chain grows is repeated a few times. An honest
  validator is thus muted only part of the time, and a single culprit is muted at some point of every round.
"""

from collections.abc import Callable

from raclette.engine.events import BlockReceived, Event, Received
from raclette.engine.message import author_of
from raclette.primitives.randomness import Random
from raclette.primitives.units import MINUTE, SECOND

# The first and the longest muting after a reproducible error. If a muting of length L has ended less than
# `RELAPSE_FACTOR` * L ago, the next muting of the same author lasts 2 * L.
MUTE_FIRST, MUTE_MAX = 1 * SECOND, 64 * SECOND
RELAPSE_FACTOR = 4
# Most authors and blocks whose muting is remembered.
AUTHORS_MAX = 1_024
# NON_VALIDATORS is a pseudo-author that stands for all non-validators. It is muted once NON_VALIDATORS_MAX of them have
# recently caused reproducible errors.
NON_VALIDATORS, NON_VALIDATORS_MAX = b"non-validators", 4
# A trial's length doubles with each repetition, and with each round in which the chain does not grow.
TRIAL_FIRST, TRIAL_MAX = 1 * SECOND, 16 * SECOND
REPETITIONS_MAX = 3
# After so long without an error, trials begin anew.
TRIALS_RESET_AFTER = 2 * MINUTE


def sender_of(event: Event) -> bytes | None:
    """Return the author of the event's message, or else its peer; None for local events."""
    if isinstance(event, Received):
        return author_of(event.message) or event.peer
    return event.peer if isinstance(event, BlockReceived) else None


class Trials:
    """The group of authors that is muted `until` a time, to find the cause of errors that are not reproducible."""

    def __init__(self) -> None:
        self.group: set[bytes] = set()
        self.until = 0
        self._untried: list[set[bytes]] = []  # the remaining groups of this round
        self._is_first = False  # whether this is the round's first trial, which mutes the suspects
        self._length = TRIAL_FIRST  # of a trial in this round, before repetitions double it
        # Rounds begun since the last reset (0: there is no trial to repeat), and repetitions of the current trial.
        self._rounds = self._repetitions = 0
        # The head's height when this trial began, and when its round did.
        self._height = self._round_height = 0

    def failed(self, now: int, suspect: bytes | None, others: list[bytes], height: int) -> None:
        """Choose the next trial after an error. `others` are the other validators, and `height` is the head's."""
        if now >= self.until + TRIALS_RESET_AFTER:
            self._untried, self._rounds, self._length = [], 0, TRIAL_FIRST
        tolerated = max(1, len(others) // 3)
        is_running = now < self.until
        if self._rounds and not is_running and height > self._height and self._repetitions < REPETITIONS_MAX:
            # The chain grew, and the error came back only after the trial: the group probably holds the culprit.
            self._repetitions += 1
        elif is_running and self._is_first and suspect and suspect not in self.group and len(self.group) < tolerated:
            self.group.add(suspect)  # the error recurred with another suspect, so there may be several culprits
        else:
            # Try the next group. A new round has at least two, so the `pop` cannot fail.
            self._is_first = not self._untried
            if self._is_first:
                self._begin_round(suspect, others, tolerated, height)
            self.group, self._repetitions = self._untried.pop(0), 0
        self.until, self._height = now + min(self._length << self._repetitions, TRIAL_MAX), height

    def _begin_round(self, suspect: bytes | None, others: list[bytes], group_size: int, height: int) -> None:
        """List the new round's groups. Its trials are longer if the chain did not grow in the last, else shorter."""
        is_stuck = self._rounds and height <= self._round_height
        self._length = min(2 * self._length, TRIAL_MAX) if is_stuck else max(self._length // 2, TRIAL_FIRST)
        self._rounds, self._round_height = self._rounds + 1, height
        rest = [validator for validator in others if validator != suspect]
        # Shuffle with the round's number as the seed, so that rounds have different groups and runs stay reproducible.
        rest = Random(self._rounds).sample(rest, len(rest))
        groups = (set(rest[start : start + group_size]) for start in range(0, len(rest), group_size))
        # Without a suspect the first trial mutes nobody, until `failed` adds one.
        self._untried = [{suspect} if suspect else set(), {NON_VALIDATORS}, *groups]


class Muted:
    """The authors whose messages, and the blocks whose imports, are dropped for a while after errors in the engine."""

    def __init__(self, own_id: bytes, validators: Callable[[], tuple[bytes, ...]]) -> None:
        self._own_id, self._validators = own_id, validators
        # *Name* (author, block hash or NON_VALIDATORS) -> (end, length) of its last muting for a reproducible error. An
        # entry outlives its end, for `_is_recent`. Trials are independent of this table.
        self._mutings: dict[bytes, tuple[int, int]] = {}
        self._trials = Trials()
        # No muting or trial lasts beyond this time, so the node skips `covers` from then on.
        self.until = 0

    def reproduced(self, event: Event) -> None:
        """Mute the cause of a reproducible error: the message's author, or the block, whichever peer sends it."""
        if isinstance(event, BlockReceived):
            self._mute(event.now, event.block.hash)
        elif (author := sender_of(event)) is not None:
            self._mute(event.now, author)
            validators = set(self._validators())
            # This includes block hashes, which thus count towards NON_VALIDATORS_MAX.
            recent = [name for name in self._mutings if name not in validators and self._is_recent(event.now, name)]
            if author not in validators and (NON_VALIDATORS in recent or len(recent) >= NON_VALIDATORS_MAX):
                self._mute(event.now, NON_VALIDATORS)

    def suspected(self, now: int, suspect: bytes | None, height: int) -> None:
        """Start the next trial after an error that is not reproducible. `height` is that of the head."""
        self._trials.failed(now, suspect, [node for node in self._validators() if node != self._own_id], height)
        self.until = max(self.until, self._trials.until)

    def _is_recent(self, now: int, name: bytes) -> bool:
        """Return whether this author or block is muted, or was so lately that its next muting doubles."""
        until, length = self._mutings.get(name, (0, 0))
        return now < until + RELAPSE_FACTOR * length

    def _mute(self, now: int, name: bytes) -> None:
        """Mute an author or block, for twice its last length if that muting was recent."""
        # A name without an entry is never recent, so the look-up is safe.
        length = min(2 * self._mutings[name][1], MUTE_MAX) if self._is_recent(now, name) else MUTE_FIRST
        # Reinsert the entry, so that the one evicted below is the least recently muted.
        self._mutings.pop(name, None)
        self._mutings[name] = now + length, length
        self.until = max(self.until, now + length)
        if len(self._mutings) > AUTHORS_MAX:
            del self._mutings[next(iter(self._mutings))]

    def covers(self, event: Event) -> bool:
        """Return whether this event is to be dropped."""
        if isinstance(event, BlockReceived):
            # A block without a peer comes from this node itself, and is never dropped.
            return event.peer is not None and self._is_muted(event.now, event.block.hash)
        author = sender_of(event)
        if author is None:
            return False
        if self._is_muted(event.now, author):
            return True
        return self._is_muted(event.now, NON_VALIDATORS) and author not in self._validators()

    def _is_muted(self, now: int, name: bytes) -> bool:
        """Return whether the author or block has an unexpired muting, or is in the running trial's group."""
        return now < self._mutings.get(name, (0, 0))[0] or (now < self._trials.until and name in self._trials.group)
