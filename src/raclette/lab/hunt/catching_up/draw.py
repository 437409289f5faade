"""Which answers are wrong in the returns of a seed: no luck, but the next ones of a table.

First comes every way of every answer that a late node goes by, once; then the same from liars who stay with it; then
all else that it hears, and answers at other places. Then all begins again, with two wrong answers in some returns. How
the node was away goes round by itself.
"""

from collections.abc import Iterator, Sequence
from itertools import product

from raclette.lab.hunt.catching_up.schedule import ABSENCES, ALONE, DOWN, KINDS, LateSchedule, Return
from raclette.lab.hunt.catching_up.wrongs import ENGINE, OLDER, STATUS, Wrong, ways_of
from raclette.lab.hunt.engines.adapter import find_adapter
from raclette.lab.hunt.nodes.draw import LEDGERS
from raclette.ledgers import traits_of
from raclette.primitives.randomness import Random
from raclette.protocols import find_protocol

_STREAM = 115
# Seeds from one turn of this tactic to the next (`tactics.TURNS`), and returns in each.
SEEDS_PER_TURN = 40
RETURNS = 16
# How long a network is in two parts that mine a block a second together; goes of two blocks each that one part misses.
PARTED_S, PARTED_GOES = (30, 70), (8, 20)
# What it must ask for to catch up; and what it goes by, which comes first in the table.
_ASKED = ("headers", "bodies")
_FIRST = (*_ASKED, STATUS, "block_transactions")
_OTHERS = tuple(kind for kind in KINDS if kind not in _FIRST)


def _round(kinds: Sequence[str], place: int, *, lasting: bool = False) -> Iterator[Wrong]:
    """Every way of each of these answers, the one at `place`."""
    ways = dict.fromkeys(way for kind in kinds for way in ways_of(kind))
    return (Wrong(kind, way, place, lasting) for way, kind in product(ways, kinds) if way in ways_of(kind))


TABLE = (
    *_round(_FIRST, 0),
    *_round(_FIRST, 0, lasting=True),
    *_round(_OTHERS, 0),
    *_round(KINDS, 1),
    *_round(KINDS, 1, lasting=True),
    *_round(KINDS, 4),
)
# What comes only while others go on.
_OF_LOAD = (*ENGINE, "transactions", "announcement", "block_transactions")


def draw_late(protocol: str, seed: int) -> LateSchedule:
    """The schedule of this seed."""
    random = Random(seed, _STREAM)
    turn = seed // SEEDS_PER_TURN
    # An engine that votes is helped by others, too, which hides what sync does wrong.
    votes = turn % 4 == 3
    # Who votes must not forget what it has said.
    absences = (DOWN, ALONE) if votes else ABSENCES
    parted = _draw_parted(random, protocol) if votes else ()
    # Nobody lies, and every answer is late: by less than a deadline, and by more and more. Who votes is told everything
    # again and again meanwhile, which takes long and says nothing about sync.
    late = Return(DOWN, missed=random.between(1, 4), live=3, slow=random.between(1_000, 4_000))
    slow = () if votes else (late,)
    # Whoever changes a signed entry of `data` is the author of another one: nobody can tell that it was no client.
    ledger = random.choice([name for name in LEDGERS if traits_of(name).model != "entries"])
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
    """Cut off from the first block on, until there are dozens: on both sides, where one alone can make them, and
    nothing is promised about how deep a branch may be that is given up."""
    if find_protocol(protocol).seals and not find_adapter(protocol).rotates:
        return (Return(ALONE, apart=random.between(*PARTED_S)),)
    return (Return(ALONE, missed=random.between(*PARTED_GOES)),)


def _draw_return(random: Random, number: int, absences: Sequence[str]) -> Return:
    wrong = TABLE[number % len(TABLE)]
    wrongs: tuple[Wrong, ...] = (wrong,)
    if number >= len(TABLE) and random.chance(1, 2):
        wrongs = (wrong, random.choice(TABLE))
    absence = absences[(number + number // len(TABLE)) % len(absences)]
    is_away = absence in (DOWN, ALONE)
    return Return(
        absence,
        # An older answer is another one only if there have been blocks since.
        missed=2 if is_away and wrong.answer in _ASKED else int(is_away or wrong.way == OLDER),
        # A lie that proves itself is asked about in silence; who goes on lying does so while others go on.
        live=int(wrong.answer in _OF_LOAD or (wrong.lasting and wrong.answer in _ASKED)),
        deaf=any(wrong.answer == "block_transactions" for wrong in wrongs),
        wrongs=wrongs,
    )
