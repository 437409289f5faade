"""The EVM ledger of a development chain that continues a remote chain (`--fork`).

`Origin` has the remote state that was fetched so far, and execution never waits for more. The methods here run those of
the base class inside `Origin.collecting_misses`, where unfetched keys read as empty. If there were any, `MissingState`
is raised, and the caller fetches them and retries. The exception also lists the executed messages, so that the other
keys that they need can be prefetched.
"""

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
    """A `DevLedger` whose executing methods raise `MissingState` with all remote keys that they lacked."""

    def __init__(self, genesis: Genesis, origin: Origin) -> None:
        super().__init__(genesis)
        self._origin = origin

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Execute a block; nothing is written if state is missing."""
        # The state of a read-only call is already a forked one.
        forked = state if isinstance(context, SimulatedContext) else ForkedState(state, self._origin)
        with self._origin.collecting_misses() as executed_messages:
            recorded = _record_messages(transactions, executed_messages)
            execution = super().execute(self._with_remote_hashes(context), recorded, forked, strict=strict)
        if isinstance(forked, ForkedState) and forked is not state:
            for key, value in forked.changes().items():
                state.set(key, value)
        return execution

    def open_block(self, context: BlockContext, state: StateWriter) -> tuple[Fork, Machine]:
        """Begin a block, after writing the parent's hash into the contract of block hashes (EIP-2935).

        The contract then writes the same value. Without the local value, it would fetch a remote slot in every block.
        """
        if self.fork_of(context, state) >= Fork.PRAGUE and has_standard_history(state):
            state.set(*history_entry(context.number - 1, context.parent_hash))
            state.set(HISTORY_ADDRESS, encode_account(read_account(state, HISTORY_ADDRESS), has_storage=True))
        return super().open_block(context, state)

    def journal(self, state: StateReader) -> ForkedState:
        """Return a writable overlay that also reads the remote state."""
        return ForkedState(state, self._origin)

    def call(self, message: Message, context: BlockContext, state: StateReader) -> Result:
        return self._run_collecting_misses(super().call, message, context, state)

    def call_if_brief(self, message: Message, context: BlockContext, state: StateReader) -> Result | None:
        """Return None to decline this fast path, so that the caller uses `call`, which collects missing keys."""
        return None

    def call_and_write(
        self,
        message: Message,
        context: BlockContext,
        state: StateWriter,
        *,
        strict: bool,
        watcher: ExecutionObserver | None = None,
    ) -> Result:
        return self._run_collecting_misses(
            super().call_and_write, message, context, state, strict=strict, watcher=watcher
        )

    def simulate_transaction(
        self,
        message: Message,
        context: BlockContext,
        state: StateWriter,
        *,
        strict: bool,
        watcher: ExecutionObserver | None = None,
    ) -> Result:
        return self._run_collecting_misses(
            super().simulate_transaction, message, context, state, strict=strict, watcher=watcher
        )

    def advance(self, messages: Iterable[Message], context: BlockContext, state: StateWriter) -> list[Result]:
        """Replay the first transactions of a block on its parent's state."""
        with self._origin.collecting_misses():
            return super().advance(messages, self._with_remote_hashes(context), state)

    def _run_collecting_misses(
        self, method: Callable[..., Result], message: Message, context: BlockContext, state: StateReader, **options: Any
    ) -> Result:
        """Run a `method` of the base class on the message, or raise `MissingState` with all keys that it lacked."""
        with self._origin.collecting_misses() as executed_messages:
            executed_messages.append(message)
            return method(message, self._with_remote_hashes(context), state, **options)

    def _with_remote_hashes(self, context: BlockContext) -> BlockContext:
        """Return the context with the forked chain's block hashes added."""
        local_hash, origin = context.block_hash, self._origin

        def block_hash(number: int) -> bytes:
            return local_hash(number) if number > origin.fork_block.number else origin.block_hash(number) or ZERO_HASH

        return replace(context, block_hash=block_hash)


def _record_messages(transactions: Iterable[Transaction], executed_messages: list[Message]) -> Iterator[Transaction]:
    """Yield the transactions, and append the EVM message of each to `executed_messages` as it is consumed."""
    for transaction in transactions:
        executed_messages.append(transaction.prepared)
        yield transaction
