"""Polling filters for clients without a WebSocket. Source: geth's eth/filters.

Block and log filters store only the blocks reported last; changes are computed when the client polls.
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
from raclette.rpc.config import FILTERS_MAX
from raclette.rpc.errors import LIMIT_EXCEEDED, RpcError, server_error
from raclette.rpc.feed import PENDING_HASHES, Feed
from raclette.rpc.logs import CLIENTS_MIN, FoundLogs, Search, check_room
from raclette.rpc.lookup import MOVABLE_MAX, on_branch
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context

# Each client is guaranteed a quarter of the filters. Filters expire after IDLE_S without a poll (geth: 5
# minutes). When the table is full, a client's new filter replaces its own not polled for FORGOTTEN_S.
IDLE_S = 300.0
FORGOTTEN_S = 60.0
# Pending transaction hashes kept between two polls.
PENDING_KEPT_MAX = 10_000


class Filter(Protocol):
    """A filter polled by `eth_getFilterChanges`."""

    async def changes(self, context: Context) -> list[Any]:
        """Return the changes since the last poll, oldest first."""


class _Position:
    """The non-final blocks reported last. They are kept here since the chain may prune them before the next poll."""

    def __init__(self, view: NodeView) -> None:
        self._told = _newest(view)
        # Where to continue if the way back to the fork has a gap, since the chain keeps only so many side blocks and
        # deleted ones: the first position, and the reported blocks with logs.
        self._start = self._told[::-1]
        self._with_logs: deque[Header] = deque(maxlen=MOVABLE_MAX)

    @contextmanager
    def move(self, view: NodeView) -> Iterator[tuple[list[Header], Iterator[Header]]]:
        """Yield removed blocks (newest first) and added ones (oldest first); an exception keeps the position."""
        before, self._told = self._told, _newest(view)
        told, removed = list(before), list[Header]()
        cursor: Header | None = told.pop()
        while cursor is not None and view.canonical(cursor.number) != cursor:
            removed.append(cursor)
            cursor = told.pop() if told else view.header(cursor.parent_hash)
        if cursor is None:
            lost = [mark for mark in reversed(self._with_logs) if mark.number < removed[-1].number]
            removed += [mark for mark in lost if view.canonical(mark.number) != mark]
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
        while self._with_logs and self._with_logs[-1].number > cursor.number:
            self._with_logs.pop()
        self._with_logs += with_logs


def _newest(view: NodeView) -> list[Header]:
    head = view.head.number
    return list(on_branch(view, max(view.finalized.number, head + 1 - MOVABLE_MAX), head))


class BlockFilter:
    """Hashes of new blocks."""

    def __init__(self, view: NodeView) -> None:
        self._position = _Position(view)

    async def changes(self, context: Context) -> list[Any]:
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
        """Return the logs of reorganised blocks, marked `removed`, then the new logs."""
        findings = FoundLogs(context, self.what.wanted)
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
        found = list(map(orjson.Fragment, self.hashes))
        self.hashes.clear()
        return found


class Filters:
    """A server's filters by id."""

    def __init__(self, feed: Feed, total: int = FILTERS_MAX) -> None:
        self._feed, self._total = feed, total
        self._filters: dict[str, Filter] = {}
        # The client of each filter, least recently polled first.
        self._clients: dict[str, str] = {}
        self._timers: dict[str, asyncio.TimerHandle] = {}

    def add(self, new: Filter, client: str = "") -> str:
        """Install a filter and return its id. Raises RpcError if the client's or the total limit is reached."""
        if isinstance(new, LogFilter):
            kept = ((self._clients[name], one) for name, one in self._filters.items() if isinstance(one, LogFilter))
            check_room(((owner, one.what.wanted) for owner, one in kept), client, new.what.wanted)
        if len(self._filters) >= self._total and not self._make_room(client):
            each = self._total // CLIENTS_MIN
            raise RpcError(
                LIMIT_EXCEEDED, f"limit exceeded: {each} filters for a client, {self._total} in all (rpc.max_filters)"
            )
        name = hex(secrets.randbits(128))
        self._filters[name], self._clients[name] = new, client
        if isinstance(new, PendingFilter):
            self._feed.add(PENDING_HASHES, name, new.hashes.append)
        self._wait(name)
        return name

    def get(self, name: str) -> Filter:
        """Return the filter and restart its idle timer. Raises RpcError if there is none."""
        if name not in self._filters:
            raise server_error("filter not found")
        self._timers[name].cancel()
        self._wait(name)
        self._clients[name] = self._clients.pop(name)
        return self._filters[name]

    def remove(self, name: str) -> bool:
        """Remove a filter; return whether it existed."""
        found = self._filters.pop(name, None)
        if found is None:
            return False
        del self._clients[name]
        self._timers.pop(name).cancel()
        self._feed.remove(name)
        return True

    def close(self) -> None:
        """Remove all filters."""
        for name in list(self._filters):
            self.remove(name)

    def _make_room(self, client: str) -> bool:
        """Evict the stalest filter of the largest client, or an idle one of `client` if it has its share."""
        counts = Counter(self._clients.values())
        owner, _ = counts.most_common(1)[0]
        is_own = owner == client or counts[client] >= self._total // CLIENTS_MIN
        oldest = next(name for name, other in self._clients.items() if other == (client if is_own else owner))
        asked_at = self._timers[oldest].when() - IDLE_S
        if is_own and asyncio.get_running_loop().time() - asked_at < FORGOTTEN_S:
            return False
        return self.remove(oldest)

    def _wait(self, name: str) -> None:
        self._timers[name] = asyncio.get_running_loop().call_later(IDLE_S, self.remove, name)
