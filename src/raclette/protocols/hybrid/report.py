"""Report of the hybrid protocol's latest committees: who sat on each, and which blocks it ordered.

There are two chains, each with its own heights. The proof-of-work *snail chain* elects committees, and these order the
*log*, the chain with the transactions. A *day* is the term of one committee; day 1 is that of genesis. Its *seats*
(votes) go to the miners of the last snail blocks or, with the parameter `fruits`, to the miners of *fruits* (easier
proofs of work) drawn from such blocks. A day is first *elected*, then *in charge* of the log, and finally *handed over*
to the next, or *closed by force* if it fails to do so in time.

Readers see the engine only through its status, a JSON object. So the engine packs the days into it with
`days_in_status`, and `read_rotation` unpacks them. HYB-n are rules of spec/hybrid.md.
"""

from bisect import bisect_right
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Any

from raclette.protocols.committee_reports import DayState, ElectedDay, History, Rotation
from raclette.protocols.hybrid.committee_schedule import Day, End, Schedule
from raclette.protocols.hybrid.day import day_of
from raclette.protocols.hybrid.parameters import Parameters
from raclette.protocols.hybrid.snail_chain import SEGMENT_WINDOWS

# Most days reported: an hour's worth with a new chain's parameters. Each adds up to 400 bytes to the status.
DAYS_MAX = 16


def days_in_status(schedule: Schedule, parameters: Parameters, in_charge: int) -> dict[str, Any]:
    """Return the status fields that `read_rotation` needs. `in_charge` is the number of the day in charge.

    The days come oldest first, with one extra, whose end tells where the next began. Each has:

    - `elected`: the height of the snail block that elected it.
    - `seats`: indexes into `miners`. "0 1 0" gives two seats to the first miner and one to the second.
    - `threshold`: the number of seats whose signatures prove a log block.
    - `end`: the height of its last log block, or None until the snail chain has recorded its end.
    """
    newest_first = list(islice(_days_in_memory(schedule), DAYS_MAX + 1))
    days = newest_first[::-1]
    miners = dict.fromkeys(node for day, _ in days for node in day.members)  # distinct node ids, in order
    indexes = {node: str(index) for index, node in enumerate(miners)}
    return {
        "miners": ["0x" + node.hex() for node in miners],
        "days": [
            {
                "number": day.number,
                "elected": day.elected,
                "seats": " ".join([indexes[node] for node in day.seats]),
                "threshold": day.threshold,
                "end": None if end is None else end.number,
                "forced": end is not None and end.forced,
            }
            for day, end in days
        ],
        # How many snail blocks an election draws fruits from: several fruit lifetimes (`freshness`). 0 without fruits.
        "fruit_segment": SEGMENT_WINDOWS * parameters.freshness if parameters.fruits else 0,
        "change_due": _next_change_height(schedule, parameters, in_charge),
    }


def _days_in_memory(schedule: Schedule) -> Iterator[tuple[Day, End | None]]:
    """Yield the days and their ends, newest first. Frequent health checks ask for the status, so this reads no disk."""
    yield schedule.day, None  # the newest elected day
    # `before` is the previous day while it has not ended, and `past` a linked list of the ended days.
    if schedule.before is not None:
        yield schedule.before, None
    past = schedule.past
    while past is not None:
        yield past.day, past.end
        past = past.before if past.stored is None else None  # `stored`: the earlier days are only on disk


def _next_change_height(schedule: Schedule, parameters: Parameters, in_charge: int) -> int:
    """Return the snail height of the next regular change of the committee.

    If the next day is elected already, that is its hand-over (HYB-32); otherwise its election (HYB-10, HYB-16, HYB-19).
    `schedule.since` is the snail height from which the newest day's length counts.
    """
    if schedule.day.number > in_charge:
        # The hand-over waits until the electing block is deep enough to count as stable.
        return schedule.day.elected + parameters.stable_depth
    next_height = schedule.number + 1  # of the snail chain
    interval = parameters.election_interval
    if not interval:  # without fixed election heights, a day lasts one snail block for each seat
        return max(next_height, schedule.since + parameters.committee_size)
    # Elections are at multiples of `interval`. Without fruits, the chain must first have one block for each seat.
    blocks_needed = 0 if parameters.fruits else parameters.committee_size
    earliest = max(next_height, schedule.since, blocks_needed)
    to_next_multiple = (-earliest) % interval
    return earliest + to_next_multiple


def read_rotation(history: History) -> Rotation:
    """Return the latest committees of the snail chain's heaviest branch. `history` reads a node's log and status."""
    # To the fields of `days_in_status`, the engine adds `day` (the one in charge), its `leader` if known, and `snail`
    # (the snail chain's head).
    status = history.consensus()
    miners = [bytes.fromhex(node[2:]) for node in status["miners"]]
    in_charge = status["day"]
    fruit_segment = status["fruit_segment"]
    days = []
    previous_end = 0  # the last log block of the day before; day 1 follows block 0
    for day in status["days"]:
        owners = [miners[int(index)] for index in day["seats"].split()]
        # The snail heights whose blocks or fruits earned the seats.
        span = fruit_segment or len(owners)  # without fruits, one block for each seat
        mined = range(max(0, day["elected"] - span) + 1, day["elected"] + 1)
        end = _last_block(history, day["number"]) if day["end"] is None else day["end"]
        log_blocks = range(previous_end + 1, end + 1)  # empty if the day has ordered nothing
        state = _state(day, in_charge)
        by_fruits = bool(fruit_segment and mined)  # `mined` is empty for the genesis committee, elected at height 0
        days.append(ElectedDay(day["number"], owners, day["threshold"], mined, by_fruits, log_blocks, state))
        previous_end = end
    if days[0].number > 1:  # Without the end of the day before it, the oldest day's first block is unknown.
        del days[0]
    leader = bytes.fromhex((status["leader"] or "0x")[2:])
    return Rotation(days[-DAYS_MAX:], in_charge, leader, mined=status["snail"]["number"], due=status["change_due"])


def _state(day: Mapping[str, Any], in_charge: int) -> DayState:
    if day["forced"]:
        return "closed by force"
    # The log passes to the next day before the snail chain records this one's end.
    if day["end"] is not None or day["number"] < in_charge:
        return "handed over"
    return "in charge" if day["number"] == in_charge else "elected"


def _last_block(history: History, day: int) -> int:
    """Return the height of the last log block of this or an earlier day, but at least that of the last pruned one."""
    head = history.head
    if day_of(head) <= day:
        return head.number
    unpruned = range(history.first, head.number)
    # `day_of` is the day that ordered a block, and never falls along the log. A missing header counts as the head's,
    # and so as of a later day.
    blocks_up_to_day = bisect_right(unpruned, day, key=lambda number: day_of(history.canonical(number) or head))
    return history.first + blocks_up_to_day - 1
