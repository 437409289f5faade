"""Tests of the requests that Ape and Brownie make to a development chain with their defaults."""

import pytest
from dev_world import NOW, World

from raclette.chain.transaction import sign_transaction
from raclette.dev.chain import DevChain
from raclette.dev.rpc_table import Plan, keys_of, make_genesis
from raclette.primitives.units import ETHER, GWEI
from raclette.store.memory import MemoryStore

RECEIVER = "0x" + "5b" * 20
# Code that returns the remaining gas, and code that uses all of it.
GAS_LEFT, INVALID = "0x5a5f5260205ff3", "0xfe"
CAP = 2**24


def block_gas(world):
    return world.ask("eth_getBlockByNumber", "latest", False)["gasLimit"]


@pytest.mark.parametrize("plan", [{}, {"hardfork": "prague"}, {"gas_limit": 60_000_000}, {"gas_limit": 8_000_000}])
def test_dev_chain_takes_whole_block_gas_at_price_zero_and_reopens(plan):
    store, genesis = MemoryStore(), make_genesis(Plan(timestamp=NOW, **plan))
    world = World(DevChain(genesis, lambda _: store))
    try:
        for _ in range(3):
            assert world.send(to=RECEIVER, value="0x1", gas=block_gas(world), gasPrice="0x0")["status"] == "0x1"
        assert world.number("eth_getBalance", world.accounts[0]) == 10_000 * ETHER - 3
    finally:
        world.close()
    assert DevChain(genesis, lambda _: store).head == world.dev.head


def test_signed_transaction_with_whole_block_gas_runs_with_the_cap(world):
    world.ask("anvil_setCode", RECEIVER, INVALID)
    fields = {"chain_id": 31_337, "nonce": 0, "to": bytes.fromhex(RECEIVER[2:]), "max_fee": 2 * GWEI, "value": 0}
    raw = sign_transaction(keys_of(world.dev.genesis)[0], **fields, gas=30_000_000)
    sent = world.ask("eth_sendRawTransaction", "0x" + raw.hex())
    assert world.ask("eth_getTransactionByHash", sent)["gas"] == hex(30_000_000)
    assert world.ask("eth_getTransactionReceipt", sent)["gasUsed"] == hex(CAP)
    assert world.ask("debug_traceTransaction", sent)["gas"] == CAP


def test_other_gas_above_the_cap_is_refused_but_allowed_in_calls(world):
    assert world.send(to=RECEIVER, gas=hex(CAP + 1)) == f"transaction gas limit too high (cap: {CAP}, tx: {CAP + 1})"
    assert world.send(to=RECEIVER, gas=hex(30_000_001)).startswith("exceeds block gas limit")
    world.ask("anvil_setCode", RECEIVER, GAS_LEFT)
    assert world.number("eth_call", {"to": RECEIVER, "gas": hex(25_000_000)}) > CAP


def test_refused_transaction_of_price_zero_leaves_the_base_fee(world):
    before = world.ask("eth_baseFee")
    assert world.send(to=RECEIVER, value=hex(20_000 * ETHER), gasPrice="0x0").startswith("insufficient funds")
    assert world.send(to=RECEIVER, gasPrice="0x1").startswith("max fee per gas less than block base fee")
    assert world.ask("eth_baseFee") == before != "0x0"


@pytest.mark.parametrize("method", ["anvil_setNextBlockBaseFeePerGas", "anvil_setMinGasPrice"])
def test_price_zero_is_refused_after_a_fee_was_set(world, method):
    world.ask(method, "0x5")
    assert world.send(to=RECEIVER, gasPrice="0x0").startswith(("max fee per gas less", "transaction underpriced"))


def test_ganache_names_start_and_stop_impersonation(world):
    world.ask("evm_unlockUnknownAccount", RECEIVER)
    assert world.send(**{"from": RECEIVER}, to=RECEIVER, gas=block_gas(world), gasPrice="0x0")["status"] == "0x1"
    world.ask("evm_lockUnknownAccount", RECEIVER)
    assert world.send(**{"from": RECEIVER}, to=RECEIVER).startswith("unknown account")


@pytest.mark.parametrize("fields", [{"to": RECEIVER, "gas": "0x10"}, {"data": "0x" + "00" * 50_000}])
def test_transaction_of_price_zero_that_mining_refuses_leaves_the_base_fee(world, fields):
    before = world.ask("eth_baseFee")
    world.ask("anvil_impersonateAccount", RECEIVER)
    assert world.send(**{"from": RECEIVER}, **fields, gasPrice="0x0") in ("intrinsic-gas", "initcode-size")
    assert world.ask("eth_baseFee") == before != "0x0"
