"""Ledger factory and sample transactions for `raclette exam bank`, the conformance tests of the payment ledger."""

from functools import partial

from raclette.chain.transaction import LEGACY, sign_transaction, sign_transfer
from raclette.exams.ledger.suite import LedgerSamples
from raclette.exams.ledgers import ALICE, BOB, CAROL, CHAIN, CONTEXT, GARBAGE, Exam, alloc_of
from raclette.ledgers.bank import Bank, sign_registration
from raclette.primitives.keys import AccountKey


def _samples() -> LedgerSamples:
    """Return transactions that are valid in this order, ones that decode but cannot run, and undecodable bytes."""

    def pay(key: AccountKey, nonce: int, to: AccountKey, value: int) -> bytes:
        return sign_transfer(key, chain_id=CHAIN, nonce=nonce, to=to.address, value=value, fee=1)

    # Gas limit and fee cap exceed the actual cost; the balance must cover the maximum.
    sign_with_margin = partial(sign_transaction, gas=30_000, max_fee=2, max_priority_fee=1)
    valid = [
        sign_with_margin(ALICE, chain_id=CHAIN, nonce=0, to=BOB.address, value=100),
        pay(BOB, 0, CAROL, 500_000),
        pay(CAROL, 0, CAROL, 7),
        sign_transaction(ALICE, chain_id=CHAIN, nonce=1, to=BOB.address, max_fee=3, kind=LEGACY),
        sign_registration(BOB, chain_id=CHAIN, nonce=1, name="bob"),
    ]
    # A nonce gap, and an amount above the balance.
    invalid = [pay(ALICE, 9, BOB, 1), pay(BOB, 0, ALICE, 10**9)]
    # The added garbage is an EIP-1559 transaction without fields.
    return LedgerSamples(alloc_of({ALICE: 10**6, BOB: 10**6}), CONTEXT, valid, invalid, [*GARBAGE, b"\x02\xc0"])


EXAM = Exam(lambda: Bank(CHAIN), _samples())
