"""Tests that a partitioned miner finalises no block, whatever its timestamps (NAK-35 to NAK-39)."""

from collections.abc import Container
from typing import Any

import pytest
from pow_world import GENESIS, Forge, Node, lone_node
from test_nakamoto_engine import follower

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.events import Started
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.finality import PACE_BLOCKS, PACE_EXEMPT_HEIGHT
from raclette.protocols.nakamoto.parameters import Parameters

DEPTH = 5


def grow(node: Node, forge: Forge, parent: Block | Header, seconds: int, power: float = 1.0) -> Block:
    """Deliver blocks mined with `power`, as a share of the hash power that finds the first block in 10 seconds."""
    header = parent.header if isinstance(parent, Block) else parent
    end = header.timestamp + seconds
    while header.timestamp < end:
        pause = round(10 * forge.block(header).header.difficulty / GENESIS_DIFFICULTY / power)
        block = forge.block(header, after_s=max(pause, 1))
        header = block.header
        node.elapsed = max(node.elapsed, header.timestamp)
        node.give(block, now=node.elapsed * SECOND)
    return block


GENESIS_DIFFICULTY = 100_000


def start(rule: str, interval: int = 10, **more: Any) -> tuple[Node, Forge]:
    node, forge = follower(
        difficulty_rule=rule,
        initial_difficulty=GENESIS_DIFFICULTY,
        finality_depth=DEPTH,
        block_interval_s=interval,
        half_life_s=300,
        **more,
    )
    node.elapsed = 0
    return node, forge


@pytest.mark.parametrize("rule", ["fixed", "asert"])
@pytest.mark.parametrize("power", [0.1, 0.2])
def test_nakamoto_makes_nothing_final_with_a_minority_of_the_power(rule: str, power: float) -> None:
    node, forge = start(rule)
    shared = grow(node, forge, GENESIS, 1_500)
    assert node.chain.finalized.number == shared.number - DEPTH
    alone = grow(node, forge, shared, 3_600, power)
    assert alone.number > shared.number + 4 * DEPTH
    assert node.chain.finalized.number <= shared.number
    others = grow(node, forge, shared, 3_700, 1 - power)
    assert node.chain.head == others.header
    assert others.number - 2 * DEPTH < node.chain.finalized.number


@pytest.mark.parametrize("power", [0.5, 0.6])
def test_nakamoto_makes_nothing_final_with_about_half_of_the_power(power: float) -> None:
    node, forge = start("fixed")
    shared = grow(node, forge, GENESIS, 1_500)
    grow(node, forge, shared, 3_600, power)
    assert PACE_EXEMPT_HEIGHT < node.chain.finalized.number <= shared.number
    others = grow(node, forge, shared, 3_700, power)
    assert node.chain.head == others.header, "the halves find together"


@pytest.mark.slow
def test_nakamoto_resumes_finality_a_day_after_lasting_loss_of_power() -> None:
    """A day is 144 blocks; 128 more make the slow pace the usual one."""
    node, forge = start("fixed", interval=600)
    shared = forge.branch(GENESIS, 200, after_s=600)
    finals = []
    for block in (*shared, *forge.branch(shared[-1], 144 + PACE_BLOCKS, after_s=2_400)):
        node.give(block)
        finals.append(node.chain.finalized.number)
    assert PACE_EXEMPT_HEIGHT < finals[210] == finals[330] <= shared[-1].number
    assert finals[349] == 350 - 144
    assert finals[-1] == len(finals) - DEPTH


def release(node: Node, blocks: list[Block], began_s: int, gap_s: int) -> None:
    """Deliver blocks `gap_s` apart by the node's clock, whatever their timestamps."""
    for place, block in enumerate(blocks):
        node.elapsed = began_s + place * gap_s
        node.give(block, now=node.elapsed * SECOND)
    assert node.chain.head == blocks[-1].header


def stockpile(forge: Forge, parent: Block, count: int, after_s: int) -> list[Block]:
    """Return a branch that begins `after_s` after `parent`, and is dated at the usual pace from there."""
    first = forge.block(parent, after_s=after_s, tag=b"liar")
    return [first, *forge.branch(first, count - 1, after_s=10, tag=b"liar")]


@pytest.mark.slow
@pytest.mark.parametrize("rule", ["fixed", "asert", "ema"])
@pytest.mark.parametrize(("claimed_s", "taken_s"), [(10, 100), (1, 100), (10, 22)])
def test_nakamoto_finalises_no_back_dated_branch_of_a_minority(rule: str, claimed_s: int, taken_s: int) -> None:
    node, forge = start(rule)
    shared = grow(node, forge, GENESIS, 1_500)
    blocks = forge.branch(shared, 25, after_s=claimed_s, tag=b"liar")
    release(node, blocks, shared.header.timestamp + taken_s, taken_s)
    assert node.chain.finalized.number <= shared.number


@pytest.mark.slow
@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("percent", [10, 45])
def test_nakamoto_finalises_no_branch_that_a_minority_mined_in_advance(percent: int, restarts: bool) -> None:
    """The last 128 blocks are dated, and arrive, at the usual pace."""
    node, forge = start("fixed")
    shared, count = grow(node, forge, GENESIS, 1_500), PACE_BLOCKS + 30
    silence_s = count * 10 * (100 - percent) // percent
    began_s = shared.header.timestamp + silence_s
    if restarts:
        node = lone_node(parameters=node.world.parameters, active=False, chain=node.chain)
        node.handle(Started(began_s * SECOND))
    release(node, stockpile(forge, shared, count, silence_s), began_s, 10)
    assert node.chain.finalized.number <= shared.number


@pytest.mark.slow
def test_nakamoto_does_not_credit_synced_blocks_to_the_branch_of_a_minority() -> None:
    """The average pace over both parts is above three quarters."""
    node, forge = start("fixed")
    honest = forge.branch(grow(node, forge, GENESIS, 1_500), 120, after_s=10)
    blocks = [*honest, *stockpile(forge, honest[-1], DEPTH + 2, 200)]
    now_s = blocks[-1].header.timestamp
    release(node, blocks[:-1], now_s - 10, 0)
    release(node, blocks[-1:], now_s + 30, 0)
    assert honest[-30].number < node.chain.finalized.number <= honest[-1].number


@pytest.mark.slow
def test_nakamoto_gives_no_time_for_a_forward_dated_block_below_the_fork() -> None:
    node, forge = start("fixed", future_limit_s=7_200)
    parent = grow(node, forge, GENESIS, 1_500)
    shared = forge.block(parent, after_s=7_000)
    first = forge.block(shared, timestamp=parent.header.timestamp + 20)
    release(node, [shared, first, *forge.branch(first, 30, after_s=10)], parent.header.timestamp + 10, 100)
    assert node.chain.finalized.number <= shared.number


@pytest.mark.slow
@pytest.mark.parametrize("before", [0, 40])
def test_nakamoto_usual_pace_omits_an_old_genesis_and_a_pause(before: int) -> None:
    node, forge = start("fixed")
    last = grow(node, forge, GENESIS, 10 * before) if before else GENESIS
    resumed = forge.block(last, after_s=86_400)
    node.give(resumed)
    shared = grow(node, forge, resumed, 900)
    assert node.chain.finalized.number == shared.number - DEPTH
    grow(node, forge, shared, 3_600, 0.1)
    assert node.chain.finalized.number <= shared.number


@pytest.mark.slow
def test_nakamoto_resumes_finality_after_mining_as_long_as_the_pause() -> None:
    node, forge = start("fixed")
    shared = grow(node, forge, GENESIS, 1_500)
    resumed = forge.block(shared, after_s=2_000)
    node.give(resumed)
    head = grow(node, forge, resumed, 1_900)
    assert node.chain.finalized.number <= shared.number
    head = grow(node, forge, head, 200)
    assert node.chain.finalized.number == head.number - DEPTH


@pytest.mark.slow
def test_nakamoto_pauses_finality_while_its_clock_is_ahead() -> None:
    node, forge = start("fixed")
    shared = grow(node, forge, GENESIS, 1_500)
    blocks = forge.branch(shared, 20, after_s=10)
    release(node, blocks[:10], blocks[0].header.timestamp + 3_600, 10)
    assert node.chain.finalized.number == shared.number - DEPTH
    node.chain.ahead = 3_600 * SECOND
    release(node, blocks[10:], blocks[10].header.timestamp + 3_600, 10)
    assert node.chain.finalized.number == blocks[-1].number - DEPTH


@pytest.mark.slow
def test_nakamoto_without_empty_blocks_finalises_nothing_in_a_long_partition() -> None:
    node, forge = start("fixed", mine_empty=False)
    shared = grow(node, forge, GENESIS, 1_500)
    grow(node, forge, shared, 100 * (PACE_BLOCKS + 20), 0.1)
    assert PACE_EXEMPT_HEIGHT < node.chain.finalized.number <= shared.number


@pytest.mark.slow
@pytest.mark.parametrize("pauses", [(100,), range(16, 300, 16)])
def test_nakamoto_without_empty_blocks_finalises_after_pauses(pauses: Container[int]) -> None:
    node, forge = start("fixed", mine_empty=False)
    for number in range(1, 290):
        node.give(forge.block(node.chain.head, after_s=40_000 if number in pauses else 10))
    assert node.chain.finalized.number > node.chain.head.number - 2 * 16


def test_nakamoto_warns_of_finality_without_empty_blocks() -> None:
    cautions = Parameters(difficulty_rule="ema", finality_depth=20, mine_empty=False).cautions()
    assert [caution.split(":")[0] for caution in cautions] == ["mine_empty false"]
    assert not list(Parameters(difficulty_rule="ema", mine_empty=False).cautions())
