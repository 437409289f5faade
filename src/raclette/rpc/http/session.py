"""WebSocket session: answers requests in order and sends notifications, with bounded queues.

`app.RpcApp` creates one `Session` for each WebSocket. Requests go to the dispatcher, and notifications of
`eth_subscribe` come from the server's `Feed`. Input arrives through ASGI, but output is framed here and written
directly to the connection (`Wire`).

The feed cannot wait for a slow client, so a notification takes up to three steps:

1. `_notify` parks it in `_held` if the response with its subscription's id has not been sent yet.
2. `_offer` writes it at once if the connection is free, and otherwise appends it to `_backlog`.
3. The task `_send_backlog` writes it later. If either queue overflows, the session ends.

All sessions share the server's limits, which are counted by `context.client`, the caller's identity: `MemoryBudget` for
unsent bytes, `Slots` for subscriptions, and `LoopTimeBudget` for CPU time. `memory.hold` opens a byte counter, and
`Slots.add` takes a slot. Both get a callback, with which a full server evicts a client that exceeds its share.
"""

import asyncio
import logging
import secrets
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Iterator, MutableMapping
from dataclasses import replace
from typing import Any, Protocol

from raclette.rpc.dispatch import Dispatcher, Pieces
from raclette.rpc.encoding import in_parts
from raclette.rpc.errors import LIMIT_EXCEEDED, METHOD_NOT_FOUND, RpcError, invalid_parameters, server_error
from raclette.rpc.feed import LOGS, NEW_HEADS, PENDING_FULL, PENDING_HASHES, SYNCING, WHOLE_HEADS, Feed
from raclette.rpc.http.admission import SMALL_BODY_BYTES
from raclette.rpc.http.clients import MemoryBudget, Slot, Slots, limit_exceeded
from raclette.rpc.http.loop_time_budget import LoopTimeBudget
from raclette.rpc.logs import LogCriteria, read_wanted
from raclette.rpc.table import Context, Subscriber

log = logging.getLogger("raclette.rpc")

type Message = MutableMapping[str, Any]
type Receive = Callable[[], Awaitable[Message]]
type Send = Callable[[Message], Awaitable[None]]

# The close code "try again later" (RFC 6455, section 7.4.1): the client reads too slowly, the feed has lost a
# notification, or another client needs the slot.
CLOSE_TOO_SLOW = 1013
# Frames (RFC 6455, sections 5.2 and 5.4) are encoded here at a tenth of the library's cost, since a new head may go to
# thousands of subscriptions.
_FINAL = 0x80  # the FIN bit: this frame ends its message
_TEXT, _CONTINUATION = 0x1, 0x0  # the opcodes of a message's first frame, and of its later ones


class Wire(Protocol):
    """A WebSocket below ASGI: frames go out as they are, at once."""

    writable: asyncio.Event  # clear while the connection's send buffer is full

    def write(self, frames: bytes) -> None:
        """Send; never waits. Raises OSError if the connection is over."""


class Session(Subscriber):
    """An accepted connection. RPC handlers call its `subscribe` and `unsubscribe` through `context.subscriber`."""

    def __init__(
        self,
        receive: Receive,
        send: Send,
        wire: Wire,
        context: Context,
        feed: Feed,
        memory: MemoryBudget,
        subscriptions: Slots,
    ) -> None:
        """Count unsent bytes in `memory`, and subscriptions in the server's `subscriptions`."""
        self._receive, self._send = receive, send  # `_send` is used only to close; all data goes through `_wire`
        self._wire, self._feed, self._limits = wire, feed, context.limits
        self._context = replace(context, subscriber=self)
        # Notification frames that wait until the client reads, or until a response has been sent completely.
        self._backlog: deque[bytes] = deque()
        self._wake = asyncio.Event()  # tells `_send_backlog` to look at the backlog again
        self._is_answering = False  # true while a response's frames are being written
        # Set to end the session, when a limit is exceeded or the client is evicted.
        self._overrun = asyncio.Event()
        self._memory = memory
        # Counts the bytes of `_backlog` and `_held`. Its `add` returns False if they do not fit into the budget.
        self._queued_bytes = memory.hold(context.client, self._overrun.set)
        self._slots = subscriptions
        self._subscriptions: dict[str, Slot] = {}  # by subscription id
        self._close_reason = "too slow"  # sent after `_overrun` is set, unless another cause replaces it
        # A notification must not overtake the response that tells the client its subscription id. These are the ids
        # that have not been sent yet, and the notifications that are held back for them.
        self._unannounced: set[str] = set()
        self._held: list[bytes] = []

    def give_way(self) -> None:
        """End the session, because another client needs its WebSocket slot or one of its subscription slots."""
        self._close_reason = "limit exceeded: another client needs the slot"
        self._overrun.set()

    def _end_after_loss(self) -> None:
        self._close_reason = "notifications were lost; subscribe again, and fetch what is missing"
        self._overrun.set()

    async def run(self, dispatcher: Dispatcher, loop_budget: LoopTimeBudget) -> None:
        """Serve until the client leaves or falls behind."""
        loop = asyncio.get_running_loop()
        tasks = [
            loop.create_task(self._answer_requests(dispatcher, loop_budget)),
            loop.create_task(self._send_backlog()),
            loop.create_task(self._overrun.wait()),
        ]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for subscription in sorted(self._subscriptions):
                self.unsubscribe(subscription)
            for task in tasks:
                task.cancel()
            _log_crashes(await asyncio.gather(*tasks, return_exceptions=True))
            self._backlog.clear()
            self._held.clear()
            self._queued_bytes.close()
        if self._overrun.is_set():
            await self._send_close()

    async def _send_close(self) -> None:
        """Send the close reason if the client still reads; the server closes the connection either way."""
        try:
            async with asyncio.timeout(1):
                await self._send({"type": "websocket.close", "code": CLOSE_TOO_SLOW, "reason": self._close_reason})
        except TimeoutError, OSError:
            return

    async def _answer_requests(self, dispatcher: Dispatcher, loop_budget: LoopTimeBudget) -> None:
        """Answer requests one at a time. After each response, release the notifications that were held back for it."""
        while True:
            message = await self._receive()
            if message["type"] == "websocket.disconnect":
                return
            if message["type"] != "websocket.receive":
                continue
            text = message.get("text")
            body = text.encode() if text is not None else message.get("bytes") or b""
            # The reservation counts the response's bytes until they are written.
            with self._memory.hold(self._context.client, self._overrun.set) as reservation:
                work = dispatcher.respond(body, self._context, reservation)
                # `run` awaits the coroutine `work` in turns with other requests; a large one gets the lowest priority.
                answer, _admitted = await loop_budget.run(
                    self._context.client, work, is_large=len(body) > SMALL_BODY_BYTES
                )
                if answer:  # empty if the request expects no response
                    await self._write(answer)
            self._unannounced.clear()  # requests are sequential, so all these ids belong to the one just answered
            held, self._held = self._held, []
            for frame in held:
                self._queued_bytes.add(-len(frame))  # `_offer` counts the frame again if it has to queue it
                self._offer(frame)

    async def _write(self, answer: Pieces) -> None:
        """Send a response's byte strings at the client's pace. No notification may come between its fragments."""
        self._is_answering = True
        try:
            for frame in text_fragments(answer):
                await self._wire.writable.wait()
                self._wire.write(frame)
        finally:
            self._is_answering = False
            self._wake.set()

    async def _send_backlog(self) -> None:
        """Send queued notifications whenever the connection is writable and no response is being sent."""
        while True:
            await self._wake.wait()
            await self._wire.writable.wait()
            if self._backlog and not self._is_answering:
                frame = self._backlog.popleft()
                self._queued_bytes.add(-len(frame))
                self._wire.write(frame)
            else:
                self._wake.clear()  # `_offer` sets it again for a new frame, and `_write` at the end of a response

    def _notify(self, subscription: str, frame: bytes) -> None:
        """Deliver a notification, or hold it until the subscription's id has been sent."""
        if subscription not in self._unannounced:
            self._offer(frame)
        else:
            self._queue(frame, self._held)

    def _offer(self, frame: bytes) -> None:
        """Send a notification now if possible, or else queue it. A full queue ends the session."""
        if not self._backlog and not self._is_answering and self._wire.writable.is_set():
            try:
                self._wire.write(frame)
            except OSError:
                return  # disconnected; `run` will notice
        else:
            self._queue(frame, self._backlog)
            self._wake.set()

    def _queue(self, frame: bytes, queue: deque[bytes] | list[bytes]) -> None:
        """Queue a frame, or end the session if the count or byte limit is reached."""
        if self._overrun.is_set():
            return
        if len(queue) < self._limits.notifications_max and self._queued_bytes.add(len(frame)):
            queue.append(frame)
        else:
            self._overrun.set()

    def subscribe(self, kind: str, options: Any) -> str:
        """Start a subscription and return its id. `options` is the client's unchecked JSON value. Raises RpcError."""
        # The feed's WHOLE_HEADS and PENDING_FULL are variants that are chosen below; clients cannot name them.
        if kind not in (NEW_HEADS, PENDING_HASHES, LOGS, SYNCING):
            raise RpcError(METHOD_NOT_FOUND, f'no "{kind[:80]}" subscription in eth namespace')
        criteria = _read_options(kind, options)
        if len(self._subscriptions) >= self._limits.subscriptions_max:
            raise RpcError(
                LIMIT_EXCEEDED,
                f"limit exceeded: {self._limits.subscriptions_max} subscriptions (rpc.max_subscriptions)",
            )
        client = self._context.client
        if not self._slots.can_take(client):
            raise RpcError(LIMIT_EXCEEDED, limit_exceeded(self._slots, "subscriptions", "max_websockets"))
        subscription = hex(secrets.randbits(128))
        # The feed delivers encoded JSON. `deliver` puts it after this prefix, and closes the two open braces.
        envelope = f'{{"jsonrpc":"2.0","method":"eth_subscription","params":{{"subscription":"{subscription}","result":'
        prefix = envelope.encode()

        def deliver(result: bytes) -> None:
            self._notify(subscription, text_frame(b"%b%b}}" % (prefix, result)))

        if kind == LOGS:
            self._feed.add_logs(criteria, subscription, deliver, client, self._end_after_loss)
        elif kind == NEW_HEADS and self._context.whole_extra_data:  # this client gets `extraData` untruncated
            self._feed.add(WHOLE_HEADS, subscription, deliver, self._end_after_loss)
        elif kind == PENDING_HASHES and options:  # the option `true` asks for whole transactions instead of hashes
            self._feed.add(PENDING_FULL, subscription, deliver, self._end_after_loss)
        else:
            self._feed.add(kind, subscription, deliver, self._end_after_loss)
        self._subscriptions[subscription] = self._slots.add(client, self.give_way)
        self._unannounced.add(subscription)
        return subscription

    def unsubscribe(self, subscription: str) -> bool:
        if subscription not in self._subscriptions:
            raise server_error("subscription not found")
        self._subscriptions.pop(subscription).close()
        self._feed.remove(subscription)
        return True


def _read_options(kind: str, options: Any) -> LogCriteria:
    """Validate the options (`{}` if omitted); return the log filter, which only LOGS uses. Raises RpcError."""
    if kind == PENDING_HASHES and not isinstance(options, bool) and options != {}:
        raise invalid_parameters("invalid argument 1: not a boolean")
    if kind in (NEW_HEADS, SYNCING) and options:
        raise invalid_parameters("too many arguments, want at most 1")
    try:
        return read_wanted(options or {}) if kind == LOGS else LogCriteria()
    except ValueError as error:
        raise invalid_parameters(f"invalid argument 1: {error}") from None


def _log_crashes(outcomes: list[Any]) -> None:
    """Log task exceptions other than disconnects (OSError) and cancellations."""
    for outcome in outcomes:
        if isinstance(outcome, Exception) and not isinstance(outcome, OSError):
            log.error("a WebSocket session crashed", exc_info=outcome)


def text_frame(payload: bytes) -> bytes:
    """Encode a UTF-8 message as one frame."""
    return _frame_header(_FINAL | _TEXT, len(payload)) + payload


def text_fragments(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Encode a message as several frames. Only control frames may be sent between them."""
    parts = in_parts(pieces)  # regroups the bytes into parts of bounded size; always at least one
    # Stay one part behind, since the last frame needs the flag `_FINAL`.
    opcode, part = _TEXT, next(parts)
    for following in parts:
        yield _frame_header(opcode, len(part)) + part
        opcode, part = _CONTINUATION, following
    yield _frame_header(_FINAL | opcode, len(part)) + part


def _frame_header(first_byte: int, size: int) -> bytes:
    """Encode a frame's header. The length bytes 126 and 127 announce a length of 16 and of 64 bits."""
    if size < 126:
        return bytes((first_byte, size))
    if size < 1 << 16:
        return bytes((first_byte, 126)) + size.to_bytes(2, "big")
    return bytes((first_byte, 127)) + size.to_bytes(8, "big")
