"""What each ledger is examined with: `raclette exam bank`, and the tests.

A user's own ledger brings `exam_samples(chain_id)`, which gives `LedgerSamples`. Or it brings nothing, and the samples
are those that its clients send (`sample_transactions`): the first of them are valid, and one that comes much later is
not, for what its account sends before is missing.
"""

from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Any, NamedTuple

from raclette.chain.genesis import CHAIN_ID_DEFAULT, GAS_LIMIT_DEFAULT, Genesis, even_alloc
from raclette.chain.ledger import BlockContext
from raclette.chain.presets import SAMPLE_BALANCE
from raclette.chain.transaction import LEGACY, sign_transaction, sign_transfer
from raclette.exams.ledger.samples import ExamState, begin, claim, run
from raclette.exams.ledger.suite import LedgerSamples, MakeLedger, questions
from raclette.ledgers import find_ledger
from raclette.ledgers.bank import Bank, sign_registration
from raclette.ledgers.coins import Coin, Coins, Output, lock_to, sign_spend
from raclette.ledgers.coins.samples import genesis_coin
from raclette.ledgers.coins.transaction import coins_made
from raclette.ledgers.data import Data, Entry, Past, sign_entry
from raclette.ledgers.evm.ledger import Evm
from raclette.ledgers.kit import RAISED
from raclette.ledgers.poll import Commit, Election, Enrol, Open, Poll, Vote, commitment, sign_action
from raclette.ledgers.samples import Demand, kit_of
from raclette.primitives import rlp
from raclette.primitives.errors import ConfigError
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.question import Question
from raclette.store import extensions

CHAIN = CHAIN_ID_DEFAULT
ALICE, BOB, CAROL, DAVE = (AccountKey(bytes((number,)) * 32) for number in (1, 2, 3, 4))
MINER = b"\x99" * 20
CONTEXT = BlockContext(number=1, timestamp=1, beneficiary=MINER, base_fee=0, gas_limit=GAS_LIMIT_DEFAULT, reward=50)
GARBAGE = (b"", b"\x00", b"\xc0", b"cheese", bytes(64))
# Of the transactions that clients send: so many accounts, so many that are valid, and one of much later.
_ACCOUNTS, _VALID, _LATE = 4, 12, 60


class Exam(NamedTuple):
    """How the ledger is made, and with what it is examined."""

    make: MakeLedger
    samples: LedgerSamples

    def questions(self) -> Iterator[Question]:
        """One by one; raises InvariantBroken at the first broken claim."""
        yield Question(
            "what clients send raises nothing", "Refused(slug, why) says no; all else is a mistake in the ledger"
        )
        ledger, state, valid = begin(self.make, self.samples)
        for transaction in valid:
            reason, why = ledger.admit(transaction, ExamState(state)).futile or ("", "")
            claim(reason != RAISED, f"what clients send raises nothing, not {why}")
            _, state = run(ledger, self.samples.context, [transaction], state)
        yield from questions(self.make, self.samples)


def exam_of(name: str) -> Exam:
    """Of the ledger `name`. Raises ConfigError if there is no such ledger, or if it lacks samples."""
    if name in EXAMS:
        return EXAMS[name]()
    factory = find_ledger(name)
    make = partial(factory, CHAIN, base_fee=0, gas_limit=GAS_LIMIT_DEFAULT, parameters={})
    own = extensions.find(extensions.LEDGER, name)
    if own is not None and hasattr(own, "exam_samples"):
        return Exam(make, own.exam_samples(CHAIN))
    return Exam(make, _of_clients(name))


def examine(name: str) -> None:
    """The whole exam. Raises ConfigError, and InvariantBroken at the first broken claim."""
    for _ in exam_of(name).questions():
        pass


def _of_clients(name: str) -> LedgerSamples:
    kit = kit_of(name)
    if kit is None:
        raise ConfigError(
            f"the ledger {name!r} has nothing to be examined with; accepted in its module: "
            "sample_transactions(genesis, demand), which simulations send too, or exam_samples(chain_id)"
        )
    genesis = Genesis(protocol="", ledger=name, chain_id=CHAIN, alloc=even_alloc(_ACCOUNTS, SAMPLE_BALANCE))
    sent = kit.transactions(genesis, Demand(_LATE, 1, _ACCOUNTS))
    return LedgerSamples(genesis.alloc, CONTEXT, sent[:_VALID], sent[-1:], GARBAGE)


def _alloc(balances: Mapping[AccountKey, int]) -> dict[str, Any]:
    return {checksum_address(key.address): {"balance": balance} for key, balance in balances.items()}


def _payments() -> LedgerSamples:
    """Of ledgers with Ethereum's transactions and money."""

    def pay(key: AccountKey, nonce: int, to: AccountKey, value: int) -> bytes:
        return sign_transfer(key, chain_id=CHAIN, nonce=nonce, to=to.address, value=value, fee=1)

    # It bids for more gas than it needs, and more for each than it pays: the account must have all of that.
    careful = partial(sign_transaction, gas=30_000, max_fee=2, max_priority_fee=1)
    valid = [
        careful(ALICE, chain_id=CHAIN, nonce=0, to=BOB.address, value=100),
        pay(BOB, 0, CAROL, 500_000),
        pay(CAROL, 0, CAROL, 7),
        sign_transaction(ALICE, chain_id=CHAIN, nonce=1, to=BOB.address, max_fee=3, kind=LEGACY),
        sign_registration(BOB, chain_id=CHAIN, nonce=1, name="bob"),
    ]
    invalid = [pay(ALICE, 9, BOB, 1), pay(BOB, 0, ALICE, 10**9)]
    return LedgerSamples(_alloc({ALICE: 10**6, BOB: 10**6}), CONTEXT, valid, invalid, [*GARBAGE, b"\x02\xc0"])


def _coins() -> LedgerSamples:
    """A payment, one that joins what it has made with a coin of genesis, and one that two have to sign."""

    def to(key: AccountKey, amount: int) -> Output:
        return Output(amount, lock_to(key.address))

    alloc = _alloc({ALICE: 1_000_000, BOB: 500_000})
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


_DINNER = {"id": "dinner", "question": "What?", "choices": ["raclette", "fondue"], "voters": "alloc"}
_BOARD = {**_DINNER, "id": "board", "closes": 3, "reveals": 5}


def _ballots() -> LedgerSamples:
    """Votes in an open and a secret election, and in one that is opened on the way."""

    def sign(key: AccountKey, nonce: int, action: Any) -> bytes:
        return sign_action(key, chain_id=CHAIN, nonce=nonce, action=action)

    opened = Election(b"new", b"Which?", (b"this", b"that"), 0, 100, 0, ALICE.address)
    hidden = commitment(CHAIN, b"board", CAROL.address, 1, b"\x5a" * 32)
    valid = [
        sign(ALICE, 0, Vote(b"dinner", 0)),
        sign(ALICE, 1, Open(opened, (BOB.address, CAROL.address))),
        sign(BOB, 0, Vote(b"new", 1)),
        sign(CAROL, 0, Commit(b"board", hidden)),
        sign(ALICE, 2, Enrol(b"new", (DAVE.address,))),
        sign(DAVE, 0, Vote(b"new", 0)),
    ]
    invalid = [
        sign(BOB, 0, Vote(b"nothing", 0)),
        sign(BOB, 1, Vote(b"dinner", 7)),
        sign(DAVE, 0, Vote(b"dinner", 0)),
        sign(CAROL, 5, Vote(b"dinner", 0)),
    ]
    garbage = [*GARBAGE, sign_transfer(ALICE, chain_id=CHAIN, nonce=0, to=MINER, value=0)]
    return LedgerSamples(_alloc(dict.fromkeys((ALICE, BOB, CAROL), 1_000)), CONTEXT, valid, invalid, garbage)


def once_each(entry: Entry, past: Past) -> bool:
    """A rule for `data`: nobody adds twice, and nobody adds a lie."""
    return entry.data != b"lie" and next(past.by(entry.author), None) is None


def _entries() -> LedgerSamples:
    """Under that rule, for without one everything is valid."""
    alloc = _alloc({ALICE: 5}) | {checksum_address(BOB.address): {"node": "0x" + "ab" * 32}}
    valid = [sign_entry(key, chain_id=CHAIN, data=data) for key, data in ((ALICE, b"yes"), (BOB, b"no"))]
    lie = sign_entry(CAROL, chain_id=CHAIN, data=b"lie")
    return LedgerSamples(alloc, CONTEXT, valid, [lie], [*GARBAGE, rlp.encode([b"x", bytes(65)])])


EXAMS: Mapping[str, Callable[[], Exam]] = {
    "bank": lambda: Exam(lambda: Bank(CHAIN), _payments()),
    "coins": lambda: Exam(lambda: Coins(CHAIN), _coins()),
    "poll": lambda: Exam(lambda: Poll(CHAIN, parameters={"elections": [_DINNER, _BOARD]}), _ballots()),
    "data": lambda: Exam(lambda: Data(CHAIN, parameters={"rule": "once-each"}, rule=once_each), _entries()),
    "evm": lambda: Exam(lambda: Evm(CHAIN), _payments()),
}

__all__ = ["ALICE", "BOB", "CAROL", "CHAIN", "DAVE", "EXAMS", "MINER", "Exam", "exam_of", "examine"]
