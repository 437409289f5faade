"""Tests that a partitioned miner finalises no block, however long it is isolated (NAK-35)."""

import pytest
from pow_world import GENESIS, Forge, Node
from test_nakamoto_engine import follower

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.finality import YOUNG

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


def start(rule: str, interval: int = 10) -> tuple[Node, Forge]:
    node, forge = follower(
        difficulty_rule=rule,
        initial_difficulty=GENESIS_DIFFICULTY,
        finality_depth=DEPTH,
        block_interval_s=interval,
        half_life_s=300,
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
    assert YOUNG < node.chain.finalized.number <= shared.number
    others = grow(node, forge, shared, 3_700, power)
    assert node.chain.head == others.header, "the halves find together"


@pytest.mark.slow
def test_nakamoto_resumes_finality_a_day_after_lasting_loss_of_power() -> None:
    node, forge = start("fixed", interval=600)
    shared = grow(node, forge, GENESIS, 4_000)
    alone = grow(node, forge, shared, 2_000, 0.25)
    stands = node.chain.finalized.number
    assert YOUNG < stands <= shared.number
    alone = grow(node, forge, alone, 40 * (stands + 140 - alone.number), 0.25)
    assert node.chain.finalized.number == stands
    alone = grow(node, forge, alone, 3_000, 0.25)
    assert node.chain.finalized.number > shared.number
