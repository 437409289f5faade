"""geth's `debug_trace*` RPC methods.

A `Tracer` executes one transaction and returns its trace as encoded JSON. `rpc.traces.options` builds it from the
request's options. The default, `OPCODE_TRACER`, logs every opcode.
"""

from collections.abc import Mapping
from typing import Any

from raclette.rpc.encoding import Json
from raclette.rpc.lookup import not_found, require_header
from raclette.rpc.parameter_types import BLOCK, CALL, HASH, LATEST, BlockRef
from raclette.rpc.read_only_calls import prepare_call
from raclette.rpc.table import Context, MethodTable, Parameter, Reads
from raclette.rpc.traces.options import CALL_OPTIONS, OPCODE_TRACER, TRACER, CallOptions
from raclette.rpc.traces.replay import (
    ReplayedTransaction,
    Tracer,
    locate_transaction,
    require_block,
    snapshot_within,
    trace_read_only_call,
    trace_transactions,
)


async def trace_transaction(context: Context, transaction_hash: bytes, tracer: Tracer | None) -> Json:
    """Trace a transaction by re-executing its block. Needs the state before that block."""
    location = locate_transaction(context, transaction_hash)
    if location is None:
        raise not_found(context.view, "the transaction", "transaction not found")
    block, index = location
    return Json((await trace_transactions(context, block, tracer or OPCODE_TRACER, index, index + 1))[0])


async def trace_block(context: Context, ref: BlockRef, tracer: Tracer | None) -> Json:
    """Trace all transactions of the block; each entry has `txHash` and `result`."""
    block = require_block(context, ref)
    hashes = iter(block.transaction_hashes)

    def trace(replayed: ReplayedTransaction) -> bytes:
        return b'{"txHash":"0x%b","result":%b}' % (next(hashes).hex().encode(), (tracer or OPCODE_TRACER)(replayed))

    traces = await trace_transactions(context, block, trace, 0, len(block.transactions))
    return Json(b"[" + b",".join(traces) + b"]")


async def trace_block_by_hash(context: Context, block_hash: bytes, tracer: Tracer | None) -> Json:
    """Trace all transactions of the block; each entry has `txHash` and `result`."""
    return await trace_block(context, BlockRef(hash=block_hash), tracer)


async def trace_call(context: Context, fields: Mapping[str, Any], ref: BlockRef, options: CallOptions | None) -> Json:
    """Trace a call as `eth_call` would run it."""
    tracer, account_overrides, block_overrides, index = options or CallOptions()
    header, snapshot = require_header(context.view, ref), None
    if index is not None:  # run before the block's transaction `index`, instead of after the block
        snapshot = await snapshot_within(context, require_block(context, BlockRef(hash=header.hash)), index)
    call = await prepare_call(context, fields, header, account_overrides, block_overrides, snapshot)
    return Json(await trace_read_only_call(context, call, tracer))


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    tracer, block = Parameter("tracer", TRACER, None), Parameter("block", BLOCK)
    transaction_hash, block_hash = Parameter("hash", HASH), Parameter("hash", HASH)
    call, latest = Parameter("call", CALL), Parameter("block", BLOCK, LATEST)
    options = Parameter("tracer", CALL_OPTIONS, None)
    add = table.add
    add("debug_traceTransaction", Reads.TRANSACTION, transaction_hash, tracer, returns="object")(trace_transaction)
    add("debug_traceBlockByNumber", Reads.BLOCK, block, tracer, returns="array of objects")(trace_block)
    add("debug_traceBlockByHash", Reads.BLOCK, block_hash, tracer, returns="array of objects")(trace_block_by_hash)
    add("debug_traceCall", Reads.STATE, call, latest, options, returns="object")(trace_call)
