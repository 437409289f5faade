"""The exam of `community` with a treasury: the general checks, then drawn cases against the model.

The *exam* is a ledger's conformance test, and the *treasury* (spec/treasury.md) a community's own money, issued from
the account RESERVE. A *case* is a random genesis with blocks, which both the ledger and its reference model execute.
"""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from raclette.chain.transaction import sign_transaction, sign_transfer
from raclette.exams.ledger.samples import LedgerSamples, claim
from raclette.exams.ledgers import ALICE, BOB, CAROL, CHAIN, CONTEXT, DAVE, GARBAGE, Exam, alloc_of
from raclette.lab.hunt.ledgers import LedgerSchedule, play
from raclette.lab.hunt.ledgers.schedule import draw_case
from raclette.lab.hunt.outcome import Outcome
from raclette.ledgers.community import Community, make_ledger
from raclette.ledgers.community.treasury.actions import RESERVE, encode_action
from raclette.ledgers.traits import TREASURY
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.question import Question

CASES = 40
_PARAMETERS = {
    TREASURY: {"name": "Town", "currency": "Taler", "symbol": "T", "decimals": 18, "recoverySeconds": 1},
    # Alice administers, and all accounts of genesis ("alloc") may send.
    "permissions": {"admin": [checksum_address(ALICE.address)], "send": "alloc", "issue": []},
}


def _sign_action(key: AccountKey, nonce: int, verb: str, *arguments: int | bytes) -> bytes:
    return sign_transaction(key, chain_id=CHAIN, nonce=nonce, to=RESERVE, data=encode_action(verb, *arguments))


def _samples() -> LedgerSamples:
    """Return samples for the first block. Actions such as "join" and "claim" are valid only in later ones."""
    valid = [
        sign_transfer(BOB, chain_id=CHAIN, nonce=0, to=ALICE.address, value=100),
        _sign_action(ALICE, 0, "issue", 500),
        sign_transfer(ALICE, chain_id=CHAIN, nonce=1, to=RESERVE, value=100),
        # An invitation worth 50, valid until the time 100, which Carol's key can redeem.
        _sign_action(ALICE, 2, "invite", 50, 100, CAROL.address),
        # Begins the recovery of Bob's account, with Dave's address as the new one.
        _sign_action(ALICE, 3, "recover", BOB.address, DAVE.address),
    ]
    # A payment to a non-member, an issue without permission, and a join without an invitation.
    invalid = [
        sign_transfer(BOB, chain_id=CHAIN, nonce=0, to=DAVE.address, value=1),
        _sign_action(BOB, 1, "issue", 1),
        _sign_action(DAVE, 0, "join", DAVE.address),
    ]
    alloc = alloc_of({ALICE: 1_000, BOB: 1_000}) | {checksum_address(RESERVE): {"balance": 1_000}}
    # An issue of 0 must not even decode.
    return LedgerSamples(
        alloc, replace(CONTEXT, reward=0), valid, invalid, [*GARBAGE, _sign_action(ALICE, 0, "issue", 0)]
    )


def run_case(seed: int) -> Outcome:
    """Draw a case, and compare the ledger with the model. The outcome's `breaches` are their disagreements."""
    case = draw_case(Community.name, seed, TREASURY)
    return play(LedgerSchedule(protocol="", seed=seed, stories=(case,)), tactic="ledger")


def model_questions() -> Iterator[Question]:
    """Yield the check's title and hint; when resumed, run the cases. Raises InvariantBroken if one fails."""
    yield Question(
        f"the treasury agrees with its model in {CASES} drawn chains",
        "`raclette hunt pbft --ledger community --tactic ledger` draws such chains, and shrinks a failing one",
    )
    for seed in range(CASES):
        breaches = run_case(seed).breaches
        claim(not breaches, "the treasury agrees with its model: " + "; ".join(map(str, breaches)))


class _ExamWithModel(Exam):
    def questions(self) -> Iterator[Question]:
        yield from super().questions()
        yield from model_questions()


EXAM = _ExamWithModel(partial(make_ledger, CHAIN, parameters=_PARAMETERS), _samples())
