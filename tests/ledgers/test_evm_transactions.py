"""Tests of EVM transactions: gas costs, fee distribution, and reasons for refusal."""

import pytest
from evm_world import ALICE, BOB, ETHER, MINER, World

from raclette.chain.transaction import SET_CODE, EthereumTransaction, SignedAuthorization
from raclette.ledgers.evm.contract import Authorization
from raclette.ledgers.evm.envelope import message_of, types_of
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.plain import PlainMachine
from raclette.primitives import rlp
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import CURVE_ORDER, AccountKey


def test_the_base_fee_is_burnt_or_goes_to_the_miner(world):
    for burns, earned in ((True, 2), (False, 7)):
        here = world(base_fee=5, burns=burns)
        assert here.send(BOB, value=1, max_fee=10, max_priority_fee=2).gas_used == 21_000
        assert here.balance(MINER) == 21_000 * earned
        assert here.balance(ALICE) == 1_000 * ETHER - 1 - 21_000 * 7


@pytest.mark.parametrize(
    ("fork", "gas"),
    [(Fork.FRONTIER, 21_000), (Fork.HOMESTEAD, 53_000), (Fork.SHANGHAI, 53_002), (Fork.OSAKA, 53_002)],
)
def test_creating_a_contract_became_dearer(world, fork, gas):
    assert world(fork).send(None, data=b"\0").gas_used == gas + 4


def test_data_without_work_pay_a_floor(world):
    """EIP-7623: 40 gas a byte where little is done with them, 16 where much is."""
    here = world()
    data = b"\1" * 1_000
    assert here.send(BOB, data=data).gas_used == 21_000 + 40_000
    assert here.run("JUMPDEST 1_000 GAS GT 0 JUMPI", data=data, gas=100_000).gas_used > 98_000
    assert world(Fork.CANCUN).send(BOB, data=data).gas_used == 21_000 + 16_000


def test_a_failed_transaction_costs_its_nonce_and_its_gas(world):
    here = world(base_fee=1)
    here.run("@fe", value=5, max_fee=1)
    assert here.state.accounts[ALICE][:2] == (1, 1_000 * ETHER - 1_000_000)


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"nonce": 1}, "nonce-too-high"),
        ({"nonce": 2**64 - 1}, "nonce-max"),
        ({"gas": 20_999}, "intrinsic-gas"),
        ({"data": b"\1" * 100, "gas": 24_999}, "intrinsic-gas"),
        ({"gas": 2**24 + 1}, "gas-per-transaction"),
        ({"gas": 1_000_001}, "gas-limit"),
        ({"max_fee": 4}, "fee-below-base"),
        ({"max_priority_fee": 6}, "tip-above-cap"),
        ({"value": 1_000 * ETHER}, "insufficient-funds"),
        ({"value": 2**255}, "insufficient-funds"),
        ({"sender": BOB}, "sender-has-code"),
        ({"max_fee": 4, "nonce": 5}, "fee-below-base"),
        ({"authorizations": ()}, "no-authorizations"),
        ({"blobs": ()}, "no-blobs"),
        ({"blobs": (bytes(32),)}, "blob-version"),
        ({"blobs": (b"\1" * 32,) * 7}, "too-many-blobs"),
        ({"blobs": (b"\1" * 32,)}, "blob-fee-below-base"),
        ({"blobs": (b"\1" * 32,), "to": None, "gas": 60_000}, "no-creation"),
    ],
)
def test_a_refused_transaction_changes_nothing(world, fields, reason):
    here = world(base_fee=5, gas_limit=1_000_000)
    here.state.put(BOB, code=b"\0", balance=ETHER)
    fields = {"max_fee": 5, "max_priority_fee": 0, "gas": 100_000} | fields
    machine = here.make(here.fork, here.environment, here.state)
    message = here.message(fields.pop("to", BOB), **fields)
    assert machine.transact(message) == reason
    assert machine.changes() == ({}, {})


def test_contract_sends_transactions_only_if_unlocked(world):
    """EIP-3607. An unlocked contract keeps its code and pays like any sender."""
    here = world(base_fee=1)
    contract = here.contract("CALLER EXTCODESIZE 0 MSTORE 32 0 RETURN", balance=ETHER)
    fields = {"sender": contract, "nonce": 1, "max_fee": 1}
    assert here.send(contract, **fields) == "sender-has-code"
    done = here.send(contract, **fields, unlocked=True)
    assert int.from_bytes(done.output) == len(here.state.code(here.state.account(contract).code_hash))
    assert here.state.accounts[contract][:2] == (2, ETHER - done.gas_used)


def test_transactions_of_a_block_see_each_other_and_share_its_gas(world):
    here = world(gas_limit=50_000)
    machine = here.make(here.fork, here.environment, here.state)
    assert machine.transact(here.message(BOB, value=5, gas=21_000)).succeeded
    assert machine.transact(here.message(ALICE, sender=BOB, value=5, gas=21_000)).succeeded
    assert machine.transact(here.message(BOB, nonce=0, gas=8_000)) == "intrinsic-gas"
    assert machine.transact(here.message(BOB, nonce=1, gas=21_000)) == "gas-limit"
    assert machine.transact(here.message(BOB, nonce=0, gas=21_000)) == "gas-limit"
    assert machine.changes().accounts[BOB].account[:2] == (1, 0)


def test_free_call_is_given_its_value_and_uses_no_block_gas(world):
    here = world(gas_limit=200_000)
    counting = here.contract("SELFBALANCE 0 MSTORE 32 0 RETURN")
    lent = (Authorization(0, counting, 0, BOB),)
    question = here.message(BOB, sender=MINER, value=7, gas=200_000, authorizations=lent, free=True)
    machine = here.make(here.fork, here.environment, here.state)
    assert [int.from_bytes(machine.transact(question).output) for _ in range(2)] == [7, 14]


def test_free_call_below_intrinsic_gas_is_refused(world):
    """Otherwise it would start with negative gas, which acts as an unlimited amount."""
    assert world().send(BOB, gas=20_999, free=True) == "intrinsic-gas"


def test_blobs_are_paid_for_by_themselves(world):
    """EIP-4844: 131,072 gas each, at a separate price; the fee is burnt."""
    here = world(blob_base_fee=3)
    blob = b"\1" * 32
    assert here.top("0 BLOBHASH", blobs=(blob,), max_blob_fee=3) == int.from_bytes(blob)
    assert here.balance(ALICE) == 1_000 * ETHER - 3 * 131_072


def test_system_calls_and_credits_change_the_state(world):
    here = world()
    address = here.contract("CALLER 0 SSTORE 0 CALLDATALOAD 1 SSTORE")
    machine = here.make(here.fork, here.environment, here.state)
    machine.system_call(address, (5).to_bytes(32))
    machine.system_call(BOB, b"")
    machine.credit(MINER, 7)
    machine.credit(BOB, 0)
    here.state.apply(machine.changes())
    assert here.state.storage[address] == {0: 2**160 - 2, 1: 5}
    assert here.balance(MINER) == 7
    assert BOB not in here.state.accounts


def test_forks_know_more_and_more_types():
    assert [len(types_of(fork)) for fork in (Fork.FRONTIER, Fork.BERLIN, Fork.LONDON, Fork.CANCUN, Fork.PRAGUE)] == [
        1,
        2,
        3,
        4,
        5,
    ]


def test_authorization_signer_is_recovered():
    """EIP-7702. A malleable or invalid signature yields no authority."""
    bob = AccountKey(b"\2" * 32)
    digest = keccak256(b"\5" + rlp.encode([b"\7", ALICE, b""]))
    r, s, parity = bob.sign_recoverable(digest)
    found = []
    for signature in ((parity, r, s), (1 - parity, r, CURVE_ORDER - s), (5, r, s)):
        signed = SignedAuthorization(7, ALICE, 0, *signature)
        detail = EthereumTransaction(SET_CODE, 7, 0, 0, 0, 21_000, BOB, 0, b"", (), 0, 0, 0, (signed,))
        found.append(message_of(ALICE, detail).authorizations[0].authority)
    assert found == [bob.address, None, None]


class Notes:
    """A tracer that records every call and step."""

    def __init__(self):
        self.lines, self.depth = [], 0

    def enter(self, call):
        self.lines.append(f"{'  ' * call.depth}{call.kind} {call.address[-1]:x}")

    def step(self, frame, opcode):
        self.lines.append(f"{'  ' * frame.call.depth}{frame.pc - 1} {opcode.name if opcode else 'invalid'}")

    def leave(self, frame, ending):
        self.lines.append(f"{'  ' * frame.call.depth}= {ending.error} {ending.output.hex()}")


def test_tracer_sees_every_call_and_opcode():
    here = World("plain")
    callee = here.contract("@0c")
    caller = here.contract(f"0 0 1 0 4 GAS STATICCALL 0 0 0 0 {int.from_bytes(callee)} 9 DELEGATECALL ADD")
    notes = Notes()
    machine = PlainMachine(here.fork, here.environment, here.state, notes)
    assert machine.transact(here.message(caller)).succeeded
    told = [line for line in notes.lines if "PUSH" not in line]
    assert told == [
        "CALL 2",
        "10 GAS",
        "11 STATICCALL",
        "  STATICCALL 4",
        "  = None 00",
        "26 DELEGATECALL",
        "  DELEGATECALL 2",
        "  0 invalid",
        "  = invalid-opcode ",
        "27 ADD",
        "28 STOP",
        "= None ",
    ]
