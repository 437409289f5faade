"""Tests of HYB-18: which snail blocks let a restarted member sign, and that none stops a member."""

from dataclasses import replace

import pytest
from test_hybrid_finality import order, said, show, tick
from test_hybrid_strangers import IDS, STRANGER, Lone, answer, block_of

from raclette.chain.block import Block
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid.messages import Signed, SnailBlock
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, SkewClock
from raclette.sim.simulate import simulate

YEAR = 365 * 86_400


def signs(member: Lone) -> bool:
    """Return whether the member signs a block that it has ordered."""
    if not member.engine.log.tip.number:
        order(member, block_of(member, 1, 1))
    return bool(said(tick(member), Signed))


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("has_parent", [False, True])
@pytest.mark.parametrize("ahead", [60, YEAR])
def test_future_dated_snail_blocks_stop_no_member(restarts: bool, has_parent: bool, ahead: int) -> None:
    member, miner = Lone(), Lone(IDS[1])
    first, second = miner.mine(2)
    show([first], member)
    member = Lone(before=member) if restarts else member
    parent = first.hash if has_parent else bytes(32)
    early = [replace(second.header, parent_hash=parent, timestamp=ahead + number) for number in range(20)]
    for place, header in enumerate(early):
        if place == 10:
            show([second], member)
        member.hear(STRANGER, SnailBlock(Block(header, second.transactions), ()))
    assert signs(member)


def test_replayed_snail_block_lets_no_restarted_member_sign() -> None:
    """The member was down for 40 blocks, which its pace check does not notice."""
    member, miner = Lone(patience=30), Lone(IDS[1], patience=30)
    first, missed = miner.mine(2)
    show([first], member)
    member.now = miner.now = miner.now + 40 * SECOND
    member = Lone(before=member, patience=30)
    show([missed], member)
    assert member.engine.log.is_current
    assert not signs(member)
    show(miner.mine(), member)
    assert signs(member)


def test_gossiped_snail_block_counts_although_a_peer_has_sent_it_in_an_answer() -> None:
    """A peer can make the member ask at any time, and so deliver each new block before the gossip does."""
    member, miner = Lone(), Lone(IDS[1])
    (stored,) = miner.mine()
    show([stored], member)
    member = Lone(before=member)
    show([stored], member)
    (found,) = miner.mine()
    orphan = Block(replace(found.header, parent_hash=bytes(32)), found.transactions)
    answer(miner, member, member.hear(IDS[1], SnailBlock(orphan, ())))
    assert member.engine.snail.chain.head.hash == found.hash
    assert not signs(member)
    show([found], member)
    assert signs(member)


def test_side_block_lets_no_restarted_member_sign() -> None:
    member, miner = Lone(), Lone(IDS[1])
    show(miner.mine(2), member)
    member = Lone(before=member)
    (side,) = Lone(IDS[2]).mine()
    show([side], member)
    assert member.engine.snail.chain.header(side.hash) is not None
    assert not signs(member)


@pytest.mark.slow
@pytest.mark.parametrize(("minutes", "inner"), [(8, "pbft"), (120, "simplex")])
def test_log_resumes_after_clocks_that_were_ahead_are_corrected(minutes: int, inner: str) -> None:
    """The snail chain stays ahead of the clocks (NAK-33), so each new block is early by them."""
    nodes = range(4)
    faults = (
        *(SkewClock(at=SECOND, node=node, lasting=20 * SECOND, skew=minutes * 60 * SECOND) for node in nodes),
        *(Crash(at=20 * SECOND, node=node, lasting=3 * SECOND) for node in nodes),
    )
    load, values = Workload(count=30, interval=SECOND), {"inner": inner, "block_interval_s": 2}
    report = simulate(
        SimConfig(protocol="hybrid", nodes=4, parameters=values, workload=load, faults=faults, duration=40 * SECOND)
    )
    assert report.violations == []
    assert report.agreed
