"""Tests of finality on single hybrid engines: faulty leaders, crashes, snail reorganisations and stopped clocks.

With four seats, `stable_depth` 2 and `patience` 2 the second day is elected at snail block 4; the first one is cut at 8
and closed at 10.
"""

from collections.abc import Iterable

import pytest
from test_hybrid_strangers import IDS, WORLD, Lone, block_of, logged, sent

from raclette.chain.block import Block
from raclette.engine.contract import Draft
from raclette.engine.effects import Broadcast, Effect, Publish
from raclette.engine.events import Pending, TimerFired
from raclette.lab.mutants import find_mutant
from raclette.primitives.signing import Claim
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid.day import nonce_of
from raclette.protocols.hybrid.engine import TICK
from raclette.protocols.hybrid.log import RECORD, RECORD_SIGNED
from raclette.protocols.hybrid.messages import Logged, Signed, SnailBlock, Unproven, entry_digest

CUT, CLOSED = 8, 10


def show(blocks: Iterable[Block], *hearers: Lone) -> None:
    """Deliver snail blocks."""
    for block in blocks:
        for hearer in hearers:
            hearer.now = max(hearer.now, block.header.timestamp * SECOND)
            hearer.hear(IDS[1], SnailBlock(block, ()))


def order(lone: Lone, block: Block) -> None:
    """The inner engine of the running day makes this block final."""
    assert lone.engine.run is not None
    lone.engine.log.on_ordered(lone.engine.run.day, block.header)
    lone.feed(Pending(lone.now))


def tick(lone: Lone) -> list[Effect]:
    lone.now += SECOND
    return lone.feed(TimerFired(lone.now, TICK))


def signed(lone: Lone, block: Block, member: bytes) -> Signed:
    """Return the signed entry of a member of day 1 for this block."""
    first = lone.engine.snail.chain.schedule().find(1)
    assert first is not None
    entry = first.entry(block.number, block.hash, ends=False)
    digest = entry_digest(lone.chain.chain_id, entry)
    return Signed(entry, Claim(member, digest, WORLD.signer(member).sign(digest)))


def said(effects: Iterable[Effect], kind: type) -> list[object]:
    """Messages of a kind to all peers or to the committee."""
    return [one.message for one in effects if isinstance(one, Broadcast | Publish) and isinstance(one.message, kind)]


def child_of(lone: Lone, parent: Block) -> Block:
    """The next block of day 1."""
    draft = Draft(lone.now // SECOND, mix_hash=parent.header.mix_hash, nonce=nonce_of(1))
    return lone.chain.build(parent.header, draft)


def test_miner_records_entry_that_arrives_after_the_cut() -> None:
    """HYB-6: it may be final at a node that received it in time, and the day is closed behind what is recorded."""
    early, miner = Lone(IDS[0]), Lone(IDS[1])
    show(miner.mine(CUT - 1), early)
    first = block_of(early, 1, 1)
    second = child_of(early, first)
    for block in (first, second):
        early.hear(IDS[3], logged(early, block))
    assert early.engine.log.final.hash == second.hash
    show(miner.mine(), early)
    # The higher one comes first; its parent is missing, and it must be recorded all the same.
    for block in (second, first):
        miner.hear(IDS[3], logged(miner, block))
    assert miner.engine.log.final.number == 0
    show(miner.mine(CLOSED - CUT + 2), early)
    end = miner.engine.snail.chain.schedule().end_of(1)
    assert end is not None
    assert (end.forced, end.number, end.block_hash) == (True, 2, second.hash)
    assert miner.engine.log.final.hash == early.engine.log.final.hash == second.hash


def test_cut_day_stays_cut_until_its_end_is_stable() -> None:
    """HYB-15: the snail block that records the end elects the next day but one at once, and may still be replaced."""
    here, miner = Lone(IDS[0]), Lone(IDS[1])
    blocks = miner.mine(CUT)
    end = block_of(miner, 1, 2)
    miner.hear(IDS[3], logged(miner, end, ends=True))
    blocks += miner.mine()
    show(blocks, here)
    assert here.engine.snail.chain.schedule().day.number == 3
    here.hear(IDS[3], logged(here, end, ends=True))
    assert here.engine.log.final.number == 0
    show(miner.mine(), here)
    assert here.engine.log.final.hash == end.hash


def test_member_takes_no_block_for_final_by_its_own_signature() -> None:
    """HYB-22: of three members a single one is a third. Were it killed now, the others could close the day without the
    block and order another one."""
    three = ["0x" + node_id.hex() for node_id in IDS[:3]]
    here = Lone(validators=three)
    block = block_of(here, 1, 1)
    order(here, block)
    assert (here.engine.log.tip.number, here.engine.log.final.number) == (1, 0)
    again = Lone(before=here, validators=three)
    assert (again.engine.log.tip.number, again.engine.log.final.number) == (1, 0)
    again.hear(IDS[1], signed(again, block, IDS[1]))
    assert again.engine.log.final.hash == block.hash


def test_member_takes_a_block_for_final_once_a_peer_has_its_proof() -> None:
    """HYB-22: with half of the seats it is needed for every proof, and learns from others that they have one."""
    here = Lone()
    block = block_of(here, 1, 1)
    order(here, block)
    here.hear(IDS[1], signed(here, block, IDS[1]))
    assert here.engine.log.final.number == 0
    here.hear(IDS[1], logged(here, block, signers=IDS[:2]))
    assert here.engine.log.final.hash == block.hash


def test_member_asks_for_one_proof_after_the_other() -> None:
    """HYB-26: one for each tick would be slower than a busy committee."""
    here = Lone()
    first = block_of(here, 1, 1)
    second = child_of(here, first)
    third = child_of(here, second)
    for block in (first, second, third):
        order(here, block)
    assert said(tick(here), Unproven) == [Unproven(1)]
    assert sent(here.hear(IDS[2], logged(here, first)), Unproven) == [Unproven(2)]
    assert sent(here.hear(IDS[2], logged(here, second)), Unproven) == [Unproven(3)]
    assert sent(here.hear(IDS[2], logged(here, third)), Unproven) == []


def test_small_member_announces_final_blocks_to_a_member_that_waits_for_proofs() -> None:
    """HYB-22: with half of the seats and another member down, the first signer cannot finalise, so it is silent."""
    large, here, other = Lone(IDS[0]), Lone(IDS[1]), Lone(IDS[2])
    show(large.mine(2), here, other)
    show(here.mine(), large, other)
    show(other.mine(), large, here)
    show(here.mine(2), large, other)
    day = here.engine.snail.chain.schedule().find(2)
    assert day is not None
    assert day.weights == {IDS[0]: 2, IDS[1]: 1, IDS[2]: 1}
    end = block_of(here, 1, 2)
    here.hear(IDS[3], logged(here, end, ends=True))
    draft = Draft(here.now // SECOND, mix_hash=day.snail_hash, nonce=nonce_of(2))
    block = here.chain.build(end.header, draft)
    effects = here.hear(IDS[2], logged(here, block, day=2, signers=IDS[:2]))
    assert here.engine.log.final.hash == block.hash
    assert [message.header.hash for message in said(effects, Logged)] == [block.hash]


def test_lone_member_takes_its_own_signature_for_a_proof() -> None:
    """HYB-22: a committee of one has no other signer."""
    alone = Lone(validators=["0x" + IDS[0].hex()])
    block = block_of(alone, 1, 1)
    order(alone, block)
    assert alone.engine.log.final.hash == block.hash
    assert not [key for key in alone.records if key.startswith((RECORD, RECORD_SIGNED))]


def test_restarted_member_hands_over_its_last_block_until_it_is_recorded() -> None:
    """HYB-26: it may have been killed between "final on disk" and "sent"."""
    here = Lone()
    here.mine(CUT - 2)
    block = block_of(here, 1, 1)
    here.hear(IDS[3], logged(here, block))
    again = Lone(before=here)
    for _ in range(5):
        assert [message.header.hash for message in said(tick(again), Logged)] == [block.hash]
    again.mine()
    record = again.engine.snail.chain.schedule().record_of(1)
    assert record is not None
    assert record.block_hash == block.hash
    told = [bool(said(tick(again), Logged)) for _ in range(16)]
    assert 1 <= sum(told) <= 3, "from then on ever more seldom"


def test_restarted_member_signs_nothing_before_a_snail_block_is_found() -> None:
    """HYB-18: all members may have been down together, and their clocks with them."""
    here, miner = Lone(IDS[0]), Lone(IDS[1])
    show(miner.mine(3), here)
    again = Lone(before=here)
    block = block_of(again, 1, 1)
    order(again, block)
    assert again.engine.log.tip.hash == block.hash
    assert said(tick(again), Signed) == []
    # Early by its clock, which stood still: the chain does not accept this one.
    miner.now += 60 * SECOND
    (early,) = miner.mine()
    again.hear(IDS[1], SnailBlock(early, ()))
    assert said(tick(again), Signed) == []
    # Once its clock is right, the chain accepts that block and the next, which make it current again.
    show([early, *miner.mine(2)], again)
    assert [word.entry.block_hash for word in said(tick(again), Signed)] == [block.hash]


def test_member_takes_the_proof_of_its_block_from_the_snail_chain() -> None:
    """HYB-25: a liar may record the last block of a retired committee and withhold the proof from all peers."""
    here, liar = Lone(IDS[0]), Lone(IDS[3])
    block = block_of(here, 1, 1)
    order(here, block)
    liar.hear(IDS[3], logged(liar, block))
    show(liar.mine(CUT - 1), here)
    assert here.engine.log.final.number == 0
    show(liar.mine(CLOSED - CUT), here)
    assert here.engine.log.final.hash == block.hash


def test_member_repeats_after_the_cut_what_it_signed_before() -> None:
    """HYB-26: miners can record it only if they receive it. The member signs nothing new."""
    here, miner = Lone(IDS[0]), Lone(IDS[1])
    first = block_of(here, 1, 1)
    order(here, first)
    run = here.engine.run
    assert run is not None
    show(miner.mine(CUT), here)
    here.engine.log.on_ordered(run.day, child_of(here, first).header)
    assert [word.entry.block_hash for word in said(tick(here), Signed)] == [first.hash]
    show(miner.mine(CLOSED - CUT), here)
    assert said(tick(here), Signed) == []


def test_restarted_member_repeats_after_the_cut_what_it_signed_before() -> None:
    """HYB-26: a block may be final at a member that was killed as well and is still down. Without these signatures the
    day would be closed below it."""
    here, miner = Lone(IDS[0]), Lone(IDS[1])
    show(miner.mine(CUT - 1), here)
    block = block_of(here, 1, 1)
    order(here, block)
    again = Lone(before=here)
    assert said(tick(again), Signed) == []
    show(miner.mine(), again)
    assert [word.entry.block_hash for word in said(tick(again), Signed)] == [block.hash]
    show(miner.mine(CLOSED - CUT), again)
    assert said(tick(again), Signed) == []


def test_status_tells_that_the_last_final_block_is_above_the_end_of_its_day() -> None:
    here, miner = Lone(IDS[0]), Lone(IDS[1])
    here.hear(IDS[3], logged(here, block_of(here, 1, 1)))
    show(miner.mine(CLOSED), here)
    assert here.engine.status()["forked"] is False
    show(miner.mine(), here)
    assert here.engine.status()["forked"] is True


def test_planted_bug_s3c_of_hybrid_fails_its_unit_test() -> None:
    with find_mutant("hybrid", "S3c").plant(), pytest.raises(AssertionError):
        test_member_takes_the_proof_of_its_block_from_the_snail_chain()
