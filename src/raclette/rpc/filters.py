"""Polling filters for clients without a WebSocket. Source: geth's eth/filters.

A client installs a filter in the server's `Filters` (`eth_newFilter` and its relatives), then polls it by id for what
is new. A filter of pending transactions buffers their hashes. Block and log filters buffer no results: each remembers
its `_Position` in the chain, and a poll compares that with the *canonical* branch, which the node now follows.

If the last poll saw blocks A-B-C and the chain has reorganised to A-D-E, then C and B are *removed*, and D and E
*added*. A log filter reports the logs of all four, and a block filter only the hashes of D and E.
"""

import asyncio
import secrets
from collections import Counter, deque
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Protocol

import orjson

from raclette.chain.header import ZERO_BLOOM, Header
from raclette.node.block_reads import require_kept
from raclette.node.view import NodeView
from raclette.rpc.config import FILTERS_MAX
from raclette.rpc.errors import LIMIT_EXCEEDED, RpcError, server_error
from raclette.rpc.feed import PENDING_HASHES, Feed
from raclette.rpc.logs import CLIENTS_MIN, FoundLogs, Search, check_room
from raclette.rpc.lookup import MOVABLE_MAX, on_branch
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context

# A filter expires after this many seconds without a poll (geth: 5 minutes).
IDLE_S = 300.0
# On a full server, a client's new filter may replace one of its own that was not polled for this many seconds.
FORGOTTEN_S = 60.0
# Pending transaction hashes kept between two polls; beyond that, the filter fails.
PENDING_KEPT_MAX = 10_000


class Filter(Protocol):
    """A filter polled by `eth_getFilterChanges`."""

    async def changes(self, context: Context) -> list[Any]:
        """Return the changes since the last poll, oldest first."""


class _Position:
    """A filter's position in the chain, from which the next poll finds the removed and the added blocks.

    It keeps the latest reported headers itself, since the node may delete them after a reorganisation. `MOVABLE_MAX`,
    the depth of reorganisation that RPC lookups allow for, bounds their number.
    """

    def __init__(self, view: NodeView) -> None:
        self._reported = _recent_headers(view)  # as of the last poll or the creation; ends with the head of that time
        # Fallbacks for a reorganisation so deep that the old branch cannot be followed back to the fork: the headers at
        # the filter's creation (newest first), and the reported blocks that have logs (oldest first).
        self._initial = self._reported[::-1]
        self._with_logs: deque[Header] = deque(maxlen=MOVABLE_MAX)

    @contextmanager
    def move(self, view: NodeView) -> Iterator[tuple[list[Header], Iterator[Header]]]:
        """Advance to the head, and yield (removed blocks, newest first; added blocks, oldest first).

        If the `with` block raises an exception, the position is restored, so the next poll reports the same blocks.
        Consume the added blocks inside the `with` block: iterating over them records those that have logs.
        """
        if view.canonical(unreported := self._reported[-1].number + 1) is None:
            require_kept(view.first, unreported, view.head.number)  # never skip headers that were pruned meanwhile
        before, self._reported = self._reported, _recent_headers(view)
        # Walk back along the reported branch until `cursor` is a canonical block: the common ancestor. When our
        # own headers run out, ask the node for the parent, which is None if it has been deleted.
        reported, removed = list(before), list[Header]()
        cursor: Header | None = reported.pop()
        while cursor is not None and view.canonical(cursor.number) != cursor:
            removed.append(cursor)
            cursor = reported.pop() if reported else view.header(cursor.parent_hash)
        if cursor is None:
            # A header of the old branch is missing. Report its older blocks with logs as removed, and continue from the
            # newest fallback that is still canonical, or else from the newest final block.
            below_gap = [known for known in reversed(self._with_logs) if known.number < removed[-1].number]
            removed += [known for known in below_gap if view.canonical(known.number) != known]
            fallbacks = (*reversed(self._with_logs), *self._initial)
            cursor = next((known for known in fallbacks if view.canonical(known.number) == known), view.finalized)
        with_logs: deque[Header] = deque(maxlen=MOVABLE_MAX)

        def added(first: int, last: int) -> Iterator[Header]:
            expected = first
            for header in on_branch(view, first, last):  # canonical headers, both ends included
                require_kept(view.first, expected, header.number - 1)  # the node may prune while the poll yields
                expected = header.number + 1
                if header.logs_bloom != ZERO_BLOOM:  # the block has logs, whether or not this filter wants them
                    with_logs.append(header)
                yield header

        try:
            yield removed, added(cursor.number + 1, view.head.number)
        except BaseException:
            self._reported = before
            raise
        # The poll has succeeded: replace the fallbacks of the old branch with those of the new one.
        while self._with_logs and self._with_logs[-1].number > cursor.number:
            self._with_logs.pop()
        self._with_logs += with_logs


def _recent_headers(view: NodeView) -> list[Header]:
    """Return the canonical headers from the last final one to the head, but only the newest `MOVABLE_MAX`."""
    head = view.head.number
    return list(on_branch(view, max(view.finalized.number, head + 1 - MOVABLE_MAX), head))


class BlockFilter:
    """Hashes of new blocks."""

    def __init__(self, view: NodeView) -> None:
        self._position = _Position(view)

    async def changes(self, context: Context) -> list[Any]:
        hashes = []
        with self._position.move(context.view) as (_, added):
            for header in added:
                await asyncio.sleep(0)  # a long backlog must not block the node's event loop
                hashes.append(hex_data(header.hash))
        return hashes


class LogFilter:
    """New logs. `what.has` tests if a block is in the requested range; `what.wanted` has the addresses and topics."""

    def __init__(self, view: NodeView, what: Search) -> None:
        self.what = what
        self._position = _Position(view)

    async def changes(self, context: Context) -> list[Any]:
        """Return the logs of reorganised blocks, marked `removed`, then the new logs."""
        findings = FoundLogs(context, self.what.wanted)  # its `add` raises RpcError if the response gets too large
        with self._position.move(context.view) as (removed, added):
            for header in filter(self.what.has, removed):
                await findings.add(header, removed=True)
            for header in filter(self.what.has, added):
                if header.logs_bloom != ZERO_BLOOM:
                    require_kept(context.view.first, header.number, header.number)
                await findings.add(header)
        return findings.logs


class PendingFilter:
    """Hashes of transactions that have entered the mempool. `Filters.add` subscribes `add` and `fail` to the feed."""

    def __init__(self) -> None:
        self.hashes: deque[bytes] = deque(maxlen=PENDING_KEPT_MAX)
        self._has_failed = False

    def add(self, encoded_hash: bytes) -> None:
        """Keep a hash for the next poll."""
        self._has_failed |= len(self.hashes) == self.hashes.maxlen
        self.hashes.append(encoded_hash)

    def fail(self) -> None:
        """Make every later poll fail, since a hash is lost."""
        self._has_failed = True

    async def changes(self, context: Context) -> list[Any]:
        if self._has_failed:
            raise server_error("the filter has lost transactions; install a new one, and poll it more often")
        hashes = list(map(orjson.Fragment, self.hashes))  # the feed delivers them as encoded JSON
        self.hashes.clear()
        return hashes


class Filters:
    """A server's filters by id, at most `total` of them. `feed` publishes the node's events.

    A *client* is the caller's IP network, or "" if unknown. It matters only for quotas: whoever knows a filter's random
    id can poll or remove it. A client may exceed its share of `total` while there is room (see `_make_room`).
    """

    def __init__(self, feed: Feed, total: int = FILTERS_MAX) -> None:
        self._feed, self._total = feed, total
        self._filters: dict[str, Filter] = {}
        # The client of each filter, least recently polled first.
        self._clients: dict[str, str] = {}
        self._timers: dict[str, asyncio.TimerHandle] = {}  # each removes its filter IDLE_S after the last poll

    def add(self, new: Filter, client: str = "") -> str:
        """Install a filter and return its id. Raises RpcError if the client's or the total limit is reached."""
        if isinstance(new, LogFilter):
            # `check_room` limits the addresses and topics in all log filters together, and in those of one client.
            log_filters = (
                (self._clients[filter_id], installed)
                for filter_id, installed in self._filters.items()
                if isinstance(installed, LogFilter)
            )
            check_room(((owner, installed.what.wanted) for owner, installed in log_filters), client, new.what.wanted)
        if len(self._filters) >= self._total and not self._make_room(client):
            per_client = self._total // CLIENTS_MIN
            raise RpcError(
                LIMIT_EXCEEDED,
                f"limit exceeded: {per_client} filters for a client, {self._total} in all (rpc.max_filters); remove "
                "unused filters with eth_uninstallFilter",
            )
        filter_id = hex(secrets.randbits(128))
        self._filters[filter_id], self._clients[filter_id] = new, client
        if isinstance(new, PendingFilter):
            self._feed.add(PENDING_HASHES, filter_id, new.add, new.fail)
        self._start_idle_timer(filter_id)
        return filter_id

    def get(self, filter_id: str) -> Filter:
        """Return the filter and restart its idle timer. Raises RpcError if there is none."""
        if filter_id not in self._filters:
            raise server_error("filter not found")
        self._timers[filter_id].cancel()
        self._start_idle_timer(filter_id)
        self._clients[filter_id] = self._clients.pop(filter_id)  # move to the end: most recently polled
        return self._filters[filter_id]

    def remove(self, filter_id: str) -> bool:
        """Remove a filter; return whether it existed."""
        found = self._filters.pop(filter_id, None)
        if found is None:
            return False
        del self._clients[filter_id]
        self._timers.pop(filter_id).cancel()
        self._feed.remove(filter_id)  # only a `PendingFilter` has a subscription to end
        return True

    def close(self) -> None:
        """Remove all filters."""
        for filter_id in list(self._filters):
            self.remove(filter_id)

    def _make_room(self, client: str) -> bool:
        """Try to evict a filter for a new one of `client`; return whether that was possible.

        A client that has the most filters, or its guaranteed share (1 / `CLIENTS_MIN` of the total), can replace only a
        filter of its own that has been idle for `FORGOTTEN_S`. Any other client evicts one of the client with the most.
        In both cases the victim is its owner's least recently polled filter.
        """
        counts = Counter(self._clients.values())
        biggest, _ = counts.most_common(1)[0]
        evicts_own = biggest == client or counts[client] >= self._total // CLIENTS_MIN
        oldest = next(
            filter_id for filter_id, other in self._clients.items() if other == (client if evicts_own else biggest)
        )
        polled_at = self._timers[oldest].when() - IDLE_S
        if evicts_own and asyncio.get_running_loop().time() - polled_at < FORGOTTEN_S:
            return False
        return self.remove(oldest)

    def _start_idle_timer(self, filter_id: str) -> None:
        self._timers[filter_id] = asyncio.get_running_loop().call_later(IDLE_S, self.remove, filter_id)
