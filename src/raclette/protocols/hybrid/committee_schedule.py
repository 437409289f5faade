"""Schedule of hybrid committees, derived only from the blocks of the snail chain.

The *snail chain* is a slow proof-of-work chain. It elects the committees that order the *log*, the chain with the
transactions. A *seat* is one vote, and a miner may have several. HYB-n are rules of spec/hybrid.md.

A *day* is the term of one committee. An *entry* names a log block, and is *recorded* once a snail block includes it
with the signatures of a third of the day's seats. A day passes through these stages:

1. A snail block *elects* it (`_is_election_due`), and it becomes `Schedule.day`. The seats go to the miners of the last
   `committee_size` snail blocks, or of recent fruits (easier proofs of work). HYB-10, HYB-12, HYB-19
2. The next day is elected, and this one becomes `Schedule.before`. Its committee should now hand over, with a last log
   block that names the new election. No further day is elected meanwhile.
3. It *ends* when that block's entry is recorded (HYB-13), and moves to `Schedule.past`. If that takes too long, it is
   *closed by force*: it ends with the highest log block recorded so far (HYB-14).

A `Schedule` is the state after one snail block, and `Rules.step` computes the next one. Branches share the objects of
their common past days. Unlike in Pass and Shi's paper, a day does not end by stop transactions, since every ledger
would have to support them.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from raclette.primitives.errors import InvalidBlock
from raclette.protocols.hybrid.parameters import Parameters


class Day:
    """A committee and its election. `seats` has one node id per seat; `members` are distinct, in first-seat order."""

    __slots__ = ("elected", "members", "number", "seats", "snail_hash", "threshold", "weights")

    def __init__(self, number: int, elected: int, snail_hash: bytes, seats: tuple[bytes, ...]) -> None:
        self.number = number
        # Number and hash of the electing snail block. The previous day's last log block hands over by naming this hash.
        self.elected = elected
        self.snail_hash = snail_hash
        self.seats = seats
        # Member -> its number of seats.
        self.weights: dict[bytes, int] = {}
        for node_id in seats:
            self.weights[node_id] = self.weights.get(node_id, 0) + 1
        self.members = tuple(self.weights)
        # HYB-20: the seats whose signatures prove a block. A third, rounded up, is more than may be Byzantine.
        self.threshold = (len(seats) + 2) // 3

    def weigh(self, nodes: Iterable[bytes]) -> int:
        """Return the total seats of these distinct nodes."""
        return sum(self.weights.get(node_id, 0) for node_id in nodes)

    def entry(self, number: int, block_hash: bytes, *, ends: bool) -> Entry:
        """Return the entry that members sign for a block of the log."""
        return Entry(self.number, number, block_hash, ends, self.snail_hash)


class Entry(NamedTuple):
    """A log block as its committee signs it; `ends` marks a day's last block.

    `election` is the electing snail block, so that same-numbered days of two branches cannot look like equivocation.
    """

    day: int
    number: int  # the log block's height
    block_hash: bytes
    ends: bool
    election: bytes


class End(NamedTuple):
    """End of a day: its last log block, whether it was closed by force, and the snail height `at` which it ended."""

    day: int
    number: int  # the log block's height
    block_hash: bytes
    forced: bool
    at: int


class StoredLinks(NamedTuple):
    """Archive keys of an `EndedDay` (`name`) and of the two that it links to, and a function that loads one by key."""

    name: bytes
    before: bytes
    jump: bytes
    load: Callable[[bytes], EndedDay | None]


class EndedDay:
    """Linked list of ended days. `jump` gives O(log n) lookup (Myers, "An applicative random-access stack", 1983).

    `same_since` is a day's number: all days from that one to this one ended with the same log block. It is this day's
    own number unless the day added no block to the log.
    """

    __slots__ = ("_before", "_jump", "day", "end", "same_since", "stored")

    def __init__(self, day: Day, end: End, before: EndedDay | None = None) -> None:
        self.day = day
        self.end = end
        self.same_since: int = day.number
        if before is not None and (before.end.number, before.end.block_hash) == (end.number, end.block_hash):
            self.same_since = before.same_since
        # Set once this day is archived; it then replaces `_before` and `_jump`.
        self.stored: StoredLinks | None = None
        self._before = self._jump = before
        # If the two jumps `before` -> `near` -> `far` are equally long, jump to `far`; otherwise only to `before`.
        # Jumps thus span 1, 3, 7, 15, ... days.
        near = before.jump if before is not None else None
        far = near.jump if near is not None else None
        if before is not None and near is not None and far is not None:
            first_jump_days = before.day.number - near.day.number
            if first_jump_days == near.day.number - far.day.number:
                self._jump = far

    @property
    def before(self) -> EndedDay | None:
        """The day that ended before this one."""
        return self._before if self.stored is None else self.stored.load(self.stored.before)

    @property
    def jump(self) -> EndedDay | None:
        """An earlier day, often far earlier."""
        return self._jump if self.stored is None else self.stored.load(self.stored.jump)

    def unlink(self, stored: StoredLinks) -> None:
        """Replace the references to earlier days by their archive keys, so that they can leave memory."""
        self.stored = stored
        self._before = self._jump = None


class Schedule(NamedTuple):
    """Committee schedule after snail block `number`."""

    number: int
    day: Day  # the newest elected day
    before: Day | None  # the day before it; None once that has ended
    entry: Entry | None  # the highest recorded entry of `day`
    entry_before: Entry | None  # the highest recorded entry of `before`
    complaints: frozenset[bytes]  # the members of `day` who have complained that it orders nothing
    since: int  # the snail height from which the length of `day` counts: its election, or later after a forced closing
    past: EndedDay | None  # the ended days, newest first

    def days(self) -> Iterator[Day]:
        """Yield all days, newest first."""
        yield self.day
        if self.before is not None:
            yield self.before
        past = self.past
        while past is not None:
            yield past.day
            past = past.before

    def find(self, number: int) -> Day | None:
        """Return the day with this number, if it is elected."""
        for day in (self.day, self.before):
            if day is not None and day.number == number:
                return day
        past = self._find_ended(number)
        return past.day if past is not None else None

    def end_of(self, number: int) -> End | None:
        """Return how a day ended, if it has."""
        past = self._find_ended(number)
        return past.end if past is not None else None

    def last_with_end_of(self, number: int) -> int:
        """Return the last of the consecutive days that ended with the same log block as the ended day `number`.

        Days share an end if the later ones were closed by force without any recorded block.
        """
        past = self.past
        while past is not None and past.same_since > number:
            jump = past.jump
            past = jump if jump is not None and jump.same_since > number else past.before
        return past.day.number if past is not None else number

    def _find_ended(self, number: int) -> EndedDay | None:
        past = self.past
        while past is not None and past.day.number > number:
            jump = past.jump
            past = jump if jump is not None and jump.day.number >= number else past.before
        return past if past is not None and past.day.number == number else None

    def record_of(self, day: int) -> Entry | None:
        """Return the highest recorded entry of a day that has not ended."""
        if day == self.day.number:
            return self.entry
        return self.entry_before if self.before is not None and day == self.before.number else None


class ScheduleRecords(NamedTuple):
    """What one snail block records for the schedule. The caller has verified the signatures."""

    entry: Entry | None = None
    signers: tuple[bytes, ...] = ()  # the node ids that signed `entry`
    complaints: tuple[tuple[bytes, bytes], ...] = ()  # (the day's `snail_hash`, the complaining member's node id)


class Rules:
    """Transition rules of one chain's committee schedule."""

    def __init__(self, parameters: Parameters, genesis_hash: bytes) -> None:
        """Read the rules from the parameters. `genesis_hash` is that of the log."""
        # The seats of a full committee. If `interval` is 0, also the length of a regular day in snail blocks.
        self.committee_size = parameters.committee_size
        # These three count snail blocks.
        self.interval = parameters.election_interval  # only its multiples elect; 0 means no fixed heights
        self.stable_depth = parameters.stable_depth  # a block this deep is assumed never to be reverted
        self.patience = parameters.patience  # the time allowed for handing over, and again for recording entries
        self._genesis_hash = genesis_hash
        self._genesis_seats = parameters.node_ids

    def first(self, snail_genesis: bytes) -> Schedule:
        """Return the initial schedule: day 1 belongs to the genesis validators, one seat each (HYB-11)."""
        first_day = Day(number=1, elected=0, snail_hash=snail_genesis, seats=self._genesis_seats)
        return Schedule(
            0, first_day, before=None, entry=None, entry_before=None, complaints=frozenset(), since=0, past=None
        )

    def cut_height(self, day: Day) -> int:
        """Return the snail height at which the committee before `day` stops signing (HYB-15).

        From then on its entries count only as far as they are recorded, since a forced closing would drop the rest.
        """
        return day.elected + self.stable_depth + self.patience

    def closing_height(self, day: Day) -> int:
        """Return the snail height at which the day before `day` is closed by force (HYB-14)."""
        return self.cut_height(day) + self.patience

    def step(
        self, before: Schedule, snail_hash: bytes, records: ScheduleRecords, seats: Callable[[], tuple[bytes, ...]]
    ) -> Schedule:
        """Return the schedule after the snail block `snail_hash`, given its parent's (`before`). Raises InvalidBlock.

        `seats()` returns the node id for each seat that this block would elect. It runs only if an election is due.
        """
        after = before._replace(number=before.number + 1)
        after = self._apply_entry(after, records)
        after = self._apply_complaints(after, records)
        after = self._end_previous_day(after)
        return self._elect(after, snail_hash, seats)

    def check_entry(self, schedule: Schedule, entry: Entry, signers: Iterable[bytes]) -> None:
        """Check that the next block may record this entry (HYB-13). Raises InvalidBlock."""
        day = schedule.before if schedule.before is not None and entry.day == schedule.before.number else schedule.day
        if entry.day != day.number:
            raise InvalidBlock("record-day", f"day {entry.day} is not open")
        if entry.election != day.snail_hash:
            raise InvalidBlock("record-election", f"day {entry.day} was elected by another block on this branch")
        if entry.ends and day is schedule.day:
            raise InvalidBlock("record-end", f"no committee is elected to follow day {entry.day}")
        signers = tuple(signers)
        non_members = [node_id for node_id in signers if node_id not in day.weights]
        if non_members:
            raise InvalidBlock("record-stranger", f"{non_members[0].hex()[:16]} has no seat on day {entry.day}")
        if day.weigh(signers) < day.threshold:
            raise InvalidBlock("record-threshold", f"{day.weigh(signers)} seats where {day.threshold} are needed")
        known = schedule.record_of(day.number)
        if known is not None and entry.number <= known.number:
            raise InvalidBlock("record-old", f"entry {entry.number} after {known.number}")

    def check_complaint(self, schedule: Schedule, election: bytes, node_id: bytes) -> None:
        """Check that the next block may record this complaint (HYB-12). Raises InvalidBlock."""
        day = schedule.day.number
        if election != schedule.day.snail_hash:
            raise InvalidBlock("complaint-day", f"it is not about the newest day, {day}")
        if node_id not in schedule.day.weights:
            raise InvalidBlock("complaint-stranger", f"{node_id.hex()[:16]} has no seat on day {day}")
        if node_id in schedule.complaints:
            raise InvalidBlock("complaint-twice", f"{node_id.hex()[:16]} about day {day}")

    # --- parts of `step` ------------------------------------------------------------------------------------------
    # `after` is the schedule under construction. It already has the new snail block's number.

    def _apply_entry(self, after: Schedule, records: ScheduleRecords) -> Schedule:
        entry = records.entry
        if entry is None:
            return after
        self.check_entry(after, entry, records.signers)
        if entry.day == after.day.number:
            return after._replace(entry=entry)
        return after._replace(entry_before=entry)

    def _apply_complaints(self, after: Schedule, records: ScheduleRecords) -> Schedule:
        for election, node_id in records.complaints:
            self.check_complaint(after, election, node_id)
            after = after._replace(complaints=after.complaints | {node_id})
        return after

    def _end_previous_day(self, after: Schedule) -> Schedule:
        """End the previous day if its last block is recorded, or by force once its deadline is reached (HYB-14)."""
        previous_day, entry = after.before, after.entry_before
        if previous_day is None:
            return after
        if entry is not None and entry.ends:
            end = End(previous_day.number, entry.number, entry.block_hash, forced=False, at=after.number)
            since = after.since
        elif after.number >= self.closing_height(after.day):
            number, block_hash = self._last_recorded(after)
            end = End(previous_day.number, number, block_hash, forced=True, at=after.number)
            # The new committee cannot begin before this closing is stable, so its day's length counts from then.
            since = after.number + self.stable_depth
        else:
            return after
        return after._replace(before=None, entry_before=None, since=since, past=EndedDay(previous_day, end, after.past))

    def _last_recorded(self, after: Schedule) -> tuple[int, bytes]:
        """Return number and hash of the last log block that the snail chain has recorded."""
        if after.entry_before is not None:
            return after.entry_before.number, after.entry_before.block_hash
        if after.past is not None:
            return after.past.end.number, after.past.end.block_hash
        return 0, self._genesis_hash

    def _is_election_due(self, after: Schedule) -> bool:
        """Return whether an election is due at this block."""
        if self.interval:
            # HYB-19: only the height decides. A node that could time the election could choose who gets the seats.
            return after.number % self.interval == 0 and after.number >= after.since
        # HYB-12: complaints of a third of the seats replace a committee early.
        deposed = after.day.weigh(after.complaints) >= after.day.threshold
        return deposed or after.number - after.since >= self.committee_size

    def _elect(self, after: Schedule, snail_hash: bytes, seats: Callable[[], tuple[bytes, ...]]) -> Schedule:
        """Add a new day if an election is due and the chain has enough blocks or fruits for its seats (HYB-10)."""
        if after.before is not None or not self._is_election_due(after):
            return after  # HYB-16: one hand-over at a time
        winners = seats()
        # A young chain may not fill all seats. Without a fixed interval, the current committee's size is enough.
        seats_min = self.committee_size if self.interval else min(self.committee_size, len(after.day.seats))
        if len(winners) < seats_min:
            return after  # an attacker could easily capture so small a committee
        return Schedule(
            number=after.number,
            day=Day(after.day.number + 1, elected=after.number, snail_hash=snail_hash, seats=winners),
            before=after.day,
            entry=None,
            entry_before=after.entry,
            complaints=frozenset(),
            since=after.number,
            past=after.past,
        )


def in_charge(schedule: Schedule, final: tuple[int, bytes], named_day: Day) -> Day | None:
    """Return the day that orders the log block after `final`, a (number, hash) pair (HYB-17).

    That is normally `named_day`, which the header of `final` names. If that day was closed at `final`, a later one is
    in charge. Returns None if the day ended below `final`, or with a rival block of the same number.
    """
    final_number, _ = final
    day = named_day
    while True:
        end = schedule.end_of(day.number)
        if end is None or final_number < end.number:
            return day
        if (end.number, end.block_hash) != final:
            return None
        # The day ended exactly at `final`. Skip the later days that ended there too, without a block of their own.
        following = schedule.find(schedule.last_with_end_of(day.number) + 1)
        if following is None:
            return None
        day = following


__all__ = ["Day", "End", "EndedDay", "Entry", "Rules", "Schedule", "ScheduleRecords", "StoredLinks", "in_charge"]
