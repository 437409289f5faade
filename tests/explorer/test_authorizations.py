"""Tests that pages show EIP-7702: a transaction's authorizations, and an account's delegate."""

import re

import pytest
from sample_pages import REVERTS, authorization
from test_effects import page_of
from test_pages import words

pytestmark = pytest.mark.slow

ZERO = "0x" + "00" * 20


def send(world, *authorizations, to=ZERO):
    world.ask("anvil_setCode", REVERTS, "0x5f5ffd")
    return world.send(to=to, gas="0x100000", authorizationList=authorizations)


def states(page):
    return re.findall(r"\b(applied|skipped|unknown|not executed) (?:Delegation|Revocation)", page)


def test_failed_transaction_names_the_delegation_that_stays(world):
    owner = world.accounts[1]
    page = page_of(world, send(world, authorization(1), to=REVERTS)).lower()
    assert f"applied delegation of {owner} to {REVERTS}" in page
    assert "does not undo" in page
    assert "tried to" not in page
    assert "nothing else changed" not in page
    assert "code changed" in page
    account = words(world.visit(f"/address/{owner}"))
    assert f"Delegate {REVERTS}" in account
    assert "No ABI" not in account


def test_revocation_is_named_and_is_no_payment(world):
    send(world, authorization(1))
    page = page_of(world, send(world, authorization(1, ZERO, nonce=1)))
    assert "applied Revocation" in page
    assert "paid" not in page.partition("Transaction hash")[0]
    assert "Delegate" not in words(world.visit(f"/address/{world.accounts[1]}"))


def test_authorizations_are_applied_as_the_evm_applies_them(world):
    def nonces():
        return [world.number("eth_getTransactionCount", one, "latest") for one in world.accounts[:4]]

    world.ask("anvil_setCode", world.accounts[3], "0x00")
    own = nonces()[0]
    cases = [
        (authorization(0, nonce=own), "skipped"),
        (authorization(0, nonce=own + 1), "applied"),
        (authorization(1, nonce=1), "skipped"),
        (authorization(1), "applied"),
        (authorization(1), "skipped"),
        (authorization(1, ZERO, nonce=1), "applied"),
        (authorization(2, chain_id=5), "skipped"),
        (authorization(2) | {"r": "0x0"}, "skipped"),
        (authorization(3), "skipped"),
    ]
    assert states(page_of(world, send(world, *(one for one, _ in cases)))) == [state for _, state in cases]
    assert nonces() == [own + 2, 2, 0, 0]


def test_failure_with_only_skipped_authorizations_changed_nothing_else(world):
    assert "nothing else changed" in page_of(world, send(world, authorization(1, nonce=7), to=REVERTS))


def test_page_without_the_earlier_state_neither_claims_nor_denies_a_delegation(world, monkeypatch):
    monkeypatch.setattr("raclette.explorer.pages.transactions.QUICK_GAS_BEFORE", -1)
    receipt = send(world, authorization(1), to=REVERTS)
    page = page_of(world, receipt)
    assert states(page) == ["unknown"]
    assert "nothing else changed" not in page
    path = f"/tx/{receipt['transactionHash']}"
    (link,) = set(re.findall(r'href="(\?[^"#]*)', world.visit(path).text))
    traced = words(world.visit(path + link))
    assert states(traced) == ["applied"]
    assert "It failed: the contract reverted" in traced


def test_authorization_of_a_pending_transaction_is_not_executed(world):
    world.ask("evm_setAutomine", False)
    fields = {"from": world.accounts[0], "to": ZERO, "authorizationList": [authorization(1)]}
    assert states(words(world.visit(f"/tx/{world.ask('eth_sendTransaction', fields)}"))) == ["not executed"]
