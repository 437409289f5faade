"""`trace_filter` and `trace_call` in the format of Parity and Erigon."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from raclette.chain.header import Header
from raclette.rpc.encoding import Json
from raclette.rpc.errors import invalid_parameters
from raclette.rpc.logs import check_range
from raclette.rpc.lookup import on_branch, require_header
from raclette.rpc.methods.parity import TRACE_TYPES, rewards_of
from raclette.rpc.parameter_types import (
    BLOCK,
    CALL,
    LATEST,
    BlockRef,
    Kind,
    read_address,
    read_block,
    read_count,
    read_list,
    read_object,
)
from raclette.rpc.read_only_calls import prepare_call
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context, Finds, MethodTable, Parameter, Reads
from raclette.rpc.traces.budget import Budget
from raclette.rpc.traces.calls import CallTree
from raclette.rpc.traces.parity import list_calls, replay_tracer
from raclette.rpc.traces.replay import ReplayedTransaction, require_block, trace_read_only_call, trace_transactions

# Addresses in one search, as for `eth_getLogs`.
ADDRESSES_MAX = 1_000
_MODES = ("union", "intersection")


class Search(NamedTuple):
    """A filter of the calls in blocks `first` to `last`. Without any addresses, every call matches.

    With `both`, sender and receiver must match, and an empty set matches any address; otherwise one match is enough.
    The first `after` matches are skipped, and at most `most` are returned (None: no limit).
    """

    first: BlockRef
    last: BlockRef
    senders: frozenset[str]
    receivers: frozenset[str]
    both: bool
    after: int
    most: int | None

    def matches(self, call: Mapping[str, Any]) -> bool:
        """Return whether sender and receiver are among those that are wanted."""
        if not self.senders and not self.receivers:
            return True
        action, result = call["action"], call.get("result") or {}
        # The field names depend on the entry's type: a self-destruct has `address` and `refundAddress`, a reward has
        # `author`, and a creation has the new contract's `address` in its result.
        sender = action.get("from") or action.get("address") or action.get("author")
        receiver = action.get("to") or action.get("refundAddress") or action.get("author") or result.get("address")
        if self.both:
            return all(
                not wanted or address in wanted
                for address, wanted in ((sender, self.senders), (receiver, self.receivers))
            )
        return sender in self.senders or receiver in self.receivers


async def find_calls(context: Context, what: Search) -> Json:
    """List the calls whose sender or receiver matches, oldest first. With `mode` `intersection`, both must match.

    The blocks are re-executed, so their states are needed. All share the time limit of one trace.
    """
    view, budget = context.view, Budget(context.limits)
    first, last = (require_header(view, ref).number for ref in (what.first, what.last))
    if first > last:
        raise invalid_parameters("invalid block range params")
    check_range(context, first, last)
    matched: list[bytes] = []
    page_end = None if what.most is None else what.after + what.most

    def trace(replayed: ReplayedTransaction) -> bytes:
        tree = CallTree(replayed.budget)
        replayed.execute(tree)
        if page_end is None or len(matched) < page_end:
            matched.extend(map(replayed.budget.encode, filter(what.matches, list_calls(tree.calls, replayed.place))))
        return b""  # unused: the results are collected in `matched`

    for header in on_branch(view, max(first, 1), last):
        if page_end is not None and len(matched) >= page_end:
            break
        await asyncio.sleep(0)  # let other tasks run, even in a long range of empty blocks
        budget.check_time()
        await _trace_block(context, header, trace, budget)
        matched += (budget.encode(reward) for reward in rewards_of(context, header) if what.matches(reward))
    return Json(b"[" + b",".join(matched[what.after : page_end]) + b"]")


async def _trace_block(context: Context, header: Header, trace: Any, budget: Budget) -> None:
    if header.gas_used:  # else it has no transactions
        block = require_block(context, BlockRef(hash=header.hash))
        await trace_transactions(context, block, trace, 0, len(block.transactions), budget)


async def trace_call(context: Context, fields: Mapping[str, Any], wanted: Sequence[str], ref: BlockRef) -> Json:
    """Trace a call in the format of `trace_replayTransaction`."""
    call = await prepare_call(context, fields, require_header(context.view, ref), {}, {})
    return Json(await trace_read_only_call(context, call, replay_tracer(wanted)))


def _read_search(value: Any) -> Search:
    value = read_object(value, ("fromBlock", "toBlock", "fromAddress", "toAddress", "mode", "after", "count"))
    mode, count = value.get("mode") or "union", value.get("count")
    if mode not in _MODES:
        raise ValueError(f"mode: {mode!r:.80}; accepted: {', '.join(_MODES)}")
    senders, receivers = (
        frozenset(map(hex_data, read_list(read_address, ADDRESSES_MAX)(value.get(name) or [])))
        for name in ("fromAddress", "toAddress")
    )
    first, last = (read_block(value.get(name) or "latest") for name in ("fromBlock", "toBlock"))
    after = read_count(value.get("after") or 0)
    return Search(
        first,
        last,
        senders,
        receivers,
        both=mode == "intersection",
        after=after,
        most=None if count is None else read_count(count),
    )


CALL_FILTER = Kind(
    "search for calls",
    "An object with `fromBlock`, `toBlock` (`latest` by default), `fromAddress`, `toAddress` (lists; all optional), "
    "`mode` (`union` or `intersection`), and `after` and `count` for paging.",
    _read_search,
    {"fromBlock": "0x1", "toBlock": "0x5", "toAddress": ["0x" + "11" * 20]},
)


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    add = table.add
    add("trace_filter", Finds.CALLS, Parameter("search", CALL_FILTER), returns="array of calls")(find_calls)
    call, wanted, block = Parameter("call", CALL), Parameter("types", TRACE_TYPES), Parameter("block", BLOCK, LATEST)
    add("trace_call", Reads.STATE, call, wanted, block, returns="object")(trace_call)
