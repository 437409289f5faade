"""Serves web pages on the JSON-RPC port, within limits that keep one client from starving the node or other clients.

A `Site`, such as the explorer or the shared files, turns a `PageRequest` into a `Page`. `app.RpcApp` serves each site
through a `SiteAdapter`, after its host and origin checks. A page with `more` is a *stream*: a download, or the updates
of a live page. Three resources are rationed among the clients, which `context.client` identifies:

- CPU time: `LoopTimeBudget.run` runs a coroutine in turns with other requests.
- Memory: a page that is no stream must fit into the request's `Reservation` of buffered bytes, or the answer is 503.
- Open streams: each needs a `Slot`. Without one, a live page gets 503 at once, and a download waits in a queue.

When a stream ends, `_leave` takes a slot on behalf of a waiting download (`_reserve_for`) before it wakes it, so that
no newcomer gets the slot first. The download then collects it with `_claim`.
"""

import asyncio
import re
from collections.abc import AsyncGenerator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol
from urllib.parse import parse_qsl

from raclette.rpc.http.clients import Reservation, Slot, Slots, limit_exceeded
from raclette.rpc.http.fair_queue import FairQueue
from raclette.rpc.http.loop_time_budget import LoopTimeBudget

if TYPE_CHECKING:
    from raclette.rpc.http.session import Receive, Send
    from raclette.rpc.table import Context

HTML = "text/html; charset=utf-8"
# Header of a refusal for lack of room: the seconds after which a client may retry (RFC 9110, 10.2.3).
RETRY_AFTER = (b"retry-after", b"1")
# What a browser shows in place of a refused page. The header `Refresh` would not reload a link with a `#`.
BUSY_PAGE = """<!doctype html><html lang="en"><meta name="viewport" content="width=device-width"><title>Raclette</title>
<p>The server is busy. Please wait: this page keeps trying.
<p lang="de">Der Server ist ausgelastet. Bitte warten Sie: Diese Seite versucht es weiter.
<p lang="es">El servidor está ocupado. Espere: esta página sigue intentándolo.
<p lang="fr">Le serveur est occupé. Veuillez patienter, cette page va réessayer.
<script>setTimeout(() => location.reload(), 3000 * (1 + Math.random()))</script>
""".encode()
METHODS = ("GET", "HEAD", "POST")
VISITOR_COOKIE = "raclette-visitor"
_VISITOR = re.compile(rb"(?:^|;) *%b=([0-9a-f]+)" % VISITOR_COOKIE.encode())
_GZIP = re.compile(rb"\bgzip\b(?! *; *q=0(?!\.0*[1-9]))")  # "gzip", unless its weight is zero: q=0, q=0.0
# Limit on a query's fields, each of which takes microseconds to parse. A form that calls a contract has up to 1,000.
QUERY_FIELDS_MAX = 1_001
# Forbid framing, resources from other origins, and referrers to other sites. A page's own header replaces these.
_HEADERS = (
    (b"x-content-type-options", b"nosniff"),
    (b"referrer-policy", b"same-origin"),
    (
        b"content-security-policy",
        b"default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; "
        b"font-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
)


@dataclass(frozen=True, slots=True)
class PageRequest:
    """A page request. `path` is relative to the site's path, without leading or trailing slashes."""

    path: str
    query: Mapping[str, str]
    context: Context
    method: str = "GET"
    body: bytes = b""
    # The session token that the site gave this browser (`Page.visitor`), or empty.
    visitor: str = ""
    accepts_gzip: bool = False


@dataclass(frozen=True, slots=True)
class Page:
    """A page response. `kind` is its content type. `more` is streamed after `body`, while the client stays."""

    body: bytes
    status: int = 200
    kind: str = HTML
    headers: tuple[tuple[bytes, bytes], ...] = ()
    more: AsyncGenerator[bytes] | None = None
    # Session token to set as a cookie; it lasts until the browser is closed.
    visitor: str = ""


class Site(Protocol):
    """A handler of all requests below `path`."""

    path: str

    async def answer(self, visit: PageRequest) -> Page:
        """Return the page. Never raises: errors are shown on the page."""


class SiteAdapter:
    """Adapter that serves a `Site` over ASGI."""

    def __init__(
        self, site: Site, loop_budget: LoopTimeBudget, slots: Slots, download_wait_s: float | None = None
    ) -> None:
        """Serve `site`, with one of `slots` for each open stream.

        Without `download_wait_s`, this is the server's home site: `/` redirects to it, and its streams may be aborted
        when another client needs the slot. With it, the streams are downloads, which are never aborted for others. A
        download waits for a slot, and gives up once no other download has advanced for that many seconds.
        """
        # `_wait_s` is 0 if streams never wait. The queue serves the waiting clients in rotation.
        self._wait_s, self._queue, is_home = download_wait_s or 0, FairQueue(), download_wait_s is None
        # Slots not yet claimed, by waiting client, and the loop time at which any stream last sent a part or ended.
        self._reserved: dict[str, list[Slot]] = {}
        self._last_progress_at = 0.0
        self._site, self._loop_budget, self._slots, self._is_home = site, loop_budget, slots, is_home
        self._stream_tasks: set[asyncio.Task[None]] = set()

    def serves(self, scope: Mapping[str, Any], headers: Mapping[bytes, bytes]) -> bool:
        """Return whether the request is for this site. `/` counts only for browsers, not for load balancers' probes."""
        path, site_path = scope["path"], self._site.path
        if not site_path:  # a site at the root leaves POST to JSON-RPC
            return scope["method"] in ("GET", "HEAD")
        needs_redirect = self._is_home and path == "/" and wants_page(scope, headers)
        return needs_redirect or path == site_path or path.startswith(f"{site_path}/")

    async def serve(
        self,
        scope: Mapping[str, Any],
        body: bytes,
        context: Context,
        receive: Receive,
        send: Send,
        reservation: Reservation,
    ) -> None:
        """Answer one request. `_answer` sends an ordinary page itself; a stream is sent here, once it has a slot."""
        page = await self._loop_budget.run(context.client, self._answer(scope, body, context, send, reservation))
        if page.more is None:
            return
        # `reservation.cut` is the callback that aborts this stream if another client needs its slot.
        slot = self._slots.take(context.client, reservation.cut if self._is_home else None) or await self._wait(
            context.client, receive
        )
        if slot is not None:
            try:
                await self._stream(page, page.more, context.client, receive, send)
            finally:
                self._leave(slot)
        else:
            await page.more.aclose()
            what, key = ("live pages", "max_live_pages") if self._is_home else ("downloads", "max_downloads")
            text = limit_exceeded(self._slots, what, key)
            await _send_whole(Page(f"{text}\n".encode(), 503, "text/plain", (RETRY_AFTER,)), send)

    async def _wait(self, client: str, receive: Receive) -> Slot | None:
        """Wait for a stream slot while other streams advance. Return None on timeout, or if the client has left."""
        if not self._wait_s:
            return None
        # `granted` completes once a slot is reserved for us. Cancelling it leaves the queue.
        loop, granted = asyncio.get_running_loop(), self._queue.join(client)
        since, disconnect = loop.time(), asyncio.create_task(_wait_for_disconnect(receive))
        try:
            while not (granted.done() or disconnect.done()):
                # The timeout restarts whenever another stream advances.
                if (left_s := max(since, self._last_progress_at) + self._wait_s - loop.time()) <= 0:
                    break
                await asyncio.wait((granted, disconnect), timeout=left_s, return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            # `cancel` returns False if the future is done, which means that a slot was already reserved.
            if not granted.cancel():
                self._leave(self._claim(client))
            raise
        finally:
            disconnect.cancel()
        return None if granted.cancel() else self._claim(client)  # a granted slot is claimed even if the client left

    def _claim(self, client: str) -> Slot:
        """Take a slot that `_reserve_for` has reserved for the client."""
        slot = self._reserved[client].pop()
        if not self._reserved[client]:
            del self._reserved[client]
        return slot

    def _reserve_for(self, client: str) -> bool:
        """Reserve a slot for a waiting client; return whether one was available."""
        slot = self._slots.take(client)
        if slot is not None:
            self._reserved.setdefault(client, []).append(slot)
        return slot is not None

    def _leave(self, slot: Slot) -> None:
        """Release a stream slot and pass it to a waiting client."""
        slot.close()
        self._last_progress_at = asyncio.get_running_loop().time()
        while self._queue and self._queue.wake_next_if(self._reserve_for):  # each pass wakes one waiter
            pass

    async def _answer(
        self, scope: Mapping[str, Any], body: bytes, context: Context, send: Send, reservation: Reservation
    ) -> Page:
        """Render the page and send it unless it is a stream."""
        path, text = scope["path"], scope["query_string"].decode("latin-1")
        if not path.startswith(self._site.path):  # a browser has asked for `/`: see `serves`
            page = Page(b"", 303, headers=((b"location", self._site.path.encode()),))
        elif text.count("&") >= QUERY_FIELDS_MAX:
            page = Page(f"the query has more than {QUERY_FIELDS_MAX} fields\n".encode(), 400, "text/plain")
        else:
            path, query = path.removeprefix(self._site.path).strip("/"), dict(parse_qsl(text))
            visit = PageRequest(path, query, context, scope["method"], body, _visitor_of(scope), _accepts_gzip(scope))
            page = await self._site.answer(visit)
            await context.backend.final_blocks_synced()  # the page may show one
        if page.more is None:
            if not reservation.count(len(page.body)):
                text = "limit exceeded: this client has too many unread pages, try again later (rpc.max_waiting_mib)\n"
                page = Page(text.encode(), 503, "text/plain", (RETRY_AFTER,))
            await _send_whole(page, send)
        return page

    def close(self) -> None:
        """Cancel all open streams."""
        for task in self._stream_tasks:
            task.cancel()

    async def _stream(self, page: Page, more: AsyncGenerator[bytes], client: str, receive: Receive, send: Send) -> None:
        """Stream until the client leaves, the page ends or the server stops. An error in `more` is swallowed."""

        async def send_now(message: Any) -> None:
            await send(message)
            self._last_progress_at = asyncio.get_running_loop().time()

        async def send_in_budget(message: Any) -> None:
            # `is_large` queues the work with the most expensive requests.
            await self._loop_budget.run(client, send_now(message), is_large=True)

        sending = asyncio.create_task(_send_parts(page, more, send_in_budget))
        disconnected = asyncio.create_task(_wait_for_disconnect(receive))
        self._stream_tasks.add(sending)
        try:
            await asyncio.wait((sending, disconnected), return_when=asyncio.FIRST_COMPLETED)
        finally:
            self._stream_tasks.discard(sending)
            sending.cancel()
            disconnected.cancel()
            await asyncio.gather(sending, disconnected, return_exceptions=True)
            await more.aclose()


def wants_page(scope: Mapping[str, Any], headers: Mapping[bytes, bytes]) -> bool:
    """Return whether a browser asks for a document."""
    return scope["method"] == "GET" and b"text/html" in headers.get(b"accept", b"")


def _visitor_of(scope: Mapping[str, Any]) -> str:
    """Return the session token of the request's cookie, or an empty string."""
    match = _VISITOR.search(b";".join(value for name, value in scope["headers"] if name == b"cookie"))
    return match[1].decode() if match else ""


def _accepts_gzip(scope: Mapping[str, Any]) -> bool:
    """Return whether the request names gzip with a weight above 0 (RFC 9110, 12.5.3)."""
    return any(_GZIP.search(value.lower()) for name, value in scope["headers"] if name == b"accept-encoding")


async def _send_headers(page: Page, send: Send, *extra_headers: tuple[bytes, bytes]) -> None:
    own = dict(page.headers)
    defaults = (header for header in _HEADERS if header[0] not in own)
    headers = [(b"content-type", page.kind.encode()), *defaults, *page.headers, *extra_headers]
    if page.visitor:
        cookie = f"{VISITOR_COOKIE}={page.visitor}; Path=/; HttpOnly; SameSite=Strict"
        headers.append((b"set-cookie", cookie.encode()))
    await send({"type": "http.response.start", "status": page.status, "headers": headers})


async def _send_whole(page: Page, send: Send) -> None:
    await _send_headers(page, send, (b"content-length", str(len(page.body)).encode()))
    await send({"type": "http.response.body", "body": page.body})


async def _send_parts(page: Page, more: AsyncGenerator[bytes], send: Send) -> None:
    await _send_headers(page, send)
    await send({"type": "http.response.body", "body": page.body, "more_body": True})
    async for part in more:
        await send({"type": "http.response.body", "body": part, "more_body": True})
    await send({"type": "http.response.body", "body": b""})


async def _wait_for_disconnect(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass
