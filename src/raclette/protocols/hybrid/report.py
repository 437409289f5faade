"""The latest committees: their compact form in the engine's status, and its reader for `Declaration.rotation`.

A *day* is the term of one committee, and the day *in charge* orders the next block. The proof-of-work *snail chain*
gives a day's *seats* (votes) to the miners of its last blocks, or of *fruits* (easier proofs of work) drawn from its
last `fruit_segment` blocks. A day that does not hand over in time is *closed by force*. HYB-n are rules of
spec/hybrid.md.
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

# Most days reported: an hour with the values of a new genesis. Each adds up to 400 bytes to the status.
DAYS_MAX = 16


def days_in_status(schedule: Schedule, parameters: Parameters, in_charge: int) -> dict[str, Any]:
    """Return the status fields that `read_rotation` needs.

    For each day, `seats` has indexes into `miners`, separated by spaces; `elected` is a snail height, and `end` the
    number of the last block that it ordered. One extra day is included, whose end tells where the oldest reported day
    began. `threshold` is the number of seats whose signatures prove a block.
    """
    days = list(islice(_days_in_memory(schedule), DAYS_MAX + 1))[::-1]
    miners = dict.fromkeys(node for day, _ in days for node in day.members)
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
        # `freshness` is the lifetime of a fruit in snail blocks.
        "fruit_segment": SEGMENT_WINDOWS * parameters.freshness if parameters.fruits else 0,
        "change_due": _next_change_height(schedule, parameters, in_charge),
    }


def _days_in_memory(schedule: Schedule) -> Iterator[tuple[Day, End | None]]:
    """Yield the days and their ends, newest first, without reading the archive: health checks call `status`."""
    yield schedule.day, None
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
    `schedule.number` is the head's height, and `schedule.since` the height from which the newest day's length counts.
    """
    if schedule.day.number > in_charge:
        # The hand-over waits until the electing block is deep enough to count as stable.
        return schedule.day.elected + parameters.stable_depth
    interval = parameters.election_interval
    if not interval:  # without fixed election heights, a day lasts one snail block for each seat
        return max(schedule.number + 1, schedule.since + parameters.committee_size)
    # Without fruits an election needs one block for each seat.
    earliest = max(schedule.number + 1, schedule.since, 0 if parameters.fruits else parameters.committee_size)
    return earliest + -earliest % interval  # rounded up to a multiple


def read_rotation(history: History) -> Rotation:
    """Return the latest committees of the snail chain's heaviest branch."""
    status = history.consensus()  # the engine's status, which includes the fields of `days_in_status`
    miners = [bytes.fromhex(node[2:]) for node in status["miners"]]
    in_charge = status["day"]
    segment, days, previous_end = status["fruit_segment"], [], 0
    for day in status["days"]:
        owners = [miners[int(index)] for index in day["seats"].split()]
        # The snail heights whose blocks or fruits earned the seats.
        mined = range(max(0, day["elected"] - (segment or len(owners))) + 1, day["elected"] + 1)
        last = _last_block(history, day["number"]) if day["end"] is None else day["end"]
        blocks, state = range(previous_end + 1, last + 1), _state(day, in_charge)
        by_fruits = bool(segment and mined)  # `mined` is empty for the genesis committee
        days.append(ElectedDay(day["number"], owners, day["threshold"], mined, by_fruits, blocks, state))
        previous_end = last
    if days[0].number > 1:  # Without the end of the day before it, the oldest day's first block is unknown.
        del days[0]
    leader = bytes.fromhex((status["leader"] or "0x")[2:])
    return Rotation(days[-DAYS_MAX:], in_charge, leader, status["snail"]["number"], status["change_due"])


def _state(day: Mapping[str, Any], in_charge: int) -> DayState:
    if day["forced"]:
        return "closed by force"
    if day["end"] is not None or day["number"] < in_charge:
        return "handed over"
    return "in charge" if day["number"] == in_charge else "elected"


def _last_block(history: History, day: int) -> int:
    """Return the number of the last block of this or an earlier day, in a logarithmic number of reads."""
    head = history.head
    if day_of(head) <= day:
        return head.number
    unpruned = range(history.first, head.number)
    # Search by the day that ordered each block. A missing header counts as the head's, and so as of a later day.
    return history.first - 1 + bisect_right(unpruned, day, key=lambda number: day_of(history.canonical(number) or head))
