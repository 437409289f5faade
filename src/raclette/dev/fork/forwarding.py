"""Routing of RPC requests on a fork, between the local chain and the remote node whose chain it continues.

A fork is a local development chain on top of one block of a real chain, the *fork block*. If that is block 100, clients
must see a single chain: blocks up to 100 from the remote node, and local ones from 101. The remote chain's own block
101 must stay hidden. `Forwarder` wraps every RPC method, and routes by the enum member in its `Method.reads`:

1. A read of one item (`Reads`) goes to the remote node if it names a block up to the fork block, or an unknown hash.
2. A search of history (`Finds`) joins the results of both chains.
3. Any other request runs the ordinary handler, which is retried after missing state has been fetched.

- `values` are a request's raw JSON parameters, which can be forwarded. `arguments` are the parsed ones, with defaults.
- A `BlockRef` is a parsed block parameter: a `number`, a `hash`, or a `tag` such as "latest".
- A result is either plain Python data or `Json`, which is already encoded. The server accepts both.
- `Origin` is the remote node. `ask` returns its result or an `ErrorResponse`. `run_fetching` runs local code, and
  repeats it after each fetch of missing state.
"""

from collections.abc import Mapping, Sequence
from inspect import isawaitable
from itertools import groupby
from operator import itemgetter
from typing import Any, assert_never, cast

import orjson

from raclette.chain.genesis import quantity
from raclette.chain.storage_keys import slot_key
from raclette.dev.fork.node import ErrorResponse, ForkError, sanitise
from raclette.dev.fork.remote_state import Origin
from raclette.dev.fork.searches import Searches, ranges_newest_first
from raclette.dev.fork.state import ForkedState
from raclette.node.view import NodeView
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MEBIBYTE
from raclette.rpc.encoding import Json, ResultCache
from raclette.rpc.errors import SERVER_ERROR, RpcError, invalid_parameters, refusal, server_error
from raclette.rpc.filters import LogFilter
from raclette.rpc.logs import LogCriteria, Search, search
from raclette.rpc.lookup import require_header
from raclette.rpc.methods.otterscan import latest_limits
from raclette.rpc.parameter_types import HASH, LATEST, BlockRef
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context, Finds, Method, Reads

# Bytes of remote responses cached in memory; old blocks do not change.
KEPT_BYTES_MAX = 64 * MEBIBYTE
_LOGS = "eth_getLogs"

# A method and its parameters.
type _Request = tuple[str, list[Any]]


class _NoResult(Exception):
    """The remote result is null, or concerns a block after the fork. Raising keeps it out of the cache."""


class _MethodWithRawValues(Method):
    """A method whose handler also gets the raw request parameters: the server calls it with what `read` returns."""

    __slots__ = ()

    def read(self, values: Any) -> list[Any]:
        """Return the raw parameters followed by the parsed arguments."""
        return [values or [], *super().read(values)]


class Forwarder:
    """Wrapper of RPC methods that forwards requests about pre-fork history."""

    def __init__(self, origin: Origin) -> None:
        self._origin = origin
        self._fork_number = origin.fork_block.number
        self._cache: ResultCache[Json] = ResultCache(KEPT_BYTES_MAX, lambda json: len(json.text))

    def methods(self, local_methods: Mapping[str, Method]) -> dict[str, Method]:
        """Return the wrapped methods by name."""
        return {name: self._wrap(method) for name, method in local_methods.items()}

    def _wrap(self, method: Method) -> Method:
        async def answer(context: Context, values: list[Any], *arguments: Any) -> Any:
            try:
                return await self._answer(method, context, values, arguments)
            except ForkError as error:
                raise refusal(error) from None  # as an RpcError

        return _MethodWithRawValues(
            method.name, method.parameters, method.returns, answer, method.example, reads=method.reads
        )

    async def _answer(self, method: Method, context: Context, values: list[Any], arguments: Sequence[Any]) -> Any:
        match method.reads:
            case Reads.NODE | Finds.OWN:  # about this node, or a search that covers only local blocks
                return await self._answer_locally(method, context, arguments)
            case Reads.BLOCK | Reads.TRANSACTION | Reads.STATE | Reads.PROOF:
                return await self._look_up(method, context, values, arguments)
            case Finds.LOGS:
                return await self._logs(context, *arguments)
            case Finds.FILTER_LOGS:
                return await self._logs(context, _search_of(context, *arguments))
            case Finds.NEWEST_LOGS:
                return await self._newest_logs(context, *arguments)
            case Finds.FEES:
                joined = await self._fees(context, method, values, *arguments)
                return joined or await self._look_up(method, context, values, arguments)
            case Finds.CALLS:  # call traces in a range of blocks
                first, last = await self._range(context.view, *arguments)
                if first > self._fork_number:
                    return await self._answer_locally(method, context, arguments)
                # The only parameter is the filter, which is passed both raw and parsed.
                return await self._searches(context, method).calls(values[0], arguments[0], first, last)
            case Finds.OLDER_TRANSACTIONS:
                return await self._searches(context, method).before(*arguments)
            case Finds.NEWER_TRANSACTIONS:
                return await self._searches(context, method).after(*arguments)
            case Finds.ONE_TRANSACTION:
                return await self._searches(context, method).transaction(*arguments)
            case undecided:
                assert_never(undecided)

    async def _answer_locally(self, method: Method, context: Context, arguments: Sequence[Any]) -> Any:
        """Run the ordinary handler; if it lacks a block because that precedes the fork, say so."""
        try:
            return await self._origin.run_fetching(lambda: _run_handler(method, context, arguments))
        except RpcError:
            for ref in arguments:
                is_number_or_hash = isinstance(ref, BlockRef) and ref.tag is None
                if is_number_or_hash and (number := await self._block_number(context.view, ref)) < self._fork_number:
                    raise server_error(
                        f"block {number} precedes the fork, and {method.name} is not forwarded to the forked node; "
                        f"ask for block {self._fork_number} or a later one"
                    ) from None
            raise

    async def _look_up(self, method: Method, context: Context, values: list[Any], arguments: Sequence[Any]) -> Any:
        """Answer a request about one block or transaction from the chain that has it."""
        forwarded = self._values_to_forward(method, context.view, values, arguments)
        if forwarded is not None:
            lookup = _request_for_hash(method, arguments)
            answer = await self._ask_remote(method.name, forwarded, lookup)
            if answer is not None or lookup is None:  # for a block named by number, even null is final
                return answer
            # A request by hash has no result. If the hash is a block up to the fork, null is the true answer, as for
            # an index beyond its transactions. Otherwise the local handler answers, as for any unknown hash.
            lookup_method, _ = lookup
            reads_part_of_block = method.reads is Reads.BLOCK and method.name != lookup_method
            if reads_part_of_block and await self._ask_remote(*lookup):
                return None
        if method.reads is Reads.PROOF:
            await self._origin.run_fetching(lambda: self._check_proof(context, *arguments))
        return await self._origin.run_fetching(lambda: _run_handler(method, context, arguments))

    def _searches(self, context: Context, method: Method) -> Searches:
        """Return the helper that runs `method` on both chains and joins the results."""

        async def remote(values: Sequence[Any]) -> Any:
            return _json_values(await self._ask_remote(method.name, values))

        async def local(arguments: Sequence[Any]) -> Any:
            return _json_values(await self._origin.run_fetching(lambda: _run_handler(method, context, arguments)))

        async def is_shared(transaction: str) -> bool:
            """Return whether the remote chain has this transaction in a block up to the fork block."""
            return await self._ask_remote("eth_getTransactionByHash", [transaction]) is not None

        return Searches(self._fork_number, remote, local, is_shared)

    def _values_to_forward(
        self, method: Method, view: NodeView, values: list[Any], arguments: Sequence[Any]
    ) -> list[Any] | None:
        """Return the parameters to forward, or None if the request is answered locally."""
        for index, (parameter, argument) in enumerate(zip(method.parameters, arguments, strict=True)):
            if isinstance(argument, BlockRef):
                ref = self._remote_block_ref(view, argument, is_state=method.reads is Reads.STATE)
                if ref is not None:
                    return _with_value(values, index, ref)
            elif parameter.kind is HASH and not self._is_local_hash(view, argument):
                return values
        return None

    async def _ask_remote(self, name: str, values: Sequence[Any], lookup: _Request | None = None) -> Json | None:
        """Return the remote result; None if it is null or concerns a block after the fork. Raises RpcError, ForkError.

        A hash does not tell on which side of the fork it lies, and some results, such as a transaction count, have no
        block number either. `lookup` is then sent too: it fetches the block or transaction with that hash, which has
        one. Errors are checked likewise, so that they do not reveal a hidden block.
        """

        async def fetch() -> Json:
            answer = await self._origin.ask(name, values)
            # A request that is its own `lookup` need not be repeated.
            can_look_up = lookup is not None and lookup != (name, values) and answer is not None
            needs_number = can_look_up and not _has_block_number(answer)
            if lookup is not None and needs_number and await self._ask_remote(*lookup) is None:
                raise _NoResult
            if isinstance(answer, ErrorResponse):
                raise RpcError(answer.code or SERVER_ERROR, sanitise(answer.message), answer.data)
            if answer is None or self._is_after_fork(answer):
                raise _NoResult
            return Json(orjson.dumps(answer))

        try:
            return await self._cache.recall(orjson.dumps([name, values]), fetch)  # calls `fetch` on a miss
        except _NoResult:
            return None

    def _is_after_fork(self, answer: Any) -> bool:
        """Return whether the result concerns a pending block or one after the fork."""
        fields = _first_object(answer)
        # Blocks have "number"; transactions, receipts and logs have "blockNumber". Null means pending. A result with
        # neither field counts as block 0, so it passes.
        number = fields.get("blockNumber", fields.get("number", 0))
        try:
            return number is None or quantity(number, "number") > self._fork_number
        except ConfigError:  # the field is not a number
            return False

    def _remote_block_ref(self, view: NodeView, ref: BlockRef, *, is_state: bool) -> Any:
        """Return the block parameter for the remote node, or None if the block is local."""
        if ref.hash is not None:
            header = view.header(ref.hash)
            if header is None:
                return {"blockHash": "0x" + ref.hash.hex()}
            number = header.number
        elif ref.tag == "pending":
            return None
        elif ref.number is not None:
            number = ref.number
        else:
            number = 0 if ref.tag == "earliest" else view.head.number  # "latest", "safe" or "finalized"
        # The fork block itself is remote, but its state is local, since it includes the funded test accounts.
        last_remote = self._fork_number - 1 if is_state else self._fork_number
        return hex(number) if number <= last_remote else None

    def _is_local_hash(self, view: NodeView, item_hash: bytes) -> bool:
        """Return whether a local block or transaction has this hash."""
        header = view.header(item_hash)
        if header is not None:
            return header.number > self._fork_number
        return view.locate(item_hash) is not None or view.pooled(item_hash) is not None  # in a block, or the mempool

    async def _fees(
        self, context: Context, method: Method, values: list[Any], count: int, newest: BlockRef, percentiles: Any
    ) -> Any:
        """Join both chains' fee histories. None if the range lies on one chain, or the remote node has no result."""
        if newest.tag != "pending":
            last = await self._block_number(context.view, newest)
        else:
            last = context.view.head.number + 1
        limits = context.limits
        count = min(count, limits.reward_history_max if percentiles else limits.fee_history_max)
        local_count = last - self._fork_number
        if not 0 < local_count < count:
            return None
        # The parameters of `eth_feeHistory` are the block count, the newest block and the percentiles.
        older = await self._ask_remote(method.name, [hex(count - local_count), hex(self._fork_number), *values[2:]])
        if older is None:
            return None
        history = orjson.loads(older.text)
        newer: Any = await self._origin.run_fetching(
            lambda: _run_handler(method, context, [local_count, newest, percentiles])
        )
        for name, local_values in newer.items():
            if name != "oldestBlock" and isinstance(remote_values := history.get(name), list):
                # Base fees have an extra entry for the following block, which the local list already covers.
                history[name] = (remote_values[:-1] if name.startswith("baseFee") else remote_values) + local_values
        return history

    async def _logs(self, context: Context, query: Search) -> Any:
        """Return logs of both chains, in order."""
        run_locally = self._origin.run_fetching
        criteria = _criteria_json(query.wanted)
        if query.block_hash is not None:
            if not self._is_local_hash(context.view, query.block_hash):
                criteria["blockHash"] = hex_data(query.block_hash)
                logs = await self._ask_remote(_LOGS, [criteria], _block_request(query.block_hash))
                if logs is not None:
                    return logs
            return await run_locally(lambda: search(context, query))
        first, last = await self._range(context.view, query)
        if first > self._fork_number:
            return await run_locally(lambda: search(context, query))
        older = await self._ask_remote(
            _LOGS, [criteria | {"fromBlock": hex(first), "toBlock": hex(min(last, self._fork_number))}]
        )
        if last <= self._fork_number:
            return older
        newer: Any = await run_locally(
            lambda: search(context, query._replace(first=BlockRef(number=self._fork_number + 1)))
        )
        return [*(orjson.loads(older.text) if older else ()), *newer]

    async def _newest_logs(self, context: Context, query: Search, options: dict[str, int]) -> list[Any]:
        """Return the newest logs of both chains, from `eth_getLogs`: few nodes have `erigon_getLatestLogs`."""
        logs_max, blocks_max = latest_limits(options)
        parts = [query]
        if query.block_hash is None:
            # `LATEST` is also what an omitted `fromBlock` is parsed as, and here it means no lower bound.
            first = 0 if query.first == LATEST else await self._block_number(context.view, query.first)
            last = await self._block_number(context.view, query.last)
            # Search backwards in ranges of doubling length, first the local blocks, until enough logs are found.
            parts = [
                *ranges_newest_first(query, max(first, self._fork_number + 1), last),
                *ranges_newest_first(query, first, min(last, self._fork_number)),
            ]
        blocks: list[list[Any]] = []  # the logs of each block, newest first
        for part in parts:
            try:
                logs = _json_values(await self._logs(context, part)) or []
            except RpcError as error:
                if part.first.number is None:  # a search by block hash has no range to report
                    raise
                cause = f"{_LOGS} fails for blocks {part.first.number} to {part.last.number}: {error.message}"
                raise RpcError(error.code, f"{cause}; ask for fewer logs or a shorter range") from None
            blocks += (list(block_logs) for _, block_logs in groupby(reversed(logs), itemgetter("blockNumber")))
            if len(blocks) >= blocks_max or sum(map(len, blocks)) >= logs_max:
                break
        return [log for block in blocks[:blocks_max] for log in block][:logs_max]

    async def _range(self, view: NodeView, query: Any) -> tuple[int, int]:
        """Resolve the `BlockRef`s `first` and `last` of a log or trace filter to numbers. Raises RpcError."""
        first, last = await self._block_number(view, query.first), await self._block_number(view, query.last)
        if first > last:
            raise invalid_parameters("invalid block range params")
        return first, last

    async def _block_number(self, view: NodeView, ref: BlockRef) -> int:
        """Return the number of a block of either chain. Raises RpcError."""
        if ref.number is not None:
            return ref.number
        if ref.hash and view.header(ref.hash) is None and (block := await self._ask_remote(*_block_request(ref.hash))):
            return int(_json_values(block)["number"], 16)
        return 0 if ref.tag == "earliest" else require_header(view, ref).number

    def _check_proof(self, context: Context, address: bytes, slots: Sequence[Any], ref: BlockRef) -> None:
        """Raise RpcError for values unchanged since the fork: the local state root covers only changes."""
        state = cast(ForkedState, context.view.state(require_header(context.view, ref).hash))
        keys = (address, *(slot_key(address, int.from_bytes(slot.key)) for slot in slots))
        # A key that exists on neither chain passes: the local trie rightly proves it absent.
        if any(state.get(key) is not None and not state.is_local(key) for key in keys):
            fork_block = f"block {self._fork_number}"
            raise server_error(
                f"this account or slot has not changed since {fork_block}, and a fork can prove only its own changes; "
                f"ask for the proof at {fork_block}"
            )


async def _run_handler(method: Method, context: Context, arguments: Sequence[Any]) -> Any:
    result = await method.begin(context, list(arguments))  # the handler's result, which may be an awaitable
    return await result if isawaitable(result) else result


def _json_values(result: Any) -> Any:
    """Return a result as plain JSON values."""
    return orjson.loads(result.text if isinstance(result, Json) else orjson.dumps(result))


def _search_of(context: Context, filter_id: str) -> Search:
    """Return the search that a filter describes. Raises RpcError."""
    log_filter = context.filters.get(filter_id)
    if not isinstance(log_filter, LogFilter):
        raise server_error("filter not found")
    return log_filter.what


def _criteria_json(wanted: LogCriteria) -> dict[str, Any]:
    """Return the address and topics of an `eth_getLogs` filter. A topic of None matches anything."""
    criteria = {
        "address": sorted(map(hex_data, wanted.addresses)),
        "topics": [sorted(map(hex_data, choice)) or None for choice in wanted.topics],
    }
    return {key: value for key, value in criteria.items() if value}


def _with_value(values: Sequence[Any], index: int, value: Any) -> list[Any]:
    """Return the parameters with `value` at `index`, padding omitted ones with None."""
    return [*values[:index], *[None] * (index - len(values)), value, *values[index + 1 :]]


def _request_for_hash(method: Method, arguments: Sequence[Any]) -> _Request | None:
    """Return the request that looks up the block or transaction named by hash, if any."""
    for parameter, argument in zip(method.parameters, arguments, strict=True):
        if isinstance(argument, BlockRef) and argument.hash is not None:
            return _block_request(argument.hash)
        if parameter.kind is HASH:
            is_block = method.reads is Reads.BLOCK
            return _block_request(argument) if is_block else ("eth_getTransactionByHash", ["0x" + argument.hex()])
    return None


def _block_request(block_hash: bytes) -> _Request:
    return "eth_getBlockByHash", ["0x" + block_hash.hex(), False]  # False: without full transactions


def _first_object(answer: Any) -> Mapping[str, Any]:
    """Return the object that has the result's block number: the result itself, or the first of a list."""
    first = answer[0] if isinstance(answer, list) and answer else answer
    return first if isinstance(first, dict) else {}


def _has_block_number(answer: Any) -> bool:
    return not _first_object(answer).keys().isdisjoint(("blockNumber", "number"))
