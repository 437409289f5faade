"""Boundary-value tests of `hybrid`: the start and end of days, their seats, and the threshold of entries.

A model of HYB-10 to HYB-20 (spec/hybrid.md) is compared with a snail chain of some dozen blocks with drawn records:
entries with exactly enough seats or one less, ends and complaints.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.engine.events import Pending
from raclette.lab.hunt.boundary_values.case import (
    CHAIN_ID,
    EARLY,
    EPOCH_S,
    GENESIS,
    REFUSED,
    SEAL,
    TAKEN,
    Case,
    expect,
    verdict,
)
from raclette.primitives.errors import InvalidBlock
from raclette.primitives.randomness import Random
from raclette.primitives.signing import SIGNATURE_BYTES
from raclette.primitives.signing import Claim as Signed
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid.committee_schedule import Entry, Rules, Schedule
from raclette.protocols.hybrid.fruit_pool import FruitRules
from raclette.protocols.hybrid.fruits import Claim
from raclette.protocols.hybrid.messages import Complaint
from raclette.protocols.hybrid.records import Proof, encode_records
from raclette.protocols.hybrid.snail_chain import SnailChain, snail_genesis

_STREAM = 125
BLOCKS = 60
# Longer days than this would never end within so many blocks.
STEPS_MAX = 20


class Day(NamedTuple):
    """Day `number`, elected at snail block `elected`, with the owners of its seats."""

    number: int
    elected: int
    seats: tuple[bytes, ...]


@dataclass
class Telling:
    """Reference model of the schedule of days, following the specification."""

    given: Any
    days: list[Day]
    miners: list[bytes] = field(default_factory=list)
    # day -> number of its highest recorded entry, and whether that ends it.
    recorded: dict[int, tuple[int, bool]] = field(default_factory=dict)
    # day -> (its last block of the log, was it closed by force).
    ended: dict[int, tuple[int, bool]] = field(default_factory=dict)
    complaints: set[bytes] = field(default_factory=set)
    since: int = 0

    @property
    def open_day(self) -> Day | None:
        """The day before the newest, until it has ended."""
        return self.days[-2] if len(self.days) > 1 and self.days[-2].number not in self.ended else None

    def add(self, miner: bytes) -> None:
        """Apply one more block, whose records are already in `recorded` and `complaints`."""
        self.miners.append(miner)
        number, newest, before = len(self.miners), self.days[-1], self.open_day
        given = self.given
        if before is not None:
            last, ends = self.recorded.get(before.number, (None, False))
            if ends and last is not None:
                self.ended[before.number] = (last, False)
            elif number >= newest.elected + given.stable_depth + 2 * given.patience:  # HYB-14
                base = self.ended.get(before.number - 1, (0, False))[0] if last is None else last
                self.ended[before.number] = (base, True)
                self.since = number + given.stable_depth
            else:
                return
        seats = tuple(self.miners[-given.committee_size :])
        if given.election_interval:
            due = number % given.election_interval == 0 and number >= self.since  # HYB-19
            due = due and len(seats) == given.committee_size
        else:
            angry = sum(seat in self.complaints for seat in newest.seats)
            due = number - self.since >= given.committee_size or 3 * angry >= len(newest.seats)  # HYB-16, HYB-12
            due = due and len(seats) >= min(given.committee_size, len(newest.seats))  # HYB-10
        if due:
            self.days.append(Day(newest.number + 1, number, seats))
            self.complaints, self.since = set(), number


def draw_parameters(random: Random, nodes: int) -> dict[str, Any]:
    """Draw days so short that several fit into a few hundred snail blocks."""
    return {
        "committee_size": random.between(1, 9),
        "stable_depth": random.between(2, 5),
        "patience": random.between(1, 6),
        "election_interval": random.choice((0, 0, 1, 3, 7)),
    }


def ask(case: Case) -> None:
    """Test all rules on one case. Raises Violation."""
    random, given = Random(case.seed, _STREAM), case.read
    engine, _ = case.engine(random.below(case.nodes + 1))
    status = engine.status()
    expect("validators", list(engine.validators()), case.ids)
    expect("seats and threshold", (status["seats"], status["threshold"]), (case.nodes, -(-case.nodes // 3)))
    expect("rewards", [engine.reward(number) for number in (0, 1, 1 << 40)], [0, given.reward, given.reward])
    _ask_headers(engine, given, random)
    _ask_age(engine, given)
    if max(given.committee_size, given.election_interval, given.stable_depth, given.patience) <= STEPS_MAX:
        _ask_days(case, given, random)


def _ask_headers(engine: Any, given: Any, random: Random) -> None:
    """Check the timestamps and days of headers (HYB-29)."""
    limit, at, day = given.future_limit_s, EPOCH_S, random.between(1, 3)
    parent = Header(bytes(32), 5, at, nonce=day.to_bytes(8, "big"))
    now = at + random.choice((0, 3)) - random.choice((0, limit, limit + 2))

    def answer(time: int, of: int) -> str:
        header = Header(parent.hash, 6, time, nonce=of.to_bytes(8, "big"))
        return verdict(engine, header, parent, lambda block_hash: None, now * SECOND)

    for time in {at - 1, at, at + 1, now + limit, now + limit + 1}:
        wanted = REFUSED if time < at else TAKEN if time == at or time <= now + limit else EARLY
        expect(f"a block {time - at} s after its parent, {time - now} s from now", answer(time, day), wanted)
    for of in (day - 1, day, day + 1):
        expect(f"a block of day {of} after one of day {day}", answer(at, of), REFUSED if of < day else TAKEN)


def _ask_age(engine: Any, given: Any) -> None:
    """Check that a snail chain stops counting as current after 3 * `patience` empty intervals (HYB-18)."""
    longest = 3 * given.patience * given.block_interval_s
    for late in (0, 1):
        engine.handle(Pending((EPOCH_S + longest) * SECOND + late))
        expect(f"does a chain without blocks tell after {longest} s", engine.status()["current"], not late)


class Scribe:
    """Builder of a snail chain with given records."""

    def __init__(self, case: Case, given: Any) -> None:
        genesis = snail_genesis(GENESIS, given.initial_difficulty)
        rules, fruit_rules = Rules(given, GENESIS.hash), FruitRules(0, given.freshness, SEAL)
        self.records: tuple[bytes, ...] = ()
        self.chain = SnailChain(CHAIN_ID, genesis, rules, fruit_rules, self._fill)
        self._counter = 0

    def _fill(self, schedule: Schedule, parent: Header) -> tuple[bytes, ...]:
        return self.records

    def write(self, miner: bytes, proof: Proof | None, complaints: Sequence[Complaint]) -> bool:
        """Append a block with these records; return False if the chain refuses it."""
        self._counter += 1
        self.records = encode_records(Claim(miner, self.chain.head.hash, self._counter), proof, complaints, ())
        block = self.chain.build(self.chain.head, Draft(self.chain.head.timestamp + 1))
        try:
            self.chain.check(block)
        except InvalidBlock:
            return False
        self.chain.adopt(block.hash)
        return True


def _ask_days(case: Case, given: Any, random: Random) -> None:
    """Compare the chain's schedule with the model after each block."""
    scribe, telling = Scribe(case, given), Telling(given, [Day(1, 0, tuple(case.ids))])
    log = 0
    for _ in range(BLOCKS):
        elections = {day.number: day.snail_hash for day in scribe.chain.schedule().days()}
        proof, complaints = None, list[Complaint]()
        if random.chance(1, 3):
            day = random.choice([one for one in (telling.open_day, telling.days[-1]) if one is not None])
            log += 1
            ends = day is telling.open_day and random.chance(1, 2)
            entry = Entry(day.number, log, bytes(32), ends, elections[day.number])
            enough, short = _signers(day, random)
            if short:
                refused = not scribe.write(case.ids[0], Proof(entry, short), ())
                expect(f"an entry of one seat less than a third of {len(day.seats)} is refused", refused, True)
            proof = Proof(entry, enough)
            telling.recorded[day.number] = (log, ends)
        elif random.chance(1, 4):
            newest = telling.days[-1]
            author = random.choice(newest.seats)
            if author not in telling.complaints:
                claim = Signed(author, bytes(32), bytes(SIGNATURE_BYTES))
                complaints.append(Complaint(elections[newest.number], claim))
                telling.complaints.add(author)
        miner = random.choice(case.ids)
        expect("a snail block with what it may record is taken", scribe.write(miner, proof, complaints), True)
        if proof is not None and not proof.entry.ends:
            expect("an entry is recorded once", scribe.write(miner, proof, ()), False)
        telling.add(miner)
        _compare(scribe.chain.schedule(), telling)


def _signers(day: Day, random: Random) -> tuple[tuple[tuple[bytes, bytes], ...], tuple[tuple[bytes, bytes], ...]]:
    """Return signers with just a third of the seats (HYB-20), and the same without the last one."""
    chosen: list[bytes] = []
    members = sorted(set(day.seats))
    for member in random.sample(members, len(members)):
        if 3 * sum(seat in chosen for seat in day.seats) >= len(day.seats):
            break
        chosen.append(member)
    signed = [tuple((node, bytes(SIGNATURE_BYTES)) for node in sorted(some)) for some in (chosen, chosen[:-1])]
    return signed[0], signed[1]


def _compare(schedule: Schedule, telling: Telling) -> None:
    number, newest = len(telling.miners), telling.days[-1]
    found = (schedule.day.number, schedule.day.elected, schedule.day.seats)
    expect(f"the newest day after snail block {number}", found, tuple(newest))
    expect(f"the threshold of day {newest.number}", schedule.day.threshold, -(-len(newest.seats) // 3))
    if newest.number > 1:
        end = schedule.end_of(newest.number - 1)
        told = (end.number, end.forced) if end is not None else None
        expect(f"the end of day {newest.number - 1}", told, telling.ended.get(newest.number - 1))
