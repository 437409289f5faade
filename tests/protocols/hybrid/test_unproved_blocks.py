"""Tests of HYB-25: a recorded block finalises the blocks below it, of which no proof is left."""

from functools import partial

import pytest
from test_hybrid_finality import CLOSED, CUT, child_of, order, said, show, tick
from test_hybrid_strangers import IDS, Lone, block_of, logged, sent

from raclette.chain.block import Block
from raclette.engine.effects import Fetch
from raclette.engine.events import BlockReceived
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid.messages import Logged, Signed, Unproven
from raclette.sim.config import SimConfig, Workload
from raclette.sim.simulate import Simulation

new_node = partial(Lone, ancestor_proofs=True)


def pipeline(member: Lone, depth: int) -> list[Block]:
    """Let a member order so many blocks, of which it gets no proof."""
    blocks: list[Block] = []
    for _ in range(depth):
        blocks.append(child_of(member, blocks[-1]) if blocks else block_of(member, 1, 1))
        order(member, blocks[-1])
    return blocks


def recorded(member: Lone, *blocks: Block) -> list[Block]:
    """Return a snail chain that records only these blocks and then closes day 1."""
    miner, found = Lone(IDS[3]), []
    for block in blocks:
        miner.hear(IDS[2], logged(member, block))
        found += miner.mine()
    return found + miner.mine(CLOSED + 1 - len(found))


@pytest.mark.parametrize("depth", [2, 5, 70])
@pytest.mark.parametrize("restarts", [False, True])
def test_record_finalises_the_ordered_blocks_below_it(depth: int, restarts: bool) -> None:
    member = new_node()
    blocks = pipeline(member, depth)
    snail = recorded(member, blocks[-1])
    show(snail[: CUT - 1], member)
    assert member.chain.finalized.number == 0
    member = new_node(before=member) if restarts else member
    show(snail[CUT - 1 :], member)
    assert member.chain.finalized.hash == blocks[-1].hash
    assert member.engine.status()["abandoned"] == 0
    assert member.engine.day.number == 2


def test_member_of_an_older_chain_signs_the_blocks_below_a_record_instead() -> None:
    """Nodes of older versions need a proof of each block, and would stop permanently if the members went on."""
    member = Lone()
    blocks = pipeline(member, 2)
    show(recorded(member, blocks[-1]), member)
    assert member.chain.finalized.number == 0
    assert [one.entry.number for one in said(tick(member), Signed)] == [1, 2]
    member.hear(IDS[1], logged(member, blocks[0]))
    assert member.chain.finalized.hash == blocks[-1].hash
    assert all(member.chain.certificate(block.hash) for block in blocks)


def test_record_leaves_the_blocks_above_it_unproved() -> None:
    member = new_node()
    blocks = pipeline(member, 6)
    show(recorded(member, blocks[1], blocks[3]), member)
    assert member.chain.finalized.hash == member.engine.log.tip.hash == blocks[3].hash
    assert [bool(member.chain.certificate(block.hash)) for block in blocks[:4]] == [False, True, False, True]


@pytest.mark.parametrize("ordered", [0, 1])
def test_follower_fetches_the_unproved_blocks_below_a_record(ordered: int) -> None:
    member, follower = new_node(), new_node(IDS[1])
    blocks = pipeline(member, 3)
    for block in blocks[:ordered]:
        follower.chain.check(block)
        order(follower, block)
    show(recorded(member, blocks[-1]), member, follower)
    (answer,) = sent(member.hear(IDS[1], Unproven(1)), Logged)
    assert Fetch(IDS[0], blocks[-1].hash) in follower.hear(IDS[0], answer)
    for block in blocks[ordered:]:
        assert follower.chain.finalized.number == 0
        follower.feed(BlockReceived(follower.now, IDS[0], block, member.chain.certificate(block.hash)))
    assert follower.chain.finalized.hash == blocks[-1].hash
    assert follower.engine.status()["abandoned"] == 0


def test_proof_of_a_running_day_finalises_no_unproved_block() -> None:
    """The members can still prove each block."""
    member, follower = new_node(), new_node(IDS[1])
    first, second = pipeline(member, 2)
    for node in (member, follower):
        node.hear(IDS[3], logged(member, second))
    follower.feed(BlockReceived(follower.now, IDS[0], first, b""))
    assert member.chain.finalized.number == 0
    assert follower.chain.header(first.hash) is None


@pytest.mark.slow
@pytest.mark.parametrize("inner", ["pbft", "simplex"])
def test_log_continues_above_unproved_blocks_and_an_empty_node_syncs_them(inner: str) -> None:
    values = {"validators": 4, "committee_size": 4, "stable_depth": 3, "patience": 3, "block_interval_s": 2}
    load = Workload(count=5, start=10**6 * SECOND)
    shares = (0, 0, 0, 1, 1, 1)
    config = SimConfig(
        protocol="hybrid", nodes=6, parameters=values | {"inner": inner}, hash_shares=shares, workload=load
    )
    simulation = Simulation(config)
    world, payments = simulation.world, list(simulation.clients.transactions)
    transmit, stay = world.transmit, (2, 4, 5)

    def wait(seconds: float) -> list[int]:
        world.run_until(world.kernel.now + int(seconds * SECOND))
        return [world.hosts[place].node.chain.finalized.number for place in stay]

    # Only node 3 gets a second signature of each block, and it shows them to no other node.
    world.transmit = lambda host, effect: (
        transmit(host, effect) if host.index in stay or effect.kind not in ("entry", "logged") else None
    )
    wait(1)
    for payment in payments[:4]:
        world.submit(2, payment)
        wait(0.2)
    world.crash(0)
    world.crash(1)
    log = world.hosts[2].node.engine.log
    ordered = log.tip.number
    while log.snail.schedule().record_of(1) is None:
        assert wait(0.5) == [0, 0, 0]
    world.crash(3)
    world.submit(2, payments[4])
    assert min(wait(120)) > ordered >= 3
    chain = world.hosts[2].node.chain
    assert not chain.certificate(chain.canonical(ordered - 1).hash)
    reached = chain.finalized.number
    world.crash(5)
    world.restart(5, wipe=True)
    assert min(wait(30)) >= reached
    assert not any(world.hosts[place].node.penalties.counts() for place in stay)
