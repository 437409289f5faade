"""Tests that the explorer shows the payment of a `coins` transaction whose request has failed."""

import asyncio

import pytest
from rpc_world import CHAIN_ID, FakeBackend
from test_consensus_pages import Visitor

from raclette.chain.genesis import Genesis
from raclette.chain.presets import even_alloc, sample_key
from raclette.ledgers.coins.script import lock_to
from raclette.ledgers.coins.transaction import Coin, Output, roll_output, sign_spend

FUNDS = 10**18


@pytest.mark.slow
@pytest.mark.parametrize("fee", [0, 10**15])
def test_failed_request_is_shown_with_the_payment_that_it_has_made(fee):
    backend = FakeBackend(Genesis("pbft", "coins", CHAIN_ID, alloc=even_alloc(1, FUNDS)))
    payer, payee = sample_key(0), sample_key(1).address

    def outputs_of(owner):
        return backend.ledger.query("outputs", [owner], backend.state(backend.head.hash))

    (funds,) = outputs_of(payer.address)
    outpoint = bytes.fromhex(funds["outpoint"][2:])
    coin = Coin(outpoint[:32], int.from_bytes(outpoint[32:]), Output(FUNDS, lock_to(payer.address)))
    # The payer is not in the validator registry, so it cannot leave it.
    outputs = [Output(FUNDS - fee, lock_to(payee)), roll_output(b"")]
    digest = asyncio.run(backend.submit(sign_spend(CHAIN_ID, [coin], outputs, [[payer]])))
    backend.mine(final=True)
    assert [output["amount"] for output in outputs_of(payee)] == [FUNDS - fee]

    visitor = Visitor(backend)
    page = visitor.read(f"tx/0x{digest.hex()}")
    assert "Transaction failed" in page
    assert "The payment was made" in page
    assert "nothing else changed" not in page
    assert "no effect" not in page
    assert "failed" in visitor.read("txs")
    assert "unpaid" not in visitor.page
