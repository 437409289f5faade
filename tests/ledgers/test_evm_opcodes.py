"""Tests of single EVM opcodes. The last number pushed is on top, so "3 10 SUB" is 10 - 3."""

import pytest
from evm_world import ALICE, BOB, ETHER, MINER

from raclette.ledgers.evm.forks import Fork
from raclette.primitives.hashing import keccak256

MINUS_ONE = 2**256 - 1
LEAST = 2**255

ANSWERS = {
    "2 3 ADD": 5,
    "0 NOT 2 ADD": 1,
    "0 NOT 0 NOT MUL": 1,
    "3 10 SUB": 7,
    "10 3 SUB": 2**256 - 7,
    "3 10 DIV": 3,
    "0 10 DIV": 0,
    "3 10 0 SUB SDIV": 2**256 - 3,
    f"0 NOT {LEAST} SDIV": LEAST,
    "0 10 SDIV": 0,
    "3 10 MOD": 1,
    "0 10 MOD": 0,
    "3 10 0 SUB SMOD": MINUS_ONE,
    "3 0 SUB 10 SMOD": 1,
    "0 10 SMOD": 0,
    "5 0 NOT 2 ADDMOD": 2,
    "0 1 1 ADDMOD": 0,
    "7 0 NOT 0 NOT MULMOD": MINUS_ONE**2 % 7,
    "0 1 1 MULMOD": 0,
    "10 2 EXP": 1024,
    "0 0 EXP": 1,
    "256 2 EXP": 0,
    "0x80 0 SIGNEXTEND": 2**256 - 128,
    "0x17f 0 SIGNEXTEND": 127,
    "0x80 31 SIGNEXTEND": 128,
    "2 1 LT": 1,
    "2 1 GT": 0,
    "1 0 NOT SLT": 1,
    "1 0 NOT SGT": 0,
    "4 4 EQ": 1,
    "0 ISZERO": 1,
    "6 3 AND": 2,
    "6 3 OR": 7,
    "6 3 XOR": 5,
    "0 NOT": MINUS_ONE,
    "0x1234 31 BYTE": 0x34,
    "0x1234 32 BYTE": 0,
    "1 255 SHL": LEAST,
    "1 256 SHL": 0,
    f"{LEAST} 255 SHR": 1,
    "0 NOT 256 SHR": 0,
    f"{LEAST} 254 SAR": 2**256 - 2,
    f"{LEAST} 300 SAR": MINUS_ONE,
    "1 CLZ": 255,
    "0 CLZ": 256,
    "0 0 KECCAK256": int.from_bytes(keccak256(b"")),
    "1 0 MSTORE 32 0 KECCAK256": int.from_bytes(keccak256((1).to_bytes(32))),
    "ADDRESS": 0xC0DE01,
    "ORIGIN": int.from_bytes(ALICE),
    "CALLER": int.from_bytes(ALICE),
    "CALLVALUE": 7,
    "2 CALLDATALOAD": 0x0304 << 240,
    "0xffffffffff CALLDATALOAD": 0,
    "CALLDATASIZE": 4,
    "32 1 0 CALLDATACOPY 0 MLOAD": 0x020304 << 232,
    "CODESIZE": 9,
    "4 0 28 CODECOPY 0 MLOAD": 0x60046000,
    "GASPRICE": 3,
    "ADDRESS EXTCODESIZE": 10,
    "4 0 28 ADDRESS EXTCODECOPY 0 MLOAD": 0x60046000,
    "ADDRESS BALANCE": 7,
    "SELFBALANCE": 7,
    f"{int.from_bytes(BOB)} EXTCODEHASH": 0,
    f"{int.from_bytes(ALICE)} EXTCODEHASH": int.from_bytes(keccak256(b"")),
    "999 BLOCKHASH": 999,
    "744 BLOCKHASH": 744,
    "743 BLOCKHASH": 0,
    "1000 BLOCKHASH": 0,
    "COINBASE": int.from_bytes(MINER),
    "TIMESTAMP": 1_700_000_000,
    "NUMBER": 1_000,
    "PREVRANDAO": 5,
    "GASLIMIT": 30_000_000,
    "CHAINID": 21_057,
    "BASEFEE": 2,
    "BLOBBASEFEE": 9,
    "0 BLOBHASH": 0,
    "8 5 POP": 8,
    "0x1234 33 MSTORE8 MSIZE": 64,
    "0x1234 31 MSTORE8 0 MLOAD": 0x34,
    "64 MLOAD MSIZE": 96,
    "0xff 0 MSTORE 32 0 1 MCOPY 1 MLOAD": 0xFF,
    "5 1 SSTORE 1 SLOAD": 5,
    "5 1 TSTORE 1 TLOAD": 5,
    "1 TLOAD": 0,
    "4 JUMP @fe JUMPDEST PC": 5,
    "7 1 8 JUMPI @fe JUMPDEST": 7,
    "7 0 99 JUMPI": 7,
    "PUSH0": 0,
    "1 2 3 DUP3": 1,
    "1 2 3 SWAP2": 1,
}


def test_each_opcode_does_what_the_yellow_paper_says(world):
    """All in one world: each of them is a contract of its own."""
    wrong = {}
    for code, expected in ANSWERS.items():
        here = world(base_fee=2, random=(5).to_bytes(32), chain_id=21_057, blob_base_fee=9)
        answer = here.top(code, value=7, data=b"\x01\x02\x03\x04", max_fee=3, max_priority_fee=1)
        if answer != expected:
            wrong[code] = hex(answer)
    assert not wrong


FAILURES = {
    "ADD": "stack-underflow",
    "1 SWAP1": "stack-underflow",
    "JUMPDEST 1 0 JUMP": "stack-overflow",
    "@0c": "invalid-opcode",
    "@fe": "invalid-opcode",
    "3 JUMP": "bad-jump",
    "4 JUMP 0x5b": "bad-jump",
    "99 JUMP": "bad-jump",
    "1 0 0 RETURNDATACOPY": "return-data",
    "1 0 0xffffffffffff RETURNDATACOPY": "out-of-gas",
    "0xffffffffffff MLOAD": "out-of-gas",
    "JUMPDEST 0 JUMP": "out-of-gas",
}


def test_a_call_that_fails_says_why_and_loses_its_gas(world):
    for code, reason in FAILURES.items():
        result = world().run(code, gas=100_000)
        assert (result.error, result.gas_used, result.output) == (reason, 100_000, b""), code


def test_a_revert_returns_data_and_the_gas_that_is_left(world):
    result = world().run("5 0 SSTORE 0xabcd 0 MSTORE 2 30 REVERT")
    assert (result.succeeded, result.error, result.output) == (False, "revert", b"\xab\xcd")
    assert result.gas_used < 50_000


def test_code_ends_in_zeros(world):
    """A PUSH whose data are cut short, and a run off the end."""
    here = world()
    assert here.run("@7fff").succeeded
    assert here.run("1").succeeded
    assert here.run("").succeeded


@pytest.mark.parametrize(
    ("code", "since"),
    [
        ("0 0 REVERT", Fork.BYZANTIUM),
        ("RETURNDATASIZE", Fork.BYZANTIUM),
        ("1 1 SHL", Fork.CONSTANTINOPLE),
        ("CHAINID", Fork.ISTANBUL),
        ("BASEFEE", Fork.LONDON),
        ("PUSH0", Fork.SHANGHAI),
        ("0 TLOAD", Fork.CANCUN),
        ("0 0 0 MCOPY", Fork.CANCUN),
        ("1 CLZ", Fork.OSAKA),
    ],
)
def test_an_opcode_is_none_before_its_fork(world, code, since):
    assert world(Fork(since - 1)).run(code).error == "invalid-opcode"
    assert world(since).run(code).error != "invalid-opcode"


def test_difficulty_became_a_random_number(world):
    def answer(fork):
        return world(fork, difficulty=4, random=(5).to_bytes(32)).top("PREVRANDAO")

    assert (answer(Fork.LONDON), answer(Fork.PARIS)) == (4, 5)


def test_an_event_has_its_writer_its_topics_and_its_data(world):
    here = world()
    address = here.contract("0x41 0 MSTORE8 1 2 3 1 0 LOG2 0 0 LOG0")
    (first, second) = here.send(address).logs
    assert first == (address, ((3).to_bytes(32), (2).to_bytes(32)), b"A")
    assert second == (address, (), b"")


def test_what_failed_wrote_no_events_and_changed_nothing(world):
    here = world()
    address = here.contract("5 0 SSTORE 0 0 LOG0 @fe")
    result = here.send(address, value=ETHER)
    assert (result.logs, here.state.slot(address, 0), here.balance(address)) == ((), 0, 0)
