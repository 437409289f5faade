"""What a ledger is examined with, and what the parts of its exam have in common."""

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
    """Notes whether it was written, and insists on bytes."""

    def __init__(self, entries: Mapping[bytes, bytes]) -> None:
        super().__init__(entries)
        self.writes = 0

    def set(self, key: bytes, value: bytes | None) -> None:
        """Write (None removes)."""
        claim(type(key) is bytes and (value is None or type(value) is bytes), "keys and values of the state are bytes")
        self.writes += 1
        super().set(key, value)


def claim(holds: bool, words: str) -> None:
    """Raises InvariantBroken if it does not hold."""
    if not holds:
        raise InvariantBroken(f"ledger exam: {words}")


def run(
    ledger: Ledger,
    context: BlockContext,
    transactions: Iterable[Transaction],
    entries: State,
    *,
    strict: bool = True,
) -> tuple[Execution, State]:
    """A block on that state, and the state after it."""
    state = ExamState(entries)
    return ledger.execute(context, transactions, state, strict=strict), state.entries


def begin(make_ledger: MakeLedger, samples: LedgerSamples) -> tuple[Ledger, State, list[Transaction]]:
    """A ledger, its first state, and the valid samples."""
    ledger = make_ledger()
    return ledger, ledger.genesis(samples.alloc), [ledger.decode(raw) for raw in samples.valid]
