"""Publish-subscribe for a node's notices, with bounded queues so that a slow subscriber never blocks the node.

A *notice* reports a new head, a newly final block, a transaction that entered the mempool, or a log event. Its *kind*
is its class. The host publishes notices, and clients in the process, such as the RPC server, subscribe.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator

from raclette.node.host import Notice

# The most notices queued for one subscriber. One that falls further behind loses the oldest, which `Subscription.lost`
# counts. A reader that passes notices on must then end its stream. A node accepts a burst of transactions faster than
# it reports them, so this is well above what RPC promises to keep for a filter (`PENDING_KEPT_MAX`).
NOTICES_MAX = 32_768


class Subscription:
    """A queue of notices, oldest first: `async for notice in subscription`. `lost` counts overflows."""

    def __init__(self, hub: NoticeHub, kinds: tuple[type, ...], limit: int) -> None:
        self._hub = hub
        self._kinds = kinds
        self._waiting: deque[Notice] = deque(maxlen=limit)
        self._wake = asyncio.Event()
        self._closed = False
        self.lost = 0

    @property
    def kinds(self) -> tuple[type, ...]:
        """What was subscribed to."""
        return self._kinds

    def push(self, notice: Notice) -> None:
        """Queue a notice; drop the oldest if the queue is full."""
        if len(self._waiting) == self._waiting.maxlen:
            self.lost += 1
        self._waiting.append(notice)
        self._wake.set()

    async def get(self) -> Notice | None:
        """Wait for the next notice; return None once the subscription is closed and empty."""
        while not self._waiting:
            if self._closed:
                return None
            self._wake.clear()
            await self._wake.wait()
        return self._waiting.popleft()

    def close(self) -> None:
        """End the subscription. Idempotent."""
        self._closed = True
        self._wake.set()
        self._hub.remove(self)

    def __aiter__(self) -> AsyncIterator[Notice]:
        return self._iterate()

    async def _iterate(self) -> AsyncIterator[Notice]:
        while (notice := await self.get()) is not None:
            yield notice


class NoticeHub:
    """All subscriptions, by kind of notice."""

    def __init__(self) -> None:
        self._by_kind: dict[type, list[Subscription]] = {}

    def subscribe(self, *kinds: type, limit: int = NOTICES_MAX) -> Subscription:
        """Subscribe to notices of these types."""
        subscription = Subscription(self, kinds, limit)
        for kind in kinds:
            self._by_kind.setdefault(kind, []).append(subscription)
        return subscription

    def remove(self, subscription: Subscription) -> None:
        """Remove a subscription."""
        for kind in subscription.kinds:
            listed = self._by_kind.get(kind, [])
            if subscription in listed:
                listed.remove(subscription)

    def has_subscriber(self, kind: type) -> bool:
        """Return whether this kind of notice has a subscriber."""
        return bool(self._by_kind.get(kind))

    def publish(self, notice: Notice) -> None:
        """Send a notice to the subscribers of its kind."""
        for subscription in self._by_kind.get(type(notice), ()):
            subscription.push(notice)

    def close(self) -> None:
        """End every subscription."""
        for listed in tuple(self._by_kind.values()):
            for subscription in tuple(listed):
                subscription.close()
