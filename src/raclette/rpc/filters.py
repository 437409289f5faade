"""Filters: for clients without a WebSocket, who ask again and again what is new. Source: geth's eth/filters.

A filter of blocks or logs remembers the blocks that it told last, no more: what is new is found when somebody asks.
"""

import asyncio
import secrets
from collections import Counter, deque
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Protocol

import orjson

from raclette.chain.header import ZERO_BLOOM, Header
from raclette.node.view import NodeView
from raclette.rpc.errors import LIMIT_EXCEEDED, RpcError, server_error
from raclette.rpc.feed import PENDING_HASHES, Feed
from raclette.rpc.logs import CLIENTS_MIN, Findings, Search, check_room
from raclette.rpc.lookup import MOVABLE_MAX, on_branch
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context

# Filters at once, of which a client is sure of a quarter. One for which nobody asks is gone after so many seconds
# (geth: 5 minutes); a client that makes more than there is room for loses those that it has not asked for a minute.
FILTERS_MAX = 1_000
IDLE_S = 300.0
FORGOTTEN_S = 60.0
# Hashes of waiting transactions kept for whoever asks late.
PENDING_KEPT_MAX = 10_000


class Filter(Protocol):
    """What `eth_getFilterChanges` asks."""

    async def changes(self, context: Context) -> list[Any]:
        """What is new since the last time."""


class _Position:
    """The blocks that were told last, as far as they could still be replaced: the chain may have forgotten them when
    somebody asks again."""

    def __init__(self, view: NodeView) -> None:
        self._told = _newest(view)
        # Where to continue after the chain has deleted a long branch: the first position, and later blocks with logs.
        self._start = self._told[::-1]
        self._with_logs: deque[Header] = deque(maxlen=MOVABLE_MAX)

    @contextmanager
    def move(self, view: NodeView) -> Iterator[tuple[list[Header], Iterator[Header]]]:
        """Blocks that have left the head's branch since the last time, newest first, and those that have come, oldest
        first. Whoever fails to tell of them gets them once more."""
        before, self._told = self._told, _newest(view)
        told, removed = list(before), list[Header]()
        cursor: Header | None = told.pop()
        while cursor is not None and view.canonical(cursor.number) != cursor:
            removed.append(cursor)
            cursor = told.pop() if told else view.header(cursor.parent_hash)
        if cursor is None:
            marks = (*reversed(self._with_logs), *self._start)
            cursor = next((mark for mark in marks if view.canonical(mark.number) == mark), view.finalized)
        with_logs: deque[Header] = deque(maxlen=MOVABLE_MAX)

        def added(first: int, last: int) -> Iterator[Header]:
            for header in on_branch(view, first, last):
                if header.logs_bloom != ZERO_BLOOM:
                    with_logs.append(header)
                yield header

        try:
            yield removed, added(cursor.number + 1, view.head.number)
        except BaseException:
            self._told = before
            raise
        self._with_logs += with_logs


def _newest(view: NodeView) -> list[Header]:
    head = view.head.number
    return list(on_branch(view, max(view.finalized.number, head + 1 - MOVABLE_MAX), head))


class BlockFilter:
    """Hashes of new blocks."""

    def __init__(self, view: NodeView) -> None:
        self._position = _Position(view)

    async def changes(self, context: Context) -> list[Any]:
        """Oldest first."""
        found = []
        with self._position.move(context.view) as (_, added):
            for header in added:
                await asyncio.sleep(0)
                found.append(hex_data(header.hash))
        return found


class LogFilter:
    """New logs."""

    def __init__(self, view: NodeView, what: Search) -> None:
        self.what = what
        self._position = _Position(view)

    async def changes(self, context: Context) -> list[Any]:
        """First those of blocks that no longer count, marked as `removed`."""
        findings = Findings(context, self.what.wanted)
        with self._position.move(context.view) as (removed, added):
            for header in filter(self.what.has, removed):
                await findings.add(header, removed=True)
            for header in filter(self.what.has, added):
                await findings.add(header)
        return findings.logs


class PendingFilter:
    """Hashes of transactions that have entered the pool."""

    def __init__(self) -> None:
        self.hashes: deque[bytes] = deque(maxlen=PENDING_KEPT_MAX)

    async def changes(self, context: Context) -> list[Any]:
        """Oldest first."""
        found = list(map(orjson.Fragment, self.hashes))
        self.hashes.clear()
        return found


class Filters:
    """All of a server's, by id."""

    def __init__(self, feed: Feed) -> None:
        self._feed = feed
        self._filters: dict[str, Filter] = {}
        # Whose they are; those that were asked last come last.
        self._clients: dict[str, str] = {}
        self._timers: dict[str, asyncio.TimerHandle] = {}

    def add(self, new: Filter, client: str = "") -> str:
        """Its id. Raises RpcError if the client, or all together, have too many."""
        if isinstance(new, LogFilter):
            kept = ((self._clients[name], one) for name, one in self._filters.items() if isinstance(one, LogFilter))
            check_room(((owner, one.what.wanted) for owner, one in kept), client, new.what.wanted)
        if len(self._filters) >= FILTERS_MAX and not self._make_room(client):
            each = FILTERS_MAX // CLIENTS_MIN
            raise RpcError(LIMIT_EXCEEDED, f"limit exceeded: {each} filters for a client, {FILTERS_MAX} in all")
        name = hex(secrets.randbits(128))
        self._filters[name], self._clients[name] = new, client
        if isinstance(new, PendingFilter):
            self._feed.add(PENDING_HASHES, name, new.hashes.append)
        self._wait(name)
        return name

    def get(self, name: str) -> Filter:
        """The filter, for which somebody has asked just now. Raises RpcError if there is none."""
        if name not in self._filters:
            raise server_error("filter not found")
        self._timers[name].cancel()
        self._wait(name)
        self._clients[name] = self._clients.pop(name)
        return self._filters[name]

    def remove(self, name: str) -> bool:
        """Was there one?"""
        found = self._filters.pop(name, None)
        if found is None:
            return False
        del self._clients[name]
        self._timers.pop(name).cancel()
        self._feed.remove(name)
        return True

    def close(self) -> None:
        """End them all."""
        for name in list(self._filters):
            self.remove(name)

    def _make_room(self, client: str) -> bool:
        """Remove the filter that was not asked for longest: of the client that has most, or of a `client` that has its
        share, unless it still asks for it."""
        counts = Counter(self._clients.values())
        owner, _ = counts.most_common(1)[0]
        is_own = owner == client or counts[client] >= FILTERS_MAX // CLIENTS_MIN
        oldest = next(name for name, other in self._clients.items() if other == (client if is_own else owner))
        asked_at = self._timers[oldest].when() - IDLE_S
        if is_own and asyncio.get_running_loop().time() - asked_at < FORGOTTEN_S:
            return False
        return self.remove(oldest)

    def _wait(self, name: str) -> None:
        self._timers[name] = asyncio.get_running_loop().call_later(IDLE_S, self.remove, name)
