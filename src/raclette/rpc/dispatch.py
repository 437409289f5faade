"""JSON-RPC 2.0 dispatcher: parses a request body, calls the handlers in order and encodes the response.

`http.app` and `http.session` pass each *body* (one call or a batch) to `Dispatcher.respond`. Invalid requests get error
responses and never stop the server. RPC shares its process and event loop with consensus, so three things limit it:

- `Admission` has a fixed number of *slots*. A body holds one while it is processed, and other bodies queue.
- A `Reservation` charges a response to its client's share of memory, until the client has read it.
- At each `await asyncio.sleep(0)`, `http.loop_time_budget` may pause the request in favour of other work.

Consecutive `eth_sendRawTransaction` calls of a batch (*sends*) are the hot path. They bypass the method's handler and
go together to `context.backend`, the *host* that runs the node, which decodes them in threads.
"""

import asyncio
import json
import logging
from contextlib import suppress
from dataclasses import dataclass
from inspect import isawaitable
from typing import Any

import orjson

from raclette.primitives.errors import Pruned, Refused
from raclette.primitives.text import TextError, decode
from raclette.primitives.units import KIBIBYTE
from raclette.rpc.config import RpcLimits
from raclette.rpc.encoding import Json
from raclette.rpc.errors import (
    INTERNAL_ERROR,
    INVALID_REQUEST,
    LIMIT_EXCEEDED,
    PARSE_ERROR,
    RESPONSE_TOO_LARGE,
    TIMED_OUT,
    RpcError,
    method_not_found,
    pruned,
    refusal,
)
from raclette.rpc.http.admission import Admission, QueueFull
from raclette.rpc.http.clients import UNCOUNTED_BYTES_MAX, Reservation
from raclette.rpc.parameter_types import read_data
from raclette.rpc.render import plain
from raclette.rpc.table import Context, MethodTable

log = logging.getLogger("raclette.rpc")

SEND = "eth_sendRawTransaction"
# Longest accepted request id; ids are echoed in the response.
ID_LENGTH_MAX = 256
# Largest body that `_with_exact_ids` parses a second time. At this size the slower parser takes a millisecond.
EXACT_IDS_BYTES_MAX = 64 * KIBIBYTE

# A response as byte strings to concatenate, so that responses can share large JSON, such as a block's. () is none.
type Pieces = tuple[bytes, ...]
type Id = str | int | float | orjson.Fragment | None  # a `Fragment` is a number's literal JSON text
_PREFIX = b'{"jsonrpc":"2.0","id":'
# First bytes of byte-order marks, which no JSON begins with. `decode` handles such a body, since orjson cannot.
_BOM_STARTS = (b"\xef", b"\xfe", b"\xff")


@dataclass(frozen=True, slots=True)
class _Request:
    """A valid request object. `is_notification`: it has no id and gets no answer."""

    id: Id
    method: str
    params: Any
    is_notification: bool


class _Draft:
    """The calls of a body, and their answers so far, in order."""

    def __init__(self) -> None:
        self.items: list[Any] = []  # the parsed calls, not validated yet; empty until `read`
        self.answers: list[Pieces] = []
        # The number of calls processed. Unlike `answers`, it includes notifications.
        self.answered = 0
        self.size = 0  # bytes in `answers`, for the limits on a response
        self._is_batch = False

    def read(self, parsed: Any) -> None:
        """Take the result of `_parse`. That rejects empty batches, so `items` is never empty afterwards."""
        self._is_batch = isinstance(parsed, list)
        self.items = parsed if self._is_batch else [parsed]

    def add(self, answers: list[Pieces], size: int) -> None:
        """Append the responses to the next calls, `size` bytes in total. Notifications have empty responses."""
        self.answered += len(answers)
        self.answers += filter(None, answers)
        self.size += size

    def pieces(self) -> Pieces:
        """Return the response to the whole body."""
        if not self.answers:
            return ()
        if not self._is_batch:
            return self.answers[0]
        joined = [b"["]
        for answer in self.answers:
            joined += answer
            joined.append(b",")
        joined[-1] = b"]"
        return tuple(joined)


class TooManyUnread(RpcError):
    """Error for a client with too many unread responses."""

    def __init__(self) -> None:
        super().__init__(
            LIMIT_EXCEEDED,
            "limit exceeded: this client has too many unread responses, try again later (rpc.max_waiting_mib)",
        )


class Dispatcher:
    """A server's dispatcher over a method table. Use it only on the host's event loop."""

    def __init__(self, table: MethodTable, limits: RpcLimits) -> None:
        self._methods = table.methods
        self._limits = limits
        self._admission = Admission(limits)  # the queue of bodies that wait for a request slot

    async def answer(self, body: bytes | bytearray, context: Context) -> bytes:
        """Return the response to a body; empty for notifications only. Never raises for invalid input."""
        pieces, _admitted = await self.respond(body, context)
        return b"".join(pieces)

    async def respond(
        self, body: bytes | bytearray, context: Context, reservation: Reservation | None = None
    ) -> tuple[Pieces, bool]:
        """Return (response, admitted). `admitted` is False only if the request queue was full.

        `reservation` counts the response against the client's limit of unread bytes. The body first waits until the
        client has read enough of its earlier responses, and then for a request slot. After a timeout or an exceeded
        limit, the finished calls keep their results and the others get an error.
        """
        response = await self._response(body, context, reservation)
        await context.backend.final_blocks_synced()  # the response may tell of one
        return response

    async def _response(
        self, body: bytes | bytearray, context: Context, reservation: Reservation | None
    ) -> tuple[Pieces, bool]:
        draft = _Draft()
        try:
            async with asyncio.timeout(self._limits.request_s):
                while not draft.items:  # repeats only if the slot was given back unused
                    if reservation is not None:
                        await reservation.wait_for_room()
                    async with self._admission.slot(context.client, len(body)):
                        # Responses may have piled up during the wait for the slot. If the client now holds more than
                        # half of its share of memory (`is_tight`), release the slot and wait again.
                        if reservation is None or not reservation.is_tight:
                            draft.read(self._parse(body))
                            await self._answer_all(draft, context, reservation)
        except TimeoutError:
            await self._fail_remaining(draft, body, RpcError(TIMED_OUT, "request timed out"))
        except QueueFull as error:
            await self._fail_remaining(draft, body, error)
            return draft.pieces(), False
        except TooManyUnread as error:
            await self._fail_remaining(draft, body, error)
        except RpcError as error:  # `_parse` has rejected the whole body, so there is no id
            return (failure(None, error),), True
        return draft.pieces(), True

    async def _fail_remaining(self, draft: _Draft, body: bytes | bytearray, error: RpcError) -> None:
        """Answer each unanswered call with `error` under its id; keep finished responses."""
        await asyncio.sleep(0)  # yield, since many requests may time out at once
        if not draft.items:  # the body is not parsed yet, but the errors need its ids
            try:
                draft.read(self._parse(body))
            except RpcError as unreadable:
                draft.answers.append((failure(None, unreadable),))  # the whole response, since `items` stays empty
        for item in draft.items[draft.answered :]:
            request = read_request(item)
            if isinstance(request, RpcError) or not request.is_notification:
                draft.add([(failure(_id_of(item), error),)], size=0)  # no size limit applies any more

    def _parse(self, body: bytes | bytearray) -> Any:
        """Parse a body after cheap checks of its complexity. Raises RpcError."""
        # The counts bound the parser's work. They may be too high, since they include characters inside strings.
        containers = body.count(b"{") + body.count(b"[")
        if containers > self._limits.nodes_max:  # nodes of the JSON tree
            raise RpcError(
                INVALID_REQUEST,
                f"request has {containers} objects and arrays, but the limit is {self._limits.nodes_max}",
            )
        if body.count(b",") >= self._limits.values_max:
            raise RpcError(INVALID_REQUEST, f"request has more than {self._limits.values_max} values")
        try:
            parsed = orjson.loads(decode(bytes(body)) if body[:1] in _BOM_STARTS else body)
        except orjson.JSONDecodeError, TextError:
            raise RpcError(PARSE_ERROR, "parse error") from None
        if isinstance(parsed, list):
            if not parsed:
                raise RpcError(INVALID_REQUEST, "empty batch")
            if len(parsed) > self._limits.batch_max:
                raise RpcError(INVALID_REQUEST, "batch too large")
        return _with_exact_ids(parsed, body)

    async def _answer_all(self, draft: _Draft, context: Context, reservation: Reservation | None) -> None:
        """Answer the draft's calls in order. Raises TooManyUnread if `reservation` has no room for the responses."""
        items = draft.items
        while draft.answered < len(items):
            position = draft.answered
            sends: list[bytes] = []
            if len(items) > 1:
                await asyncio.sleep(0)  # yield if the time slice is used up
                sends = _consecutive_sends(items, position) if SEND in self._methods else []
            if len(sends) > 1:
                answers = await self._send_many(items[position : position + len(sends)], sends, context)
            else:
                bytes_left = self._limits.response_bytes_max - draft.size
                answers = [await self._answer_one(items[position], context, bytes_left)]
            size = sum(map(size_of, answers))
            # Short responses are not counted. `count` grows the reservation, and returns False if there is no room.
            is_long = draft.size + size > UNCOUNTED_BYTES_MAX
            if is_long and reservation is not None and not reservation.count(draft.size + size):
                raise TooManyUnread
            draft.add(answers, size)

    async def _answer_one(self, item: Any, context: Context, bytes_left: int) -> Pieces:
        """Answer one call. A response above `bytes_left` becomes an error; with no bytes left, the call is not run."""
        request = read_request(item)
        if isinstance(request, RpcError):
            return (failure(_id_of(item), request),)
        if bytes_left > 0:
            answer = await self._call(request, context)
            if size_of(answer) <= bytes_left:
                return answer
        return (failure(request.id, RpcError(RESPONSE_TOO_LARGE, "response too large")),)

    async def _call(self, request: _Request, context: Context) -> Pieces:
        """Run the handler and return its response; empty for a notification."""
        try:
            method = self._methods.get(request.method)
            if method is None:
                context.require(request.method)  # raises a more helpful error if the operator disabled it
                raise method_not_found(request.method)
            arguments = method.read(request.params)
            # `blocks` lists the block parameters. If one is "pending", `begin` builds that block before the call.
            result = await method.begin(context, arguments) if method.blocks else method.handler(context, *arguments)
            if isawaitable(result):  # a handler may be async, and `begin` does not await it
                result = await result
            answer = success(request.id, result)
        except RpcError as error:
            answer = (failure(request.id, error),)
        except Pruned as error:  # the node has deleted the requested old data
            answer = (failure(request.id, pruned(error)),)
        except Exception:
            log.exception("method %s crashed", request.method)
            answer = (failure(request.id, RpcError(INTERNAL_ERROR, "method handler crashed")),)
        return () if request.is_notification else answer

    async def _send_many(self, items: list[dict[str, Any]], raws: list[bytes], context: Context) -> list[Pieces]:
        """Submit `raws`, the transactions of the calls `items`, in one host call; return a response for each."""
        try:
            outcomes = await context.backend.submit_many(raws)  # for each, its hash or the refusal
        except Exception:
            log.exception("submit_many crashed")
            error = RpcError(INTERNAL_ERROR, "method handler crashed")
            return [(failure(item["id"], error),) for item in items]
        return [
            (failure(item["id"], refusal(outcome)),)
            if isinstance(outcome, Refused)
            else (b'%b%b,"result":"0x%b"}' % (_PREFIX, orjson.dumps(item["id"]), outcome.hex().encode()),)
            for item, outcome in zip(items, outcomes, strict=True)
        ]


def read_request(item: Any) -> _Request | RpcError:
    """Validate a request object; return it or the error."""
    if not isinstance(item, dict) or item.get("jsonrpc") != "2.0" or not isinstance(item.get("method"), str):
        return RpcError(INVALID_REQUEST, "invalid request")
    if "id" not in item:
        return _Request(None, item["method"], item.get("params"), is_notification=True)
    if not _is_id(item["id"]):
        return RpcError(INVALID_REQUEST, "invalid request")
    return _Request(item["id"], item["method"], item.get("params"), is_notification=False)


def success(request_id: Id, result: Any) -> Pieces:
    """Encode a result response."""
    if isinstance(result, Json):  # encoded already
        return b'%b%b,"result":' % (_PREFIX, orjson.dumps(request_id)), result.text, b"}"
    return (_encode({"jsonrpc": "2.0", "id": request_id, "result": result}),)


def failure(request_id: Id, error: RpcError) -> bytes:
    """Encode an error response."""
    return _encode({"jsonrpc": "2.0", "id": request_id, "error": error.as_json()})


def _encode(response: dict[str, Any]) -> bytes:
    """Encode a response, even if it quotes a peer's lone surrogate or an integer beyond 64 bits."""
    try:
        return orjson.dumps(response)
    except orjson.JSONEncodeError:  # `plain` is too slow to run on every response
        return orjson.dumps(plain(response) | {"id": response["id"]})


def size_of(pieces: Pieces) -> int:
    """Return the total size in bytes."""
    return sum(map(len, pieces))


def _with_exact_ids(parsed: Any, body: bytes | bytearray) -> Any:
    """Restore the literal text of ids that parsing as float may have changed, such as integers above 64 bits."""
    calls = parsed if isinstance(parsed, list) else [parsed]
    inexact = [index for index, call in enumerate(calls) if isinstance(call, dict) and type(call.get("id")) is float]
    if inexact and len(body) <= EXACT_IDS_BYTES_MAX:
        with suppress(RecursionError):  # if it is nested too deeply for `json`, the ids stay floats
            exact = json.loads(body, parse_float=_verbatim, parse_int=_verbatim)
            exact_calls = exact if isinstance(exact, list) else [exact]
            for index in inexact:
                calls[index]["id"] = exact_calls[index]["id"]  # changes `parsed` in place
    return parsed


def _verbatim(digits: str) -> orjson.Fragment | bool:
    """Return a number's text for output as it is. An overlong one gives False, which `_is_id` rejects."""
    return orjson.Fragment(digits) if len(digits) <= ID_LENGTH_MAX else False


def _is_id(value: Any) -> bool:
    if isinstance(value, str):
        return len(value) <= ID_LENGTH_MAX
    return value is None or (isinstance(value, (int, float, orjson.Fragment)) and not isinstance(value, bool))


def _id_of(item: Any) -> Id:
    """Return the id of a call that may be malformed; None if its id is missing or invalid."""
    request_id: Id = item["id"] if isinstance(item, dict) and _is_id(item.get("id")) and "id" in item else None
    return request_id


def _consecutive_sends(items: list[Any], start: int) -> list[bytes]:
    """Return the transactions of the consecutive well-formed sends from `start` on."""
    raws: list[bytes] = []
    for position in range(start, len(items)):
        raw = _sent_transaction(items[position])
        if raw is None:
            break
        raws.append(raw)
    return raws


def _sent_transaction(item: Any) -> bytes | None:
    """Return the transaction bytes of a well-formed `eth_sendRawTransaction` call with an id, else None."""
    if not isinstance(item, dict) or item.get("method") != SEND or item.get("jsonrpc") != "2.0":
        return None
    params = item.get("params")
    if not isinstance(params, list) or len(params) != 1 or "id" not in item or not _is_id(item["id"]):
        return None
    try:
        return read_data(params[0])
    except ValueError:
        return None
