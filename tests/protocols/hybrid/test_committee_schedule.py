"""Tests of hybrid's committee schedule: elections, records, complaints and forced closings (HYB-10 to HYB-17)."""

from collections.abc import Sequence

import pytest

from raclette.primitives.errors import InvalidBlock
from raclette.primitives.randomness import Random
from raclette.protocols.hybrid.committee_schedule import (
    Day,
    End,
    EndedDay,
    Entry,
    Rules,
    Schedule,
    ScheduleRecords,
    in_charge,
)
from raclette.protocols.hybrid.parameters import Parameters
from raclette.protocols.parameters import parse_parameters

IDS = [bytes((number + 1,)) * 32 for number in range(8)]
LOG = b"\xee" * 32
PARAMETERS = parse_parameters(
    Parameters,
    {
        "validators": ["0x" + node_id.hex() for node_id in IDS[:4]],
        "committee_size": 6,
        "stable_depth": 2,
        "patience": 3,
    },
)
RULES = Rules(PARAMETERS, LOG)
FIRST = RULES.first(bytes(32))


def hash_of(number: int) -> bytes:
    return number.to_bytes(32, "big")


def seats(number: int) -> tuple[bytes, ...]:
    return tuple(IDS[(number + place) % 8] for place in range(6))


def grow(schedule: Schedule, blocks: int, said: ScheduleRecords = ScheduleRecords()) -> Schedule:  # noqa: B008  # a constant
    """`blocks` more, the first of which says `said`."""
    for _ in range(blocks):
        if said.entry is not None and not said.entry.election and (about := schedule.find(said.entry.day)) is not None:
            said = said._replace(entry=said.entry._replace(election=about.snail_hash))
        number = schedule.number + 1
        schedule = RULES.step(schedule, hash_of(number), said, lambda number=number: seats(number))  # type: ignore[misc]
        said = ScheduleRecords()
    return schedule


def entry(day: int, number: int, *, ends: bool = False, signers: Sequence[bytes] = IDS[:2]) -> ScheduleRecords:
    """`grow` fills in which election is meant."""
    return ScheduleRecords(Entry(day, number, b"%32d" % number, ends, b""), tuple(signers))


def test_schedule_elects_second_day_after_as_many_blocks_as_seats() -> None:
    assert FIRST.day.seats == tuple(IDS[:4])
    before = grow(FIRST, 5)
    assert before.day.number == 1
    after = grow(before, 1)
    assert (after.day.number, after.day.elected, after.day.snail_hash) == (2, 6, hash_of(6))
    assert after.day.seats == seats(6)
    assert after.before is not None
    assert after.before.number == 1


def test_one_node_with_several_blocks_has_several_seats() -> None:
    schedule = RULES.step(
        grow(FIRST, 5), hash_of(6), ScheduleRecords(), lambda: (IDS[7], IDS[2], IDS[7], IDS[7], IDS[1], IDS[2])
    )
    assert schedule.day.members == (IDS[7], IDS[2], IDS[1])
    assert schedule.day.weights == {IDS[7]: 3, IDS[2]: 2, IDS[1]: 1}
    assert schedule.day.threshold == 2
    assert schedule.day.weigh([IDS[7]]) == 3


def test_a_recorded_end_settles_the_day_before_and_only_then_is_another_elected() -> None:
    waiting = grow(FIRST, 6)
    assert grow(waiting, 6).day.number == 2
    settled = grow(waiting, 1, entry(1, 9, ends=True))
    assert settled.before is None
    end = settled.end_of(1)
    assert end is not None
    assert (end.number, end.forced, end.at) == (9, False, 7)
    assert grow(settled, 4).day.number == 2
    assert grow(settled, 5).day.number == 3


def test_schedule_closes_day_without_recorded_end_at_its_highest_record() -> None:
    schedule = grow(grow(FIRST, 2), 1, entry(1, 4))
    schedule = grow(schedule, 3)
    assert RULES.cut_height(schedule.day) == 6 + 2 + 3
    closing = RULES.closing_height(schedule.day)
    assert closing == 6 + 2 + 2 * 3
    schedule = grow(schedule, closing - 6 - 1)
    assert schedule.end_of(1) is None
    schedule = grow(schedule, 1)
    end = schedule.end_of(1)
    assert end is not None
    assert (end.number, end.block_hash, end.forced) == (4, b"%32d" % 4, True)
    # The new day is as long as any, once its committee knows that it has begun.
    assert grow(schedule, 7).day.number == 2
    assert grow(schedule, 8).day.number == 3


def test_a_day_that_did_nothing_ends_where_the_one_before_it_ended() -> None:
    schedule = grow(FIRST, 14)
    end = schedule.end_of(1)
    assert end is not None
    assert (end.number, end.block_hash, end.forced) == (0, LOG, True)
    schedule = grow(schedule, 8 + 8)
    second = schedule.end_of(2)
    assert second is not None
    assert (second.number, second.block_hash, second.forced) == (0, LOG, True)
    third = in_charge(schedule, (0, LOG), FIRST.day)
    assert third is not None
    assert third.number == 3


def test_complaints_of_a_third_elect_at_once() -> None:
    one = grow(grow(FIRST, 1), 1, ScheduleRecords(complaints=((FIRST.day.snail_hash, IDS[0]),)))
    assert one.day.number == 1
    two = grow(one, 1, ScheduleRecords(complaints=((FIRST.day.snail_hash, IDS[3]),)))
    assert (two.day.number, two.day.elected) == (2, 3)
    assert two.complaints == frozenset()


def test_no_committee_is_smaller_than_the_one_it_replaces_because_the_chain_is_young() -> None:
    """Two complaints in the second block would elect two seats, of which one liar is a third."""
    schedule = FIRST
    for number in range(1, 5):
        said = (
            ScheduleRecords(complaints=((FIRST.day.snail_hash, IDS[0]), (FIRST.day.snail_hash, IDS[1])))
            if number == 2
            else ScheduleRecords()
        )
        schedule = RULES.step(schedule, hash_of(number), said, lambda number=number: seats(number)[:number])  # type: ignore[misc]
        assert schedule.day.number == (1 if number < 4 else 2)
    assert len(schedule.day.seats) == 4


def timetable(interval: int, **parameters: int) -> Rules:
    """RULES with elections by number."""
    given = {**PARAMETERS.model_dump(exclude={"complain_ms"}), "election_interval": interval, **parameters}
    return Rules(parse_parameters(Parameters, given), LOG)


@pytest.mark.slow
def test_schedule_fixed_election_interval_defeats_timed_complaints() -> None:
    """An attacker with a third of the seats but one, and one honest complaint: it waits for a window that suits it."""
    random, evil, honest = Random(7), b"e" * 32, b"h" * 32
    seats = (evil,) * 33 + tuple(hash_of(number) for number in range(67))

    def committees(interval: int, chain: list[bytes], *, strikes: bool) -> list[Day]:
        rules = timetable(interval, committee_size=100)
        schedule = Schedule(1_000, Day(5, 1_000, bytes(32), seats), None, None, None, frozenset(), 1_000, None)
        for number in range(100, len(chain)):
            window = tuple(chain[number - 99 : number + 1])
            said = [seats[-1]] if number == 100 else []
            if strikes and number > 100 and evil not in schedule.complaints and window.count(evil) > 33:
                said.append(evil)
            complaints = tuple((bytes(32), node_id) for node_id in said) if schedule.day.number == 5 else ()
            schedule = rules.step(
                schedule,
                hash_of(number),
                ScheduleRecords(complaints=complaints),
                lambda window=window: window,  # type: ignore[misc]
            )
        return [day for day in schedule.days() if day.number == 6]

    def bad(interval: int, *, strikes: bool) -> int:
        found = [day for chain in chains for day in committees(interval, chain, strikes=strikes)]
        assert len(found) == len(chains)
        return sum(day.weights.get(evil, 0) > 33 for day in found)

    chains = [[evil if random.below(4) == 0 else honest for _ in range(201)] for _ in range(80)]
    assert bad(0, strikes=True) > 3 * bad(0, strikes=False)
    assert bad(8, strikes=True) == bad(8, strikes=False) < len(chains) // 20


def test_schedule_fixed_interval_waits_for_full_committee_and_one_handover_at_a_time() -> None:
    rules, schedule, elected = timetable(4), FIRST, list[int]()
    for number in range(1, 60):
        schedule = rules.step(
            schedule,
            hash_of(number),
            ScheduleRecords(),
            lambda number=number: seats(number)[:number],  # type: ignore[misc]
        )
        if schedule.day.elected == number:
            elected.append(number)
    # Six seats need six blocks. No end is signed, so each day is closed by force 8 blocks after the next election.
    assert elected == [8, 20, 32, 44, 56]
    assert all(past is not None and past.forced for past in map(schedule.end_of, range(1, 5)))


@pytest.mark.parametrize(
    ("said", "reason"),
    [
        (entry(1, 3, signers=(IDS[0], IDS[6])), "record-stranger"),
        (entry(1, 3, signers=IDS[:1]), "record-threshold"),
        (entry(2, 3), "record-day"),
        (entry(1, 3, ends=True), "record-end"),
        (entry(1, 2), "record-old"),
        (ScheduleRecords(Entry(1, 3, b"%32d" % 3, False, hash_of(9)), tuple(IDS[:2])), "record-election"),
        (ScheduleRecords(complaints=((FIRST.day.snail_hash, IDS[6]),)), "complaint-stranger"),
        (ScheduleRecords(complaints=((hash_of(2), IDS[0]),)), "complaint-day"),
        (
            ScheduleRecords(complaints=((FIRST.day.snail_hash, IDS[1]), (FIRST.day.snail_hash, IDS[1]))),
            "complaint-twice",
        ),
    ],
)
def test_a_false_record_makes_its_block_invalid(said: ScheduleRecords, reason: str) -> None:
    schedule = grow(grow(FIRST, 1), 1, entry(1, 2))
    with pytest.raises(InvalidBlock) as refusal:
        grow(schedule, 1, said)
    assert refusal.value.reason == reason


def test_schedule_active_day_follows_from_last_block_and_settled_ends() -> None:
    schedule = grow(grow(FIRST, 2), 1, entry(1, 4))
    schedule = grow(schedule, 11)
    first = schedule.find(1)
    assert first is not None
    assert schedule.end_of(1) is not None
    # Inside the closed log: its own day. At its end: the next day. On any other block: None.
    inside, behind = in_charge(schedule, (3, b"%32d" % 3), first), in_charge(schedule, (4, b"%32d" % 4), first)
    assert inside is not None
    assert inside.number == 1
    assert behind is not None
    assert behind.number == 2
    assert in_charge(schedule, (4, b"other" + bytes(27)), first) is None
    assert in_charge(schedule, (5, b"%32d" % 5), first) is None


def test_a_day_of_long_ago_is_found_in_few_steps() -> None:
    """A stranger's message about day 1 must not cost a walk through years."""
    past: EndedDay | None = None
    for number in range(1, 2_001):
        past = EndedDay(
            Day(number, number, hash_of(number), ()), End(number, number, hash_of(number), False, number), past
        )
    schedule = FIRST._replace(day=Day(2_001, 2_001, hash_of(2_001), ()), past=past)
    assert [day.number for number in range(1, 2_002) if (day := schedule.find(number)) is not None] == [
        *range(1, 2_002)
    ]
    assert all((end := schedule.end_of(number)) is not None and end.day == number for number in range(1, 2_001))
    assert [schedule.find(number) for number in (0, 2_002, 2**64 - 1)] == [None] * 3
    assert schedule.end_of(2_001) is None
    for number in (1, 2, 1_000, 1_999):
        steps, step = 0, past
        while step is not None and step.day.number > number:
            jump = step.jump
            step, steps = (jump if jump is not None and jump.day.number >= number else step.before), steps + 1
        assert steps <= 40


@pytest.mark.parametrize("seed", range(3))
def test_day_in_charge_is_the_first_that_did_not_end_with_the_final_block(seed: int) -> None:
    random = Random(seed, 0)
    past: EndedDay | None = None
    ends = [(0, LOG)]
    for number in range(1, 101):
        # A Byzantine committee can end its day with any block, also with that of an earlier day.
        ends.append((random.below(3), hash_of(random.below(2))) if random.chance(1, 8) else ends[-1])
        past = EndedDay(Day(number, number, hash_of(number), ()), End(number, *ends[-1], True, number), past)
    schedule = FIRST._replace(day=Day(101, 101, hash_of(101), ()), past=past)
    for day in list(schedule.days())[1:]:
        final = ends[day.number]
        other = next((number for number in range(day.number, 101) if ends[number] != final), 101)
        expected = other if other == 101 or ends[other][0] > final[0] else None
        found = in_charge(schedule, final, day)
        assert (found and found.number) == expected
