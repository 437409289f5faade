"""Ledger instance and sample transactions for `raclette exam poll`.

The exam is a ledger's conformance test. `poll` runs elections that are *open* (public votes), *sealed* (commit, then
reveal) or *secret* (encrypted ballots that trustees count).
"""

from typing import Any

from raclette.chain.transaction import sign_transfer
from raclette.exams.ledger.suite import LedgerSamples
from raclette.exams.ledgers import ALICE, BOB, CAROL, CHAIN, CONTEXT, DAVE, GARBAGE, MINER, Exam, alloc_of
from raclette.ledgers.poll import Commit, Election, Enrol, Open, Poll, Vote, commitment, sign_action
from raclette.ledgers.poll.belenios.ballots import VERSION, Question
from raclette.ledgers.poll.secret.actions import Announce, Cancel, Extend, Invite, Remove
from raclette.primitives.keys import AccountKey

# Two genesis elections in which all genesis accounts ("alloc") vote. "board" is sealed, since it has `reveals`, the
# height at which revealing ends.
_DINNER = {"id": "dinner", "question": "What?", "choices": ["raclette", "fondue"], "voters": "alloc"}
_BOARD = {**_DINNER, "id": "board", "closes": 3, "reveals": 5}
# Genesis parameters that allow secret elections and their *corrections*: Remove, Extend and Cancel.
_SECRET = {"rules": 3, "secretBallots": True, "deadlineBlocks": True, "corrections": True}


def _samples() -> LedgerSamples:
    """Return votes in an open election, a sealed one, and one that a transaction opens; then corrections."""

    def sign(key: AccountKey, nonce: int, action: Any) -> bytes:
        return sign_action(key, chain_id=CHAIN, nonce=nonce, action=action)

    opened = Election(b"new", b"Which?", (b"this", b"that"), opens=0, closes=100, reveals=0, organiser=ALICE.address)
    carols_commitment = commitment(CHAIN, b"board", CAROL.address, choice=1, salt=b"\x5a" * 32)
    closes, questions = CONTEXT.timestamp + 3_600, (Question("Which?", ("this", "that")),)
    valid = [
        sign(ALICE, 0, Vote(b"dinner", 0)),
        sign(ALICE, 1, Open(opened, (BOB.address, CAROL.address))),
        sign(BOB, 0, Vote(b"new", 1)),
        sign(CAROL, 0, Commit(b"board", carols_commitment)),
        sign(ALICE, 2, Enrol(b"new", (DAVE.address,))),
        sign(DAVE, 0, Vote(b"new", 0)),
        # A secret election that needs one vote to be counted, and one trustee (Dave) to decrypt.
        sign(ALICE, 3, Announce(b"secret", VERSION, "Which?", "", questions, closes, 1, 1, (("Dave", DAVE.address),))),
        sign(ALICE, 4, Invite(b"secret", ((BOB.address, 2), (CAROL.address, 3)))),  # (voter, weight)
        sign(ALICE, 5, Remove(b"secret", (BOB.address,))),
        sign(ALICE, 6, Extend(b"secret", closes + 1)),
        sign(ALICE, 7, Cancel(b"secret")),
    ]
    invalid = [
        sign(BOB, 0, Vote(b"nothing", 0)),  # unknown election
        sign(BOB, 1, Vote(b"dinner", 7)),  # unknown choice
        sign(DAVE, 0, Vote(b"dinner", 0)),  # not enrolled
        sign(DAVE, 0, Cancel(b"secret")),  # not the organiser
        sign(CAROL, 5, Vote(b"dinner", 0)),  # nonce gap
    ]
    # This ledger has no transfers, so one must not even decode.
    garbage = [*GARBAGE, sign_transfer(ALICE, chain_id=CHAIN, nonce=0, to=MINER, value=0)]
    return LedgerSamples(alloc_of(dict.fromkeys((ALICE, BOB, CAROL), 1_000)), CONTEXT, valid, invalid, garbage)


EXAM = Exam(lambda: Poll(CHAIN, parameters={"elections": [_DINNER, _BOARD], **_SECRET}), _samples())
