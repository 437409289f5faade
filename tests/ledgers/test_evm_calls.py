"""Tests of EVM calls and contract creation: call context, gas, value transfers and reverts."""

import pytest
from evm_world import ALICE, BOB, assemble

from raclette.chain.receipt import CREATE, CREATE2, SELF_DESTRUCT, TRANSFER
from raclette.ledgers.evm.addresses import created_address, salted_address
from raclette.ledgers.evm.contract import Authorization
from raclette.ledgers.evm.forks import Fork
from raclette.primitives.errors import Misuse

# Returns one word.
ANSWER = " 0 MSTORE 32 0 RETURN"


def number(address):
    return int.from_bytes(address)


def call(kind, to, *, gas="GAS", value="", size=0):
    """Return assembly that calls `to` without data, and copies `size` bytes of its output to memory offset 0."""
    return f"{size} 0 0 0 {value} {number(to)} {gas} {kind} "


def test_each_kind_of_call_has_its_own_view(world):
    """Compares ADDRESS, CALLER and CALLVALUE."""
    here = world()
    mirror = here.contract("ADDRESS 0 MSTORE CALLER 32 MSTORE CALLVALUE 64 MSTORE 96 0 RETURN")
    seen = {}
    for kind, value in (("CALL", "3"), ("CALLCODE", "3"), ("DELEGATECALL", ""), ("STATICCALL", "")):
        caller = here.contract(call(kind, mirror, value=value, size=96) + "96 0 RETURN", balance=10)
        output = here.send(caller, value=7).output
        names = {mirror: "mirror", caller: "caller", ALICE: "alice"}
        seen[kind] = (names[output[12:32]], names[output[44:64]], output[95])
    assert seen == {
        "CALL": ("mirror", "caller", 3),
        "CALLCODE": ("caller", "caller", 3),
        "DELEGATECALL": ("caller", "alice", 7),
        "STATICCALL": ("mirror", "caller", 0),
    }


def test_a_delegate_writes_to_the_callers_storage(world):
    here = world()
    library = here.contract("5 1 SSTORE")
    caller = here.contract(call("DELEGATECALL", library))
    here.send(caller)
    assert (here.state.slot(caller, 1), here.state.slot(library, 1)) == (5, 0)


def test_a_static_call_changes_nothing_and_neither_do_those_within(world):
    here = world()
    for deed in (
        "5 1 SSTORE",
        "5 1 TSTORE",
        "0 0 LOG0",
        "0 0 0 CREATE",
        "0 SELFDESTRUCT",
        call("CALL", BOB, value="1"),
    ):
        offender = here.contract(deed, balance=10)
        between = here.contract(call("CALL", offender, value="0") + ANSWER)
        outer = here.contract(call("STATICCALL", between, size=32) + "POP 0 MLOAD" + ANSWER)
        assert here.send(outer).output == bytes(32), deed
        assert here.send(offender).succeeded, deed


def test_a_call_that_fails_is_undone_and_the_caller_goes_on(world):
    here = world()
    callee = here.contract("5 1 SSTORE 0 0 LOG0 0xbad 0 MSTORE 32 0 REVERT")
    caller = here.contract(
        "6 1 SSTORE 0 0 LOG0" + " " + call("CALL", callee, value="9", size=32) + "2 SSTORE 32 0 RETURN", balance=9
    )
    result = here.send(caller)
    assert (number(result.output), len(result.logs)) == (0xBAD, 1)
    assert (here.balance(caller), here.balance(callee)) == (9, 0)
    assert (here.state.storage[caller], here.state.storage[callee]) == ({1: 6}, {})


def test_what_a_call_returned_can_be_read_once_more(world):
    here = world()
    callee = here.contract("0x1234 0 MSTORE 2 30 RETURN")
    assert here.top(call("STATICCALL", callee) + "RETURNDATASIZE 0 30 RETURNDATACOPY 0 MLOAD") == 0x1234
    assert here.top(call("STATICCALL", callee) + "0 0 0 CREATE RETURNDATASIZE") == 0


def test_the_caller_keeps_a_64th_of_its_gas(world):
    """EIP-150: a callee that burns all it has leaves enough to go on."""
    here = world()
    glutton = here.contract("JUMPDEST 0 JUMP")
    left = here.top(call("CALL", glutton, value="0") + "POP GAS", gas=121_000)
    assert 1_450 < left < 100_000 // 64
    assert not world(Fork.HOMESTEAD).run(call("CALL", BOB, gas="0xffffffff", value="0")).succeeded


def test_call_stipend_allows_a_log_but_no_storage_write(world):
    """The stipend, which EIP-2200 protects."""
    here = world()
    for deed, succeeds in (("0 0 LOG0", 1), ("0 1 SSTORE", 0)):
        callee = here.contract(deed)
        caller = here.contract(call("CALL", callee, gas="0", value="1") + ANSWER, balance=1)
        assert number(here.send(caller).output) == succeeds


def test_calls_go_1024_deep(world):
    """And no deeper, however much gas there is: the last one gets 0."""
    here = world(Fork.HOMESTEAD, gas_limit=2**62)
    address = here.contract("0 SLOAD 1 ADD 0 SSTORE 0 0 0 0 0 ADDRESS 6000 GAS SUB CALL 1 SSTORE")
    assert here.send(address, gas=10**9).succeeded
    assert here.state.slot(address, 0) == 1_025


def test_money_that_is_not_there_is_not_sent(world):
    here = world()
    assert here.top(call("CALL", BOB, value="1")) == 0
    assert here.top("0 0 1 CREATE") == 0
    assert here.balance(BOB) == 0


def test_a_contract_is_made_at_an_address_that_can_be_foretold(world):
    here = world()
    code = assemble("0x6001 0 MSTORE 2 30 RETURN")
    result = here.send(None, data=code, value=3)
    assert result.created == created_address(ALICE, 0)
    assert here.state.code(here.state.accounts[result.created].code_hash) == b"\x60\x01"
    assert here.state.accounts[result.created][:2] == (1, 3)
    factory = here.contract("7 0 0 0 CREATE2" + ANSWER)
    assert here.send(factory).output[12:] == salted_address(factory, 7, b"")


def test_result_lists_internal_transfers_except_reverted_ones(world):
    """The value of the outermost call is not listed: it is in the transaction."""
    here = world()
    heir = here.contract(f"{number(BOB)} SELFDESTRUCT")
    factory = here.contract("7 0 0 0 CREATE2 0 0 5 CREATE", balance=5)
    failing = here.contract(call("CALL", BOB, value="1") + "0 0 REVERT", balance=1)
    steps = call("CALL", BOB, value="3"), call("CALL", heir, value="4"), call("CALL", factory), call("CALL", failing)
    payer = here.contract(" ".join(steps) + call("CALL", BOB, value="0") + "STOP")
    result = here.send(payer, value=100)
    assert result.moves == (
        (TRANSFER, payer, BOB, 3),
        (TRANSFER, payer, heir, 4),
        (SELF_DESTRUCT, heir, BOB, 4),
        (CREATE2, factory, salted_address(factory, 7, b""), 0),
        (CREATE, factory, created_address(factory, 2), 5),
    )
    assert result.logs == ()


def test_addresses_of_contracts_are_ethereums():
    """The example of EIP-1014, and the first contract of an account."""
    sender = bytes.fromhex("deadbeef00000000000000000000000000000000")
    assert salted_address(sender, 0, b"\0").hex() == "b928f69bb1d91cd65274e3c79d8986362984fda3"
    sender = bytes.fromhex("6ac7ea33f8831ea9dcc53393aaa88b25a785dbf0")
    assert created_address(sender, 0).hex() == "cd234a471b72ba2f1ccf0a70fcaba648a5eecd8d"


def test_creation_at_an_occupied_address_fails(world):
    """The gas is gone, as if the code had failed."""
    here = world()
    taken = created_address(ALICE, 0)
    for account in ({"nonce": 1}, {"code": b"\0"}, {"storage": {1: 1}}):
        here = world()
        here.state.put(taken, **account)
        assert (here.send(None).error, here.send(None, nonce=1).succeeded) == ("address-taken", True)


def test_creation_refuses_oversized_reserved_or_unpaid_code(world):
    """EIP-170, EIP-3541, EIP-3860, and too little gas to store the code."""
    here = world()
    assert here.send(None, data=assemble("24577 0 RETURN"), gas=10_000_000).error == "code-size"
    assert here.send(None, data=assemble("24577 0 RETURN"), gas=4_000_000).error == "out-of-gas"
    assert here.send(None, data=assemble("0xef 0 MSTORE8 1 0 RETURN")).error == "reserved-code"
    assert here.send(None, data=assemble("5000 0 RETURN"), gas=100_000).error == "out-of-gas"
    assert here.send(None, data=bytes(49_153), gas=10_000_000) == "initcode-size"
    assert here.run("49153 0 0 CREATE").error == "initcode-size"
    assert here.run("49153 0 0 CREATE", gas=58_000).error == "out-of-gas"
    # Before EIP-2 the contract was made without it.
    without = world(fork=Fork.FRONTIER).send(None, data=assemble("5000 0 RETURN"), gas=100_000)
    assert (without.succeeded, without.output) == (True, b"")


def test_account_can_delegate_to_a_contracts_code(world):
    """EIP-7702: Bob's account counts, in its own storage, with a contract's code."""
    here = world(chain_id=7)
    counter = here.contract("0 SLOAD 1 ADD 0 SSTORE")
    here.state.put(BOB, balance=1)
    result = here.send(BOB, authorizations=(Authorization(7, counter, 0, BOB),))
    assert result.succeeded
    assert (here.state.slot(BOB, 0), here.state.slot(counter, 0)) == (1, 0)
    assert here.state.accounts[BOB].nonce == 1
    here.send(BOB)
    for stale in (Authorization(8, ALICE, 1, BOB), Authorization(7, ALICE, 0, BOB), Authorization(7, ALICE, 1, None)):
        here.send(BOB, authorizations=(stale,))
    assert here.state.slot(BOB, 0) == 5
    here.send(BOB, authorizations=(Authorization(0, bytes(20), 1, BOB),))
    assert here.state.code(here.state.accounts[BOB].code_hash) == b""


def test_a_call_counts_an_authorization_that_its_sender_has_signed_for_itself(world):
    """EIP-7702: the sender's nonce is raised before authorizations count, without a fee, too."""
    here = world(chain_id=7)
    counter = here.contract("0 SLOAD 1 ADD 0 SSTORE")
    assert here.send(ALICE, free=True, authorizations=(Authorization(7, counter, 1, ALICE),)).succeeded
    assert (here.state.slot(ALICE, 0), here.state.accounts[ALICE].nonce) == (1, 2)


def test_a_machine_that_was_interrupted_refuses_to_go_on(world, monkeypatch):
    here = world()
    reads, seven = here.contract("0 SLOAD 0 MSTORE"), here.contract("7 0 MSTORE 32 0 RETURN")
    machine = here.make(here.fork, here.environment, here.state)

    def fail(*_):
        raise OSError("the node does not answer")

    with monkeypatch.context() as patched:
        patched.setattr(here.state, "slot", fail)
        with pytest.raises(OSError, match="does not answer"):
            machine.transact(here.message(reads))
    with pytest.raises(Misuse, match="interrupted"):
        machine.transact(here.message(seven))
