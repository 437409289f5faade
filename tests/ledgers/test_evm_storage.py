"""Tests of EVM storage: gas and refunds, transient storage, self-destruct, and removal of empty accounts."""

import pytest
from evm_world import ALICE, BOB, ETHER, MINER

from raclette.ledgers.evm.forks import Fork

# Gas enough that a fifth of it, the most that is refunded, covers every refund here.
WASTE = " 30_000 0 LOG0"


def net_gas(here, code, **account):
    """What the code costs, less refunds and its pushes."""
    waste = here.send(here.contract(WASTE)).gas_used
    used = here.send(here.contract(code + WASTE, **account)).gas_used
    return used - waste - 3 * sum(word.isdecimal() for word in code.split())


@pytest.mark.parametrize(
    ("code", "before", "gas"),
    [
        ("0 0 SSTORE", 0, 2_100 + 100),
        ("1 0 SSTORE", 0, 2_100 + 20_000),
        ("20 0 SSTORE", 10, 2_100 + 2_900),
        ("10 0 SSTORE", 10, 2_100 + 100),
        ("0 0 SSTORE", 10, 2_100 + 2_900 - 4_800),
        ("1 0 SSTORE 0 0 SSTORE", 0, 2_100 + 100 + 100),
        ("20 0 SSTORE 10 0 SSTORE", 10, 2_100 + 100 + 100),
        ("0 0 SSTORE 20 0 SSTORE", 10, 2_100 + 2_900 + 100),
        ("20 0 SSTORE 0 0 SSTORE", 10, 2_100 + 2_900 + 100 - 4_800),
    ],
)
def test_a_slot_costs_the_difference_that_the_transaction_makes(world, code, before, gas):
    """EIP-2200, with the numbers of EIP-2929 and EIP-3529."""
    assert net_gas(world(), code, storage={0: before}) == gas


@pytest.mark.parametrize(
    ("fork", "gas"),
    [
        (Fork.FRONTIER, 20_000 + 5_000 - 15_000),
        (Fork.CONSTANTINOPLE, 200 + 200),
        (Fork.PETERSBURG, 20_000 + 5_000 - 15_000),
        (Fork.ISTANBUL, 800 + 800),
        (Fork.BERLIN, 2_100 + 100 + 100),
    ],
)
def test_setting_and_clearing_a_slot_is_priced_by_fork(world, fork, gas):
    assert net_gas(world(fork), "1 0 SSTORE 0 0 SSTORE", storage={}) == gas


def test_warm_access_is_cheaper_than_cold_access(world):
    """EIP-2929; an access list pays for the first one beforehand (EIP-2930)."""
    here = world()
    assert here.gas("5 SLOAD") == 2_103
    assert here.gas("5 SLOAD 5 SLOAD") == 2_206
    assert here.gas("0xabcd BALANCE") == 2_603
    assert here.gas("0xabcd BALANCE 0xabcd EXTCODESIZE") == 2_706
    listed = ((0xABCD).to_bytes(20), ((5).to_bytes(32),))
    assert here.gas("0xabcd BALANCE", access_list=(listed,)) == 2_400 + 1_900 + 103


def test_transient_storage_forgets_with_the_transaction_and_with_a_revert(world):
    """EIP-1153."""
    here = world()
    for end, seen in (("STOP", 5), ("0 0 REVERT", 0)):
        writer = here.contract(f"5 0 TSTORE {end}")
        caller = here.contract(f"0 TLOAD 0 0 0 0 {int.from_bytes(writer)} GAS DELEGATECALL POP 0 TLOAD SUB 0 SSTORE")
        for _ in range(2):
            here.send(caller)
            assert here.state.slot(caller, 0) == seen


def test_selfdestruct_removes_only_new_contracts_since_cancun(world):
    """EIP-6780: an older contract sends its balance away, but stays."""
    heir = int.from_bytes(BOB)
    for fork, stays in ((Fork.SHANGHAI, False), (Fork.CANCUN, True)):
        here = world(fork)
        address = here.contract(f"{heir} SELFDESTRUCT", balance=ETHER, storage={1: 1})
        here.send(address)
        assert here.balance(BOB) == ETHER
        assert (address in here.state.accounts, here.state.slot(address, 1)) == (stays, int(stays))
        made = here.send(None, data=bytes.fromhex("73") + BOB + b"\xff", value=5).created
        assert made not in here.state.accounts
        assert here.balance(BOB) == ETHER + 5


def test_money_left_to_oneself_is_lost_with_the_account(world):
    here = world()
    made = here.send(None, data=b"\x30\xff", value=ETHER)
    assert made.succeeded
    assert sum(record.balance for record in here.state.accounts.values()) == 999 * ETHER


def test_accounts_that_are_touched_and_empty_go(world):
    """EIP-161."""
    here = world()
    here.state.put(BOB)
    here.send(BOB)
    assert BOB not in here.state.accounts
    assert MINER not in here.state.accounts


def test_account_that_never_existed_is_not_marked_as_wiped(world):
    """The miner is first touched without a balance, which creates no account, and is credited later."""
    here = world()
    machine = here.make(here.fork, here.environment, here.state)
    assert machine.transact(here.message(BOB)).succeeded
    machine.credit(MINER, 1)
    assert not machine.changes().accounts[MINER].wiped


def test_account_emptied_by_a_free_call_is_removed(world):
    here = world()
    here.state.put(BOB, balance=5)
    here.send(ALICE, sender=BOB, value=5, free=True)
    assert BOB not in here.state.accounts


def test_a_block_tells_only_what_it_changed(world):
    here = world()
    reader = here.contract("0 SLOAD POP 5 1 SSTORE 5 2 SSTORE 0 2 SSTORE", storage={0: 7})
    machine = here.make(here.fork, here.environment, here.state)
    machine.transact(here.message(reader))
    changes = machine.changes()
    assert list(changes.accounts) == sorted((reader, ALICE))
    assert changes.accounts[reader] == (here.state.accounts[reader], {1: 5}, False)
    assert changes.codes == {}
