"""ASGI application: routes HTTP and WebSocket requests and checks their headers before any JSON is parsed.

`server.RpcServer` runs it under uvicorn. One port serves JSON-RPC, web pages, shared files and health probes.

No client may starve the others, or consensus, which shares the event loop. The *peer* is the socket's other end; the
*client* is the IP network that is charged, which differs behind a trusted proxy. Two kinds of limit apply:

- `clients` has quotas of slots and memory: `arriving` for buffered request bytes, `leaving` for unsent response bytes.
  A holder registers a callback `cut`, which aborts its connection if another client needs the resource.
- `loop_budget.run` runs a coroutine within RPC's share of CPU time. `is_large` queues it with the slowest requests.
"""

import asyncio
from collections.abc import Callable, Iterable
from contextlib import closing, suppress
from dataclasses import replace
from typing import Any, NamedTuple

from raclette.primitives.slow_links import SLOWEST_BYTES_PER_SECOND, Progress
from raclette.primitives.units import MEBIBYTE, SECOND
from raclette.rpc.backend import Backend
from raclette.rpc.config import RpcConfig, RpcLimits
from raclette.rpc.dispatch import Dispatcher, Pieces, size_of
from raclette.rpc.encoding import in_parts
from raclette.rpc.extra_data import is_whole_for
from raclette.rpc.feed import Feed
from raclette.rpc.filters import Filters
from raclette.rpc.http.admission import SMALL_BODY_BYTES
from raclette.rpc.http.bounded_protocols import CUT, WIRE, was_paused
from raclette.rpc.http.clients import Clients, Reservation, limit_exceeded
from raclette.rpc.http.files import Files
from raclette.rpc.http.guard import Guard
from raclette.rpc.http.loop_time_budget import LoopTimeBudget
from raclette.rpc.http.session import Receive, Send, Session
from raclette.rpc.http.site import BUSY_PAGE, HTML, METHODS, RETRY_AFTER, Site, SiteAdapter, wants_page
from raclette.rpc.lookup import Lookup
from raclette.rpc.table import Context, MethodTable

type Scope = dict[str, Any]
type Headers = list[tuple[bytes, bytes]]

CONTENT_TYPES = ("application/json", "application/json-rpc", "application/jsonrequest")
# Seconds that a browser may cache a preflight response, and the methods that it allows (as in geth).
PREFLIGHT_AGE_S = b"600"
PREFLIGHT_METHODS = (b"POST", b"GET")
# Bytes of a rejected body that are still read, since some clients read the response only after writing everything.
REFUSED_BYTES_READ_MAX = 64 * MEBIBYTE


class Caller(NamedTuple):
    """A client's context and response headers. `cut` aborts its connection if another client needs the resources."""

    context: Context
    headers: Headers
    cut: Callable[[], None]


class BadRequest(Exception):
    """An HTTP error with a status and a line of plain text."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(text)
        self.status = status
        self.text = text


class RpcApp:
    """The ASGI application. To shut down, call `close`, and `end` once the server has stopped.

    It needs the uvicorn protocol classes of `bounded_protocols`, which put the callback `cut` (key CUT) and a
    WebSocket's connection (key WIRE) into `scope["state"]`.
    """

    def __init__(self, backend: Backend, config: RpcConfig, methods: MethodTable, site: Site | None = None) -> None:
        self._limits, self._extra_data = config.limits, config.extra_data
        self._guard = Guard(config.origins, config.vhosts)
        self._dispatcher = Dispatcher(methods, config.limits)
        self.clients = Clients(config)
        # Long requests are throttled while the node is busy, which shows in a rising count of mempool changes
        # (`version`). A node without peers reports a constant 0, because no other node needs the processor.
        self.loop_budget = LoopTimeBudget(changes=lambda: backend.view.pool.version if backend.view.peers() else 0)
        self._feed = Feed(backend, self.loop_budget)  # the chain's events, for subscriptions and filters
        filters = Filters(self._feed, config.limits.filters_max)
        # What RPC methods work with; `_context_for` copies it for each client. `withheld` are the disabled methods.
        self._context = Context(backend, config.limits, Lookup(), filters, withheld=methods.withheld)
        # The handlers of web pages and of file downloads. The first that accepts a request serves it.
        self._sites = [] if site is None else [SiteAdapter(site, self.loop_budget, self.clients.viewers)]
        if config.files is not None:
            self._sites.append(
                SiteAdapter(
                    Files(config.files), self.loop_budget, self.clients.downloads, config.limits.download_wait_s
                )
            )

    @property
    def websockets(self) -> int:
        """Number of open WebSockets."""
        return self.clients.websockets.used

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http":
            await self._http(scope, receive, send)
        elif scope["type"] == "websocket":
            await self._websocket(scope, receive, send)

    async def close(self) -> None:
        """End every subscription and filter."""
        for adapter in self._sites:
            adapter.close()
        self._context.filters.close()
        await self._feed.close()

    def end(self) -> None:
        """Stop the worker threads. Call after the server has stopped."""
        self._context.lookup.close()

    async def _http(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Serve an HTTP request, or answer 503 if it came through a trusted proxy and its client has no slot left."""
        headers = _headers_by_name(scope["headers"])
        origin = headers.get(b"origin")
        context = self._context_for(scope, headers)
        cut = scope["state"][CUT]
        with self.clients.proxy_slot(_peer_of(scope), context.client, cut) as has_slot:
            if not has_slot and wants_page(scope, headers):
                await self._respond_in_budget(context, send, 503, BUSY_PAGE, _BUSY_HEADERS)
                return
            if not has_slot:
                refused = f"{limit_exceeded(self.clients.forwarded, 'requests', 'max_connections')}\n".encode()
                await self._respond_in_budget(context, send, 503, refused, [*_REFUSAL_HEADERS, RETRY_AFTER])
                return
            with self.clients.arriving.hold(context.client, cut) as arriving:
                upload = Upload(receive, self._limits, self.loop_budget, arriving)
                caller = Caller(context, headers=_cors(origin), cut=cut)  # these headers are for the response
                await self._serve(scope, headers, upload, caller, receive, send)

    async def _serve(
        self, scope: Scope, headers: dict[bytes, bytes], upload: Upload, caller: Caller, receive: Receive, send: Send
    ) -> None:
        """Check Host and Origin, then route the request: CORS preflight, page or file, health probe, or JSON-RPC."""
        context = caller.context
        try:
            self._check_host_and_origin(headers)
            if scope["method"] == "OPTIONS":
                await self._respond_in_budget(context, send, 200, b"", [*caller.headers, *_preflight(headers)])
                return
            adapter = self._site_for(scope, headers)
            if adapter is not None:
                if scope["method"] not in METHODS:
                    raise BadRequest(405, "method not allowed: pages accept GET, HEAD and POST")
                body = await upload.read() if scope["method"] == "POST" else bytearray()
                with self.clients.leaving.hold(context.client, caller.cut) as leaving:
                    await adapter.serve(scope, bytes(body), context, receive, send, leaving)
                return
            if _is_health_probe(scope, headers):
                status, probe_text = self._probe_response(scope["path"])
                await self._respond_in_budget(context, send, status, probe_text, caller.headers)
                return
            _check_rpc_headers(scope["method"], headers, self._limits.body_bytes_max)
            body = await upload.read()
        except BadRequest as error:
            # A client that waits for "100 Continue" has sent no body to discard.
            if headers.get(b"expect", b"").lower() != b"100-continue":
                await upload.discard()
            await self._respond_in_budget(context, send, error.status, error.text.encode() + b"\n", _REFUSAL_HEADERS)
            return
        await self.loop_budget.run(
            context.client, self._answer(body, caller, send), is_large=len(body) > SMALL_BODY_BYTES
        )

    async def _respond_in_budget(
        self, context: Context, send: Send, status: int, body: bytes, headers: Headers
    ) -> None:
        """Send a short response. Even that counts against the CPU budget, since a client may request thousands."""
        await self.loop_budget.run(context.client, _respond(send, status, (body,), headers))

    async def _answer(self, body: bytes | bytearray, caller: Caller, send: Send) -> None:
        with self.clients.leaving.hold(caller.context.client, caller.cut) as leaving:
            answer, queue_had_room = await self._dispatcher.respond(body, caller.context, leaving)
            headers = [(b"content-type", b"application/json"), *caller.headers]
            await _respond(send, 200 if queue_had_room else 503, answer, headers)

    def _probe_response(self, path: str) -> tuple[int, bytes]:
        """Return status and body of a liveness probe, or of the readiness probe at `/ready`. Raises BadRequest."""
        from raclette.node.health.conditions import LEVEL

        if path in ("/", "/live"):
            return 200, b""
        if path != "/ready":
            raise BadRequest(
                404, "not found: the probes are /live and /ready; /metrics is on the port of metrics.listen"
            )
        health = self._context.backend.host_info()  # a backend that reports no health counts as ready
        blockers = [condition for condition in health.get("conditions", ()) if not condition["ready"]]
        # Name the first health condition that prevents readiness. LEVEL is the state of a healthy, synced node.
        probe_text = f"{blockers[0]['name']}: {blockers[0]['detail']}" if blockers else health.get("condition", LEVEL)
        status = 200 if health.get("ready", True) else 503
        return status, f"{probe_text}\n".encode()

    def _site_for(self, scope: Scope, headers: dict[bytes, bytes]) -> SiteAdapter | None:
        """Return the site that serves this request, or None for JSON-RPC."""
        return next((adapter for adapter in self._sites if adapter.serves(scope, headers)), None)

    def _context_for(self, scope: Scope, headers: dict[bytes, bytes]) -> Context:
        peer = _peer_of(scope)
        client = self.clients.proxies.client_of(peer, headers) if peer else ""
        # Whether a block's `extraData` is sent in full may depend on the client program (`rpc.extra_data`).
        whole_extra_data = is_whole_for(self._extra_data, headers.get(b"user-agent", b""))
        return replace(self._context, client=client, whole_extra_data=whole_extra_data)

    def _check_host_and_origin(self, headers: dict[bytes, bytes]) -> None:
        host, origin = headers.get(b"host"), headers.get(b"origin")
        host_name = None if host is None else host.decode("latin-1")
        if not self._guard.allows_host(host_name):
            raise BadRequest(403, "invalid host specified")
        if not self._guard.allows_origin(None if origin is None else origin.decode("latin-1"), host_name):
            raise BadRequest(403, "origin not allowed")

    async def _websocket(self, scope: Scope, receive: Receive, send: Send) -> None:
        await receive()  # websocket.connect
        try:
            headers = _headers_by_name(scope["headers"])
            self._check_host_and_origin(headers)
            context = self._context_for(scope, headers)
            connection, clients = scope["state"][WIRE], self.clients
            session = Session(receive, send, connection, context, self._feed, clients.leaving, clients.subscriptions)
            # `give_way` is the session's `cut`: it ends the session if another client needs the slot.
            slot = clients.websockets.take(context.client, session.give_way)
            if slot is None:
                raise BadRequest(503, limit_exceeded(clients.websockets, "WebSockets", "max_websockets"))
        except BadRequest as error:
            await _reject(send, error)
            return
        with closing(slot):
            connection.count_for(context.client)  # behind a trusted proxy, charge the client instead of the proxy
            await send({"type": "websocket.accept"})
            await session.run(self._dispatcher, self.loop_budget)


class Upload:
    """Reader of a request body. Time spent waiting for the CPU budget does not count against the client's deadline."""

    def __init__(
        self, receive: Receive, limits: RpcLimits, loop_budget: LoopTimeBudget, reservation: Reservation
    ) -> None:
        """Count the body's bytes in `reservation`."""
        self._receive, self._limits, self._loop_budget, self._reservation = receive, limits, loop_budget, reservation
        self._has_ended = False  # the body is complete, or the client has disconnected or timed out
        # Nanoseconds spent waiting for the client. This is the clock of `_progress`, a deadline that received bytes
        # postpone at the slowest accepted rate, to at most `delivery_s` from the present.
        self._waited_ns = 0
        self._progress = Progress(0, int(limits.delivery_s * SECOND))

    async def read(self) -> bytearray:
        """Read the whole body. Raises BadRequest if it is too large or too slow."""
        body = bytearray()  # grows in place: to join the parts of a large one takes milliseconds
        # The first part, often the whole body, skips the CPU budget's queue. Further parts count as large work.
        self._add(body, await self._next_part())
        while not self._has_ended:
            part = await self._next_part()
            await self._loop_budget.run(self._reservation.client, self._add_async(body, part), is_large=True)
        return body

    async def _add_async(self, body: bytearray, part: bytes) -> None:
        """Wrap `_add` in a coroutine, which the CPU budget can schedule."""
        self._add(body, part)

    def _add(self, body: bytearray, part: bytes) -> None:
        body += part
        if len(body) > self._limits.body_bytes_max:
            raise BadRequest(413, f"content length too large (over {self._limits.body_bytes_max})")
        if not self._reservation.count(len(body)):  # grows the reservation, if the quota has room
            raise BadRequest(
                503, "limit exceeded: too many bytes of requests at once, try again later (rpc.max_request_mib)"
            )

    async def discard(self) -> None:
        """Drain the body within limits: closing earlier resets the connection before the client reads the error."""
        size = 0
        with suppress(BadRequest):
            while not self._has_ended and size < REFUSED_BYTES_READ_MAX:
                size += len(await self._next_part())

    async def _next_part(self) -> bytes:
        """Return the next part of the body. Raises BadRequest if the client sends too slowly or disconnects."""
        loop = asyncio.get_running_loop()
        started_at = loop.time()
        seconds_left = (self._progress.deadline - self._waited_ns) / SECOND
        try:
            async with asyncio.timeout(seconds_left):
                message = await self._receive()
        except TimeoutError:
            if was_paused(loop, started_at + seconds_left):
                # This process was suspended, which is not the client's fault: start a new deadline.
                self._progress = Progress(self._waited_ns, int(self._limits.delivery_s * SECOND))
                return await self._next_part()
            self._has_ended = True
            lag = f"{self._limits.delivery_s:g} s behind {SLOWEST_BYTES_PER_SECOND:,} bytes a second"
            raise BadRequest(
                408, f"the request body arrived too slowly: it fell {lag}; send it faster (rpc.delivery_timeout_s)"
            ) from None
        self._has_ended = not message.get("more_body", False)
        if message["type"] == "http.disconnect":
            raise BadRequest(400, "disconnected")
        part: bytes = message.get("body", b"")
        self._waited_ns += int((loop.time() - started_at) * SECOND)
        self._progress.moved(self._waited_ns, len(part))
        return part


def _peer_of(scope: Scope) -> str:
    """Return the peer's IP address, or an empty string."""
    client = scope.get("client")
    return str(client[0]) if client else ""


def _is_health_probe(scope: Scope, headers: dict[bytes, bytes]) -> bool:
    """Return whether this is an empty GET, the liveness probe of load balancers. geth answers it too."""
    has_body = headers.get(b"content-length", b"0") != b"0" or b"transfer-encoding" in headers
    return scope["method"] in ("GET", "HEAD") and not scope["query_string"] and not has_body


def _check_rpc_headers(method: str, headers: dict[bytes, bytes], body_bytes_max: int) -> None:
    """Check method, content type, encoding and length. Raises BadRequest."""
    if method != "POST":
        raise BadRequest(405, "method not allowed: JSON-RPC needs POST or a WebSocket")
    content_type = headers.get(b"content-type", b"").partition(b";")[0].strip().lower().decode("latin-1")
    if content_type not in CONTENT_TYPES:
        raise BadRequest(415, "invalid content type, only application/json is supported")
    encoding = headers.get(b"content-encoding", b"identity").strip().lower().decode("latin-1")
    if encoding not in ("", "identity"):
        raise BadRequest(415, f"content encoding {encoding[:40]} is not supported: send the body uncompressed")
    length = headers.get(b"content-length", b"0")
    if length.isdigit() and int(length) > body_bytes_max:
        raise BadRequest(413, f"content length too large ({int(length)}>{body_bytes_max})")


def _headers_by_name(headers: Iterable[tuple[bytes, bytes]]) -> dict[bytes, bytes]:
    """Return headers by name, repeated ones joined by commas. A repeated Host or Origin thus fails its check."""
    by_name: dict[bytes, bytes] = {}
    for name, value in headers:
        by_name[name] = by_name[name] + b"," + value if name in by_name else value
    return by_name


# The rest of a refused request is not worth reading: close.
_REFUSAL_HEADERS: Headers = [(b"content-type", b"text/plain"), (b"connection", b"close")]
_BUSY_HEADERS: Headers = [(b"content-type", HTML.encode()), (b"connection", b"close"), RETRY_AFTER]


def _preflight(headers: dict[bytes, bytes]) -> Headers:
    """Return CORS preflight headers that allow all requested headers. For an unsupported method they name POST."""
    method = headers.get(b"access-control-request-method", b"")
    return [
        (b"access-control-allow-methods", method if method in PREFLIGHT_METHODS else PREFLIGHT_METHODS[0]),
        (b"access-control-allow-headers", headers.get(b"access-control-request-headers", b"content-type")),
        (b"access-control-max-age", PREFLIGHT_AGE_S),
    ]


def _cors(origin: bytes | None) -> Headers:
    """Tell a browser that its page or extension (checked already) may read the answer."""
    return [] if origin is None else [(b"access-control-allow-origin", origin), (b"vary", b"origin")]


async def _respond(send: Send, status: int, pieces: Pieces, headers: Headers) -> None:
    head: Headers = [(b"content-length", str(size_of(pieces)).encode()), *headers]
    await send({"type": "http.response.start", "status": status, "headers": head})
    parts = in_parts(pieces)  # regroups the body's byte strings into chunks of bounded size, at least one
    # Look one part ahead, since only the last is sent without `more_body`.
    part = next(parts)
    for following in parts:
        await send({"type": "http.response.body", "body": part, "more_body": True})
        part = following
    await send({"type": "http.response.body", "body": part})


async def _reject(send: Send, error: BadRequest) -> None:
    """Refuse a WebSocket's handshake with a plain HTTP answer."""
    body = error.text.encode() + b"\n"
    headers = [(b"content-length", str(len(body)).encode()), (b"content-type", b"text/plain")]
    await send({"type": "websocket.http.response.start", "status": error.status, "headers": headers})
    await send({"type": "websocket.http.response.body", "body": body})
