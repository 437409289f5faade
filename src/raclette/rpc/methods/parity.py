"""`trace_*` RPC methods in the format of Parity and Erigon.

The tracers of `rpc.traces.parity` return encoded JSON, which the handlers join as bytes. `call_list_tracer` gives a
transaction's calls as comma-separated objects, without the array's brackets.
"""

from collections.abc import Sequence
from typing import Any

import orjson

from raclette.chain.header import Header
from raclette.chain.rewards import other_parts, own_part
from raclette.rpc.encoding import Json
from raclette.rpc.parameter_types import BLOCK, HASH, BlockRef, Kind, read_list
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context, MethodTable, Parameter, Reads
from raclette.rpc.traces.parity import TYPES, call_list_tracer, replay_tracer
from raclette.rpc.traces.replay import ReplayedTransaction, locate_transaction, require_block, trace_transactions


async def trace_transaction(context: Context, transaction_hash: bytes) -> Json | None:
    """List the transaction's calls with their positions in the tree. Needs the state before its block."""
    location = locate_transaction(context, transaction_hash)
    if location is None:
        return None
    block, index = location
    traces = await trace_transactions(context, block, call_list_tracer, index, index + 1)
    return Json(b"[%b]" % traces[0])


async def trace_block(context: Context, ref: BlockRef) -> Json:
    """List the calls of all the block's transactions, and its reward if any."""
    block = require_block(context, ref)
    if not block.number:
        return Json(b"[]")
    traces = await trace_transactions(context, block, call_list_tracer, 0, len(block.transactions))
    traces += map(orjson.dumps, rewards_of(context, block.header))
    return Json(b"[" + b",".join(traces) + b"]")


def rewards_of(context: Context, header: Header) -> list[dict[str, Any]]:
    """Return the block's rewards as trace entries. Rewards to others than its beneficiary have the type `uncle`."""
    reward = context.view.reward(header)
    paid = [("block", header.beneficiary, own_part(reward)), *(("uncle", *part) for part in other_parts(reward))]
    actions = ({"author": hex_data(to), "rewardType": kind, "value": hex(value)} for kind, to, value in paid if value)
    common = {"blockHash": hex_data(header.hash), "blockNumber": header.number, "subtraces": 0, "traceAddress": []}
    return [{"type": "reward", "action": action, "result": None, **common} for action in actions]


async def replay_transaction(context: Context, transaction_hash: bytes, wanted: Sequence[str]) -> Json | None:
    """Return the transaction's `output` and the requested calls, state changes and opcodes."""
    location = locate_transaction(context, transaction_hash)
    if location is None:
        return None
    block, index = location
    return Json((await trace_transactions(context, block, replay_tracer(wanted), index, index + 1))[0])


async def replay_block(context: Context, ref: BlockRef, wanted: Sequence[str]) -> Json:
    """Replay all transactions of the block; each entry has its `transactionHash`."""
    block = require_block(context, ref)
    hashes, tracer = iter(block.transaction_hashes), replay_tracer(wanted)

    def trace(replayed: ReplayedTransaction) -> bytes:
        # Insert the hash as the object's first field; [1:] drops the object's own opening brace.
        return b'{"transactionHash":"0x%b",%b' % (next(hashes).hex().encode(), tracer(replayed)[1:])

    traces = await trace_transactions(context, block, trace, 0, len(block.transactions)) if block.number else []
    return Json(b"[" + b",".join(traces) + b"]")


def _read_type(value: Any) -> str:
    if value not in TYPES:
        raise ValueError(f"unrecognized trace type: {value!r:.80}; accepted: {', '.join(TYPES)}")
    return str(value)


TRACE_TYPES = Kind(
    "types", f"Any of `{'`, `'.join(TYPES)}`.", read_list(_read_type, len(TYPES)), ["trace", "stateDiff"]
)


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    transaction_hash, block, wanted = (
        Parameter("hash", HASH),
        Parameter("block", BLOCK),
        Parameter("types", TRACE_TYPES),
    )
    add = table.add
    add("trace_transaction", Reads.TRANSACTION, transaction_hash, returns="array of calls, or null")(trace_transaction)
    add("trace_block", Reads.BLOCK, block, returns="array of calls")(trace_block)
    add("trace_replayTransaction", Reads.TRANSACTION, transaction_hash, wanted, returns="object or null")(
        replay_transaction
    )
    add("trace_replayBlockTransactions", Reads.BLOCK, block, wanted, returns="array of objects")(replay_block)
