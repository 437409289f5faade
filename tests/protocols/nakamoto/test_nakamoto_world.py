"""Tests of several Nakamoto miners on a network: agreement, partitions, block shares and difficulty."""

from typing import Any

import pytest
from pow_world import EPOCH, GENESIS, Forge, World

SMALL: dict[str, Any] = {"initial_difficulty": 4_000, "block_interval_s": 5, "half_life_s": 100}


def started(power: list[int], **options: Any) -> World:
    world = World(power, **options)
    world.start()
    return world


def heads(world: World) -> set[bytes]:
    return {node.chain.head.hash for node in world.instances}


@pytest.mark.parametrize("fork_choice", ["heaviest", "ghost"])
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_miners_agree_on_all_but_the_last_blocks(fork_choice: str, seed: int) -> None:
    world = started([200, 200, 400], seed=seed, parameters={**SMALL, "fork_choice": fork_choice})
    world.delay = (100, 1_000)
    world.run_for(600_000)
    lowest = min(node.chain.head.number for node in world.instances)
    assert 90 < lowest < 150
    deep = {header.hash for node in world.instances if (header := node.chain.canonical(lowest - 6))}
    assert len(deep) == 1
    # The assertion above proves nothing unless there were forks.
    assert sum(node.engine.status()["reorganisations"] for node in world.instances) > 0
    assert not world.accusations


def test_after_a_partition_the_side_with_more_work_wins_however_deep_the_other_was() -> None:
    world = started([500, 200, 400], seed=5, parameters=SMALL)
    world.run_for(100_000)
    world.isolate(0)
    world.run_for(400_000)
    alone, together = world[0].chain.head, world[1].chain.head
    assert alone.number > 40
    winner = max((alone, together), key=lambda head: sum(h.difficulty for h in _branch(world, head.hash)))
    world.heal()
    world.run_for(60_000)
    for node in world.instances:
        assert node.chain.canonical(winner.number) == winner
    assert max(node.engine.status()["deepest_reorganisation"] for node in world.instances) > 25


def _branch(world: World, head: bytes) -> list[Any]:
    for node in world.instances:
        if node.chain.head.hash == head:
            return list(node.chain.branch())
    return []


def test_many_miners_with_low_difficulty_end_a_draw_and_rest() -> None:
    """Each finds an empty block within a second: with equal delays several would do so again and again (NAK-53)."""
    for seed in range(3):
        idle = {"difficulty_rule": "fixed", "initial_difficulty": 1, "mine_empty": False}
        world = started([1] * 12, seed=seed, parameters=idle)
        forge = Forge(world[0])
        branches = [forge.block(GENESIS, tag=bytes([seed, number])) for number in range(2)]
        for first in (0, 1):
            for node in world.instances:
                node.give(branches[(node.place + first) % 2], now=EPOCH)
        world.run_for(200_000)
        assert len(heads(world)) == 1
        assert 2 <= world[0].chain.head.number < 12
        assert not any(node.search for node in world.instances)


def test_the_same_seed_gives_the_same_chain() -> None:
    runs = []
    for _ in range(2):
        world = started([300, 300], seed=9, parameters=SMALL)
        world.run_for(200_000)
        world.submit(b"pay", to=[0])
        world.run_for(50_000)
        runs.append([node.chain.head.hash for node in world.instances])
    assert runs[0] == runs[1]


@pytest.mark.slow
def test_blocks_are_shared_in_proportion_to_hash_power() -> None:
    world = started([100, 300], seed=11, parameters=SMALL)
    world.run_for(3_000_000)
    miners = [header.beneficiary[0] for header in world[0].chain.branch() if header.number]
    assert len(miners) > 450
    assert 0.19 < miners.count(0) / len(miners) < 0.31


@pytest.mark.slow
def test_difficulty_follows_a_miner_that_joins_and_leaves() -> None:
    world = started([400, 0], seed=13, parameters=SMALL)
    world.run_for(500_000)
    alone = world[0].engine.status()["difficulty"]
    world[1].power = 1_200
    world.run_for(800_000)
    joined = world[0].engine.status()["difficulty"]
    world[1].power = 0
    world.run_for(1_200_000)
    left = world[0].engine.status()["difficulty"]
    assert joined > 2 * alone
    assert left < joined / 2
    number = world[0].chain.head.number
    assert abs(number - 500) < 80, "2,500 seconds at one block in five"
