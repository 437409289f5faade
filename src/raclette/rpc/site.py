"""Pages for people, beside the methods: from the same address, under the same rules of host and origin.

A site answers visits; how HTTP carries them is known here. Its work waits for its turn as everybody's does, so that
consensus never waits for a page.
"""

import asyncio
import re
from collections.abc import AsyncGenerator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol
from urllib.parse import parse_qsl

from raclette.rpc.clients import Held, Quota
from raclette.rpc.fair_queue import Lines
from raclette.rpc.loop_time_budget import Turns

if TYPE_CHECKING:
    from raclette.rpc.session import Receive, Send
    from raclette.rpc.table import Context

HTML = "text/html; charset=utf-8"
METHODS = ("GET", "HEAD", "POST")
VISITOR_COOKIE = "raclette-visitor"
_VISITOR = re.compile(rb"(?:^|;) *%b=([0-9a-f]+)" % VISITOR_COOKIE.encode())
# Fields of a query: forms of contracts have up to a thousand, and each takes some microseconds to read.
QUERY_FIELDS_MAX = 1_001
# No frames around our pages, nothing from elsewhere, and no address of ours in others' logs.
_HEADERS = (
    (b"x-content-type-options", b"nosniff"),
    (b"referrer-policy", b"same-origin"),
    (
        b"content-security-policy",
        b"default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; "
        b"connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
)


@dataclass(frozen=True, slots=True)
class Visit:
    """Somebody asks for a page. `path` is what follows the site's own, without a slash at its ends; `body` what was
    sent along, which is rare."""

    path: str
    query: Mapping[str, str]
    context: "Context"
    method: str = "GET"
    body: bytes = b""
    # A token that the site has given this visitor's browser (`Page.visitor`), or nothing.
    visitor: str = ""


@dataclass(frozen=True, slots=True)
class Page:
    """What a visitor gets. With `more` it goes on after `body`, for as long as he stays."""

    body: bytes
    status: int = 200
    kind: str = HTML
    headers: tuple[tuple[bytes, bytes], ...] = ()
    more: AsyncGenerator[bytes, None] | None = None
    # A token by which the site knows this visitor again, until his browser is closed.
    visitor: str = ""


class Site(Protocol):
    """Answers whatever begins with its `path`."""

    path: str

    async def answer(self, visit: Visit) -> Page:
        """It never raises: what is wrong stands on the page."""


class Front:
    """A site behind the server's door."""

    def __init__(self, site: Site, turns: Turns, places: Quota, wait_s: float = 0, *, is_home: bool = True) -> None:
        """`places` are those for clients that stay on pages which go on; others wait up to `wait_s` seconds for one.
        `is_home`: browsers are led there from `/`."""
        self._wait_s, self._line = wait_s, Lines()
        self._site, self._turns, self._places, self._is_home = site, turns, places, is_home
        self._viewers: set[asyncio.Task[None]] = set()

    def serves(self, scope: Mapping[str, Any], headers: Mapping[bytes, bytes]) -> bool:
        """Is this one for the site? Browsers are led there from the server's bare address, too, where load balancers
        ask as well and want no page."""
        path, ours = scope["path"], self._site.path
        wants_page = scope["method"] == "GET" and b"text/html" in headers.get(b"accept", b"")
        is_lost = self._is_home and path == "/" and wants_page
        return is_lost or path == ours or path.startswith(f"{ours}/")

    async def serve(
        self,
        scope: Mapping[str, Any],
        body: bytes,
        context: "Context",
        receive: "Receive",
        send: "Send",
        leaving: Held,
    ) -> None:
        """Answer one request. The page's bytes are counted in `leaving`."""
        page = await self._turns.run(context.client, self._answer(scope, body, context, send, leaving))
        if page.more is None:
            return
        if self._places.take(context.client) or await self._wait(context.client):
            try:
                await self._stay(page, page.more, context.client, receive, send)
            finally:
                self._leave(context.client)
        else:
            await page.more.aclose()
            await _send_whole(Page(b"too many readers: try again later\n", 503, "text/plain"), send)

    async def _wait(self, client: str) -> bool:
        """Wait for a place, and take it. False if none became free in time."""
        if not self._wait_s:
            return False
        called = self._line.join(client)
        try:
            async with asyncio.timeout(self._wait_s):
                await called
        except TimeoutError:
            return called.done() and not called.cancelled()
        except asyncio.CancelledError:
            if called.done() and not called.cancelled():
                self._leave(client)
            raise
        return True

    def _leave(self, client: str) -> None:
        """Give a place back, and let those in line have it."""
        self._places.give_back(client)
        while self._line and self._line.call_if(self._places.take):
            pass

    async def _answer(
        self, scope: Mapping[str, Any], body: bytes, context: "Context", send: "Send", leaving: Held
    ) -> Page:
        """Make the page, and send it unless it goes on."""
        path, text = scope["path"], scope["query_string"].decode("latin-1")
        if not path.startswith(self._site.path):
            page = Page(b"", 303, headers=((b"location", self._site.path.encode()),))
        elif text.count("&") >= QUERY_FIELDS_MAX:
            page = Page(f"the query has more than {QUERY_FIELDS_MAX} fields\n".encode(), 400, "text/plain")
        else:
            path, query = path.removeprefix(self._site.path).strip("/"), dict(parse_qsl(text))
            page = await self._site.answer(Visit(path, query, context, scope["method"], body, _visitor_of(scope)))
        if page.more is None:
            if not leaving.count(len(page.body)):
                page = Page(b"too many pages wait for this client, read them first\n", 503, "text/plain")
            await _send_whole(page, send)
        return page

    def close(self) -> None:
        """Send everybody home."""
        for task in self._viewers:
            task.cancel()

    async def _stay(
        self, page: Page, more: AsyncGenerator[bytes, None], client: str, receive: "Receive", send: "Send"
    ) -> None:
        """Until the visitor leaves, the page ends, or the server does."""

        async def send_now(message: Any) -> None:
            await send(message)

        async def send_in_turn(message: Any) -> None:
            await self._turns.run(client, send_now(message), is_large=True)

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


def _visitor_of(scope: Mapping[str, Any]) -> str:
    """The token that came along."""
    found = _VISITOR.search(b";".join(value for name, value in scope["headers"] if name == b"cookie"))
    return found[1].decode() if found else ""


async def _begin(page: Page, send: "Send", *more: tuple[bytes, bytes]) -> None:
    headers = [(b"content-type", page.kind.encode()), *_HEADERS, *page.headers, *more]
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
