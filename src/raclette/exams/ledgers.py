"""What each ledger is examined with: `raclette exam bank`, and the tests.

A user's own ledger brings `exam_samples(chain_id)`, which gives `LedgerSamples`. Or it brings nothing, and the samples
are those that its clients send (`sample_transactions`): the first of them are valid, and one that comes much later is
not, for what its account sends before is missing.
"""

from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any, NamedTuple

from raclette.chain.genesis import CHAIN_ID_DEFAULT, GAS_LIMIT_DEFAULT, Genesis, even_alloc
from raclette.chain.ledger import BlockContext
from raclette.chain.presets import SAMPLE_BALANCE
from raclette.exams.ledger.samples import ExamState, begin, claim, run
from raclette.exams.ledger.suite import LedgerSamples, MakeLedger, questions
from raclette.ledgers import find_ledger, lab_of, module_of
from raclette.ledgers.kit import RAISED
from raclette.ledgers.samples import Demand, kit_of
from raclette.primitives.errors import ConfigError
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.question import Question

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
    if declared := lab_of(name, "exam"):
        exam: Exam = declared.EXAM
        return exam
    factory = find_ledger(name)
    make = partial(factory, CHAIN, base_fee=0, gas_limit=GAS_LIMIT_DEFAULT, parameters={})
    own = module_of(name)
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


def alloc_of(balances: Mapping[AccountKey, int]) -> dict[str, Any]:
    """Return a genesis `alloc` with these balances in wei."""
    return {checksum_address(key.address): {"balance": balance} for key, balance in balances.items()}
