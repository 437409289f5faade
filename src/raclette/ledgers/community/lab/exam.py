"""Ledger instances, also with contracts or a treasury, and sample transactions for `raclette exam community`.

The exam is a ledger's conformance test. `community` combines payments, names, elections, *entries* (stored data) and
*stamps* (notarised file hashes).
"""

from functools import partial

from raclette.chain.transaction import sign_transaction, sign_transfer
from raclette.exams.ledger.suite import LedgerSamples
from raclette.exams.ledgers import ALICE, BOB, CAROL, CHAIN, CONTEXT, GARBAGE, Exam, alloc_of
from raclette.ledgers.bank import sign_registration
from raclette.ledgers.community import make_ledger
from raclette.ledgers.community.entries import sign_entry
from raclette.ledgers.community.lab import treasury_exam
from raclette.ledgers.community.notary import NOTARY_ADDRESS, sign_stamp
from raclette.ledgers.poll import Election, Open, Vote, sign_action
from raclette.ledgers.traits import CONTRACTS, TREASURY

_FILE = b"\xf1" * 32  # a file's hash


def _samples() -> LedgerSamples:
    """Return every kind of transaction, mixed in each sender's nonces. Carol has no account at first."""
    board = Election(b"board", b"Who?", (b"Ann", b"Bo"), opens=0, closes=100, reveals=0, organiser=ALICE.address)
    valid = [
        # Alice opens the election, with Bob and Carol as its voters.
        sign_action(ALICE, chain_id=CHAIN, nonce=0, action=Open(board, (BOB.address, CAROL.address))),
        sign_transfer(ALICE, chain_id=CHAIN, nonce=1, to=BOB.address, value=100),
        sign_stamp(CAROL, chain_id=CHAIN, nonce=0, digest=_FILE),
        sign_action(CAROL, chain_id=CHAIN, nonce=1, action=Vote(b"board", 1)),
        sign_registration(BOB, chain_id=CHAIN, nonce=0, name="bob"),
        sign_entry(BOB, chain_id=CHAIN, nonce=1, data=b'"cheese"'),
        sign_stamp(ALICE, chain_id=CHAIN, nonce=2, digest=_FILE),
    ]
    # These decode but cannot run: a nonce gap, and an amount above the balance.
    invalid = [
        sign_stamp(BOB, chain_id=CHAIN, nonce=9, digest=_FILE),
        sign_transfer(BOB, chain_id=CHAIN, nonce=0, to=ALICE.address, value=10**9),
    ]
    stamp = partial(sign_transaction, ALICE, chain_id=CHAIN, nonce=0, to=NOTARY_ADDRESS, gas=100_000)
    # These must not decode: a stamp with money, and one whose hash is too short.
    garbage = [*GARBAGE, stamp(data=_FILE, value=1), stamp(data=_FILE[1:])]
    return LedgerSamples(alloc_of({ALICE: 10**6, BOB: 10**6}), CONTEXT, valid, invalid, garbage)


EXAM = Exam(lambda: make_ledger(CHAIN), _samples())
# Further exams, each with the genesis parameters that distinguish it.
VARIANTS = (
    ({CONTRACTS: True}, Exam(lambda: make_ledger(CHAIN, parameters={CONTRACTS: True}), EXAM.samples)),
    ({TREASURY: True}, treasury_exam.EXAM),
)
