"""HTTP transport for web pages served beside JSON-RPC, with the same host and origin checks and CPU budget."""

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
_GZIP = re.compile(rb"\bgzip\b(?! *; *q=0(?!\.0*[1-9]))")
# Fields of a query: forms of contracts have up to a thousand, and each takes some microseconds to read.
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
    context: "Context"
    method: str = "GET"
    body: bytes = b""
    # The session token that the site gave this browser (`Page.visitor`), or empty.
    visitor: str = ""
    accepts_gzip: bool = False


@dataclass(frozen=True, slots=True)
class Page:
    """A page response. `more` is streamed after `body` until the client disconnects."""

    body: bytes
    status: int = 200
    kind: str = HTML
    headers: tuple[tuple[bytes, bytes], ...] = ()
    more: AsyncGenerator[bytes, None] | None = None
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
        self, site: Site, loop_budget: LoopTimeBudget, places: Slots, download_wait_s: float | None = None
    ) -> None:
        """Limit open streams by `places`. Streams of pages are cut for other clients, and `/` redirects to the site.

        With `download_wait_s` the streams are downloads: they are never cut, and wait for a slot until no other has
        advanced for so many seconds.
        """
        self._wait_s, self._line, is_home = download_wait_s or 0, FairQueue(), download_wait_s is None
        # Slots taken for waiting clients, and the loop time at which a stream last advanced.
        self._handed: dict[str, list[Slot]] = {}
        self._moved_at = 0.0
        self._site, self._loop_budget, self._places, self._is_home = site, loop_budget, places, is_home
        self._viewers: set[asyncio.Task[None]] = set()

    def serves(self, scope: Mapping[str, Any], headers: Mapping[bytes, bytes]) -> bool:
        """Return whether the request is for this site. At `/` only browsers are, so load balancers get no page."""
        path, ours = scope["path"], self._site.path
        if not ours:  # a site at the root leaves POST to JSON-RPC
            return scope["method"] in ("GET", "HEAD")
        is_lost = self._is_home and path == "/" and wants_page(scope, headers)
        return is_lost or path == ours or path.startswith(f"{ours}/")

    async def serve(
        self,
        scope: Mapping[str, Any],
        body: bytes,
        context: "Context",
        receive: "Receive",
        send: "Send",
        leaving: Reservation,
    ) -> None:
        """Answer one request. The page's bytes are counted in `leaving`."""
        page = await self._loop_budget.run(context.client, self._answer(scope, body, context, send, leaving))
        if page.more is None:
            return
        slot = self._places.take(context.client, leaving.cut if self._is_home else None) or await self._wait(
            context.client, receive
        )
        if slot is not None:
            try:
                await self._stay(page, page.more, context.client, receive, send)
            finally:
                self._leave(slot)
        else:
            await page.more.aclose()
            what, key = ("live pages", "max_live_pages") if self._is_home else ("downloads", "max_downloads")
            text = limit_exceeded(self._places, what, key)
            await _send_whole(Page(f"{text}\n".encode(), 503, "text/plain", (RETRY_AFTER,)), send)

    async def _wait(self, client: str, receive: "Receive") -> Slot | None:
        """Wait for a stream slot while other streams advance. Return None on timeout, or if the client has left."""
        if not self._wait_s:
            return None
        loop, called = asyncio.get_running_loop(), self._line.join(client)
        since, gone = loop.time(), asyncio.create_task(_until_gone(receive))
        try:
            while not (called.done() or gone.done()):
                if (left := max(since, self._moved_at) + self._wait_s - loop.time()) <= 0:
                    break
                await asyncio.wait((called, gone), timeout=left, return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            if not called.cancel():
                self._leave(self._claim(client))
            raise
        finally:
            gone.cancel()
        return None if called.cancel() else self._claim(client)

    def _claim(self, client: str) -> Slot:
        slot = self._handed[client].pop()
        if not self._handed[client]:
            del self._handed[client]
        return slot

    def _hand_to(self, client: str) -> bool:
        slot = self._places.take(client)
        if slot is not None:
            self._handed.setdefault(client, []).append(slot)
        return slot is not None

    def _leave(self, slot: Slot) -> None:
        """Release a stream slot and pass it to a waiting client."""
        slot.close()
        self._moved_at = asyncio.get_running_loop().time()
        while self._line and self._line.call_if(self._hand_to):
            pass

    async def _answer(
        self, scope: Mapping[str, Any], body: bytes, context: "Context", send: "Send", leaving: Reservation
    ) -> Page:
        """Render the page and send it unless it is a stream."""
        path, text = scope["path"], scope["query_string"].decode("latin-1")
        if not path.startswith(self._site.path):
            page = Page(b"", 303, headers=((b"location", self._site.path.encode()),))
        elif text.count("&") >= QUERY_FIELDS_MAX:
            page = Page(f"the query has more than {QUERY_FIELDS_MAX} fields\n".encode(), 400, "text/plain")
        else:
            path, query = path.removeprefix(self._site.path).strip("/"), dict(parse_qsl(text))
            visit = PageRequest(path, query, context, scope["method"], body, _visitor_of(scope), _accepts_gzip(scope))
            page = await self._site.answer(visit)
        if page.more is None:
            if not leaving.count(len(page.body)):
                text = "limit exceeded: too many pages wait for this client, try again later (rpc.max_waiting_mib)\n"
                page = Page(text.encode(), 503, "text/plain", (RETRY_AFTER,))
            await _send_whole(page, send)
        return page

    def close(self) -> None:
        """Cancel all open streams."""
        for task in self._viewers:
            task.cancel()

    async def _stay(
        self, page: Page, more: AsyncGenerator[bytes, None], client: str, receive: "Receive", send: "Send"
    ) -> None:
        """Stream until the client disconnects, the page ends or the server stops."""

        async def send_now(message: Any) -> None:
            await send(message)
            self._moved_at = asyncio.get_running_loop().time()

        async def send_in_turn(message: Any) -> None:
            await self._loop_budget.run(client, send_now(message), is_large=True)

        sending = asyncio.create_task(_send_parts(page, more, send_in_turn))
        leaving = asyncio.create_task(_until_gone(receive))
        self._viewers.add(sending)
        try:
            await asyncio.wait((sending, leaving), return_when=asyncio.FIRST_COMPLETED)
        finally:
            self._viewers.discard(sending)
            sending.cancel()
            leaving.cancel()
            await asyncio.gather(sending, leaving, return_exceptions=True)
            await more.aclose()


def wants_page(scope: Mapping[str, Any], headers: Mapping[bytes, bytes]) -> bool:
    """Return whether a browser asks for a document."""
    return scope["method"] == "GET" and b"text/html" in headers.get(b"accept", b"")


def _visitor_of(scope: Mapping[str, Any]) -> str:
    """Return the session token of the request's cookie, or an empty string."""
    found = _VISITOR.search(b";".join(value for name, value in scope["headers"] if name == b"cookie"))
    return found[1].decode() if found else ""


def _accepts_gzip(scope: Mapping[str, Any]) -> bool:
    """Return whether the request names gzip with a weight above 0 (RFC 9110, 12.5.3)."""
    return any(_GZIP.search(value.lower()) for name, value in scope["headers"] if name == b"accept-encoding")


async def _begin(page: Page, send: "Send", *more: tuple[bytes, bytes]) -> None:
    own = dict(page.headers)
    defaults = (header for header in _HEADERS if header[0] not in own)
    headers = [(b"content-type", page.kind.encode()), *defaults, *page.headers, *more]
    if page.visitor:
        cookie = f"{VISITOR_COOKIE}={page.visitor}; Path=/; HttpOnly; SameSite=Strict"
        headers.append((b"set-cookie", cookie.encode()))
    await send({"type": "http.response.start", "status": page.status, "headers": headers})


async def _send_whole(page: Page, send: "Send") -> None:
    await _begin(page, send, (b"content-length", str(len(page.body)).encode()))
    await send({"type": "http.response.body", "body": page.body})


async def _send_parts(page: Page, more: AsyncGenerator[bytes, None], send: "Send") -> None:
    await _begin(page, send)
    await send({"type": "http.response.body", "body": page.body, "more_body": True})
    async for part in more:
        await send({"type": "http.response.body", "body": part, "more_body": True})
    await send({"type": "http.response.body", "body": b""})


async def _until_gone(receive: "Receive") -> None:
    while (await receive())["type"] != "http.disconnect":
        pass
