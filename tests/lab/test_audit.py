"""Tests of the balance audit: it has a row per node and flags double spends that reach the chain."""

import pytest

from raclette.lab.audit.balances import PaidBlock, compute_books
from raclette.lab.audit.run import AuditRun, Plan
from raclette.lab.audit.wallets import Payment
from raclette.protocols import PROTOCOLS

# Node 0 pays node 1, node 1 signs two payments with nonce 0.
SIGNED = {
    b"honest": Payment(0, 1, 30, 2, 0),
    b"merchant": Payment(1, 0, 50, 1, 0),
    b"friend": Payment(1, 2, 50, 1, 0),
}


def books(*blocks: tuple[bytes, ...], final: tuple[int, ...]) -> list[tuple[int, list[str]]]:
    """Audit three nodes with 100 each; node 2 makes all blocks, at a reward of 5. Return (computed, reasons) rows."""
    chain = [PaidBlock(number, 2, 5, raws) for number, raws in enumerate(blocks, 1)]
    found = compute_books((100, 100, 100), chain, SIGNED, final)
    assert found.legal == (not found.strange and all(row.legal for row in found.rows))
    assert [row.double_spends for row in found.rows] == [0, 1, 0]
    return [(row.computed, row.reasons) for row in found.rows]


def test_books_add_up_payments_fees_and_rewards() -> None:
    assert books((b"honest",), (b"merchant",), final=(118, 79, 113)) == [(118, []), (79, []), (113, [])]


def test_books_name_the_payer_of_a_double_spend_that_stands_on_the_chain() -> None:
    found = books((b"honest", b"merchant"), (b"friend",), final=(118, 28, 164))
    assert found == [(118, []), (28, ["blocks 1 and 2 have payments that spend the same money"]), (164, [])]


def test_books_name_a_repeated_payment_and_money_that_was_not_there() -> None:
    _, (left, reasons), _ = books((b"merchant",), (b"merchant", b"merchant"), final=(250, -53, 118))
    assert left == -53
    assert reasons.count("blocks 1 and 2 have the same payment") == 2
    assert any(reason.startswith("block 2: spends ") for reason in reasons)


def test_books_compare_with_the_state_and_find_unsigned_transactions() -> None:
    (_, reasons), *_ = books((), final=(10**18, 100, 105))
    assert reasons == ["the state has 1, the payments add up to 0.0000000000000001"]
    found = compute_books((1,), [PaidBlock(1, 0, 0, [b"forged"])], {}, (1,))
    assert (found.strange, found.legal) == ((1,), False)


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_audit_finds_every_balance_legal_on_every_protocol(protocol: str) -> None:
    audited = AuditRun(Plan(protocol, nodes=4, spenders=4, blocks=2)).audit()
    assert (audited.legal, audited.report.violations) == (True, [])
    assert [row.initial for row in audited.books.rows] == [100 * 10**18 * (1 + node) for node in range(4)]
    assert sum(row.double_spends for row in audited.books.rows) > 0


@pytest.mark.parametrize("ledger", ["bank", "evm", "coins"])
def test_audit_rejects_a_doctored_chain_on_every_ledger_with_money(ledger: str) -> None:
    run = AuditRun(Plan("pbft", ledger, nodes=4, spenders=4, blocks=3))
    assert run.audit().legal
    chain = list(run._blocks(run._lowest()))
    paid = chain[0].payments[0]
    rival = next(raw for raw, said in run.signed.items() if raw != paid and said.spends == run.signed[paid].spends)
    doctored = [chain[0]._replace(payments=[*chain[0].payments, rival]), *chain[1:]]
    found = compute_books(run.config.balances, doctored, run.signed, [row.final for row in run.books().rows])
    assert "block 1 has payments that spend the same money" in found.rows[run.signed[paid].payer].reasons
