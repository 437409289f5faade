"""Forwarding of RPC requests about blocks up to the fork block, or about unknown hashes, to the forked node.

All other requests run the ordinary handler, which is retried after missing state has been fetched.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from inspect import isawaitable
from typing import Any, TypeAlias, cast

import orjson

from raclette.chain.genesis import quantity
from raclette.chain.storage_keys import slot_key
from raclette.dev.fork.node import Declined, Elsewhere, plain
from raclette.dev.fork.remote_state import Origin
from raclette.dev.fork.searches import Searches
from raclette.dev.fork.state import ForkedState
from raclette.node.view import NodeView
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MEBIBYTE
from raclette.rpc.encoding import Json, ResultCache
from raclette.rpc.errors import SERVER_ERROR, RpcError, refusal, server_error
from raclette.rpc.filters import LogFilter
from raclette.rpc.logs import Search
from raclette.rpc.lookup import require_header
from raclette.rpc.parameter_types import HASH, BlockRef
from raclette.rpc.table import Context, Method

# Bytes of remote responses cached in memory; old blocks do not change.
KEPT_BYTES_MAX = 64 * MEBIBYTE
# Methods that read a block's state, which is local for the fork block itself.
_OF_STATES = {
    "debug_traceCall",
    "eth_call",
    "eth_createAccessList",
    "eth_estimateGas",
    "eth_getBalance",
    "eth_getCode",
    "eth_getStorageAt",
    "eth_getStorageValues",
    "eth_getTransactionCount",
    "eth_simulateV1",
    "ots_hasCode",
    "trace_call",
}
_LOGS, _FILTER_LOGS, _FEES = "eth_getLogs", "eth_getFilterLogs", "eth_feeHistory"
_CALLS = "trace_filter"
# Searches of all blocks.
_SEARCHES: Mapping[str, Callable[..., Awaitable[Any]]] = {
    "ots_searchTransactionsBefore": Searches.before,
    "ots_searchTransactionsAfter": Searches.after,
    "ots_getTransactionBySenderAndNonce": Searches.transaction,
    "ots_getContractCreator": Searches.transaction,
}
_SPACES = ("debug_", "erigon_", "eth_", "ots_", "trace_")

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
        self._own: Mapping[str, Method] = {}
        self._kept: ResultCache[Json] = ResultCache(KEPT_BYTES_MAX, lambda json: len(json.text))

    def methods(self, own: Mapping[str, Method]) -> dict[str, Method]:
        """Return the wrapped methods by name."""
        self._own = own
        return {name: self._looking_back(method) for name, method in own.items()}

    def _looking_back(self, method: Method) -> Method:
        async def answer(context: Context, values: list[Any], *arguments: Any) -> Any:
            try:
                return await self._answer(method, context, values, arguments)
            except Elsewhere as wrong:
                raise refusal(wrong) from None

        return _Verbatim(method.name, method.parameters, method.returns, answer, method.example)

    async def _answer(self, method: Method, context: Context, values: list[Any], arguments: Sequence[Any]) -> Any:
        if method.name == _LOGS:
            return await self._search(context, method, values[0], arguments[0])
        if method.name == _FILTER_LOGS:
            return await self._search_again(context, arguments[0])
        if method.name == _FEES and (both := await self._fees(context, method, values, *arguments)) is not None:
            return both
        if method.name in _SEARCHES:
            return await _SEARCHES[method.name](self._searches(context, method), *arguments)
        if method.name == _CALLS:
            first, last = (self._number(context.view, ref) for ref in (arguments[0].first, arguments[0].last))
            if first <= min(last, self._first):
                return await self._searches(context, method).calls(values[0], arguments[0], first, last)
        if method.name.startswith(_SPACES):
            asked = self._where(method, context.view, values, arguments)
            if asked is not None:
                named = _named(method, arguments)
                answer = await self._ask(method.name, asked, named)
                if answer is not None or named is None:
                    return answer  # else it is answered here, as for any unknown hash
        if method.name == "eth_getProof":
            await self._origin.complete(lambda: self._check_proof(context, *arguments))
        return await self._origin.complete(lambda: _begin(method, context, arguments))

    def _searches(self, context: Context, method: Method) -> Searches:
        async def remote(values: Sequence[Any]) -> Any:
            found = await self._ask(method.name, values)
            return found and orjson.loads(found.text)

        async def local(arguments: Sequence[Any]) -> Any:
            found = await self._origin.complete(lambda: _begin(method, context, arguments))
            return orjson.loads(found.text if isinstance(found, Json) else orjson.dumps(found))

        async def is_shared(transaction: str) -> bool:
            return await self._ask("eth_getTransactionByHash", [transaction]) is not None

        return Searches(self._first, remote, local, is_shared)

    def _where(self, method: Method, view: NodeView, values: list[Any], arguments: Sequence[Any]) -> list[Any] | None:
        """Return the parameters to forward, or None if the request is answered locally."""
        for place, (parameter, argument) in enumerate(zip(method.parameters, arguments, strict=True)):
            if isinstance(argument, BlockRef):
                ref = self._before(view, argument, is_state=method.name in _OF_STATES)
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
        last = self._number(context.view, newest) if newest.tag != "pending" else context.view.head.number + 1
        limits = context.limits
        count = min(count, limits.reward_history_max if percentiles else limits.fee_history_max)
        own = last - self._first
        if not 0 < own < count:
            return None
        older = await self._ask(_FEES, [hex(count - own), hex(self._first), *values[2:]])
        if older is None:
            return None
        history = orjson.loads(older.text)
        newer: Any = await self._origin.complete(lambda: _begin(method, context, [own, newest, percentiles]))
        for name, several in newer.items():
            if name != "oldestBlock" and isinstance(before := history.get(name), list):
                # Base fees have one more entry than there are blocks, for the next one.
                history[name] = (before[:-1] if name.startswith("baseFee") else before) + several
        return history

    async def _search_again(self, context: Context, name: str) -> Any:
        """Return all logs that a filter describes."""
        found = context.filters.get(name)
        if not isinstance(found, LogFilter):
            raise server_error("filter not found")
        wanted = found.what.wanted
        asked: dict[str, Any] = {
            "topics": [["0x" + each.hex() for each in sorted(choice)] or None for choice in wanted.topics]
        }
        if wanted.addresses:
            asked["address"] = ["0x" + each.hex() for each in sorted(wanted.addresses)]
        if found.what.block_hash is not None:
            asked["blockHash"] = "0x" + found.what.block_hash.hex()
        return await self._search(context, self._own[_LOGS], asked, found.what)

    async def _search(self, context: Context, method: Method, asked: Mapping[str, Any], what: Search) -> Any:
        """Return logs of both chains, in order."""
        own = self._origin.complete
        if what.block_hash is not None:
            if not self._is_ours(context.view, what.block_hash):
                found = await self._ask(_LOGS, [asked], _block_named(what.block_hash))
                if found is not None:
                    return found
            return await own(lambda: method.handler(context, what))
        first, last = (self._number(context.view, ref) for ref in (what.first, what.last))
        if first > self._first or first > last:
            return await own(lambda: method.handler(context, what))
        wanted = {**asked, "fromBlock": hex(first), "toBlock": hex(min(last, self._first))}
        older = await self._ask(_LOGS, [wanted])
        if last <= self._first:
            return older
        newer = await own(lambda: method.handler(context, what._replace(first=BlockRef(number=self._first + 1))))
        return [*(orjson.loads(older.text) if older else ()), *newer]

    def _number(self, view: NodeView, ref: BlockRef) -> int:
        if ref.number is not None:
            return ref.number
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


def _with(values: Sequence[Any], place: int, value: Any) -> list[Any]:
    return [*values[:place], *[None] * (place - len(values)), value, *values[place + 1 :]]


def _named(method: Method, arguments: Sequence[Any]) -> _Named | None:
    """Return the request that looks up the block or transaction named by hash, if any."""
    for parameter, argument in zip(method.parameters, arguments, strict=True):
        if isinstance(argument, BlockRef) and argument.hash is not None:
            return _block_named(argument.hash)
        if parameter.kind is HASH:
            is_block = "Block" in method.name or "block" in parameter.name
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
