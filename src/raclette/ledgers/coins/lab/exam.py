"""Ledger instance and sample transactions for `raclette exam coins`."""

from raclette.exams.ledger.suite import LedgerSamples
from raclette.exams.ledgers import ALICE, BOB, CAROL, CHAIN, CONTEXT, GARBAGE, Exam, alloc_of
from raclette.ledgers.coins import Coin, Coins, Output, lock_to, sign_spend
from raclette.ledgers.coins.samples import genesis_coin
from raclette.ledgers.coins.transaction import coins_made
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey


def _samples() -> LedgerSamples:
    """Return a payment, one that merges its output with a genesis coin, and one with two signers."""

    def to(key: AccountKey, amount: int) -> Output:
        return Output(amount, lock_to(key.address))

    alloc = alloc_of({ALICE: 1_000_000, BOB: 500_000})
    alices, bobs = (genesis_coin(key.address, alloc) for key in (ALICE, BOB))
    assert alices is not None
    assert bobs is not None
    first = [to(BOB, 100_000), Output(400_000, lock_to(ALICE.address, BOB.address)), to(ALICE, 499_000)]
    pay = sign_spend(CHAIN, [alices], first, [[ALICE]])
    made = coins_made(keccak256(pay), first)
    join = sign_spend(CHAIN, [bobs, made[0]], [to(CAROL, 550_000), to(BOB, 49_000)], [[BOB], [BOB]])
    shared = sign_spend(CHAIN, [made[1]], [to(CAROL, 400_000)], [[ALICE, BOB]])
    unknown = Coin(b"\x07" * 32, 0, to(ALICE, 5))
    invalid = [
        sign_spend(CHAIN, [unknown], [to(BOB, 5)], [[ALICE]]),
        sign_spend(CHAIN, [alices._replace(output=to(ALICE, 7))], [to(BOB, 7)], [[ALICE]]),
    ]
    garbage = [*GARBAGE, b"\x55", b"\x55\xc0", b"\x55" + b"\xff" * 9]
    return LedgerSamples(alloc, CONTEXT, [pay, join, shared], invalid, garbage)


EXAM = Exam(lambda: Coins(CHAIN), _samples())
