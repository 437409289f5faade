"""Tests of a moving base fee (EIP-1559): blocks, mempool order, fee estimates and burnt fees."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest
from rpc_world import ACCOUNTS, BALANCE, CHAIN_ID, MINER, FakeBackend

from raclette.chain.block import Block
from raclette.chain.genesis import Genesis
from raclette.chain.presets import even_alloc, sample_key
from raclette.chain.transaction import sign_transaction
from raclette.ledgers import ledger_of
from raclette.ledgers.samples import Demand, sample_transactions
from raclette.primitives.errors import InvalidBlock, Refused
from raclette.rpc.config import RpcConfig
from raclette.rpc.lookup import StateSnapshot
from raclette.rpc.methods.fees import FeeHistory, gas_price
from raclette.rpc.parameter_types import LATEST
from raclette.rpc.simulation import Plan, Simulation, Step

TRANSFER = 21_000


def chain(**rules: Any) -> FakeBackend:
    """Return a chain whose blocks have room for two transfers and a target of one."""
    parameters = {"movingBaseFee": True} | rules
    alloc = even_alloc(ACCOUNTS, BALANCE)
    return FakeBackend(
        Genesis(
            "pbft",
            "evm",
            CHAIN_ID,
            ledger_parameters=parameters,
            alloc=alloc,
            base_fee=8_000,
            gas_limit=2 * TRANSFER,
        )
    )


def send(world: FakeBackend, who: int, cap: int, tip: int = 0) -> bytes:
    key = sample_key(who)
    return asyncio.run(
        world.submit(
            sign_transaction(
                key,
                chain_id=CHAIN_ID,
                nonce=world.next_nonce(key.address),
                to=sample_key(0).address,
                value=1,
                max_fee=cap,
                max_priority_fee=tip,
            )
        )
    )


def test_transaction_below_the_base_fee_waits_for_a_cheaper_block() -> None:
    """EIP-1559: an eighth up after a full block, an eighth down after an empty one."""
    world = chain()
    patient = send(world, 1, cap=7_500, tip=1)
    for who in (2, 3):
        send(world, who, cap=20_000, tip=5)
    full = world.mine()
    assert (full.header.base_fee, len(full.transactions)) == (7_000, 2)
    assert [waiting.hash for waiting in world.pool.best(9)] == [patient]
    assert not world.pool.has_pending_from(sample_key(1).address)
    assert world.pool.drawn((), sample=9, keep=9, seed=1) == []
    with pytest.raises(Refused, match="max fee per gas less than block base fee: maxFeePerGas: 7500, baseFee: 7875"):
        send(world, 4, cap=7_500)
    empty, last = world.mine(), world.mine()
    assert (empty.header.base_fee, empty.transactions) == (7_875, ())
    assert (last.header.base_fee, last.transaction_hashes) == (6_891, (patient,))


def test_mempool_orders_by_effective_tip_at_the_next_base_fee() -> None:
    """A high tip under a low cap is worth little once the fee has risen."""
    world = chain()
    capped, free = send(world, 1, cap=8_000, tip=900), send(world, 2, cap=20_000, tip=800)
    assert [waiting.hash for waiting in world.pool.best(2)] == [capped, free]
    for who in (3, 4):
        send(world, who, cap=20_000, tip=5_000)
    world.mine()
    assert [waiting.hash for waiting in world.pool.best(2)] == [free, capped]


def test_sample_transactions_bid_far_above_the_initial_base_fee() -> None:
    genesis = Genesis("pbft", "evm", CHAIN_ID, ledger_parameters={"movingBaseFee": True}, base_fee=8_000)
    fees = {ledger_of(genesis).decode(raw).detail.max_fee for raw in sample_transactions(genesis, Demand(3, 1, 2))}
    assert min(fees) > 1_000 * genesis.base_fee


def test_burnt_fees_are_not_paid_out_but_count_in_the_supply() -> None:
    for burns in (False, True):
        world = chain(burnBaseFee=burns)
        send(world, 1, cap=20_000, tip=5)
        world.mine(final=True)
        world.chain.flush()
        assert world.ledger.supply(world.entries()) == ACCOUNTS * BALANCE
        earned = world.ledger.query("balance", [MINER], world.chain.state(world.head.hash))
        assert earned == TRANSFER * (5 if burns else 7_005)


def test_the_gas_limit_goes_to_its_target_and_no_proposer_chooses() -> None:
    world = chain(targetGasLimit=2 * TRANSFER + 50)
    assert [world.mine().header.gas_limit for _ in range(3)] == [42_040, 42_050, 42_050]
    honest = chain(targetGasLimit=2 * TRANSFER + 50).mine()
    for lie in ({"gas_limit": 42_041}, {"base_fee": 7_001}):
        with pytest.raises(InvalidBlock, match="the chain's is"):
            chain(targetGasLimit=2 * TRANSFER + 50).chain.check(Block(replace(honest.header, **lie)))


def test_wallets_are_told_the_next_blocks_fee() -> None:
    world = chain()
    for who in (1, 2):
        send(world, who, cap=20_000)
    world.mine()
    context: Any = SimpleNamespace(view=world, limits=RpcConfig().limits)
    history = asyncio.run(FeeHistory().answer(context, 2, LATEST, None))
    assert [int(fee, 16) for fee in history["baseFeePerGas"]] == [8_000, 7_000, 7_875]
    assert int(gas_price(context), 16) == 9_966, "after two full blocks more"


def test_simulated_blocks_follow_the_base_fee_and_gas_limit_rules() -> None:
    world = chain(targetGasLimit=2 * TRANSFER + 50)
    moment = StateSnapshot(world.chain.state(world.head.hash), lambda number: bytes(32))
    ledger: Any = world.ledger
    blocks = Simulation(ledger, CHAIN_ID, moment, world.head, RpcConfig().limits).run(
        Plan([Step(), Step()], strict=True)
    )
    assert [(int(block["baseFeePerGas"], 16), int(block["gasLimit"], 16)) for block in blocks] == [
        (7_000, 42_040),
        (6_125, 42_050),
    ]
