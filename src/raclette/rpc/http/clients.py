"""Per-client quotas of connections, request slots and memory. CPU time is shared by `loop_time_budget`.

One busy or hostile client must not lock the others out of the RPC server. So each resource has a `total` for the
server, and one client's *share* of it, `each`; the parameter `share` gives that as a fraction. A client may exceed its
share while there is room. On a full server, it may be *cut* in favour of a client within its share: a callback ends one
of its requests or connections. `Clients` holds one server's budgets, which are of three kinds:

- `Connections` counts TCP connections, and closes idle ones first.
- `Slots` counts long-lived uses, such as WebSockets and subscriptions.
- `MemoryBudget` counts buffered bytes, in one `Reservation` for each request or connection.

A client is an IPv4 /24 or IPv6 /64 (`live.addresses.network_of`), so reconnecting or switching addresses does not reset
its quota. The connections of all trusted reverse proxies count for one client, `PROXIES`, which no share limits. The
requests on those connections count for the clients that the proxies forward.
"""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import islice
from typing import Protocol

from raclette.primitives.units import KIBIBYTE
from raclette.rpc.config import RpcConfig
from raclette.rpc.http.proxies import PROXIES, Proxies

# `Reservation.count` ignores growth up to this size, so most requests and answers need no accounting.
UNCOUNTED_BYTES_MAX = 16 * KIBIBYTE
# Slots guaranteed to a client, however small its share is.
SLOTS_MIN = 8
# The server's limit on subscriptions is this many times its limit on WebSockets. A total limit is needed because one
# new head or transaction may notify all subscriptions.
SUBSCRIPTIONS_PER_WEBSOCKET = 16


class Quota:
    """A plain counter of slots or bytes. It evicts nobody, and `take` treats a client's share as a hard limit."""

    def __init__(self, total: int, share: float, least: int = SLOTS_MIN) -> None:
        """Limit each client to `share` of `total`, but to no less than `least`."""
        self.total = total
        self.each = min(total, max(int(total * share), least))
        self.held: dict[str, int] = {}  # by client; `used` is the sum
        self.used = 0

    def take(self, client: str, amount: int = 1) -> bool:
        """Add `amount` for `client`. Return False and add nothing if a limit would be exceeded."""
        if self.is_over(client, amount) or self.used + amount > self.total:
            return False
        self.add(client, amount)
        return True

    def add(self, client: str, amount: int) -> None:
        """Add `amount` for `client`, whatever the limits."""
        self.held[client] = self.held.get(client, 0) + amount
        self.used += amount

    def is_over(self, client: str, amount: int = 1) -> bool:
        """Return whether `amount` more would exceed the client's share."""
        return self.held.get(client, 0) + amount > self.each and client != PROXIES

    def give_back(self, client: str, amount: int = 1) -> None:
        """Release `amount`."""
        self.used -= amount
        held = self.held[client] - amount
        if held > 0:
            self.held[client] = held
        else:
            del self.held[client]


class Slot:
    """One of `Slots`. It counts until `close`, even after a cut. `cut` is None if it is uncuttable or already cut."""

    def __init__(self, slots: Slots, client: str, cut: Callable[[], None] | None) -> None:
        self.client, self.cut, self._slots = client, cut, slots

    def close(self) -> None:
        """Release the slot. Idempotent."""
        self._slots.release(self)


class Slots:
    """Slots for long-lived uses such as WebSockets. A client may exceed its share while there is room.

    Slots beyond a client's share are *excess* slots. They never keep out a client that is within its share: on a full
    server, the client with the most excess slots loses its newest one. A slot without `cut` cannot be evicted, so the
    total may be exceeded until it is closed.
    """

    def __init__(self, total: int, share: float, least: int = SLOTS_MIN, *, keeps_share_free: bool = False) -> None:
        """Start empty. `keeps_share_free` reserves the last `each` slots for clients within their share.

        With a total of 100 and a share of 25, a lone client then gets 75 slots instead of 100.
        """
        self.total, self.each = total, Quota(total, share, least).each
        # While fewer slots than this are in use, any client gets one.
        self._unrestricted = total - self.each if keeps_share_free else total
        # Each client's slots as an ordered set, oldest first.
        self.held: dict[str, dict[Slot, None]] = {}
        self.used = 0

    def can_take(self, client: str) -> bool:
        """Return whether `take` would succeed."""
        if self.used < self._unrestricted:
            return True
        if len(self.held.get(client, ())) >= self.each and client != PROXIES:
            return False
        # The client is within its share, so other clients' excess slots do not count against it.
        return (
            sum(len(held) if name == PROXIES else min(len(held), self.each) for name, held in self.held.items())
            < self.total
        )

    def take(self, client: str, cut: Callable[[], None] | None = None) -> Slot | None:
        """Return a slot, or None if there is none for this client. `cut` asks the holder to close it."""
        return self.add(client, cut) if self.can_take(client) else None

    def add(self, client: str, cut: Callable[[], None] | None) -> Slot:
        """Return a slot for a client of which `can_take` is true."""
        if self.used >= self._unrestricted:
            self._cut_excess()
        slot = Slot(self, client, cut)
        self.held.setdefault(client, {})[slot] = None
        self.used += 1
        return slot

    def release(self, slot: Slot) -> None:
        """Implement `Slot.close`."""
        held = self.held.get(slot.client, {})
        if slot in held:
            del held[slot]
            self.used -= 1
            if not held:
                del self.held[slot.client]

    def _cut_excess(self) -> None:
        """Evict the newest excess slot of the client that has the most. No slot is cut twice."""
        excess = (
            [slot for slot in islice(held, self.each, None) if slot.cut is not None]
            for client, held in self.held.items()
            if client != PROXIES
        )
        if largest_excess := max(excess, key=len, default=None):
            cut, largest_excess[-1].cut = largest_excess[-1].cut, None
            if cut is not None:
                cut()


def limit_exceeded(slots: Slots, what: str, key: str) -> str:
    """Return the message for a client that gets no slot; `key` is the setting of `[rpc]` that raises the limit."""
    return f"limit exceeded: {slots.total} {what} in all, {slots.each} guaranteed to a client (rpc.{key})"


class Reservation:
    """Buffered bytes of one request or connection. Use it in a `with` statement, or `close` it."""

    def __init__(self, memory: MemoryBudget, client: str, cut: Callable[[], None]) -> None:
        self.client, self.cut, self.size = client, cut, 0
        self._memory = memory

    def add(self, size: int) -> bool:
        """Add `size` bytes, which may be negative. Return False and add nothing if there is no room for them."""
        return self._memory.add(self, size)

    def count(self, size: int) -> bool:
        """Resize the reservation to `size` bytes; return False if there is no room.

        An increase of at most UNCOUNTED_BYTES_MAX succeeds but leaves `self.size` as it is. Small steps therefore add
        up, and are counted once their sum exceeds that.
        """
        increase = size - self.size
        return 0 <= increase <= UNCOUNTED_BYTES_MAX or self._memory.add(self, increase)

    @property
    def is_tight(self) -> bool:
        """Whether its client holds more than half of its share."""
        return self.client in self._memory.tight

    async def wait_for_room(self) -> None:
        """Wait while `is_tight`."""
        if self.is_tight:
            await self._memory.wait_for_room(self.client)

    def close(self) -> None:
        """Release all bytes."""
        if self.size:
            self._memory.add(self, -self.size)

    def __enter__(self) -> Reservation:
        return self

    def __exit__(self, *_: object) -> None:
        if self.size:
            self.close()


class MemoryBudget:
    """Accounting of buffered request or response bytes.

    A client may exceed its share while there is room. Once the total is reached, such a client is refused. A client
    within its share still gets its bytes: the largest client's largest reservation is cut, until there is room.
    """

    def __init__(self, total: int, share: float, least: int = 0) -> None:
        self._quota = Quota(total, share, least)
        self._holders: dict[str, set[Reservation]] = {}  # each client's reservations that are not empty
        # Clients that hold more than half of their share. This gives backpressure: the dispatcher delays their next
        # requests with `wait_for_room`, so that unsent responses do not pile up.
        self.tight: set[str] = set()
        # Set, and removed, when a client holds at most half of its share again.
        self._room_events: dict[str, asyncio.Event] = {}

    @property
    def used(self) -> int:
        """Bytes buffered now."""
        return self._quota.used

    def hold(self, client: str, cut: Callable[[], None]) -> Reservation:
        """Return an empty reservation for a request or connection, which `cut` aborts."""
        return Reservation(self, client, cut)

    async def wait_for_room(self, client: str) -> None:
        """Wait while the client holds more than half of its share."""
        while client in self.tight:
            await self._room_events.setdefault(client, asyncio.Event()).wait()

    def add(self, reservation: Reservation, size: int) -> bool:
        """Implement `Reservation.add`."""
        if size <= 0:
            self._release(reservation, -size)
            return True
        while self._quota.used + size > self._quota.total:
            if self._quota.is_over(reservation.client, size) or not self._cut_largest():
                return False
        self._quota.add(reservation.client, size)
        reservation.size += size
        if self._quota.held[reservation.client] > self._quota.each // 2:
            self.tight.add(reservation.client)
        self._holders.setdefault(reservation.client, set()).add(reservation)
        return True

    def _release(self, reservation: Reservation, size: int) -> None:
        size = min(size, reservation.size)
        if size == 0:
            return
        reservation.size -= size
        self._quota.give_back(reservation.client, size)
        if reservation.client in self.tight and self._quota.held.get(reservation.client, 0) <= self._quota.each // 2:
            self.tight.discard(reservation.client)
            if reservation.client in self._room_events:
                self._room_events.pop(reservation.client).set()
        if reservation.size == 0:
            holders = self._holders[reservation.client]
            holders.discard(reservation)
            if not holders:
                del self._holders[reservation.client]

    def _cut_largest(self) -> bool:
        """Release and cut the largest reservation of the client that holds most; return False if there is none."""
        if not self._holders:
            return False
        largest_client = max(self._holders, key=self._quota.held.__getitem__)
        largest = max(self._holders[largest_client], key=lambda reservation: reservation.size)
        self._release(largest, largest.size)
        largest.cut()
        return True


class Closable(Protocol):
    """A connection that can be closed, as asyncio's transports can."""

    # Time since which it is idle and may be closed; 0 during a request.
    idle_since: float

    def close(self) -> None:
        """Close after all that was written."""

    def abort(self) -> None:
        """Close at once."""


class Connections:
    """Open connections by client. While there is room a client may exceed its share, as test suites do.

    A full server makes room by closing an idle connection, or else the oldest one of the client that has the most.
    A client that has used up its share can only replace an idle connection of its own.
    """

    def __init__(self, total: int, share: float) -> None:
        self._total, self._each = total, Quota(total, share).each
        self._count = 0
        self._open: dict[str, dict[Closable, None]] = {}  # each client's connections as an ordered set, oldest first

    def admit(self, client: str, new: Closable) -> bool:
        """Count a new connection; False if it has to be closed."""
        if self._count >= self._total:
            if len(self._open.get(client, ())) >= self._each and client != PROXIES:
                made_room = self._close_idle(client)
            else:
                made_room = self._close_idle() or self._abort_of_largest(client)
            if not made_room:
                return False
        self._open.setdefault(client, {})[new] = None
        self._count += 1
        return True

    def leave(self, client: str, connection: Closable) -> None:
        """Remove a closed connection. Idempotent."""
        connections = self._open.get(client, {})
        if connection in connections:
            del connections[connection]
            self._count -= 1
        if not connections:
            self._open.pop(client, None)

    def _close_idle(self, client: str | None = None) -> bool:
        """Close the longest idle connection of `client`; return whether there was one.

        Without `client`, choose the client that has the most idle connections.
        """
        idle = {
            name: [connection for connection in connections if connection.idle_since]
            for name, connections in self._open.items()
            if client in (None, name)
        }
        largest_client = max(idle, key=lambda name: len(idle[name]), default="")
        oldest = min(idle.get(largest_client, ()), key=lambda connection: connection.idle_since, default=None)
        if oldest is None:
            return False
        self.leave(largest_client, oldest)
        oldest.close()
        return True

    def _abort_of_largest(self, client: str) -> bool:
        """Abort the oldest connection of the client with the most, to make room for `client`; return whether it did.

        That client must have at least two more than `client`. With only one more, the two would just swap places.
        """
        largest_client = max(self._open, key=lambda name: len(self._open[name]), default="")
        if len(self._open.get(largest_client, ())) <= len(self._open.get(client, ())) + 1:
            return False
        oldest = next(iter(self._open[largest_client]))
        self.leave(largest_client, oldest)
        oldest.abort()
        return True


class Clients:
    """The budgets of one server."""

    def __init__(self, config: RpcConfig) -> None:
        limits, share = config.limits, config.limits.client_share
        self.proxies = Proxies(config.proxies)
        self.connections = Connections(limits.connections_max, share)
        # Requests in progress that came through proxies. Each occupies a proxy's connection, and a new client's request
        # needs a free connection before it can be identified, so one share is kept free.
        self.forwarded = Slots(limits.connections_max, share, keeps_share_free=True)
        self.websockets = Slots(limits.websockets_max, share)
        # The total is never below `subscriptions_max`, the limit of a single WebSocket.
        subscriptions = max(SUBSCRIPTIONS_PER_WEBSOCKET * limits.websockets_max, limits.subscriptions_max)
        self.subscriptions = Slots(subscriptions, share)
        # Streams that update open web pages.
        self.viewers = Slots(limits.viewers_max, share)
        self.downloads = Slots(limits.downloads_max, share, least=2)
        # Requests on their way in; a client may always send two of the largest.
        self.arriving = MemoryBudget(limits.arriving_bytes_max, share, 2 * limits.body_bytes_max)
        # Unsent responses and notifications.
        self.leaving = MemoryBudget(limits.leaving_bytes_max, share)

    @contextmanager
    def proxy_slot(self, peer: str, client: str, cut: Callable[[], None] | None = None) -> Iterator[bool]:
        """Hold a `forwarded` slot for `client` during a request; yield whether the request may proceed.

        `peer` is the IP address at the other end of the connection. Unless that is a trusted proxy, no slot is needed.
        """
        if self.proxies.holder_of(peer) != PROXIES:
            yield True
        elif slot := self.forwarded.take(client, cut):
            try:
                yield True
            finally:
                slot.close()
        else:
            yield False
