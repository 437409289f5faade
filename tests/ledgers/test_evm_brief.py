"""Tests of the low-gas fast path for read-only EVM calls: it gives the same result as a call with full gas."""

import pytest
from evm_world import assemble

from raclette.chain.dict_state import DictState
from raclette.chain.ledger import BlockContext
from raclette.ledgers.evm.addresses import DELEGATION
from raclette.ledgers.evm.contract import Message
from raclette.ledgers.evm.ledger import Evm
from raclette.ledgers.evm.machines import machine_called
from raclette.ledgers.evm.simulated_calls import BRIEF_GAS, ignores_gas

CONTRACT, OTHER = b"\xc0" * 20, b"\xde" * 20
ANSWER = " 0 MSTORE 32 0 RETURN"
ROUNDS = "0 JUMPDEST 1 ADD DUP1 {} GT 2 JUMPI"  # so many, of 26 gas each


def ask(text, machine="native"):
    """Return the result of the fast path (None if it does not apply) and that of the full call."""
    evm = Evm(1, machine=machine_called(machine))
    codes = {CONTRACT: text, OTHER: "GAS" + ANSWER}
    state = DictState(
        evm.genesis({"0x" + at.hex(): {"code": "0x" + assemble(code).hex()} for at, code in codes.items()})
    )
    question = Message(bytes(20), 0, CONTRACT, 0, b"", 50_000_000), BlockContext(1, 0, bytes(20), 0, 30_000_000), state
    return evm.call_if_brief(*question), evm.call(*question)


@pytest.mark.parametrize("text", ["7 5 SSTORE 5 SLOAD" + ANSWER, "0 0 REVERT", ROUNDS.format(1_000) + ANSWER])
def test_fast_path_gives_the_result_of_the_full_call(text):
    soon, late = ask(text)
    assert soon == late


def test_fast_path_skips_code_that_reads_gas_or_needs_much():
    forwarded = f"32 0 0 0 {int.from_bytes(OTHER)} 40000000 STATICCALL 32 0 RETURN"
    for text in ("GAS" + ANSWER, forwarded):
        soon, late = ask(text)
        assert soon is None
        assert int.from_bytes(late.output) > BRIEF_GAS
    soon, late = ask(ROUNDS.format(BRIEF_GAS) + ANSWER)
    assert soon is None
    assert late.succeeded


def test_fast_path_is_not_used_with_the_plain_machine():
    assert ask("7" + ANSWER, "plain")[0] is None


def test_gas_analysis_ignores_unreachable_code():
    """Most contracts end in data, which can contain any byte."""
    assert ignores_gas(assemble("STOP GAS"))
    assert not ignores_gas(assemble("STOP JUMPDEST GAS"))
    assert ignores_gas(bytes((0x61, 0x5A, 0xF1, 0x00)))  # PUSH2 of two such bytes
    assert not ignores_gas(bytes((0x60, 0x00, 0x5A)))


def test_delegated_code_is_assumed_to_read_gas():
    assert not ignores_gas(DELEGATION + OTHER)
