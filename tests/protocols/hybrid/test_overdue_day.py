"""Tests of HYB-32: members vote for no block that prolongs an overdue day."""

import pytest
from test_hybrid_finality import show
from test_hybrid_strangers import IDS, Lone, block_of

from raclette.primitives.errors import NotYet
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid.day import DayFrame
from raclette.protocols.hybrid.snail_chain import SnailChain
from raclette.sim.config import SimConfig, Workload
from raclette.sim.simulate import Simulation

# Day 2 is elected at snail block 4, and `stable_depth` is 2.
DUE = 6


def test_member_allows_a_proposer_to_lag_by_one_snail_block() -> None:
    member, miner = Lone(patience=8), Lone(IDS[1], patience=8)
    show(miner.mine(DUE + 1), member)
    assert member.engine.run is not None
    frame, genesis = member.engine.run.frame, member.chain.genesis
    frame.check(block_of(member, 1, 1).header, genesis, member.now)
    show(miner.mine(), member)
    with pytest.raises(NotYet, match="overdue"):
        frame.check(block_of(member, 1, 1).header, genesis, member.now)
    frame.check(block_of(member, 1, 2).header, genesis, member.now)


@pytest.mark.slow
@pytest.mark.parametrize("inner", ["pbft", "simplex"])
def test_day_ends_by_agreement_although_its_first_leader_never_proposes_the_end(
    inner: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    values = {"committee_size": 4, "stable_depth": 3, "patience": 12, "block_interval_s": 1, "timeout_ms": 500}
    load = Workload(count=150, interval=SECOND // 4)
    world = Simulation(SimConfig(protocol="hybrid", nodes=4, parameters=values | {"inner": inner}, workload=load)).world
    world.run_until(SECOND // 2)
    liar: DayFrame = world.hosts[0].node.engine.run.frame
    monkeypatch.setattr(liar, "stable_successor", lambda: None)
    snail: SnailChain = world.hosts[1].node.engine.snail.chain
    while (end := snail.schedule().end_of(1)) is None:
        world.run_until(world.kernel.now + SECOND)
    assert not end.forced
