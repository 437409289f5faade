"""Tests of values that the development chain computes for a client: gas estimates, token amounts and signatures."""

import pytest
from dev_world import World

from raclette.dev.typed_data import encode_typed
from raclette.rpc.errors import RpcError
from raclette.rpc.parameter_types import read_block

CONTRACT, UNFUNDED = "0x" + "c0" * 20, "0x" + "5b" * 20
pytestmark = pytest.mark.slow


@pytest.fixture
def world():
    world = World()
    yield world
    world.close()


@pytest.mark.parametrize("opcode", ["48", "3a"], ids=["basefee", "gasprice"])
def test_estimate_without_fees_suffices_for_a_contract_that_stores_a_fee(world, opcode):
    world.ask("anvil_setCode", CONTRACT, f"0x{opcode}600155")
    call = {"from": world.accounts[0], "to": CONTRACT}
    estimates = [
        world.number("eth_estimateGas", call),
        world.number("eth_estimateGas", call, "latest"),
        world.number("eth_estimateGas", call | {"maxPriorityFeePerGas": "0x0"}),
        int(world.ask("eth_fillTransaction", call)["tx"]["gas"], 16),
    ]
    assert world.number("eth_estimateGas", call | {"from": UNFUNDED}) > 21_000
    assert world.send(to=CONTRACT, gas=hex(min(estimates)))["status"] == "0x1"


def behind_callers(world, code, depth):
    """Give CONTRACT this code, and return a call that reaches it through callers which ignore a failure."""
    world.ask("anvil_setCode", callee := CONTRACT, f"0x{code}")
    for number in range(depth):
        world.ask("anvil_setCode", caller := f"0x{0xCA1100 + number:040x}", f"0x5f5f5f5f5f73{callee[2:]}5af100")
        callee = caller
    return {"from": world.accounts[0], "to": callee}


@pytest.mark.parametrize(("slots", "depth", "value"), [(1, 1, "6001"), (3, 4, "6001"), (200, 2, "6001"), (3, 1, "48")])
def test_estimate_starves_no_inner_call_whose_failure_is_caught(world, slots, depth, value):
    call = behind_callers(world, "".join(f"{value}60{slot:02x}55" for slot in range(slots)), depth)
    gas = world.number("eth_estimateGas", call)
    used = int(world.send(to=call["to"], gas=hex(gas))["gasUsed"], 16)
    assert world.number("eth_getStorageAt", CONTRACT, "0x0", "latest")
    assert gas < 1.1 * used


def test_estimate_for_a_callee_that_burns_all_gas_is_what_it_burns(world):
    call = behind_callers(world, "fe", 1) | {"gas": hex(1_000_000)}
    assert world.ask("eth_estimateGas", call) == world.send(to=call["to"], gas=call["gas"])["gasUsed"]


def test_block_number_may_be_a_plain_number():
    assert read_block(17) == read_block("0x11")
    for wrong in (True, -1, 0.5):
        with pytest.raises(ValueError, match="hex quantity"):
            read_block(wrong)


@pytest.mark.parametrize(("shift", "bits"), [(0, 160), (160, 96), (8, 112), (0, 255), (0, 256)])
def test_token_amount_changes_only_its_bits_of_the_slot(world, shift, bits):
    mask, word = 2**bits - 1, 2**256 - 1
    world.ask("anvil_setCode", CONTRACT, f"0x5f5460{shift:02x}1c7f{mask:064x}165f5260205ff3")
    world.ask("anvil_setStorageAt", CONTRACT, "0x0", hex(word))
    world.ask("anvil_setERC20Allowance", UNFUNDED, UNFUNDED, CONTRACT, "0x5")
    assert world.number("eth_getStorageAt", CONTRACT, "0x0", "latest") == word - ((mask - 5) << shift)


def typed(kind, value):
    types = {"Outer": [{"name": "inner", "type": "Inner[]"}], "Inner": [{"name": "field", "type": kind}]}
    return {"types": types, "domain": {"name": "Cheese"}, "message": {"inner": [{"field": value}]}}


@pytest.mark.parametrize(
    ("kind", "fitting", "other"),
    [
        ("uint256[2]", [1, 2], [1]),
        ("uint256[2][]", [[1, 2]], [[1, 2], [1, 2, 3]]),
        ("uint8[][2]", [[], [1]], [[1, 2]]),
        ("bytes4", "0x01020304", "0x0102"),
        ("bool", False, "no"),
        ("string", "7", 7),
    ],
)
def test_typed_data_must_fit_its_types(kind, fitting, other):
    assert len(encode_typed(typed(kind, fitting))) == 66
    with pytest.raises(RpcError, match=r"message\.inner\[0\]\.field"):
        encode_typed(typed(kind, other))


def test_typed_data_may_define_types_that_its_primary_type_does_not_use():
    plain = typed("bool", True)
    others = {"Apart": [{"name": "number", "type": "uint8"}], "Batch": [{"name": "all", "type": "Outer[]"}]}
    assert encode_typed(plain | {"types": plain["types"] | others, "primaryType": "Outer"}) == encode_typed(plain)


def test_typed_data_derives_a_primary_type_that_contains_itself():
    tree = {"types": {"Node": [{"name": "below", "type": "Node[]"}]}, "domain": {}, "message": {"below": []}}
    assert encode_typed(tree) == encode_typed(tree | {"primaryType": "Node"})


@pytest.mark.parametrize("domain", [{"salt": "0x01"}, {"version": 1}])
def test_typed_data_checks_a_domain_without_declared_type(domain):
    with pytest.raises(RpcError, match=r"domain\.(salt|version) is"):
        encode_typed(typed("bool", True) | {"domain": domain})


def test_token_amount_is_set_where_an_empty_slot_stands_for_a_default(world):
    world.ask("anvil_setCode", CONTRACT, "0x5f548015600702015f5260205ff3")  # slot 0, or 7 if that is 0
    world.ask("anvil_setERC20Allowance", UNFUNDED, UNFUNDED, CONTRACT, "0x5")
    assert world.number("eth_call", {"to": CONTRACT}, "latest") == 5
