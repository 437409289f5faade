"""Tests of the development ledger's decoded transactions and immediate calls."""

import pytest

from raclette.chain.impersonation import stamp
from raclette.dev.chain import DevChain
from raclette.dev.ledger import DECODED_MAX, DevLedger
from raclette.dev.rpc_table import Plan, make_genesis
from raclette.ledgers.evm.contract import Message
from raclette.ledgers.evm.overrides import SimulatedContext

SOMEONE = b"\xc0" * 20


def test_ledger_keeps_only_the_newest_decoded_transactions():
    ledger = DevLedger(make_genesis(Plan(accounts=1)))
    fields = {"to": SOMEONE, "value": 0, "data": b"", "gas": 21_000, "max_fee": 1, "max_priority_fee": 0}
    raws = [
        stamp(SOMEONE, chain_id=ledger.chain_id, nonce=nonce, access_list=(), **fields)
        for nonce in range(DECODED_MAX + 1)
    ]
    decoded = [ledger.decode(raw) for raw in raws]
    assert ledger.decode(raws[1]) is decoded[1]
    again = ledger.decode(raws[0])
    assert again is not decoded[0]
    assert again == decoded[0]


@pytest.mark.parametrize("is_native", [True, False])
def test_ledger_answers_a_call_that_reads_gas_at_once_only_on_the_native_evm(monkeypatch, is_native):
    monkeypatch.setattr(DevLedger, "is_quick", is_native)
    dev = DevChain(make_genesis(Plan(accounts=1)))
    dev.edit(SOMEONE, code=bytes.fromhex("5a5f5260205ff3"))  # returns GAS
    message, context = Message(bytes(20), 0, SOMEONE, 0, b"", 5_000_000), SimulatedContext.of(dev.head, bytes)
    result = dev.ledger.call_if_brief(message, context, dev.state)
    assert (result and int.from_bytes(result.output)) == (5_000_000 - 21_002 if is_native else None)
