"""Boundary-value tests of `hybrid`: the start and end of days, their seats, and the threshold of entries.

The `reference` model of HYB-10 to HYB-20 is compared with a snail chain of some dozen blocks with drawn records:
entries with exactly enough seats or one less, ends and complaints.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, cast

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.engine.events import Pending, Received, Started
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
from raclette.primitives.units import KIBIBYTE, SECOND
from raclette.protocols.hybrid import deep_branches
from raclette.protocols.hybrid.committee_schedule import Entry, Rules, Schedule
from raclette.protocols.hybrid.day import nonce_of
from raclette.protocols.hybrid.fruit_pool import FruitRules
from raclette.protocols.hybrid.fruits import MinerRecord
from raclette.protocols.hybrid.lab.reference import Branch, Committee, End, Reference
from raclette.protocols.hybrid.messages import Complaint, SnailBlock
from raclette.protocols.hybrid.records import Proof, encode_records
from raclette.protocols.hybrid.snail_chain import SnailChain, snail_genesis
from raclette.sim.harness.replica import feed

_STREAM = 125
BLOCKS = 60
# Longer days than this would never end within so many blocks.
STEPS_MAX = 20
# Three such blocks exceed the mebibyte that is held of a deep branch (HYB-9).
_LARGE_BODY = (bytes(400 * KIBIBYTE),)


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
    _ask_deep_branch(random)
    if random.chance(1, 4):
        _ask_recorded_proof(case, random)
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
        self._counter, self._difficulty = 0, given.initial_difficulty

    def _fill(self, schedule: Schedule, parent: Header) -> tuple[bytes, ...]:
        return self.records

    def write(self, miner: bytes, proof: Proof | None, complaints: Sequence[Complaint]) -> bool:
        """Append a block with these records; return False if the chain refuses it."""
        self._counter += 1
        self.records = encode_records(MinerRecord(miner, self.chain.head.hash, self._counter), proof, complaints, ())
        built = self.chain.build(self.chain.head, Draft(self.chain.head.timestamp + 1, difficulty=self._difficulty))
        block = Block(SEAL.seal(built.header), built.transactions)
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


def _ask_recorded_proof(case: Case, random: Random) -> None:
    """Check that the snail chain's record of a closed day finalises a block without another proof (HYB-25)."""
    given = draw_parameters(random, case.nodes) | {"election_interval": 1, "difficulty_rule": "fixed", "fruits": 0}
    case, reference = replace(case, parameters=given), Reference()
    scribe, parameters, (engine, chain) = Scribe(case, case.read), case.read.model_dump(), case.engine(case.nodes)
    head = reference.branch(scribe.chain.head.hash, scribe.chain.block, CHAIN_ID, parameters)
    day = head.days[0]
    block = chain.build(GENESIS, Draft(EPOCH_S, mix_hash=day.snail_hash, nonce=nonce_of(day.number)))
    chain.check(block)
    feed(engine, chain, Started(EPOCH_S * SECOND))
    proof = Proof(Entry(day.number, 1, block.hash, False, day.snail_hash), _signers(day, random)[0])
    while head.stable.end_of(day.number) is None:
        scribe.write(case.ids[0], None if head.number else proof, ())
        head = reference.branch(scribe.chain.head.hash, scribe.chain.block, CHAIN_ID, parameters)
        news = SnailBlock(cast(Block, scribe.chain.block(head.hash)), ())
        feed(engine, chain, Received(head.header.timestamp * SECOND, case.ids[0], news))
    expect(f"the final block of a closed day at snail block {head.number}", chain.finalized.number, 1)


def _ask_deep_branch(random: Random) -> None:
    """Check that a deep branch of any length enters the tree, whole, exactly if it has more work (HYB-9)."""
    blocks = [Block(GENESIS)]
    for number in range(1, random.between(2, 10)):
        blocks.append(Block(Header(blocks[-1].hash, number, EPOCH_S, difficulty=1), _LARGE_BODY))
    length, peer = len(blocks) - 1, bytes(32)
    ours, taken = length - random.below(2), list[Block]()
    branches, branch = deep_branches.Branches(), deep_branches.Branch(GENESIS, 0)
    for _ in range(2 * length):
        if branch.tip.number == length or branches.add(peer, blocks[branch.tip.number + 1], branch) is None:
            break
        taken += branch.take(ours) or ()
    wanted = range(1, length + 1) if length > ours else ()
    expect(f"the blocks taken of a branch with work {length} against {ours}", [one.number for one in taken], [*wanted])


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
