"""Re-execution of transactions on their original state, for tracers."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, TypeAlias, TypeVar

from raclette.chain.block import Block
from raclette.chain.ledger import BlockContext, StateReader, StateWriter
from raclette.ledgers.evm.contract import Message, Result
from raclette.ledgers.evm.overrides import SimulatedContext, suppose
from raclette.primitives.errors import Refused
from raclette.rpc.errors import server_error
from raclette.rpc.lookup import ContractLedger, find_block, require_contracts, require_header
from raclette.rpc.parameter_types import BlockRef
from raclette.rpc.read_only_calls import ReadOnlyCall, impossible
from raclette.rpc.render import hex_data
from raclette.rpc.state_snapshots import StateSnapshot
from raclette.rpc.table import Context
from raclette.rpc.traces.budget import Budget

if TYPE_CHECKING:  # the Python EVM is imported only for tracing
    from raclette.ledgers.evm.plain.tracing import ExecutionObserver

T = TypeVar("T")


@dataclass(slots=True)
class ReplayedTransaction:
    """A transaction to trace. `execute` advances `state` and `logs_before`, the block's log count, past it."""

    ledger: ContractLedger
    message: Message
    context: BlockContext
    state: StateWriter
    budget: Budget
    logs_before: int = 0
    # Block and transaction as Parity's traces name them; nothing for a call that is in no block.
    place: Mapping[str, Any] = field(default_factory=dict)

    def execute(self, watcher: "ExecutionObserver | None" = None, *, state: StateWriter | None = None) -> Result:
        """Execute it; a watcher makes this slow. `state` may wrap `self.state`. Raises Refused."""
        message, state = self.message, state or self.state
        result = self.ledger.try_out(message, self.context, state, strict=not message.free, watcher=watcher)
        self.logs_before += len(result.logs)
        return result


Tracer: TypeAlias = Callable[[ReplayedTransaction], bytes]
"""Executes a transaction, and answers JSON of what it did."""


@dataclass(slots=True)
class _ReplayContext:
    """A block that is to be executed again, on the state after its parent."""

    ledger: ContractLedger
    messages: Sequence[Message]
    context: BlockContext
    before: StateReader


async def _set(context: Context, block: Block, end: int) -> _ReplayContext:
    """Prepare the replay of the block's transactions before index `end`. Raises RpcError."""
    view, ledger = context.view, require_contracts(context.view)
    if not block.number:
        raise server_error("genesis is not traceable")
    parent = require_header(view, BlockRef(hash=block.parent_hash))
    snapshot = await context.lookup.snapshot(view, parent)
    transactions = await context.lookup.transactions(view, block)

    def hash_before(number: int) -> bytes:
        return parent.hash if number == parent.number else snapshot.block_hash(number)

    surroundings = SimulatedContext.of(block.header, hash_before)
    return _ReplayContext(ledger, [each.prepared for each in transactions[:end]], surroundings, snapshot.state)


def find_placed(context: Context, transaction_hash: bytes) -> tuple[Block, int] | None:
    """Return the block that contains the transaction and its index, or None."""
    found = context.view.locate(transaction_hash)
    block = None if found is None else context.view.block(found.header.hash)
    return None if found is None or block is None else (block, found.index)


def require_block(context: Context, ref: BlockRef) -> Block:
    """Return the block that `ref` names. Raises RpcError if there is none."""
    block = find_block(context.view, ref)
    if block is None:
        name = f"#{ref.number}" if ref.hash is None else hex_data(ref.hash)
        raise server_error(f"block {name} not found")
    return block


def place_of(block: Block, index: int) -> dict[str, Any]:
    """Name a transaction by its place in a block, as Parity's traces do."""
    return {
        "blockHash": hex_data(block.hash),
        "blockNumber": block.number,
        "transactionHash": hex_data(block.transaction_hashes[index]),
        "transactionPosition": index,
    }


async def trace_again(
    context: Context, block: Block, tracer: Tracer, first: int, end: int, budget: Budget | None = None
) -> list[bytes]:
    """Trace the block's transactions `first` to `end` - 1. Several blocks may share `budget`. Raises RpcError."""
    scene = await _set(context, block, end)
    budget = budget or Budget(context.limits)

    def work() -> list[bytes]:
        state = suppose(scene.before, {})
        results = scene.ledger.advance(budget.each(scene.messages[:first]), scene.context, state)
        logs, told = sum(len(result.logs) for result in results), []
        for index, message in enumerate(budget.each(scene.messages[first:]), first):
            turn = ReplayedTransaction(
                scene.ledger, message, scene.context, state, budget, logs, place_of(block, index)
            )
            told.append(tracer(turn))
            logs = turn.logs_before
        return told

    return await _run(context, work)


async def snapshot_within(context: Context, block: Block, index: int) -> StateSnapshot:
    """Return the state snapshot before the block's transaction `index`. Raises RpcError."""
    if index >= len(block.transactions):
        raise server_error(f"transaction index {index} out of range for block 0x{block.hash.hex()}")
    scene = await _set(context, block, index)

    def work() -> StateReader:
        state = suppose(scene.before, {})
        scene.ledger.advance(Budget(context.limits).each(scene.messages), scene.context, state)
        return state

    return StateSnapshot(await _run(context, work), scene.context.block_hash)


async def trace_question(context: Context, question: ReadOnlyCall, tracer: Tracer) -> bytes:
    """Trace a call that is in no block; it pays no fees. Raises RpcError."""
    message = question.message._replace(free=True)

    def work() -> bytes:
        state, budget = suppose(question.state, {}), Budget(context.limits)
        return tracer(ReplayedTransaction(question.ledger, message, question.context, state, budget))

    return await _run(context, work)


async def _run(context: Context, work: Callable[[], T]) -> T:
    """Run `work` in the trace thread. Raises RpcError."""
    try:
        return await context.lookup.trace(context.client, work)
    except Refused as refused:
        raise impossible(refused) from None
