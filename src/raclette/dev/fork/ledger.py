"""The EVM ledger of a forked development chain."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from raclette.chain.genesis import Genesis
from raclette.chain.ledger import BlockContext, Execution, StateReader, StateWriter, Transaction
from raclette.dev.fork.remote_state import Origin
from raclette.dev.fork.state import ForkedState
from raclette.dev.ledger import DevLedger
from raclette.ledgers.evm.block_hashes import HISTORY_ADDRESS, has_standard_history, history_entry
from raclette.ledgers.evm.contract import Machine, Message, Result
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.overrides import SimulatedContext
from raclette.ledgers.evm.records import encode_account, read_account
from raclette.primitives.hashing import ZERO_HASH

if TYPE_CHECKING:
    from raclette.ledgers.evm.plain.tracing import ExecutionObserver


class ForkLedger(DevLedger):
    """A `DevLedger` whose executing methods raise `Missing` with all remote keys that they lacked."""

    def __init__(self, genesis: Genesis, origin: Origin) -> None:
        super().__init__(genesis)
        self._origin = origin

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Execute a block; nothing is written if state is missing."""
        # The state of a read-only call is already a forked one.
        forked = state if isinstance(context, SimulatedContext) else ForkedState(state, self._origin)
        with self._origin.guessing() as questions:
            noted = _note(transactions, questions)
            execution = super().execute(self._behind(context), noted, forked, strict=strict)
        if isinstance(forked, ForkedState) and forked is not state:
            for key, value in forked.changes().items():
                state.set(key, value)
        return execution

    def open_block(self, context: BlockContext, state: StateWriter) -> tuple[Fork, Machine]:
        """Write the parent's hash before the standard contract does, which would fetch a remote slot in every block."""
        if self.fork_of(context, state) >= Fork.PRAGUE and has_standard_history(state):
            state.set(*history_entry(context.number - 1, context.parent_hash))
            state.set(HISTORY_ADDRESS, encode_account(read_account(state, HISTORY_ADDRESS), has_storage=True))
        return super().open_block(context, state)

    def journal(self, state: StateReader) -> ForkedState:
        return ForkedState(state, self._origin)

    def call(self, message: Message, context: BlockContext, state: StateReader) -> Result:
        return self._guess(super().call, message, context, state)

    def call_at_once(self, message: Message, context: BlockContext, state: StateReader) -> Result | None:
        """Return None: `call` collects all missing keys in one run."""
        return None

    def try_out(
        self,
        message: Message,
        context: BlockContext,
        state: StateWriter,
        *,
        strict: bool,
        watcher: "ExecutionObserver | None" = None,
    ) -> Result:
        return self._guess(super().try_out, message, context, state, strict=strict, watcher=watcher)

    def play(
        self,
        message: Message,
        context: BlockContext,
        state: StateWriter,
        *,
        strict: bool,
        watcher: "ExecutionObserver | None" = None,
    ) -> Result:
        return self._guess(super().play, message, context, state, strict=strict, watcher=watcher)

    def advance(self, messages: Iterable[Message], context: BlockContext, state: StateWriter) -> list[Result]:
        with self._origin.guessing():
            return super().advance(messages, self._behind(context), state)

    def _guess(
        self, answer: Callable[..., Result], message: Message, context: BlockContext, state: StateReader, **how: Any
    ) -> Result:
        """Return `answer`'s result for the message, or raise `Missing` with all keys that it lacked."""
        with self._origin.guessing() as questions:
            questions.append(message)
            return answer(message, self._behind(context), state, **how)

    def _behind(self, context: BlockContext) -> BlockContext:
        """Return the context with the forked chain's block hashes added."""
        own, origin = context.block_hash, self._origin

        def block_hash(number: int) -> bytes:
            return own(number) if number > origin.place.number else origin.block_hash(number) or ZERO_HASH

        return replace(context, block_hash=block_hash)


def _note(transactions: Iterable[Transaction], questions: list[Message]) -> Iterator[Transaction]:
    for transaction in transactions:
        questions.append(transaction.prepared)
        yield transaction
