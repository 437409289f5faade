"""Tests of bulk mining: the empty blocks of `hardhat_mine` equal those mined one by one, also after reverts."""

import asyncio
import random
from dataclasses import replace

import pytest
from dev_world import NOW

from raclette.chain import reads
from raclette.dev import backend as backend_module
from raclette.dev import branches
from raclette.dev.backend import DevBackend
from raclette.dev.chain import LIMITS, DevChain
from raclette.dev.clock import DevClock
from raclette.dev.rpc_table import Plan, make_genesis
from raclette.ledgers.evm.block_hashes import HISTORY_ADDRESS
from raclette.node.host import NewHead
from raclette.store.memory import MemoryStore


def opened(store=None, **plan):
    genesis = make_genesis(Plan(timestamp=NOW, accounts=1, **plan))
    return DevBackend(DevChain(genesis, lambda _: store or MemoryStore(), DevClock(lambda: NOW)))


def one_by_one(backend):
    backend.dev.mine_idle = lambda count, interval: ()
    return backend


@pytest.mark.slow
@pytest.mark.parametrize(
    ("interval", "plan"), [(0, {}), (12, {"base_fee": 0}), (2**33, {"base_fee": 0}), (0, {"hardfork": "cancun"})]
)
def test_bulk_mining_gives_the_blocks_of_mining_one_by_one(interval, plan):
    store = MemoryStore()
    bulk, plain = opened(store, **plan), one_by_one(opened(**plan))
    for backend in (bulk, plain):
        asyncio.run(backend.mine_many(300, interval))
    assert bulk.dev._branches._runs
    assert (bulk.dev.head, bulk.dev.clock.now()) == (plain.dev.head, plain.dev.clock.now())
    assert list(bulk.dev.chain.verify()) == []
    assert opened(store, **plan).dev.head == plain.dev.head


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
@pytest.mark.parametrize("hardfork", ["cancun", "osaka"])
def test_bulk_mining_agrees_with_plain_mining_through_snapshots_and_rollbacks(hardfork, seed, monkeypatch):
    monkeypatch.setattr(backend_module, "IDLE_BLOCKS_MIN", 2)
    monkeypatch.setattr(backend_module, "IDLE_BLOCKS_PER_TURN", 5)
    monkeypatch.setattr(branches, "INPUTS_PRUNED_ABOVE", 0)
    plan = {"base_fee": 0, "hardfork": hardfork}
    draw, both = random.Random(seed), (opened(**plan), one_by_one(opened(**plan)))
    points = [[backend.dev.remember()] for backend in both]
    for _ in range(60):
        action, amount = draw.choice(["mine", "mine", "edit", "random", "keep", "go", "go", "back"]), draw.randrange(16)
        for backend, kept in zip(both, points, strict=True):
            dev = backend.dev
            if action == "mine":
                asyncio.run(backend.mine_many(amount))
            elif action == "edit":
                dev.edit(bytes(19) + b"\x77", balance=amount)
            elif action == "random":
                dev.choose_random(bytes([amount]) * 32)
            elif action == "keep":
                kept.append(dev.remember())
            elif action == "go":
                dev.restore(kept[-1 - amount % len(kept)])
            else:
                dev.go_back(min(amount, dev.head.number))
        bulk, plain = (backend.dev for backend in both)
        assert (bulk.head, sorted(bulk.entries())) == (plain.head, sorted(plain.entries()))
    assert list(bulk.chain.verify(sides=False)) == list(plain.chain.verify(sides=False))


def mine_with_edit(backend, balance, count=70):
    """Mine an idle run and, on top of it, a block with an edit."""
    asyncio.run(backend.mine_many(count))
    backend.dev.edit(bytes(19) + b"\x77", balance=balance)
    backend.dev.mine()


def test_reverted_runs_are_kept_only_while_a_restore_point_needs_them(monkeypatch):
    monkeypatch.setattr(branches, "INPUTS_PRUNED_ABOVE", 0)
    backend = opened(base_fee=0)
    dev, start = backend.dev, backend.dev.snapshot()
    mine_with_edit(backend, 1)
    snapshot, wanted = dev.snapshot(), (dev.head, sorted(dev.entries()))
    dev.go_back(dev.head.number)
    point = dev.remember()  # needs the blocks only through its snapshot
    for balance in range(2, 7):
        dev.revert(start)
        # The run, the ordinary block that ends it, and the block with the edit.
        assert (len(dev._branches._detached), len(dev._branches._reverted_inputs)) == (3, 1)
        mine_with_edit(backend, balance, 70 + balance)
    dev.restore(point)
    dev.revert(snapshot)
    assert (dev.head, sorted(dev.entries())) == wanted
    del point
    dev.revert(start)
    assert (dev._branches._detached, dev._branches._reverted_inputs) == ({}, {})


def test_restore_point_survives_a_longer_run_with_the_same_blocks():
    backend = opened(base_fee=0)
    dev = backend.dev
    dev.mine()
    start = dev.snapshot()
    dev.mine_idle(10)
    point, head = dev.remember(), dev.head
    dev.revert(start)
    dev.mine_idle(20)
    assert dev.chain.is_canonical(head)
    dev.revert(dev.snapshot())  # prunes while the chain holds the point's head
    dev.revert(start)
    dev.restore(point)
    assert dev.head == head


def test_bulk_mining_tells_subscribers_of_every_block():
    async def heard():
        backend = opened(base_fee=0)
        stream = backend.subscribe(NewHead)
        await backend.mine_many(200)
        backend.close()
        return [header.number async for notice in stream for header in notice.added]

    assert asyncio.run(heard()) == list(range(1, 201))


@pytest.mark.slow
def test_hardhat_mine_executes_few_of_many_blocks_and_filters_survive_their_revert(world):
    logs = world.ask("eth_newFilter", {})
    world.ask("eth_sendTransaction", {"from": world.accounts[0], "data": "0x5f5fa0"})  # LOG0
    snapshot = world.ask("evm_snapshot")
    world.ask("hardhat_mine", hex(5_000), "0xc")
    assert world.number("eth_blockNumber") == 5_001
    assert len(world.told) < 200
    first, middle = (world.ask("eth_getBlockByNumber", hex(number), False) for number in (2, 4_002))
    assert int(middle["timestamp"], 16) - int(first["timestamp"], 16) == 4_000 * 12
    assert world.number("eth_getBalance", world.accounts[0], hex(4_001)) > 0
    assert len(world.ask("eth_getFilterChanges", logs)) == 1
    assert world.ask("evm_revert", snapshot)
    assert (world.number("eth_blockNumber"), world.ask("eth_getFilterChanges", logs)) == (1, [])


LOG0 = "0x5f5fa0"


def test_log_filter_reports_removed_logs_below_and_above_a_reverted_run(world):
    logs, snapshot = world.ask("eth_newFilter", {}), world.ask("evm_snapshot")
    world.send(data=LOG0)
    world.ask("hardhat_mine", hex(400))
    world.send(data=LOG0)
    assert len(world.ask("eth_getFilterChanges", logs)) == 2
    world.ask("evm_revert", snapshot)
    changes = world.ask("eth_getFilterChanges", logs)
    assert [(int(log["blockNumber"], 16), log["removed"]) for log in changes] == [(402, True), (1, True)]


@pytest.mark.parametrize("evicted", ["deleted blocks", "side blocks"])
def test_log_filter_continues_after_the_chain_evicted_reverted_blocks(request, monkeypatch, evicted):
    def changes():
        return [(int(log["blockNumber"], 16), log["removed"]) for log in world.ask("eth_getFilterChanges", logs)]

    monkeypatch.setattr(reads, "DELETED_BLOCKS_MAX", 10)
    monkeypatch.setattr("raclette.dev.chain.LIMITS", replace(LIMITS, side_blocks_max=8))
    world = request.getfixturevalue("world")
    logs = world.ask("eth_newFilter", {})
    world.send(data=LOG0)
    snapshot = world.ask("evm_snapshot")
    world.send(data=LOG0)
    for expected in ([(1, False), (2, False)], []):
        world.ask("hardhat_mine", hex(400 if evicted == "deleted blocks" else 12))
        assert changes() == expected
    world.ask("evm_revert", snapshot)
    world.send(data=LOG0, value="0x1")
    assert changes() == [(2, True), (2, False)]
    assert changes() == []


@pytest.mark.slow
def test_log_filter_created_above_a_reverted_run_reports_new_logs(world):
    snapshot = world.ask("evm_snapshot")
    world.ask("hardhat_mine", hex(400))
    logs = world.ask("eth_newFilter", {})
    world.ask("evm_revert", snapshot)
    world.send(data=LOG0)
    assert len(world.ask("eth_getFilterChanges", logs)) == 1


@pytest.mark.slow
def test_block_filter_repeats_no_block_after_a_run_is_reverted(world):
    blocks = world.ask("eth_newBlockFilter")
    world.ask("hardhat_mine", hex(3))
    snapshot = world.ask("evm_snapshot")
    world.ask("hardhat_mine", hex(400))
    assert len(world.ask("eth_getFilterChanges", blocks)) == 403
    world.ask("evm_revert", snapshot)
    assert world.ask("eth_getFilterChanges", blocks) == []


def test_bulk_mining_ignores_a_random_number_chosen_on_a_reverted_block():
    heads = []
    for backend in (opened(base_fee=0), one_by_one(opened(base_fee=0))):
        snapshot = backend.dev.snapshot()
        asyncio.run(backend.mine_many(3))
        backend.dev.choose_random(b"\x07" * 32)
        backend.dev.revert(snapshot)
        asyncio.run(backend.mine_many(100))
        heads.append(backend.dev.head)
    assert heads[0] == heads[1]


def test_bulk_mining_executes_a_system_contract_that_writes_in_some_blocks():
    bulk, plain = opened(base_fee=0), one_by_one(opened(base_fee=0))
    for backend in (bulk, plain):
        backend.dev.edit(HISTORY_ADDRESS, code=bytes.fromhex("600a43045f5500"))  # slot 0 = NUMBER / 10
        asyncio.run(backend.mine_many(100))
    assert bulk.dev.head == plain.dev.head
