"""Ledger instance and sample transactions for `raclette exam data`.

The exam is a ledger's conformance test. `data` is an append-only log of signed *entries*, and an application's *rule*
decides which of them are valid, given the `past` entries.
"""

from raclette.exams.ledger.suite import LedgerSamples
from raclette.exams.ledgers import ALICE, BOB, CAROL, CHAIN, CONTEXT, GARBAGE, Exam, alloc_of
from raclette.ledgers.data import Data, Entry, Past, sign_entry
from raclette.primitives import rlp
from raclette.primitives.keys import checksum_address


def once_each(entry: Entry, past: Past) -> bool:
    """Accept one entry per author, and never the data "lie". A sample rule."""
    return entry.data != b"lie" and next(past.by(entry.author), None) is None


def _samples() -> LedgerSamples:
    """Return samples for `once_each`; without a rule no entry would be invalid."""
    # The genesis accounts: Alice has a balance, and Bob a node in the validator registry.
    alloc = alloc_of({ALICE: 5}) | {checksum_address(BOB.address): {"node": "0x" + "ab" * 32}}
    valid = [sign_entry(key, chain_id=CHAIN, data=data) for key, data in ((ALICE, b"yes"), (BOB, b"no"))]
    lie = sign_entry(CAROL, chain_id=CHAIN, data=b"lie")
    # The lists are the valid, the invalid and the undecodable samples. The last one has a signature of zeros.
    return LedgerSamples(alloc, CONTEXT, valid, [lie], [*GARBAGE, rlp.encode([b"x", bytes(65)])])


EXAM = Exam(lambda: Data(CHAIN, parameters={"rule": "once-each"}, rule=once_each), _samples())
