"""Random schedules (test plans) of the hunt's tactics `catching-up` and `meetings`, which test block sync.

In `catching-up`, one node falls behind many times. Each absence with the sync after it is a *return*, in which a peer
sends a faulty response. Consecutive returns, also across runs, step through `TABLE`. After the first pass through the
table, half of the returns get a second fault. The kind of absence rotates independently.
A *meeting* is a much cheaper test of the sync state machine alone, against scripted peers.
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
# Meetings in one run: four for each entry of `meetings.draw.THEMES`.
MEETINGS = 44
# The (minimum, maximum) length of an initial partition: in seconds if both sides mine, together one block a second;
# otherwise in bursts of transactions ("goes"), each of which makes two blocks.
PARTED_S, PARTED_GOES = (30, 70), (8, 20)
# Responses that sync requests; with the other frames that it depends on, they come first in the table.
_ASKED = ("headers", "bodies")
_FIRST = (*_ASKED, STATUS, "block_transactions")
_OTHERS = tuple(kind for kind in KINDS if kind not in _FIRST)


def _round(kinds: Sequence[str], position: int, *, lasting: bool = False) -> Iterator[FaultyResponse]:
    """Yield every fault (`way`) of each of these kinds of frame, for the frame number `position` of a return."""
    ways = dict.fromkeys(way for kind in kinds for way in ways_of(kind))
    return (FaultyResponse(kind, way, position, lasting) for way, kind in product(ways, kinds) if way in ways_of(kind))


# The faults in the order of testing. A `lasting` fault also affects the peer's further frames of that kind.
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
    turn = turn_of("catching-up", seed)  # the serial number of this run within the tactic
    # The late node is a validator in only one run of four: a validator also catches up through consensus messages,
    # which hides bugs of sync. The other nodes must be a quorum without it.
    votes = turn % 4 == 3 and find_protocol(protocol).fewest_nodes <= NODES
    # A validator must keep its stored votes, so it is only stopped (DOWN) or partitioned (ALONE), and keeps its disk.
    absences = (DOWN, ALONE) if votes else ABSENCES
    partition = _draw_parted(random, protocol) if votes else ()
    # One return has no faulty response but growing link delays (`slow`, in ms), which start within a request's
    # deadline. A validator skips it, since the retransmissions to it take long and do not test sync.
    slow_return = Return(DOWN, missed=random.between(1, 4), live=3, slow=random.between(1_000, 4_000))
    slow = () if votes else (slow_return,)
    # Omit the ledger `data`: a corrupted entry is a valid entry of another author there, so it cannot be detected.
    ledgers = [name for name in weighted_ledgers(seed) if traits_of(name).model != "entries"]
    ledger = random.choice(ledgers or [DEFAULT_LEDGER])
    return LateSchedule(
        protocol=protocol,
        seed=seed,
        grown=0 if partition else LateSchedule.grown,  # bursts before the first return
        ledger=ledger,
        votes=votes,
        parameters=find_adapter(protocol).draw_node_parameters(random, plain=random.chance(1, 2)),
        returns=(
            *partition,
            *(_draw_return(random, turn * RETURNS + number, absences) for number in range(RETURNS)),
            *slow,
        ),
    )


def _draw_parted(random: Random, protocol: str) -> tuple[Return, ...]:
    """Draw a partition that isolates the late node from genesis until the others have dozens of blocks.

    Both sides grow a branch if blocks are mined (`seals`) and no rotating committee (`rotates`) finalises them.
    """
    if find_protocol(protocol).seals and not find_adapter(protocol).rotates:
        return (Return(ALONE, apart=random.between(*PARTED_S)),)
    return (Return(ALONE, missed=random.between(*PARTED_GOES)),)


def _draw_return(random: Random, number: int, absences: Sequence[str]) -> Return:
    """Draw the return with this serial number, with the load under which its faulty frame occurs."""
    fault = TABLE[number % len(TABLE)]
    faults: tuple[FaultyResponse, ...] = (fault,)
    if number >= len(TABLE) and random.chance(1, 2):
        faults = (fault, random.choice(TABLE))
    absence = absences[(number + number // len(TABLE)) % len(absences)]
    keeps_disk = absence in (DOWN, ALONE)
    return Return(
        absence,
        # A node that keeps its disk must miss bursts to have anything to sync. The fault OLDER replays an earlier
        # answer, which differs from the true one only if blocks were made since.
        missed=2 if keeps_disk and fault.answer in _ASKED else int(keeps_disk or fault.way == OLDER),
        # `live` bursts arrive during sync. The penalty for a false answer is checked only without them, so answers of
        # sync meet load only if their fault is lasting.
        live=int(fault.answer in _OF_LOAD or (fault.lasting and fault.answer in _ASKED)),
        # A `deaf` node gets no gossiped transactions, and so must request those of a block.
        deaf=any(fault.answer == "block_transactions" for fault in faults),
        wrongs=faults,
    )
