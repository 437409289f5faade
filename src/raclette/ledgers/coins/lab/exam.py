"""Ledger factory and sample transactions for `raclette exam coins`, the conformance tests of the UTXO ledger."""

from raclette.exams.ledger.suite import LedgerSamples
from raclette.exams.ledgers import ALICE, BOB, CAROL, CHAIN, CONTEXT, GARBAGE, Exam, alloc_of
from raclette.ledgers.coins import Coin, Coins, Output, lock_to, sign_spend
from raclette.ledgers.coins.samples import genesis_coin
from raclette.ledgers.coins.transaction import coins_made
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey


def _samples() -> LedgerSamples:
    """Return a payment, one that merges its output with a genesis coin, and one with two signers."""

    def output_to(key: AccountKey, amount: int) -> Output:
        return Output(amount, lock_to(key.address))

    alloc = alloc_of({ALICE: 1_000_000, BOB: 500_000})
    alice_coin, bob_coin = (genesis_coin(key.address, alloc) for key in (ALICE, BOB))
    assert alice_coin is not None
    assert bob_coin is not None
    # The second output needs the signatures of both owners. What the outputs leave of the inputs is the fee.
    outputs = [output_to(BOB, 100_000), Output(400_000, lock_to(ALICE.address, BOB.address)), output_to(ALICE, 499_000)]
    # The last argument lists the signing keys of each input.
    payment = sign_spend(CHAIN, [alice_coin], outputs, [[ALICE]])
    new_coins = coins_made(keccak256(payment), outputs)
    merge = sign_spend(
        CHAIN, [bob_coin, new_coins[0]], [output_to(CAROL, 550_000), output_to(BOB, 49_000)], [[BOB], [BOB]]
    )
    two_signers = sign_spend(CHAIN, [new_coins[1]], [output_to(CAROL, 400_000)], [[ALICE, BOB]])
    unknown = Coin(b"\x07" * 32, 0, output_to(ALICE, 5))
    # These decode but cannot run: one spends a coin that does not exist, and one misstates its input's amount.
    invalid = [
        sign_spend(CHAIN, [unknown], [output_to(BOB, 5)], [[ALICE]]),
        sign_spend(CHAIN, [alice_coin._replace(output=output_to(ALICE, 7))], [output_to(BOB, 7)], [[ALICE]]),
    ]
    # 0x55 is the type byte of this ledger's transactions.
    garbage = [*GARBAGE, b"\x55", b"\x55\xc0", b"\x55" + b"\xff" * 9]
    return LedgerSamples(alloc, CONTEXT, [payment, merge, two_signers], invalid, garbage)


EXAM = Exam(lambda: Coins(CHAIN), _samples())
