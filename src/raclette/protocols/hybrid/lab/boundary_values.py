"""Boundary-value tests of `hybrid`: the start and end of days, their seats, and the threshold of entries.

`hybrid` has two chains. The proof-of-work *snail chain* elects its recent miners to the *seats* (votes) of a committee;
a miner can have several. That committee orders the *log*, the chain of transactions, for one *day* (its term).

A snail block's body consists of *records*:

- Its miner. *Fruits* (lesser proofs of work) are turned off in the chains built here.
- At most one `Proof`: an *entry*, which names a log block, signed by a third of the seats (the *threshold*).
- Members' *complaints* that their committee has stalled.

Once its successor is elected, a day ends by an entry marked `ends`. If none comes, it is *closed by force* after a wait
that the parameter `patience` sets, in snail blocks. HYB-n are rules of spec/hybrid.md.

Randomised tests call `ask` with a `Case`: a seed, node ids and parameters. Each `_check_*` function tries values on
both sides of a limit, and `expect(description, actual, expected)` raises on a difference. Throughout, `engine` is a
`hybrid` engine and `settings` its parsed `Parameters` (`case.read`). `head` is the independent reference model's state
(`Branch`) at the snail chain's head: all `days` so far and the `ends` of those that are over, both oldest first.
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

_STREAM = 125  # selects this module's sequence of random numbers
BLOCKS = 60  # the length of the snail chain in `_check_days`
# Days are tested only if no length or depth among the parameters exceeds this, so that they can end within `BLOCKS`.
STEPS_MAX = 20
# A node buffers 1 MiB of a branch that forks far below its head (HYB-9). Three blocks with this body exceed that.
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
    random, settings = Random(case.seed, _STREAM), case.read
    engine, _ = case.engine(random.below(case.nodes + 1))  # the highest number gives a non-member
    status = engine.status()
    expect("validators", list(engine.validators()), case.ids)
    threshold = -(-case.nodes // 3)  # a third, rounded up
    expect("seats and threshold", (status["seats"], status["threshold"]), (case.nodes, threshold))
    expect("rewards", [engine.reward(number) for number in (0, 1, 1 << 40)], [0, settings.reward, settings.reward])
    _check_headers(engine, settings, random)
    _check_age(engine, settings)
    _check_deep_branch(random)
    if random.chance(1, 4):
        _check_recorded_proof(case, random)
    if max(settings.committee_size, settings.election_interval, settings.stable_depth, settings.patience) <= STEPS_MAX:
        _check_days(case, settings, random)


def _check_headers(engine: Any, settings: Any, random: Random) -> None:
    """Check the timestamps of log headers, and their days, which are in the field `nonce` (HYB-29)."""
    limit = settings.future_limit_s  # how far a timestamp may be ahead of the clock
    parent_time = EPOCH_S
    day = random.between(1, 3)
    parent = Header(bytes(32), number=5, timestamp=parent_time, nonce=day.to_bytes(8, "big"))
    # The clock may lag so far that the parent is future-dated. Even then, a child may repeat its parent's timestamp.
    now = parent_time + random.choice((0, 3)) - random.choice((0, limit, limit + 2))

    def verdict_on(time: int, child_day: int) -> str:
        """Return the engine's verdict on a child header: TAKEN (valid), REFUSED (invalid) or EARLY (future-dated)."""
        header = Header(parent.hash, number=6, timestamp=time, nonce=child_day.to_bytes(8, "big"))
        return verdict(engine, header, parent, lookup=lambda block_hash: None, now=now * SECOND)

    for time in {parent_time - 1, parent_time, parent_time + 1, now + limit, now + limit + 1}:
        if time < parent_time:
            expected = REFUSED
        elif time == parent_time or time <= now + limit:
            expected = TAKEN
        else:
            expected = EARLY
        expect(
            f"a block {time - parent_time} s after its parent, {time - now} s from now", verdict_on(time, day), expected
        )
    for child_day in (day - 1, day, day + 1):
        expect(
            f"a block of day {child_day} after one of day {day}",
            verdict_on(parent_time, child_day),
            REFUSED if child_day < day else TAKEN,
        )


def _check_age(engine: Any, settings: Any) -> None:
    """Check that a node without snail blocks is `current` for exactly 3 * `patience` intervals after genesis (HYB-18).

    After that, its snail chain is too old to tell which days are over.
    """
    longest_s = 3 * settings.patience * settings.block_interval_s
    for late_ns in (0, 1):
        engine.handle(Pending((EPOCH_S + longest_s) * SECOND + late_ns))  # this event only serves to advance the clock
        expect(f"does a chain without blocks tell after {longest_s} s", engine.status()["current"], not late_ns)


class SnailBuilder:
    """Builder of a snail chain with given records."""

    def __init__(self, case: Case, settings: Any) -> None:
        genesis = snail_genesis(GENESIS, settings.initial_difficulty)  # GENESIS is that of the log
        rules = Rules(settings, GENESIS.hash)
        fruit_rules = FruitRules(expected=0, freshness=settings.freshness, seal=SEAL)
        self.records: tuple[bytes, ...] = ()  # set by `try_append`; `chain.build` reads it through `_make_records`
        self.chain = SnailChain(CHAIN_ID, genesis, rules, fruit_rules, self._make_records)
        self._counter, self._difficulty = 0, settings.initial_difficulty

    def _make_records(self, schedule: Schedule, parent: Header) -> tuple[bytes, ...]:
        """Supply the records of the block that the chain is building."""
        return self.records

    def try_append(self, miner: bytes, proof: Proof | None, complaints: Sequence[Complaint]) -> bool:
        """Append a block with these records; return False if the chain refuses it."""
        self._counter += 1  # makes each miner record, and so each block, different
        self.records = encode_records(MinerRecord(miner, self.chain.head.hash, self._counter), proof, complaints, ())
        built = self.chain.build(self.chain.head, Draft(self.chain.head.timestamp + 1, difficulty=self._difficulty))
        block = Block(SEAL.seal(built.header), built.transactions)  # a simulated proof of work
        try:
            self.chain.check(block)
        except InvalidBlock:
            return False
        self.chain.adopt(block.hash)
        return True


def _check_days(case: Case, settings: Any, random: Random) -> None:
    """Mine blocks with drawn records, and compare the chain's days with the model's after each (HYB-10 to HYB-20)."""
    builder, reference = SnailBuilder(case, settings), Reference()
    parameters = {**settings.model_dump(), "fruits": 0}
    chain = builder.chain
    log_height = 0  # of the last entry; the log blocks themselves need not exist
    head = reference.branch(chain.head.hash, chain.block, CHAIN_ID, parameters)
    for _ in range(BLOCKS):
        proof, complaints = None, list[Complaint]()
        newest = head.days[-1]
        if random.chance(1, 3):
            day = random.choice(head.days[len(head.ends) :])  # a day that has not ended yet
            log_height += 1
            ends_day = day != newest and random.chance(1, 2)  # the newest day cannot end yet (HYB-13)
            entry = Entry(day.number, log_height, block_hash=bytes(32), ends=ends_day, election=day.snail_hash)
            enough, too_few = _signers(day, random)
            if too_few:  # empty if the first signer alone reaches the threshold
                refused = not builder.try_append(case.ids[0], Proof(entry, too_few), ())
                expect(f"an entry of one seat less than a third of {len(day.seats)} is refused", refused, True)
            proof = Proof(entry, enough)
        elif random.chance(1, 4) and (author := random.choice(newest.seats)) not in head.complaints:
            # Signatures are zeros here: a node verifies them before they reach the snail chain.
            complaints.append(Complaint(newest.snail_hash, Claim(author, bytes(32), bytes(SIGNATURE_BYTES))))
        miner = random.choice(case.ids)
        expect("a snail block with what it may record is taken", builder.try_append(miner, proof, complaints), True)
        if proof is not None and not proof.entry.ends:
            expect("an entry is recorded once", builder.try_append(miner, proof, ()), False)
        head = reference.branch(chain.head.hash, chain.block, CHAIN_ID, parameters)
        _compare(chain.schedule(), head)


def _check_recorded_proof(case: Case, random: Random) -> None:
    """Check that the snail chain's record of a closed day finalises a block without another proof (HYB-25)."""
    drawn = draw_parameters(random, case.nodes) | {"election_interval": 1, "difficulty_rule": "fixed", "fruits": 0}
    case, reference = replace(case, parameters=drawn), Reference()
    builder, parameters = SnailBuilder(case, case.read), case.read.model_dump()
    engine, chain = case.engine(case.nodes)  # a non-member, and its log
    head = reference.branch(builder.chain.head.hash, builder.chain.block, CHAIN_ID, parameters)
    day = head.days[0]
    # A log block names its day in these two header fields.
    block = chain.build(GENESIS, Draft(EPOCH_S, mix_hash=day.snail_hash, nonce=nonce_of(day.number)))
    chain.check(block)  # also stores the block
    feed(engine, chain, Started(EPOCH_S * SECOND))
    enough, _ = _signers(day, random)
    proof = Proof(Entry(day.number, 1, block.hash, ends=False, election=day.snail_hash), enough)
    # Record the proof in snail block 1, and mine on until the day is closed by force even in `head.stable`, the model's
    # state `stable_depth` - 1 blocks below the head, on which honest nodes are assumed to agree.
    while head.stable.end_of(day.number) is None:
        builder.try_append(case.ids[0], proof if head.number == 0 else None, complaints=())
        head = reference.branch(builder.chain.head.hash, builder.chain.block, CHAIN_ID, parameters)
        announcement = SnailBlock(cast(Block, builder.chain.block(head.hash)), proof=())
        feed(engine, chain, Received(head.header.timestamp * SECOND, case.ids[0], announcement))
    expect(f"the final block of a closed day at snail block {head.number}", chain.finalized.number, 1)


def _check_deep_branch(random: Random) -> None:
    """Check that a deeply forking branch is accepted in full if it is heavier, and else not at all (HYB-9)."""
    blocks = [Block(GENESIS)]
    for number in range(1, random.between(2, 10)):
        blocks.append(Block(Header(blocks[-1].hash, number, EPOCH_S, difficulty=1), _LARGE_BODY))
    length, peer = len(blocks) - 1, bytes(32)
    head_work = length - random.below(2)  # each block has work 1, so the branch ties with the head, or wins by 1
    taken: list[Block] = []
    # The engine's buffers for peers' branches, which are unrelated to the model's `Branch`.
    branches, branch = deep_branches.Branches(), deep_branches.Branch(GENESIS, work=0)
    # A long branch is fed twice: once to sum its work, and again after `take` has moved its tip back to the fork.
    # `take` returns the blocks that may enter the tree of the fork choice. `add` returns None if it evicts the branch.
    for _ in range(2 * length):
        if branch.tip.number == length or branches.add(peer, blocks[branch.tip.number + 1], branch) is None:
            break
        taken += branch.take(head_work) or ()
    expected = range(1, length + 1) if length > head_work else ()
    expect(
        f"the blocks taken of a branch with work {length} against {head_work}",
        [block.number for block in taken],
        [*expected],
    )


def _signers(day: Committee, random: Random) -> tuple[tuple[tuple[bytes, bytes], ...], tuple[tuple[bytes, bytes], ...]]:
    """Return (node id, signature) pairs that just reach a third of the seats (HYB-20), and the same less one signer."""
    chosen: list[bytes] = []
    members = sorted(set(day.seats))
    for member in random.sample(members, len(members)):
        chosen_seats = sum(seat in chosen for seat in day.seats)
        if 3 * chosen_seats >= len(day.seats):
            break
        chosen.append(member)
    enough, too_few = (tuple((node, bytes(SIGNATURE_BYTES)) for node in sorted(some)) for some in (chosen, chosen[:-1]))
    return enough, too_few


def _compare(schedule: Schedule, head: Branch) -> None:
    """Compare the engine's newest day, and the end of the day before it, with those of the model's `head`."""
    day, newest = schedule.day, head.days[-1]
    expect(
        f"the newest day after snail block {head.number}",
        (day.number, day.elected, day.snail_hash, day.seats),
        (newest.number, newest.elected, newest.snail_hash, newest.seats),  # `elected` is the height of `snail_hash`
    )
    expect(f"the threshold of day {newest.number}", day.threshold, -(-len(newest.seats) // 3))
    end = schedule.end_of(newest.number - 1)
    actual_end = End(end.number, end.block_hash, end.forced) if end is not None else None
    expect(f"the end of day {newest.number - 1}", actual_end, head.end_of(newest.number - 1))
