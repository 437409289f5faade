"""Tests of fast timed blocks, and of the limit of a contract's size on a development chain."""

from contextlib import closing

import pytest
from dev_world import NOW, World
from waiting import eventually

from raclette.dev.chain import DevChain
from raclette.dev.plan import Plan, make_genesis

pytestmark = pytest.mark.slow


def creation(size):
    """Return code of over `size` bytes that deploys `size` zero bytes."""
    return f"0x62{size:06x}5ff3" + "00" * size


def test_blocks_faster_than_a_second_follow_the_clock():
    with closing(World()) as world:
        world.mine_every(0.01)
        eventually(lambda: world.dev.head.number > 5, "timed blocks")
        assert world.dev.head.timestamp == NOW
        world.seconds += 3
        eventually(lambda: world.dev.head.timestamp == NOW + 3, "a block at the new time")
        world.ask("evm_setIntervalMining", 0)
        world.ask("evm_mine")
        assert world.dev.head.timestamp == NOW + 4


@pytest.mark.parametrize(("limit", "largest"), [(None, 24_576), (1_000, 1_000), (60_000, 60_000)])
def test_contract_is_deployed_up_to_the_limit_only(limit, largest):
    with closing(World(DevChain(make_genesis(Plan(code_size_limit=limit))))) as world:
        made = world.send(data=creation(largest))
        assert world.ask("eth_getCode", made["contractAddress"], "latest") == "0x" + "00" * largest
        assert not world.ask("debug_traceTransaction", made["transactionHash"])["failed"]
        assert "max code size exceeded" in world.ask("eth_estimateGas", {"data": creation(largest + 1)})
        assert f"limit {2 * largest}" in world.ask("eth_estimateGas", {"data": creation(2 * largest)})
