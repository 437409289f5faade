"""Live updates of the front page, rendered once per change for all viewers.

They are sent as server-sent events (HTML Living Standard, section 9.2). Nothing is rendered while there is no viewer.
"""

import asyncio
import logging
from collections.abc import AsyncGenerator
from contextlib import suppress

import orjson

from raclette.explorer.pages import overview
from raclette.explorer.reader import Reader, ReaderCaches
from raclette.explorer.rendering import PageContent, Renderer
from raclette.node.host import Accepted, NewFinal, NewHead
from raclette.rpc.backend import NoticeStream
from raclette.rpc.http.site import Page, PageRequest
from raclette.rpc.table import Context

log = logging.getLogger("raclette.explorer")

# Least seconds between two updates, since a chain may make many blocks a second.
PAUSE_S = 1.0
# Most seconds to wait for a change, since the transaction rate and the node's health also change without a block.
AGE_MAX_S = 3.0
_HEADERS = ((b"cache-control", b"no-store"),)


class LiveUpdates:
    """The latest rendered update and the streams that wait for the next one."""

    def __init__(self, renderer: Renderer, caches: ReaderCaches) -> None:
        self._renderer, self._caches = renderer, caches
        self._viewers = 0
        self._task: asyncio.Task[None] | None = None
        self._latest_update = b""
        # Set and replaced on each update.
        self._updated = asyncio.Event()

    def page(self, context: Context) -> Page:
        """Return the event stream."""
        return Page(b"retry: 3000\n\n", kind="text/event-stream", headers=_HEADERS, more=self._stream_updates(context))

    async def _stream_updates(self, context: Context) -> AsyncGenerator[bytes]:
        """Yield the current update and later ones. A slow viewer skips some, but never the latest.

        The first viewer starts the task that renders updates, and the last one to leave cancels it.
        """
        self._viewers += 1
        try:
            if self._task is None:
                self._latest_update = b""
                stream = context.backend.subscribe(NewHead, NewFinal, Accepted)
                self._task = asyncio.create_task(self._render_loop(context, stream))
            while True:
                updated = self._updated
                if self._latest_update:
                    yield self._latest_update
                await updated.wait()
        finally:
            self._viewers -= 1
            if not self._viewers and self._task is not None:
                self._task.cancel()
                self._task = None

    async def _render_loop(self, context: Context, stream: NoticeStream) -> None:
        """Render an update now, after each change and after AGE_MAX_S without one; at most once per PAUSE_S."""
        changed = asyncio.Event()

        async def listen() -> None:
            async for notice in stream:
                self._caches.stopwatch.on_notice(notice, context.view)  # measures the time to finality
                changed.set()

        listening = asyncio.create_task(listen())
        try:
            while True:
                changed.clear()
                try:
                    self._latest_update = await self._render_update(context)
                except Exception:
                    log.exception("explorer: live")
                self._updated.set()
                self._updated = asyncio.Event()
                await asyncio.sleep(PAUSE_S)
                with suppress(TimeoutError):
                    async with asyncio.timeout(AGE_MAX_S):
                        await changed.wait()
        finally:
            stream.close()
            listening.cancel()

    async def _render_update(self, context: Context) -> bytes:
        reader = Reader(PageRequest("", {}, context), self._caches)
        content = await overview.show(reader)
        html = self._renderer.draw(PageContent("overview-live.html", values=content.values), reader)
        return b"data: " + orjson.dumps(html.decode()) + b"\n\n"
