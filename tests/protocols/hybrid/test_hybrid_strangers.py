"""Tests of a single hybrid engine against input from non-members and Byzantine members, and against crashes."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

import pytest

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft, EngineSetup
from raclette.engine.effects import Accuse, Adopt, Broadcast, Effect, Finalize, Persist, Publish, Seal, Send
from raclette.engine.events import Event, Pending, Received, Sealed, Started, TimerFired
from raclette.engine.lightchain import LightChain
from raclette.primitives.errors import DecodeError, InvalidCertificate
from raclette.primitives.signing import Claim, IdealSignatures
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid import HybridEngine, make_engine
from raclette.protocols.hybrid.committee_schedule import Day, Entry
from raclette.protocols.hybrid.day import nonce_of
from raclette.protocols.hybrid.engine import TICK
from raclette.protocols.hybrid.evidence import check_evidence, encode_evidence
from raclette.protocols.hybrid.fruits import Fruit, MinerRecord, body_root
from raclette.protocols.hybrid.log import HELD_MAX, RECORD
from raclette.protocols.hybrid.messages import (
    Complaint,
    FreshFruit,
    Logged,
    Signed,
    SnailBlock,
    SnailBlocks,
    SnailQuestion,
    Unproven,
    complaint_digest,
    entry_digest,
)
from raclette.protocols.hybrid.records import Proof, claims_of, encode_proof, encode_records
from raclette.protocols.nakamoto.mining import MINE

WORLD = IdealSignatures(b"strangers")
IDS = [bytes((number + 1,)) * 32 for number in range(4)]
STRANGER = bytes((99,)) * 32
# A difficulty of 1 holds for every nonce, so a test can mine any block.
PARAMETERS = {
    "validators": ["0x" + node_id.hex() for node_id in IDS],
    "committee_size": 4,
    "stable_depth": 2,
    "patience": 2,
    "difficulty_rule": "fixed",
    "initial_difficulty": 1,
    "block_interval_s": 1,
}


class Lone:
    """An engine with a chain and a disk, whose effects are carried out or remembered."""

    def __init__(self, node_id: bytes = IDS[0], before: Lone | None = None, **parameters: Any) -> None:
        """`before`: what a crash left."""
        self.chain: LightChain = before.chain.durable_copy() if before is not None else LightChain()
        self.records: dict[bytes, bytes] = dict(before.records) if before is not None else {}
        self.now: int = before.now if before is not None else SECOND
        self.sought: Seal | None = None
        setup = EngineSetup(PARAMETERS | parameters, self.chain, WORLD.signer(node_id), bytes(20), dict(self.records))
        self.engine: HybridEngine = make_engine(setup)
        self.started = self.feed(Started(self.now))

    def feed(self, event: Event) -> list[Effect]:
        effects = list(self.engine.handle(event))
        for effect in effects:
            match effect:
                case Persist(key, None):
                    self.records.pop(key, None)
                case Persist(key, value) if value is not None:
                    self.records[key] = value
                case Adopt(block_hash):
                    self.chain.adopt(block_hash)
                case Finalize(block_hash, certificate):
                    self.chain.finalize(block_hash, certificate)
                case Seal():
                    self.sought = effect
                case _:
                    pass
        return effects

    def hear(self, peer: bytes, message: object) -> list[Effect]:
        return self.feed(Received(self.now, peer, message))  # type: ignore[arg-type]  # a message of ours

    def mine(self, blocks: int = 1) -> list[Block]:
        """So many snail blocks of our own, a second apart."""
        found = []
        for _ in range(blocks):
            self.now += SECOND
            self.engine.core.now = self.now
            self.engine.snail.renew_candidate()
            self.engine.snail.feed(TimerFired(self.now, MINE))
            for effect in self.engine.core.take_effects():
                if isinstance(effect, Seal):
                    self.sought = effect
            assert self.sought is not None
            self.feed(Sealed(self.now, self.sought.header))
            block = self.engine.snail.chain.block(self.engine.snail.chain.head.hash)
            assert block is not None
            found.append(block)
        return found


def accused(effects: Iterable[Effect]) -> list[str]:
    return [effect.reason for effect in effects if isinstance(effect, Accuse)]


def sent(effects: Iterable[Effect], kind: type) -> list[object]:
    return [effect.message for effect in effects if isinstance(effect, Send) and isinstance(effect.message, kind)]


def answer(asked: Lone, asker: Lone, effects: Iterable[Effect]) -> list[Effect]:
    """Exchange requests and replies until no request is left."""
    log: list[Effect] = []
    questions = sent(effects, SnailQuestion)
    while questions:
        replies = [reply for question in questions for reply in sent(asked.hear(STRANGER, question), SnailBlocks)]
        asked.now += SECOND  # not more questions than are answered
        asker.now = max(asker.now, asked.now)
        heard = [effect for reply in replies for effect in asker.hear(IDS[1], reply)]
        log += heard
        questions = sent(heard, SnailQuestion)
    return log


@pytest.mark.slow
def test_a_branch_that_is_longer_than_an_answer_is_learned_page_by_page() -> None:
    """HYB-7. Regression: each page restarted at the fork, so a node more than a page away never rejoined."""
    here, there = Lone(IDS[0]), Lone(IDS[1])
    here.mine(200)
    blocks = there.mine(300)
    here.now = there.now = max(here.now, there.now)
    answer(there, here, here.hear(IDS[1], SnailBlock(blocks[-1], ())))
    assert here.engine.snail.chain.head.hash == blocks[-1].hash


@pytest.mark.slow
def test_a_branch_without_enough_work_is_kept_nowhere_and_one_with_enough_is_taken_whole() -> None:
    """HYB-9: far below the head work may be cheap, and every block of the tree is kept for ever."""
    here, there = Lone(IDS[0]), Lone(IDS[1])
    here.mine(200)
    snail, blocks = here.engine.snail, there.mine(200)
    here.now = max(here.now, there.now)
    answer(there, here, here.hear(IDS[1], SnailBlock(blocks[-1], ())))
    assert (len(snail.chain), len(snail._branches)) == (201, 0)
    assert not any(block.hash in snail.chain._tree_blocks for block in blocks)
    assert len(here.records) == len(Lone(before=here).records)
    heavier = there.mine(1)[-1]
    here.now = there.now
    answer(there, here, here.hear(IDS[1], SnailBlock(heavier, ())))
    assert snail.chain.head.hash == heavier.hash
    assert (len(snail.chain), len(snail._branches)) == (402, 0)


def test_hybrid_validates_headers_of_branch_outside_the_tree() -> None:
    """HYB-9: its author is accused as of a branch in the tree; what comes too early is no fault."""
    here, there = Lone(IDS[0]), Lone(IDS[1])
    here.mine(100)
    (first, second) = there.mine(2)
    here.now = max(here.now, there.now)
    for false, reasons in (
        (replace(second.header, difficulty=2), ["snail-difficulty"]),
        (replace(second.header, timestamp=here.now // SECOND + 3_600), []),
    ):
        here.now += 2 * SECOND
        here.engine.snail.request_blocks(IDS[1], b"")
        here.engine.core.take_effects()
        reply = SnailBlocks((first, Block(false, second.transactions)), True, ())
        effects = here.hear(IDS[1], reply)
        assert accused(effects) == reasons
        assert not sent(effects, SnailQuestion)
        assert len(here.engine.snail._branches) == 0


def test_a_proof_lists_no_more_signers_than_a_committee_has_seats() -> None:
    """HYB-23, HYB-50: keys are free, and each signature costs a verification."""
    here = Lone()
    entry = here.engine.snail.chain.schedule().day.entry(1, block_of(here, 1, 1).hash, ends=False)
    proof = Proof(entry, tuple((bytes((number,)) * 32, bytes(64)) for number in range(5)))
    header = block_of(here, 1, 1).header
    with pytest.raises(InvalidCertificate, match="5 signers of 4 seats"):
        here.engine.check_certificate(header, encode_proof(proof))
    assert len(here.engine.check_certificate(header, encode_proof(proof._replace(signers=proof.signers[:4])))) == 4
    records = encode_records(MinerRecord(STRANGER, bytes(32), 0), proof, [], [])
    snail = Header(bytes(32), 1, 1, transactions_root=body_root(records))
    with pytest.raises(DecodeError, match="5 signers of 4 seats"):
        here.engine.decode(here.engine.encode(SnailBlock(Block(snail, records), ())))


def test_hybrid_full_waiting_buffer_evicts_blocks_of_its_largest_users() -> None:
    """HYB-24: eight peers with eight blocks each leave room for a ninth."""
    log = Lone().engine.log
    proof = Proof(Entry(9, 1, bytes(32), False, bytes(32)), ())

    def hold(peer: int, number: int) -> bool:
        return log._hold(bytes((peer,)) * 32, Block(Header(bytes((peer,)) * 32, number, 1)), proof)

    assert all(hold(peer, number) for peer in range(8) for number in range(1, 9))
    assert not hold(3, 9)
    assert all(hold(8, number) for number in range(1, 8))
    assert log.held_count == HELD_MAX
    of_ninth = [held for held in log._held.values() if held.peer == bytes((8,)) * 32]
    assert len(of_ninth) == 7
    assert not hold(8, 8)
    lowest = {held.peer: held.block.number for held in reversed(log._held.values())}
    assert set(lowest.values()) == {1}


def test_hybrid_ignores_unrequested_snail_blocks() -> None:
    """HYB-7."""
    here, there = Lone(IDS[0]), Lone(IDS[1])
    blocks = there.mine(3)
    here.now = there.now
    assert sent(here.hear(IDS[1], SnailBlock(blocks[-1], ())), SnailQuestion)
    reply = SnailBlocks(tuple(blocks), False, ())
    assert accused(here.hear(IDS[1], reply)) == []
    assert here.engine.snail.chain.head.hash == blocks[-1].hash
    # Links repeat themselves, and a node that restarts forgets what it asked: the rest is ignored.
    more = there.mine(1)
    here.now = there.now
    assert accused(here.hear(IDS[1], SnailBlocks((*blocks, *more), False, ()))) == []
    assert here.engine.snail.chain.head.hash == blocks[-1].hash
    again = Lone(before=here)
    assert accused(again.hear(IDS[2], SnailBlocks((*blocks, *more), False, ()))) == []
    assert again.engine.snail.chain.head.hash == blocks[-1].hash


def test_hybrid_does_not_accuse_peer_for_committee_of_another_branch() -> None:
    """After a partition each side's first messages concern seats unknown to the other. A node banned for them could not
    send the blocks that heal the partition."""
    here = Lone()
    here.mine(12)
    day = here.engine.snail.chain.schedule().day
    assert day.number >= 2
    assert STRANGER not in day.weights
    entry = day.entry(1, bytes(32), ends=False)
    signer = WORLD.signer(STRANGER)
    claim = Claim(STRANGER, entry_digest(1, entry), signer.sign(entry_digest(1, entry)))
    digest = complaint_digest(1, day.snail_hash)
    complaint = Claim(STRANGER, digest, signer.sign(digest))
    assert accused(here.hear(IDS[1], Signed(entry, claim))) == []
    assert accused(here.hear(IDS[1], Complaint(day.snail_hash, complaint))) == []
    assert here.engine.snail.complaints == {}
    assert here.engine.log._signed == {}


def test_hybrid_entries_under_different_elections_are_no_equivocation() -> None:
    """HYB-21, HYB-27: otherwise a reorganisation that replaces an election, deeper than the protocol tolerates, would
    make honest members look like equivocators."""
    here = Lone()
    day = here.engine.snail.chain.schedule().day
    ours, same_day = day.entry(1, bytes(32), ends=False), day.entry(1, b"\x01" * 32, ends=False)
    theirs = same_day._replace(election=b"\x02" * 32)

    def signed(entry: Entry) -> Signed:
        digest = entry_digest(here.chain.chain_id, entry)
        return Signed(entry, Claim(IDS[1], digest, WORLD.signer(IDS[1]).sign(digest)))

    assert accused(here.hear(IDS[1], signed(theirs))) == []
    assert accused(here.hear(IDS[1], signed(ours))) == []
    with pytest.raises(DecodeError, match="two places"):
        check_evidence(here.chain.chain_id, encode_evidence(signed(ours), signed(theirs)))
    (blame,) = [effect for effect in here.hear(IDS[2], signed(same_day)) if isinstance(effect, Accuse)]
    assert (blame.peer, blame.reason) == (IDS[1], "equivocation-entry")
    assert all(WORLD.holds(claim) for claim in check_evidence(here.chain.chain_id, blame.evidence))


def logged(
    lone: Lone, block: Block, *, day: int = 1, ends: bool = False, signers: Iterable[bytes] = IDS[1:3]
) -> Logged:
    """The block as members of the day show it."""
    found = lone.engine.snail.chain.schedule().find(day)
    assert found is not None
    entry = found.entry(block.number, block.hash, ends=ends)
    digest = entry_digest(lone.chain.chain_id, entry)
    proof = Proof(entry, tuple((node_id, WORLD.signer(node_id).sign(digest)) for node_id in signers))
    return Logged(block.header, encode_proof(proof), claims_of(lone.chain.chain_id, proof), block)


def test_hybrid_member_repeats_signature_under_its_original_election() -> None:
    """HYB-21: a reorganisation replaces the election of its day. It signed its block as one of the new committee's, and
    as the end of that one's day; had it a seat there, too, it would soon have contradicted itself."""
    here, there = Lone(), Lone(IDS[1])
    for block in there.mine(3):
        here.hear(IDS[1], SnailBlock(block, ()))
    here.mine()
    day = here.engine.snail.chain.schedule().day
    assert (day.number, day.members) == (2, (IDS[1], IDS[0]))
    block = block_of(here, 2, 2)
    here.engine.log.on_ordered(day, block.header)
    for rival in there.mine(2):
        here.hear(IDS[1], SnailBlock(rival, ()))
    elected = here.engine.snail.chain.schedule().day
    assert (elected.number, elected.members) == (2, (IDS[1],))
    here.now = there.now
    said = [effect.message for effect in here.feed(TimerFired(here.now, TICK)) if isinstance(effect, Broadcast)]
    assert [word.entry for word in said if isinstance(word, Signed)] == [day.entry(1, block.hash, ends=False)]


def test_hybrid_miner_records_no_entry_of_a_replaced_election() -> None:
    """HYB-13: the final block was ordered under a replaced election. A snail block that records it is invalid, and all
    miners would have mined such blocks for ever."""
    here, there = Lone(), Lone(IDS[1])
    for block in there.mine(3):
        here.hear(IDS[1], SnailBlock(block, ()))
    here.mine(3)
    end = block_of(here, 1, 2)
    draft = Draft(here.now // SECOND, mix_hash=end.header.mix_hash, nonce=nonce_of(2))
    for day, block in ((1, end), (2, here.chain.build(end.header, draft))):
        here.hear(IDS[1], logged(here, block, day=day, ends=day == 1, signers=IDS[1:3] if day == 1 else IDS[1:2]))
    assert here.engine.log.final.number == 2
    for rival in there.mine(4):
        here.hear(IDS[1], SnailBlock(rival, ()))
    assert here.engine.snail.chain.head.hash == rival.hash
    assert [block.number for block in here.mine(3)] == [8, 9, 10]


def test_a_complaint_is_repeated_as_long_as_its_cause_lasts() -> None:
    """HYB-12: it may be lost on the way to every miner, or forgotten by those who restart."""
    here = Lone(complain_ms=5_000, timeout_ms=1_000, patience=10)
    here.chain.submit(b"something that waits")
    when = []
    for second in range(1, 13):
        here.now += SECOND
        told = [effect for effect in here.feed(TimerFired(here.now, TICK)) if isinstance(effect, Publish)]
        when += [second for effect in told if isinstance(effect.message, Complaint)]
    assert when == [6, 11]
    said = here.engine.snail.complaints[IDS[0]]
    assert [effect for effect in here.hear(IDS[1], said) if isinstance(effect, Publish)] == []


def test_hybrid_keeps_snail_blocks_after_restart_with_clock_set_back() -> None:
    here = Lone()
    (block,) = here.mine(60)[-1:]
    here.now -= 25 * SECOND
    assert Lone(before=here).engine.snail.chain.head.hash == block.hash


def block_of(lone: Lone, day: int, elected: int) -> Block:
    """A block on genesis that day `day` orders, and that names the election of `elected`."""
    named = lone.engine.snail.chain.schedule().find(elected)
    assert named is not None
    draft = Draft(timestamp=lone.now // SECOND, mix_hash=named.snail_hash, nonce=nonce_of(day))
    return lone.chain.build(lone.chain.genesis, draft)


def test_hybrid_member_restarted_after_unproven_end_resumes_its_day() -> None:
    """HYB-34, HYB-51: without its vote the others might never finalise the end."""
    here = Lone()
    here.mine(7)
    assert here.engine.run is not None
    end = block_of(here, 1, 2)
    here.engine.log.on_ordered(here.engine.run.day, end.header)
    here.feed(Received(here.now, STRANGER, Unproven(1)))
    assert here.chain.head.hash == end.hash
    again = Lone(before=here)
    assert again.engine.log.tip.hash == end.hash
    assert again.engine.run is not None
    assert again.engine.run.day.number == 1
    assert again.engine.validators() == tuple(IDS)


def test_hybrid_member_keeps_its_votes_when_a_day_reopens(monkeypatch: pytest.MonkeyPatch) -> None:
    """HYB-35: on one branch of the snail chain the day was closed by force, and on the one that won it goes on."""
    here = Lone()
    engine, first = here.engine, here.engine.day
    following = Day(2, 4, b"\x02" * 32, tuple(IDS))
    here.chain.submit(b"pay bob")
    here.feed(Pending(here.now))
    assert engine.run is not None
    said = engine.run.records()
    assert any(b"vote/" in key for key in said)
    for current in (following, first):
        monkeypatch.setattr(engine, "_day_in_charge", lambda current=current: current)
        here.feed(Pending(here.now))
        assert engine.run.day is current
        assert said.items() <= here.records.items()
    assert said.items() <= engine.run.records().items()


def test_hybrid_member_requests_missing_proof_from_sender_of_next_block() -> None:
    """HYB-26. Found by the hunt (seed 60311): a member restarted with a block of its inner engine, whose proof it had
    missed. It held all that followed, and fetched again and again what it had."""
    here = Lone(timeout_ms=1_000)
    first = block_of(here, 1, 1)
    second = here.chain.build(
        first.header, Draft(here.now // SECOND, mix_hash=first.header.mix_hash, nonce=nonce_of(1))
    )
    here.hear(IDS[3], logged(here, second))
    assert here.engine.log.held_count == 1

    def tick() -> list[object]:
        here.now += SECOND
        return sent(here.feed(TimerFired(here.now, TICK)), Unproven)

    assert tick() + tick() == [Unproven(1)]
    here.hear(IDS[3], logged(here, first))
    assert here.engine.log.final.hash == second.hash
    assert tick() + tick() == []


def test_hybrid_unstable_record_does_not_finalize_entry_of_cut_day() -> None:
    """HYB-15. If the newest snail block were replaced by one without the record, the day would close without the entry,
    and a node that had finalised it would be forked."""
    here, there = Lone(), Lone(IDS[1])
    block = block_of(here, 1, 1)
    blocks = there.mine(7)
    there.hear(IDS[3], logged(there, block))
    blocks += there.mine()
    here.now = there.now
    for mined in blocks:
        here.hear(IDS[1], SnailBlock(mined, ()))
    assert here.engine.snail.chain.schedule().record_of(1) is not None
    here.hear(IDS[3], logged(here, block))
    assert here.engine.log.final.number == 0
    for mined in there.mine():
        here.hear(IDS[1], SnailBlock(mined, ()))
    assert here.engine.log.final.hash == block.hash


def test_hybrid_waiting_proof_expires_when_its_day_is_cut() -> None:
    """HYB-15. A liar shows the proof of block 2 in time and that of block 1 when the day is cut: the snail chain has an
    entry for block 1 alone, and closes the day behind it."""
    here, there = Lone(), Lone(IDS[1])
    first = block_of(here, 1, 1)
    draft = Draft(here.now // SECOND, mix_hash=first.header.mix_hash, nonce=nonce_of(1))
    second = here.chain.build(first.header, draft)
    assert here.engine.run is not None
    here.engine.log.on_ordered(here.engine.run.day, second.header)
    here.hear(IDS[3], logged(here, second))
    there.hear(IDS[3], logged(there, first))
    for block in there.mine(8):
        here.now = there.now
        here.hear(IDS[1], SnailBlock(block, ()))
    here.hear(IDS[3], logged(here, first))
    assert here.engine.log.final.hash == first.hash


def test_hybrid_restarted_member_prefers_block_of_later_day_at_same_height() -> None:
    """HYB-28, HYB-51: the other one was given up when its day was closed below it; its record stays until the place
    is final."""
    here = Lone()
    here.mine(14)
    assert (settled := here.engine.snail.chain.schedule().end_of(1)) is not None
    assert settled.forced
    given_up, ordered = block_of(here, 1, 1), block_of(here, 2, 2)
    for block in (given_up, ordered):
        here.records[RECORD + block.hash] = block.encoded
    again = Lone(before=here)
    assert again.engine.log.tip.hash == ordered.hash


def test_hybrid_drops_fruit_that_points_to_a_side_branch() -> None:
    """HYB-43: a block beside the branch may be cheap, and so would be all fruits that hang from it."""
    here, there = Lone(fruits=1), Lone(IDS[1], fruits=1)
    ours = here.mine(3)
    (beside,) = there.mine()
    here.hear(IDS[1], SnailBlock(beside, ()))
    assert here.engine.snail.chain.header(beside.hash) is not None

    def passed_on(pointer: bytes) -> list[Effect]:
        records = (MinerRecord(STRANGER, pointer, 0).encode(),)
        fruit = Fruit.of(Header(bytes(32), 4, here.now // SECOND, transactions_root=body_root(records)), records)
        return [effect for effect in here.hear(IDS[1], FreshFruit(fruit)) if isinstance(effect, Publish)]

    assert passed_on(beside.hash) == []
    assert len(passed_on(ours[0].hash)) == 1
