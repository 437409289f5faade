"""Boundary-value tests of `hybrid`: the start and end of days, their seats, and the threshold of entries.

The `reference` model of HYB-10 to HYB-20 is compared with a snail chain of some dozen blocks with drawn records:
entries with exactly enough seats or one less, ends and complaints.
"""

from collections.abc import Sequence
from typing import Any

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
from raclette.primitives.signing import SIGNATURE_BYTES, Claim
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid.committee_schedule import Entry, Rules, Schedule
from raclette.protocols.hybrid.fruit_pool import FruitRules
from raclette.protocols.hybrid.fruits import MinerRecord
from raclette.protocols.hybrid.lab.reference import Branch, Committee, End, Reference
from raclette.protocols.hybrid.messages import Complaint
from raclette.protocols.hybrid.records import Proof, encode_records
from raclette.protocols.hybrid.snail_chain import SnailChain, snail_genesis

_STREAM = 125
BLOCKS = 60
# Longer days than this would never end within so many blocks.
STEPS_MAX = 20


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
        self.records = encode_records(MinerRecord(miner, self.chain.head.hash, self._counter), proof, complaints, ())
        block = self.chain.build(self.chain.head, Draft(self.chain.head.timestamp + 1))
        try:
            self.chain.check(block)
        except InvalidBlock:
            return False
        self.chain.adopt(block.hash)
        return True


def _ask_days(case: Case, given: Any, random: Random) -> None:
    """Compare the chain's schedule with the model after each block."""
    scribe, reference, parameters = Scribe(case, given), Reference(), {**given.model_dump(), "fruits": 0}
    chain, log = scribe.chain, 0
    head = reference.branch(chain.head.hash, chain.block, CHAIN_ID, parameters)
    for _ in range(BLOCKS):
        proof, complaints, newest = None, list[Complaint](), head.days[-1]
        if random.chance(1, 3):
            day = random.choice(head.days[len(head.ends) :])
            log += 1
            entry = Entry(day.number, log, bytes(32), day != newest and random.chance(1, 2), day.snail_hash)
            enough, short = _signers(day, random)
            if short:
                refused = not scribe.write(case.ids[0], Proof(entry, short), ())
                expect(f"an entry of one seat less than a third of {len(day.seats)} is refused", refused, True)
            proof = Proof(entry, enough)
        elif random.chance(1, 4) and (author := random.choice(newest.seats)) not in head.complaints:
            complaints.append(Complaint(newest.snail_hash, Claim(author, bytes(32), bytes(SIGNATURE_BYTES))))
        miner = random.choice(case.ids)
        expect("a snail block with what it may record is taken", scribe.write(miner, proof, complaints), True)
        if proof is not None and not proof.entry.ends:
            expect("an entry is recorded once", scribe.write(miner, proof, ()), False)
        head = reference.branch(chain.head.hash, chain.block, CHAIN_ID, parameters)
        _compare(chain.schedule(), head)


def _signers(day: Committee, random: Random) -> tuple[tuple[tuple[bytes, bytes], ...], tuple[tuple[bytes, bytes], ...]]:
    """Return signers with just a third of the seats (HYB-20), and the same without the last one."""
    chosen: list[bytes] = []
    members = sorted(set(day.seats))
    for member in random.sample(members, len(members)):
        if 3 * sum(seat in chosen for seat in day.seats) >= len(day.seats):
            break
        chosen.append(member)
    signed = [tuple((node, bytes(SIGNATURE_BYTES)) for node in sorted(some)) for some in (chosen, chosen[:-1])]
    return signed[0], signed[1]


def _compare(schedule: Schedule, head: Branch) -> None:
    day, newest = schedule.day, head.days[-1]
    expect(
        f"the newest day after snail block {head.number}",
        (day.number, day.elected, day.snail_hash, day.seats),
        tuple(newest),
    )
    expect(f"the threshold of day {newest.number}", day.threshold, -(-len(newest.seats) // 3))
    end = schedule.end_of(newest.number - 1)
    told = End(end.number, end.block_hash, end.forced) if end is not None else None
    expect(f"the end of day {newest.number - 1}", told, head.end_of(newest.number - 1))
