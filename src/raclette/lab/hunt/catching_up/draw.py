"""Random test plans (schedules) for block sync, in two kinds of randomised test: `catching-up` and `meetings`.

In `catching-up`, one *late* node falls behind many times, and must catch up although a peer answers wrongly.

- A *return* is one absence with the sync after it. The node was stopped (DOWN) or partitioned (ALONE); after the other
  `ABSENCES` it starts from an empty or outdated disk.
- A *fault* corrupts a *frame*, a message between peers. `FaultyResponse("headers", "cut", 1)` halves the second frame
  of headers in a return: "headers" is its `answer` (the kind of frame), and "cut" its `way`.
- A *burst* is a few transactions, which make two blocks. `missed` bursts fall into the absence, `live` ones into sync.

So that no fault is missed by chance, consecutive returns step through `TABLE`, also across runs. After the first pass,
half of the returns get a second, random fault.

A *meeting* is a much cheaper test of the sync state machine alone, against scripted peers.
"""

from collections.abc import Iterator, Sequence
from itertools import product

from raclette.lab.hunt.catching_up.faulty_responses import CONSENSUS_KINDS, OLDER, STATUS, FaultyResponse, ways_of
from raclette.lab.hunt.catching_up.meetings.draw import draw_meeting
from raclette.lab.hunt.catching_up.schedule import ABSENCES, ALONE, DOWN, KINDS, NODES, LateSchedule, Return
from raclette.lab.hunt.nodes.draw import weighted_ledgers
from raclette.lab.hunt.shares import turn_of
from raclette.ledgers import DEFAULT_LEDGER, traits_of
from raclette.primitives.randomness import Random
from raclette.protocols import find_protocol
from raclette.sim.harness.adapter import find_adapter

_STREAM = 115  # selects this module's sequence of random numbers
# Returns in one run.
RETURNS = 16
# Meetings in one run: four for each entry of `meetings.draw.THEMES`.
MEETINGS = 44
# The (minimum, maximum) length of an initial partition: in seconds if both sides mine, together one block a second,
PARTITION_S = (30, 70)
PARTITION_BURSTS = (8, 20)  # and otherwise in bursts
# The table begins with the responses that sync requests, and with the other frames that sync depends on.
_SYNC_RESPONSES = ("headers", "bodies")
_PRIORITY_KINDS = (*_SYNC_RESPONSES, STATUS, "block_transactions")
_OTHER_KINDS = tuple(kind for kind in KINDS if kind not in _PRIORITY_KINDS)


def _faults_at(kinds: Sequence[str], position: int, *, lasting: bool = False) -> Iterator[FaultyResponse]:
    """Yield every fault of these kinds of frame, grouped by way. `position` counts the frames of a kind from 0."""
    ways = dict.fromkeys(way for kind in kinds for way in ways_of(kind))
    return (FaultyResponse(kind, way, position, lasting) for way, kind in product(ways, kinds) if way in ways_of(kind))


# The faults in the order of testing. They hit the first frame of a kind, the second, and the fifth as a sample of later
# ones. A `lasting` fault also affects the peer's further frames of that kind.
TABLE = (
    *_faults_at(_PRIORITY_KINDS, position=0),
    *_faults_at(_PRIORITY_KINDS, position=0, lasting=True),
    *_faults_at(_OTHER_KINDS, position=0),
    *_faults_at(KINDS, position=1),
    *_faults_at(KINDS, position=1, lasting=True),
    *_faults_at(KINDS, position=4),
)
# Frames that occur only under load.
_KINDS_NEEDING_LOAD = (*CONSENSUS_KINDS, "transactions", "announcement", "block_transactions")


def draw_meetings(protocol: str, seed: int) -> LateSchedule:
    """Draw the meetings of this seed."""
    random = Random(seed, _STREAM)
    return LateSchedule(protocol, seed, meetings=tuple(draw_meeting(number, random) for number in range(MEETINGS)))


def draw_late(protocol: str, seed: int) -> LateSchedule:
    """Draw the `catching-up` schedule of this seed."""
    random = Random(seed, _STREAM)
    run_number = turn_of("catching-up", seed)  # this seed's serial number among the runs of `catching-up`
    # The late node is a validator in only one run of four: a validator also catches up through consensus messages,
    # which hides bugs of sync. The others must be a quorum without it, which takes `fewest_nodes` in all.
    is_validator = run_number % 4 == 3 and find_protocol(protocol).fewest_nodes <= NODES
    # A validator must keep its stored votes, so it is only stopped (DOWN) or partitioned (ALONE), and keeps its disk.
    absences = (DOWN, ALONE) if is_validator else ABSENCES
    partition = _draw_partition(random, protocol) if is_validator else ()
    # The last return has no fault, but each live burst adds `slow` ms to link delays, which start within a request's
    # deadline. A validator skips it, since the retransmissions to it take long and do not test sync.
    slow_return = Return(DOWN, missed=random.between(1, 4), live=3, slow=random.between(1_000, 4_000))
    last_returns = () if is_validator else (slow_return,)
    # The ledger is the application that executes transactions. Omit those that only store entries, such as `data`:
    # a corrupted entry is a valid entry of another author there, so it cannot be detected.
    ledgers = [name for name in weighted_ledgers(seed) if traits_of(name).model != "entries"]
    ledger = random.choice(ledgers or [DEFAULT_LEDGER])
    return LateSchedule(
        protocol=protocol,
        seed=seed,
        # Bursts before the first return: the class's default, or none if a partition must begin at genesis.
        grown=0 if partition else LateSchedule.grown,
        ledger=ledger,
        votes=is_validator,
        # `plain` leaves most parameters at their defaults.
        parameters=find_adapter(protocol).draw_node_parameters(random, plain=random.chance(1, 2)),
        returns=(
            *partition,
            *(_draw_return(random, run_number * RETURNS + number, absences) for number in range(RETURNS)),
            *last_returns,
        ),
    )


def _draw_partition(random: Random, protocol: str) -> tuple[Return, ...]:
    """Draw a partition that isolates the late node from genesis until the others have dozens of blocks.

    Both sides grow a branch if blocks are mined (`seals`) and no rotating committee (`rotates`) finalises them.
    """
    if find_protocol(protocol).seals and not find_adapter(protocol).rotates:
        return (Return(ALONE, apart=random.between(*PARTITION_S)),)
    return (Return(ALONE, missed=random.between(*PARTITION_BURSTS)),)


def _draw_return(random: Random, number: int, absences: Sequence[str]) -> Return:
    """Draw the return with this serial number, with the load under which its faulty frame occurs."""
    fault = TABLE[number % len(TABLE)]
    faults: tuple[FaultyResponse, ...] = (fault,)
    if number >= len(TABLE) and random.chance(1, 2):
        faults = (fault, random.choice(TABLE))
    # Shift the absences by one in each pass through the table, so that a fault is combined with different ones.
    absence = absences[(number + number // len(TABLE)) % len(absences)]
    keeps_disk = absence in (DOWN, ALONE)
    affects_sync_response = fault.answer in _SYNC_RESPONSES
    # A node that keeps its disk must miss bursts to have anything to sync. The way OLDER replays an earlier answer,
    # which differs from the true one only if blocks were made since.
    if keeps_disk and affects_sync_response:
        missed_bursts = 2
    elif keeps_disk or fault.way == OLDER:
        missed_bursts = 1
    else:
        missed_bursts = 0
    # That the node penalises a false answer is checked only in returns without live bursts. So false headers or bodies
    # get such a burst only if their fault is lasting.
    needs_live_burst = fault.answer in _KINDS_NEEDING_LOAD or (fault.lasting and affects_sync_response)
    return Return(
        absence,
        missed=missed_bursts,
        live=1 if needs_live_burst else 0,
        # A `deaf` node gets no gossiped transactions, and so must request those of a block.
        deaf=any(injected.answer == "block_transactions" for injected in faults),
        wrongs=faults,
    )
