"""Inbound connections: accepts them within limits and takes each through TLS and hello.

A *handshake* lasts from the TCP accept, through TLS, until the peer's first message (its *hello*) is accepted; the
connection is then a *link*. Anyone can start handshakes, which cost sockets and CPU time. They are limited by *network*
(IPv4 /24 or IPv6 /64), since further addresses in one network are cheap. Before a byte is read, `_why_refused` checks:

1. the network's open connections, both handshakes and links;
2. the network's rate of new handshakes;
3. the pending handshakes of all networks. At this limit, `_make_room` tries to evict one, so that stalled handshakes
   cannot keep everyone else out.

Each IP address of a validator counts as a network of its own, so its neighbours cannot use up its limits. Its first
pending handshake always has room, and is never evicted.

One task accepts, and each admitted connection gets a task (`_serve`) that counts it against its network until it ends.
"""

import asyncio
import socket
import ssl
from collections import Counter
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import partial

from raclette.live.addresses import network_of
from raclette.live.deadlines import LIBRARY_SECONDS, patient_timeout
from raclette.live.sockets import bind
from raclette.live.transport.limits import TransportLimits
from raclette.live.transport.link import Link
from raclette.primitives.units import SECOND

# The age from which `_make_room` regards a handshake as stalled; an honest one takes less over any distance. This is
# not the timeout, which is `TransportLimits.handshake_timeout`.
HANDSHAKE_SECONDS = 1.0
# The rate limit on one network's handshakes, each of which takes milliseconds of CPU time. The burst lets a hundred
# nodes start on one machine.
HANDSHAKES_BURST, HANDSHAKES_PER_SECOND = 100, 10
# The most networks for which a rate limit is tracked. Beyond it, the one that was seen longest ago is forgotten.
NETWORKS_MAX = 4_096
# Connections accepted beyond a network's limit. Validators are exempt from it, but are recognised only after TLS.
# `TlsTransport` then enforces the exact limit on all other peers.
RESERVED_HANDSHAKES = 8
# Wait after the system refuses to give us a socket (no file descriptors left), before asking again.
_ACCEPT_PAUSE_SECONDS = 0.1


class Listener:
    """Accepts connections on one socket and makes links of them.

    `make_link` creates an unconnected `Link`, an asyncio protocol. Its future `greeted` resolves to whether the hello
    was accepted, and its future `closed` resolves when the link ends. `on_refused` gets each refusal's reason.
    The link itself reads the hello and reports to the transport that made it, so the listener hands nothing over.
    """

    def __init__(
        self,
        limits: TransportLimits,
        context: ssl.SSLContext,
        make_link: Callable[[], Link],
        on_refused: Callable[[str], None],
    ) -> None:
        self._limits = limits
        self._context = context
        self._make_link = make_link
        self._on_refused = on_refused
        self.validator_ips: frozenset[str] = frozenset()  # in canonical spelling; the transport keeps them current
        self._socket: socket.socket | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        # Connections without a hello, oldest first: task -> (network, since).
        self._handshakes: dict[asyncio.Task[None], tuple[str, float]] = {}
        # The open connections of each network: handshakes and links.
        self._per_network: Counter[str] = Counter()
        # A leaky bucket of handshakes per network: (level, time of its last update in s). Least recently used first.
        # Each handshake adds 1 to the level, which drains at `HANDSHAKES_PER_SECOND`.
        self._rate_buckets: dict[str, tuple[float, float]] = {}

    def open(self, host: str, port: int, *, awaits_address: bool = False) -> int:
        """Listen and return the bound port. Raises ConfigError.

        `awaits_address` allows an IP address that the machine does not have yet.
        """
        self._socket = bind(host, port, awaits_address=awaits_address)
        self._accepting = self._spawn(self._accept_loop(self._socket))  # first set here; read only if `_socket` is set
        return int(self._socket.getsockname()[1])

    async def release(self) -> None:
        """Free the port for another `open`. Handshakes and links go on."""
        if self._socket is not None:
            listener = self._socket
            self._accepting.cancel()
            await asyncio.wait([self._accepting])  # the event loop watches the socket until the task has ended
            listener.close()

    def close(self) -> None:
        """Stop accepting connections and, unlike `release`, abort the handshakes. Established links stay open."""
        for task in tuple(self._tasks):
            task.cancel()
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    @property
    def handshakes(self) -> int:
        """Connections that have not said hello yet."""
        return len(self._handshakes)

    def _spawn(self, coroutine: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = asyncio.get_running_loop().create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def _accept_loop(self, listener: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                connection, address = await loop.sock_accept(listener)
            except OSError:
                await asyncio.sleep(_ACCEPT_PAUSE_SECONDS)
                continue
            if not address:  # macOS gives none for a connection that the peer has reset already
                connection.close()
                continue
            ip = network_of(str(address[0]), is_alone=True)
            network = ip if ip in self.validator_ips else network_of(ip)
            reason = self._why_refused(loop.time(), network)
            if reason:
                self._refuse(connection, reason)
                continue
            task = self._spawn(self._serve(connection))
            # Counted here, since in a burst this loop accepts further connections before the task starts.
            self._per_network[network] += 1
            task.add_done_callback(partial(self._release, network))
            self._handshakes[task] = network, loop.time()
            task.add_done_callback(self._forget_handshake)  # for a task that is cancelled before it starts

    def _why_refused(self, now: float, network: str) -> str:
        """Return why a connection from this network is refused, or an empty string. May end another handshake."""
        # Despite its name, `inbound_per_ip_max` applies to a whole network.
        if self._per_network[network] >= self._limits.inbound_per_ip_max + RESERVED_HANDSHAKES:
            return "too-many-from-ip"
        is_full = len(self._handshakes) >= self._limits.handshakes_max
        if not self._has_allowance(now, network) or (is_full and not self._make_room(now, network)):
            return "too-many-handshakes"
        return ""

    def _has_allowance(self, now: float, network: str) -> bool:
        """Charge one handshake to the network's rate limit; return False, without charging, if it is exhausted."""
        level, updated_at = self._rate_buckets.pop(network, (0.0, now))
        level = max(0.0, level - (now - updated_at) * HANDSHAKES_PER_SECOND)
        is_allowed = level < HANDSHAKES_BURST
        self._rate_buckets[network] = level + (1 if is_allowed else 0), now
        if len(self._rate_buckets) > NETWORKS_MAX:
            del self._rate_buckets[next(iter(self._rate_buckets))]
        return is_allowed

    def _forget_handshake(self, task: asyncio.Task[None]) -> None:
        self._handshakes.pop(task, None)

    def _make_room(self, now: float, network: str) -> bool:
        """Evict the oldest handshake of the network with the most, for a new one from `network`; return success.

        One younger than `HANDSHAKE_SECONDS` stays, unless its network has at least two more than `network`. With a
        lead of only one, the eviction would just swap the two counts, and make the shares no fairer.
        """
        counts = Counter(other_network for other_network, _ in self._handshakes.values())
        if network in self.validator_ips and not counts[network]:
            return True
        largest_count = max(counts.values())
        for task, (other_network, since) in self._handshakes.items():
            if counts[other_network] == largest_count and (
                largest_count > 1 or other_network not in self.validator_ips
            ):
                if largest_count <= counts[network] + 1 and now - since < HANDSHAKE_SECONDS:
                    return False
                # Free the place now. The cancelled task aborts its link later, in `_handshake`.
                del self._handshakes[task]
                task.cancel()
                self._on_refused("handshake-gave-way")
                return True
        return False

    def _refuse(self, connection: socket.socket, reason: str) -> None:
        connection.close()
        self._on_refused(reason)

    async def _serve(self, connection: socket.socket) -> None:
        """Run one connection from accept to close."""
        link = await self._handshake(connection)
        if link is not None:
            await asyncio.shield(link.closed)  # cancelling this task must not cancel the link's future

    def _release(self, network: str, task: asyncio.Task[None]) -> None:
        self._per_network[network] -= 1
        if not self._per_network[network]:
            del self._per_network[network]

    async def _handshake(self, connection: socket.socket) -> Link | None:
        """Complete TLS and hello within the time limit; return None on failure."""
        loop = asyncio.get_running_loop()
        seconds = self._limits.handshake_timeout / SECOND
        with suppress(OSError):  # macOS refuses options once the peer has reset the connection
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        link = self._make_link()
        try:
            # This timeout does not count time in which our process was starved of CPU. LIBRARY_SECONDS is so long that
            # asyncio's own timeout does not come first.
            async with patient_timeout(seconds):
                await loop.connect_accepted_socket(
                    lambda: link, connection, ssl=self._context, ssl_handshake_timeout=LIBRARY_SECONDS
                )
                return link if await asyncio.shield(link.greeted) else None
        except TimeoutError:
            link.abort("handshake-timeout")
            return None
        except (OSError, ssl.SSLError) as error:
            link.abort(f"handshake-{type(error).__name__}")
            return None
        finally:
            if (task := asyncio.current_task()) is not None:
                self._handshakes.pop(task, None)
            # A link that is open but has no hello was interrupted, by an eviction or by `close`.
            if link.hello is None and not link.closed.done():
                link.abort("handshake-cancelled")
