"""Forwarding of RPC requests about blocks up to the fork block, or about unknown hashes, to the forked node.

Each method declares what it reads (`Method.reads`). A search of history is joined from both chains. All other requests
run the ordinary handler, which is retried after missing state has been fetched.
"""

from collections.abc import Mapping, Sequence
from inspect import isawaitable
from itertools import groupby
from operator import itemgetter
from typing import Any, TypeAlias, assert_never, cast

import orjson

from raclette.chain.genesis import quantity
from raclette.chain.storage_keys import slot_key
from raclette.dev.fork.node import Declined, Elsewhere, plain
from raclette.dev.fork.remote_state import Origin
from raclette.dev.fork.searches import Searches, ranges_back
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
_Named: TypeAlias = tuple[str, list[Any]]


class _Nothing(Exception):
    """The remote result is null, which may change and is not cached."""


class _Verbatim(Method):
    """A method whose handler also gets the raw request parameters."""

    __slots__ = ()

    def read(self, values: Any) -> list[Any]:
        """Return the raw parameters followed by the parsed arguments."""
        return [values or [], *super().read(values)]


class Past:
    """Wrapper of RPC methods that forwards requests about pre-fork history."""

    def __init__(self, origin: Origin) -> None:
        self._origin = origin
        self._first = origin.place.number
        self._kept: ResultCache[Json] = ResultCache(KEPT_BYTES_MAX, lambda json: len(json.text))

    def methods(self, own: Mapping[str, Method]) -> dict[str, Method]:
        """Return the wrapped methods by name."""
        return {name: self._looking_back(method) for name, method in own.items()}

    def _looking_back(self, method: Method) -> Method:
        async def answer(context: Context, values: list[Any], *arguments: Any) -> Any:
            try:
                return await self._answer(method, context, values, arguments)
            except Elsewhere as wrong:
                raise refusal(wrong) from None

        return _Verbatim(method.name, method.parameters, method.returns, answer, method.example, reads=method.reads)

    async def _answer(self, method: Method, context: Context, values: list[Any], arguments: Sequence[Any]) -> Any:
        match method.reads:
            case Reads.NODE | Finds.OWN:
                return await self._answer_alone(method, context, arguments)
            case Reads.BLOCK | Reads.TRANSACTION | Reads.STATE | Reads.PROOF:
                return await self._look_up(method, context, values, arguments)
            case Finds.LOGS:
                return await self._logs(context, *arguments)
            case Finds.FILTER_LOGS:
                return await self._logs(context, _search_of(context, *arguments))
            case Finds.NEWEST_LOGS:
                return await self._newest_logs(context, *arguments)
            case Finds.FEES:
                both = await self._fees(context, method, values, *arguments)
                return both or await self._look_up(method, context, values, arguments)
            case Finds.CALLS:
                first, last = await self._range(context.view, *arguments)
                if first > self._first:
                    return await self._answer_alone(method, context, arguments)
                return await self._searches(context, method).calls(values[0], arguments[0], first, last)
            case Finds.OLDER_TRANSACTIONS:
                return await self._searches(context, method).before(*arguments)
            case Finds.NEWER_TRANSACTIONS:
                return await self._searches(context, method).after(*arguments)
            case Finds.ONE_TRANSACTION:
                return await self._searches(context, method).transaction(*arguments)
            case undecided:
                assert_never(undecided)

    async def _answer_alone(self, method: Method, context: Context, arguments: Sequence[Any]) -> Any:
        """Run the ordinary handler; if it lacks a block because that precedes the fork, say so."""
        try:
            return await self._origin.complete(lambda: _begin(method, context, arguments))
        except RpcError:
            for ref in arguments:
                is_named = isinstance(ref, BlockRef) and ref.tag is None
                if is_named and (number := await self._number(context.view, ref)) < self._first:
                    raise server_error(
                        f"block {number} precedes the fork, and {method.name} is not forwarded to the forked node; "
                        f"accepted: a block from {self._first} on"
                    ) from None
            raise

    async def _look_up(self, method: Method, context: Context, values: list[Any], arguments: Sequence[Any]) -> Any:
        """Answer a request about one block or transaction from the chain that has it."""
        asked = self._where(method, context.view, values, arguments)
        if asked is not None:
            named = _named(method, arguments)
            answer = await self._ask(method.name, asked, named)
            if answer is not None or named is None:
                return answer
            if method.reads is Reads.BLOCK and method.name != named[0] and await self._ask(*named):
                return None  # else it is answered here, as for any unknown hash
        if method.reads is Reads.PROOF:
            await self._origin.complete(lambda: self._check_proof(context, *arguments))
        return await self._origin.complete(lambda: _begin(method, context, arguments))

    def _searches(self, context: Context, method: Method) -> Searches:
        async def remote(values: Sequence[Any]) -> Any:
            return _plain(await self._ask(method.name, values))

        async def local(arguments: Sequence[Any]) -> Any:
            return _plain(await self._origin.complete(lambda: _begin(method, context, arguments)))

        async def is_shared(transaction: str) -> bool:
            return await self._ask("eth_getTransactionByHash", [transaction]) is not None

        return Searches(self._first, remote, local, is_shared)

    def _where(self, method: Method, view: NodeView, values: list[Any], arguments: Sequence[Any]) -> list[Any] | None:
        """Return the parameters to forward, or None if the request is answered locally."""
        for place, (parameter, argument) in enumerate(zip(method.parameters, arguments, strict=True)):
            if isinstance(argument, BlockRef):
                ref = self._before(view, argument, is_state=method.reads is Reads.STATE)
                if ref is not None:
                    return _with(values, place, ref)
            elif parameter.kind is HASH and not self._is_ours(view, argument):
                return values
        return None

    async def _ask(self, name: str, values: Sequence[Any], named: _Named | None = None) -> Json | None:
        """Return the remote result, or None if it concerns a block after the fork. Raises RpcError, Elsewhere.

        `named` looks up the block or transaction that the request names by hash, for results without a block number.
        """

        async def make() -> Json:
            answer = await self._origin.ask(name, values)
            needs_number = named is not None and named != (name, values) and answer is not None
            if named is not None and needs_number and not _tells_number(answer) and await self._ask(*named) is None:
                raise _Nothing
            if isinstance(answer, Declined):
                raise RpcError(answer.code or SERVER_ERROR, plain(answer.message), answer.data)
            if answer is None or self._is_later(answer):
                raise _Nothing
            return Json(orjson.dumps(answer))

        try:
            return await self._kept.recall(orjson.dumps([name, values]), make)
        except _Nothing:
            return None

    def _is_later(self, answer: Any) -> bool:
        """Return whether the result concerns a pending block or one after the fork."""
        about = _about(answer)
        number = about.get("blockNumber", about.get("number", 0))
        try:
            return number is None or quantity(number, "number") > self._first
        except ConfigError:
            return False

    def _before(self, view: NodeView, ref: BlockRef, *, is_state: bool) -> Any:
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
            number = 0 if ref.tag == "earliest" else view.head.number
        return hex(number) if number + is_state <= self._first else None

    def _is_ours(self, view: NodeView, name: bytes) -> bool:
        """Return whether a local block or transaction has this hash."""
        header = view.header(name)
        if header is not None:
            return header.number > self._first
        return view.locate(name) is not None or view.pooled(name) is not None

    async def _fees(
        self, context: Context, method: Method, values: list[Any], count: int, newest: BlockRef, percentiles: Any
    ) -> Any:
        """Return the fee history of a range that spans the fork block; None for other ranges."""
        last = await self._number(context.view, newest) if newest.tag != "pending" else context.view.head.number + 1
        limits = context.limits
        count = min(count, limits.reward_history_max if percentiles else limits.fee_history_max)
        own = last - self._first
        if not 0 < own < count:
            return None
        older = await self._ask(method.name, [hex(count - own), hex(self._first), *values[2:]])
        if older is None:
            return None
        history = orjson.loads(older.text)
        newer: Any = await self._origin.complete(lambda: _begin(method, context, [own, newest, percentiles]))
        for name, several in newer.items():
            if name != "oldestBlock" and isinstance(before := history.get(name), list):
                # Base fees have one more entry than there are blocks, for the next one.
                history[name] = (before[:-1] if name.startswith("baseFee") else before) + several
        return history

    async def _logs(self, context: Context, what: Search) -> Any:
        """Return logs of both chains, in order."""
        own, asked = self._origin.complete, _criteria_json(what.wanted)
        if what.block_hash is not None:
            if not self._is_ours(context.view, what.block_hash):
                asked["blockHash"] = hex_data(what.block_hash)
                found = await self._ask(_LOGS, [asked], _block_named(what.block_hash))
                if found is not None:
                    return found
            return await own(lambda: search(context, what))
        first, last = await self._range(context.view, what)
        if first > self._first:
            return await own(lambda: search(context, what))
        older = await self._ask(_LOGS, [asked | {"fromBlock": hex(first), "toBlock": hex(min(last, self._first))}])
        if last <= self._first:
            return older
        newer: Any = await own(lambda: search(context, what._replace(first=BlockRef(number=self._first + 1))))
        return [*(orjson.loads(older.text) if older else ()), *newer]

    async def _newest_logs(self, context: Context, what: Search, options: dict[str, int]) -> list[Any]:
        """Return the newest logs of both chains, from `eth_getLogs`: few nodes have `erigon_getLatestLogs`."""
        logs_max, blocks_max = latest_limits(options)
        parts = [what]
        if what.block_hash is None:
            first = 0 if what.first == LATEST else await self._number(context.view, what.first)
            last = await self._number(context.view, what.last)
            parts = [
                *ranges_back(what, max(first, self._first + 1), last),
                *ranges_back(what, first, min(last, self._first)),
            ]
        blocks: list[list[Any]] = []
        for part in parts:
            try:
                logs = _plain(await self._logs(context, part)) or []
            except RpcError as error:
                if part.first.number is None:
                    raise
                cause = f"{_LOGS} fails for blocks {part.first.number} to {part.last.number}: {error.message}"
                raise RpcError(error.code, f"{cause}; ask for fewer logs or a shorter range") from None
            blocks += (list(same) for _, same in groupby(reversed(logs), itemgetter("blockNumber")))
            if len(blocks) >= blocks_max or sum(map(len, blocks)) >= logs_max:
                break
        return [log for block in blocks[:blocks_max] for log in block][:logs_max]

    async def _range(self, view: NodeView, what: Any) -> tuple[int, int]:
        """Return the numbers of a search's first and last block. Raises RpcError."""
        first, last = await self._number(view, what.first), await self._number(view, what.last)
        if first > last:
            raise invalid_parameters("invalid block range params")
        return first, last

    async def _number(self, view: NodeView, ref: BlockRef) -> int:
        """Return the number of a block of either chain. Raises RpcError."""
        if ref.number is not None:
            return ref.number
        if ref.hash and view.header(ref.hash) is None and (block := await self._ask(*_block_named(ref.hash))):
            return int(_plain(block)["number"], 16)
        return 0 if ref.tag == "earliest" else require_header(view, ref).number

    def _check_proof(self, context: Context, address: bytes, slots: Sequence[Any], ref: BlockRef) -> None:
        """Raise RpcError for values unchanged since the fork: the local state root covers only changes."""
        state = cast(ForkedState, context.view.state(require_header(context.view, ref).hash))
        keys = (address, *(slot_key(address, int.from_bytes(slot.key)) for slot in slots))
        if any(state.get(key) is not None and not state.is_own(key) for key in keys):
            first = f"block {self._first}"
            raise server_error(f"this has not changed since {first}, and is in no state root of ours: ask for {first}")


async def _begin(method: Method, context: Context, arguments: Sequence[Any]) -> Any:
    result = await method.begin(context, list(arguments))
    return await result if isawaitable(result) else result


def _plain(result: Any) -> Any:
    """Return a result as plain JSON values."""
    return orjson.loads(result.text if isinstance(result, Json) else orjson.dumps(result))


def _search_of(context: Context, name: str) -> Search:
    """Return the search that a filter describes. Raises RpcError."""
    found = context.filters.get(name)
    if not isinstance(found, LogFilter):
        raise server_error("filter not found")
    return found.what


def _criteria_json(wanted: LogCriteria) -> dict[str, Any]:
    asked = {
        "address": sorted(map(hex_data, wanted.addresses)),
        "topics": [sorted(map(hex_data, choice)) or None for choice in wanted.topics],
    }
    return {key: value for key, value in asked.items() if value}


def _with(values: Sequence[Any], place: int, value: Any) -> list[Any]:
    return [*values[:place], *[None] * (place - len(values)), value, *values[place + 1 :]]


def _named(method: Method, arguments: Sequence[Any]) -> _Named | None:
    """Return the request that looks up the block or transaction named by hash, if any."""
    for parameter, argument in zip(method.parameters, arguments, strict=True):
        if isinstance(argument, BlockRef) and argument.hash is not None:
            return _block_named(argument.hash)
        if parameter.kind is HASH:
            is_block = method.reads is Reads.BLOCK
            return _block_named(argument) if is_block else ("eth_getTransactionByHash", ["0x" + argument.hex()])
    return None


def _block_named(block_hash: bytes) -> _Named:
    return "eth_getBlockByHash", ["0x" + block_hash.hex(), False]


def _about(answer: Any) -> Mapping[str, Any]:
    """Return the object that has the result's block number: the result itself, or the first of a list."""
    first = answer[0] if isinstance(answer, list) and answer else answer
    return first if isinstance(first, dict) else {}


def _tells_number(answer: Any) -> bool:
    return not _about(answer).keys().isdisjoint(("blockNumber", "number"))
