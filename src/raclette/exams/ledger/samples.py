"""Sample data and shared helpers of the ledger exam, the conformance tests in `suite`.

A *ledger* is the application that executes transactions on a key-value state. `alloc` is the table of initial accounts
in genesis, and a *context* the block data that execution may read: number, time, fees and reward.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from raclette.chain.dict_state import DictState
from raclette.chain.ledger import BlockContext, Execution, Ledger, Transaction
from raclette.primitives.errors import InvariantBroken

MakeLedger = Callable[[], Ledger]
State = dict[bytes, bytes]


@dataclass(frozen=True)
class LedgerSamples:
    """What a ledger is examined with.

    `valid`: at least two raw transactions that can be executed in this order on `alloc` within `context`. `invalid`:
    raw transactions that decode but can be executed neither before nor after `valid`. `undecodable`: bytes that
    `decode` refuses.
    """

    alloc: Mapping[str, Any]
    context: BlockContext
    valid: Sequence[bytes]
    invalid: Sequence[bytes]
    undecodable: Sequence[bytes]


class ExamState(DictState):
    """A state that counts writes and accepts only bytes."""

    def __init__(self, entries: Mapping[bytes, bytes]) -> None:
        super().__init__(entries)
        self.writes = 0

    def set(self, key: bytes, value: bytes | None) -> None:
        """Write (None removes)."""
        claim(type(key) is bytes and (value is None or type(value) is bytes), "keys and values of the state are bytes")
        self.writes += 1
        super().set(key, value)


def claim(holds: bool, requirement: str) -> None:
    """Raise InvariantBroken unless `holds` is true. `requirement` says what should have held."""
    if not holds:
        raise InvariantBroken(f"ledger exam: requirement not met: {requirement}")


def run(
    ledger: Ledger,
    context: BlockContext,
    transactions: Iterable[Transaction],
    entries: State,
    *,
    strict: bool = True,
) -> tuple[Execution, State]:
    """Execute a block on a copy of `entries`; return the execution and the new state.

    With `strict`, an invalid transaction raises InvalidBlock, as at a validator. Otherwise it is left out, as by a
    proposer.
    """
    state = ExamState(entries)
    return ledger.execute(context, transactions, state, strict=strict), state.entries


def begin(make_ledger: MakeLedger, samples: LedgerSamples) -> tuple[Ledger, State, list[Transaction]]:
    """Return a new ledger, its genesis state and the decoded valid samples."""
    ledger = make_ledger()
    return ledger, ledger.genesis(samples.alloc), [ledger.decode(raw) for raw in samples.valid]
