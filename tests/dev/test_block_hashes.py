"""Tests of the history of block hashes (EIP-2935) on development chains."""

from contextlib import closing

import pytest
from dev_world import World
from fork_world import Between, continued

from raclette.dev.chain import DevChain
from raclette.dev.fork.ledger import ForkLedger
from raclette.dev.plan import Plan, make_genesis
from raclette.ledgers.evm.block_hashes import HISTORY

pytestmark = pytest.mark.slow


def recorded(world, number, at="latest"):
    return world.ask("eth_call", {"to": HISTORY, "data": f"0x{number:064x}"}, at)


def hash_of(world, number):
    return world.ask("eth_getBlockByNumber", hex(number), False)["hash"]


def test_history_has_the_last_8191_hashes_after_bulk_mining_and_its_revert(world):
    world.ask("anvil_mine", hex(300))
    snapshot = world.ask("evm_snapshot")
    world.ask("anvil_mine", hex(8_200))
    assert len(world.told) < 200
    for number in (309, 8_190, 8_191, 8_499):
        assert recorded(world, number) == hash_of(world, number)
    assert recorded(world, 308) == recorded(world, 8_500) == "execution reverted"
    assert recorded(world, 8_500, "pending") == hash_of(world, 8_500)
    assert recorded(world, 7, hex(4_000)) == hash_of(world, 7)
    world.ask("evm_revert", snapshot)
    assert recorded(world, 7) == hash_of(world, 7)
    assert list(world.dev.chain.verify(sides=False)) == []


def test_loaded_state_leaves_the_history_of_the_chain(world):
    with closing(World(DevChain(make_genesis(Plan(accounts=1))))) as other:
        other.ask("anvil_mine", "0x3")
        dump = other.ask("anvil_dumpState")
    world.ask("anvil_mine", "0x5")
    assert world.ask("anvil_loadState", dump) is True
    assert [recorded(world, number) for number in range(5)] == [hash_of(world, number) for number in range(5)]


def test_fork_continues_the_history_without_a_request_for_each_block(world, tmp_path, monkeypatch):
    world.ask("anvil_mine", "0x3")
    with closing(Between(world.url)) as proxy, closing(continued(proxy.url, tmp_path / "a.db", base_fee=0)) as fork:
        fork.ask("anvil_mine")
        proxy.asked.clear()
        fork.ask("anvil_mine", hex(69))
        assert proxy.asked == []
        for number in (2, 3, 40):
            assert recorded(fork, number) == hash_of(fork, number)
    monkeypatch.delattr(ForkLedger, "open_block")
    monkeypatch.setattr(DevChain, "mine_idle", lambda *_: ())
    with closing(continued(world.url, tmp_path / "b.db", base_fee=0)) as executed:
        executed.ask("anvil_mine", hex(70))
    assert fork.dev.head == executed.dev.head


def test_fork_adds_no_history_to_a_chain_without_one(tmp_path):
    origin = World(DevChain(make_genesis(Plan(hardfork="cancun"))))
    with closing(origin), closing(continued(origin.url, tmp_path / "cache.db")) as fork:
        assert fork.ask("eth_getCode", HISTORY, "latest") == "0x"


def test_an_estimate_sees_the_hash_that_the_next_block_records(world, tmp_path):
    # Asks the history for the hash of `block.number - 1`, and stores it; a zero would cost 20,000 gas less.
    call = {"data": f"0x600143035f5260205f60205f73{HISTORY[2:]}5afa505f515f55"}
    world.ask("anvil_mine", "0x3")
    with closing(continued(world.url, tmp_path / "cache.db")) as fork:
        for chain in (world, fork):
            assert int(chain.ask("eth_estimateGas", call), 16) == int(chain.ask("eth_estimateGas", call, "pending"), 16)
