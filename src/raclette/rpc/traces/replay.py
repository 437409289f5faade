"""Re-execution of transactions on their original state, for tracers.

The node stores states only at block boundaries. So to trace a transaction, this module takes the state after the parent
block, puts a writable overlay on it, runs the block's earlier transactions untraced (`ledger.advance`), and
then calls the tracer. The work runs in a thread, within a `Budget` of time, steps and bytes; `budget.each` checks it
before each item.

A `Message` is a transaction in the form that the EVM executes (`Transaction.prepared`). A `free` message pays no fees.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from raclette.chain.block import Block
from raclette.chain.ledger import BlockContext, StateReader, StateWriter
from raclette.ledgers.evm.contract import Message, Result
from raclette.ledgers.evm.overrides import SimulatedContext, overlay_with_overrides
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


@dataclass(slots=True)
class ReplayedTransaction:
    """A transaction that is ready to be traced.

    `logs_before` counts the logs of the block's earlier transactions. `execute` adds this transaction's logs to it, and
    writes its changes to `state`.
    """

    ledger: ContractLedger
    message: Message
    context: BlockContext
    state: StateWriter
    budget: Budget
    logs_before: int = 0
    # The JSON fields that name the block and transaction in Parity's traces; empty for a call outside any block.
    place: Mapping[str, Any] = field(default_factory=dict)

    def execute(self, watcher: ExecutionObserver | None = None, *, state: StateWriter | None = None) -> Result:
        """Execute the transaction. Raises Refused if it is invalid.

        A `watcher` needs the slow Python EVM. `state` is an optional wrapper of `self.state` to execute on.
        """
        message, state = self.message, state or self.state
        # `strict` enforces the fee and the nonce.
        result = self.ledger.call_and_write(message, self.context, state, strict=not message.free, watcher=watcher)
        self.logs_before += len(result.logs)
        return result


type Tracer = Callable[[ReplayedTransaction], bytes]
"""A function that executes a transaction and returns its trace as encoded JSON."""


@dataclass(slots=True)
class _ReplayContext:
    """A block that is to be executed again, on the state after its parent."""

    ledger: ContractLedger
    messages: Sequence[Message]
    context: BlockContext
    before: StateReader


async def _prepare_replay(context: Context, block: Block, end: int) -> _ReplayContext:
    """Prepare the replay of the block's transactions before index `end`. Raises RpcError."""
    view, ledger = context.view, require_contracts(context.view)
    if not block.number:
        raise server_error("genesis is not traceable")
    parent = require_header(view, BlockRef(hash=block.parent_hash))
    snapshot = await context.lookup.snapshot(view, parent)
    transactions = await context.lookup.transactions(view, block)

    def ancestor_hash(number: int) -> bytes:
        return parent.hash if number == parent.number else snapshot.block_hash(number)

    block_context = SimulatedContext.of(block.header, ancestor_hash)
    return _ReplayContext(ledger, [each.prepared for each in transactions[:end]], block_context, snapshot.state)


def locate_transaction(context: Context, transaction_hash: bytes) -> tuple[Block, int] | None:
    """Return the block that contains the transaction and its index, or None."""
    located = context.view.locate(transaction_hash)
    block = None if located is None else context.view.block(located.header.hash)
    return None if located is None or block is None else (block, located.index)


def require_block(context: Context, ref: BlockRef) -> Block:
    """Return the block that `ref` names. Raises RpcError if there is none."""
    block = find_block(context.view, ref)
    if block is None:
        name = f"#{ref.number}" if ref.hash is None else hex_data(ref.hash)
        raise server_error(f"block {name} not found")
    return block


def location_fields(block: Block, index: int) -> dict[str, Any]:
    """Return the JSON fields with which Parity's traces name a transaction and its block."""
    return {
        "blockHash": hex_data(block.hash),
        "blockNumber": block.number,
        "transactionHash": hex_data(block.transaction_hashes[index]),
        "transactionPosition": index,
    }


async def trace_transactions(
    context: Context, block: Block, tracer: Tracer, first: int, end: int, budget: Budget | None = None
) -> list[bytes]:
    """Trace the block's transactions `first` to `end` - 1. Several blocks may share `budget`. Raises RpcError."""
    replay = await _prepare_replay(context, block, end)
    budget = budget or Budget(context.limits)

    def work() -> list[bytes]:
        state = overlay_with_overrides(replay.before, {})
        results = replay.ledger.advance(budget.each(replay.messages[:first]), replay.context, state)
        log_count, traces = sum(len(result.logs) for result in results), []
        for index, message in enumerate(budget.each(replay.messages[first:]), first):
            replayed = ReplayedTransaction(
                replay.ledger, message, replay.context, state, budget, log_count, location_fields(block, index)
            )
            traces.append(tracer(replayed))
            log_count = replayed.logs_before
        return traces

    return await _run_in_trace_thread(context, work)


async def snapshot_within(context: Context, block: Block, index: int) -> StateSnapshot:
    """Return the state snapshot before the block's transaction `index`. Raises RpcError."""
    if index >= len(block.transactions):
        raise server_error(f"transaction index {index} out of range for block 0x{block.hash.hex()}")
    replay = await _prepare_replay(context, block, index)

    def work() -> StateReader:
        state = overlay_with_overrides(replay.before, {})
        replay.ledger.advance(Budget(context.limits).each(replay.messages), replay.context, state)
        return state

    return StateSnapshot(await _run_in_trace_thread(context, work), replay.context.block_hash)


async def trace_read_only_call(context: Context, call: ReadOnlyCall, tracer: Tracer) -> bytes:
    """Trace a call that is in no block; it pays no fees. Raises RpcError."""
    message = call.message._replace(free=True)

    def work() -> bytes:
        state, budget = overlay_with_overrides(call.state, {}), Budget(context.limits)
        return tracer(ReplayedTransaction(call.ledger, message, call.context, state, budget))

    return await _run_in_trace_thread(context, work)


async def _run_in_trace_thread[T](context: Context, work: Callable[[], T]) -> T:
    """Run `work` in the trace thread. Raises RpcError, also for a transaction that the ledger refuses."""
    try:
        return await context.lookup.trace(context.client, work)
    except Refused as refused:
        raise impossible(refused) from None
