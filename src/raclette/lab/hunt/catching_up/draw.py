"""Schedules of the tactic `catching-up`; consecutive seeds step through a table of faulty responses.

The table lists each fault of each sync response once, then the same faults as lasting ones, then other frames and later
positions. Further passes combine two faults in some returns. The kind of absence rotates independently.
"""

from collections.abc import Iterator, Sequence
from itertools import product

from raclette.lab.hunt.catching_up.faulty_responses import ENGINE, OLDER, STATUS, FaultyResponse, ways_of
from raclette.lab.hunt.catching_up.meetings.draw import draw_meeting
from raclette.lab.hunt.catching_up.schedule import ABSENCES, ALONE, DOWN, KINDS, NODES, LateSchedule, Return
from raclette.lab.hunt.nodes.draw import weighted_ledgers
from raclette.lab.hunt.shares import turn_of
from raclette.ledgers import DEFAULT_LEDGER, traits_of
from raclette.primitives.randomness import Random
from raclette.protocols import find_protocol
from raclette.sim.harness.adapter import find_adapter

_STREAM = 115
# Returns in one run.
RETURNS = 16
# Meetings in one run: four of each theme.
MEETINGS = 44
# Seconds of a partition whose sides mine one block a second together; bursts (two blocks each) that one side misses.
PARTED_S, PARTED_GOES = (30, 70), (8, 20)
# Responses that sync requests; with the other frames that it depends on, they come first in the table.
_ASKED = ("headers", "bodies")
_FIRST = (*_ASKED, STATUS, "block_transactions")
_OTHERS = tuple(kind for kind in KINDS if kind not in _FIRST)


def _round(kinds: Sequence[str], place: int, *, lasting: bool = False) -> Iterator[FaultyResponse]:
    """Yield every fault of each of these responses, at position `place`."""
    ways = dict.fromkeys(way for kind in kinds for way in ways_of(kind))
    return (FaultyResponse(kind, way, place, lasting) for way, kind in product(ways, kinds) if way in ways_of(kind))


TABLE = (
    *_round(_FIRST, 0),
    *_round(_FIRST, 0, lasting=True),
    *_round(_OTHERS, 0),
    *_round(KINDS, 1),
    *_round(KINDS, 1, lasting=True),
    *_round(KINDS, 4),
)
# Frames that occur only under load.
_OF_LOAD = (*ENGINE, "transactions", "announcement", "block_transactions")


def draw_meetings(protocol: str, seed: int) -> LateSchedule:
    """Draw the meetings of this seed."""
    random = Random(seed, _STREAM)
    return LateSchedule(protocol, seed, meetings=tuple(draw_meeting(number, random) for number in range(MEETINGS)))


def draw_late(protocol: str, seed: int) -> LateSchedule:
    """Draw the schedule of this seed."""
    random = Random(seed, _STREAM)
    turn = turn_of("catching-up", seed)
    # An engine that votes is helped by others, too, which hides what sync does wrong. The others must also be a
    # quorum without it.
    votes = turn % 4 == 3 and find_protocol(protocol).fewest_nodes <= NODES
    # A voter must keep its voting record.
    absences = (DOWN, ALONE) if votes else ABSENCES
    parted = _draw_parted(random, protocol) if votes else ()
    # One return has no lies but growing delays, first below a deadline. Voters skip it: the retransmissions to them
    # take long and do not test sync.
    late = Return(DOWN, missed=random.between(1, 4), live=3, slow=random.between(1_000, 4_000))
    slow = () if votes else (late,)
    # A changed signed entry of `data` is a valid entry of another author, so the corruption cannot be detected.
    able = [name for name in weighted_ledgers(seed) if traits_of(name).model != "entries"]
    ledger = random.choice(able or [DEFAULT_LEDGER])
    return LateSchedule(
        protocol=protocol,
        seed=seed,
        grown=0 if parted else LateSchedule.grown,
        ledger=ledger,
        votes=votes,
        parameters=find_adapter(protocol).draw_node_parameters(random, plain=random.chance(1, 2)),
        returns=(
            *parted,
            *(_draw_return(random, turn * RETURNS + number, absences) for number in range(RETURNS)),
            *slow,
        ),
    )


def _draw_parted(random: Random, protocol: str) -> tuple[Return, ...]:
    """Draw a partition from the first block until there are dozens.

    Both sides grow a branch if a single node can make blocks and the depth of reorganisations is unbounded.
    """
    if find_protocol(protocol).seals and not find_adapter(protocol).rotates:
        return (Return(ALONE, apart=random.between(*PARTED_S)),)
    return (Return(ALONE, missed=random.between(*PARTED_GOES)),)


def _draw_return(random: Random, number: int, absences: Sequence[str]) -> Return:
    wrong = TABLE[number % len(TABLE)]
    wrongs: tuple[FaultyResponse, ...] = (wrong,)
    if number >= len(TABLE) and random.chance(1, 2):
        wrongs = (wrong, random.choice(TABLE))
    absence = absences[(number + number // len(TABLE)) % len(absences)]
    is_away = absence in (DOWN, ALONE)
    return Return(
        absence,
        # An older answer is another one only if there have been blocks since.
        missed=2 if is_away and wrong.answer in _ASKED else int(is_away or wrong.way == OLDER),
        # A provable lie is tested without load; a lasting one under load.
        live=int(wrong.answer in _OF_LOAD or (wrong.lasting and wrong.answer in _ASKED)),
        deaf=any(wrong.answer == "block_transactions" for wrong in wrongs),
        wrongs=wrongs,
    )
