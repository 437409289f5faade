"""Outbound connections: one task per wanted peer dials until it is linked, and again when the link is lost.

A peer, named by its node id, is *wanted* if the transport is to keep a *link* (an authenticated connection) with it.
Either side may open the link, so a task dials only while there is none. The transport owns the links: it learns of each
success or failure from the `Link` itself.

A *round* tries each of the peer's addresses once: the *configured* ones (`want`), then the *learned* ones (`suggest`).
After a failed round or a lost link, the task backs off. That pause doubles from `limits.redial_first` to `redial_last`,
with jitter. Only a link that outlasts the pause resets it, so a peer that accepts and hangs up is not dialled in a
tight loop. The limits' times are in nanoseconds.

One attempt goes through `_dial` (DNS, and waiting for a slot), `_connect` (timeout and hello) and `_open` (TCP, TLS).
"""

import asyncio
import os
import random
import ssl
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress

from raclette.live.addresses import host_and_port, network_of
from raclette.live.deadlines import LIBRARY_SECONDS, patient_timeout
from raclette.live.transport.contract import PeerAddress
from raclette.live.transport.limits import TransportLimits
from raclette.live.transport.link import Link
from raclette.live.transport.name_lookups import NameLookups, Unresolved
from raclette.primitives.units import SECOND

# The TLS server name (SNI) of every dial, in place of the dialled host. The acceptor ignores it.
SERVER_NAME = "raclette"
# Addresses remembered per peer besides the configured ones: the latest few that other peers reported.
PLACES_MAX = 4
# The number of slots for concurrent dials, and how long a dial may hold one. Each handshake takes milliseconds of CPU
# time on both sides, so if hundreds began together, all would time out. An honest peer needs less than SLOT_SECONDS.
DIALS_AT_ONCE, SLOT_SECONDS = 8, 1.0


class Dialer:
    """Dialler of wanted peers. `link_to(peer)` returns an existing link, `banned_for(peer)` a ban's seconds left.

    `make_link(address)` creates an unconnected `Link`, an asyncio protocol. Its future `greeted` resolves to whether
    the peer's first message (its `hello`) was accepted, and its future `closed` resolves when the link ends.
    """

    def __init__(
        self,
        node_id: bytes,
        limits: TransportLimits,
        context: ssl.SSLContext,
        make_link: Callable[[PeerAddress], Link],
        link_to: Callable[[bytes], Link | None],
        banned_for: Callable[[bytes], float],
    ) -> None:
        self._node_id = node_id
        self._limits = limits
        self._context = context
        self._make_link = make_link
        self._link_to = link_to
        self._banned_for = banned_for
        self._jitter = random.Random()
        self._names = NameLookups()
        self._dial_slots = asyncio.Semaphore(DIALS_AT_ONCE)
        self._tasks: dict[bytes, asyncio.Task[None]] = {}
        # Each peer's addresses; the learned ones newest first. These, `_tasks` and `wanted` have the same keys. A task
        # works on a copy of the addresses, so every change restarts it.
        self._configured: dict[bytes, tuple[PeerAddress, ...]] = {}
        self._learned: dict[bytes, list[PeerAddress]] = {}
        # Node id -> the peer's first configured address.
        self.wanted: dict[bytes, PeerAddress] = {}
        # Node id -> each of its addresses that has been dialled -> the IP addresses that its host had then.
        self.resolved: dict[bytes, dict[PeerAddress, list[str]]] = {}

    def want(self, address: PeerAddress, *others: PeerAddress) -> None:
        """Keep dialling these addresses, all of one peer, until `unwant`.

        A changed list replaces all its addresses, also the learned ones. A new peer beyond `wanted_max` is ignored.
        """
        addresses = tuple(dict.fromkeys((address, *others)))
        if self._configured.get(address.node_id) == addresses:
            return
        if address.node_id not in self.wanted and len(self.wanted) >= self._limits.wanted_max:
            return
        self.unwant(address.node_id)
        self.wanted[address.node_id] = address
        self._configured[address.node_id], self._learned[address.node_id] = addresses, []
        self._start_task(address.node_id)

    def suggest(self, address: PeerAddress) -> None:
        """Add a learned address and try it next. An unwanted peer becomes wanted, with it as the configured address."""
        peer = address.node_id
        if peer not in self.wanted:
            self.want(address)
        elif address not in (*self._configured[peer], *self._learned[peer]):
            self._tasks[peer].cancel()
            self._learned[peer] = [address, *self._learned[peer]][:PLACES_MAX]
            self._start_task(peer, first=len(self._configured[peer]))  # restart at the new address

    def _start_task(self, peer: bytes, first: int = 0) -> None:
        """Start the peer's dialling task at the address with index `first`; configured addresses come first."""
        addresses = (*self._configured[peer], *self._learned[peer])
        self.resolved[peer] = {one: ips for one, ips in self.resolved.get(peer, {}).items() if one in addresses}
        self._tasks[peer] = asyncio.get_running_loop().create_task(self._keep_linked(peer, addresses, first))

    def unwant(self, peer: bytes) -> None:
        """Stop dialling the peer and forget its addresses. An established link stays open."""
        self.wanted.pop(peer, None)
        self._configured.pop(peer, None)
        self._learned.pop(peer, None)
        self.resolved.pop(peer, None)
        task = self._tasks.pop(peer, None)
        if task is not None:
            task.cancel()

    def close(self) -> None:
        """Stop dialling all peers."""
        for peer in tuple(self.wanted):
            self.unwant(peer)

    async def _keep_linked(self, peer: bytes, addrs: tuple[PeerAddress, ...], step: int) -> None:
        """Keep the peer linked until cancelled.

        `step` grows by one at each failure and is never reset, so an address that has worked is tried first again.
        Divided by the number of addresses, it gives the failed rounds; the remainder selects the address.
        """
        loop = asyncio.get_running_loop()
        backoff_min_s, backoff_max_s = self._limits.redial_first / SECOND, self._limits.redial_last / SECOND
        backoff_s = backoff_min_s
        if len(self.wanted) > DIALS_AT_ONCE and peer < self._node_id:
            # If both sides dial, only the smaller id's connection stays. In a large network, give that side a lead.
            await asyncio.sleep(backoff_s)
        while True:
            link = self._link_to(peer)
            if link is not None:
                linked_at = loop.time()
                await asyncio.shield(link.closed)  # cancelling this task must not cancel the link's future
                if loop.time() - linked_at > backoff_s:
                    backoff_s = backoff_min_s
            elif (ban_s := self._banned_for(peer)) > 0:
                await asyncio.sleep(ban_s)
                continue
            # On success, the next pass waits for the link to close. A link that is already gone counts as a failure.
            elif await self._dial(addrs[step % len(addrs)], step // len(addrs)) and self._link_to(peer) is not None:
                continue
            else:
                step += 1
                if step % len(addrs):  # back off only after the last address of a round
                    continue
            await asyncio.sleep(backoff_s * self._jitter.uniform(0.5, 1.0))
            backoff_s = min(backoff_max_s, 2 * backoff_s)

    async def _dial(self, address: PeerAddress, failures: int) -> bool:
        """Dial once; return whether a link is up, whichever side opened it. `failures` counts the failed rounds."""
        try:  # resolve first, so that slow DNS uses up neither a dial slot nor the handshake's timeout
            hosts = await self._names.resolve(address.host, self._limits.handshake_timeout / SECOND)
        except Unresolved as error:
            if self._link_to(address.node_id) is not None:
                return True
            # Aborting an unconnected link reports the reason to the transport.
            self._make_link(address).abort(f"dial-gaierror: {error}")
            return False
        self.resolved[address.node_id][address] = [network_of(ip, is_alone=True) for ip in hosts[:PLACES_MAX]]
        first = failures % len(hosts)  # start at another of the name's IP addresses each round: one may hang
        async with self._dial_slot():
            # The peer may have dialled us while we waited.
            is_linked = self._link_to(address.node_id) is not None
            return is_linked or await self._connect(address, hosts[first:] + hosts[:first])

    @asynccontextmanager
    async def _dial_slot(self) -> AsyncIterator[None]:
        """Hold a dial slot until the block ends or `SLOT_SECONDS` pass. A slower dial continues without its slot."""
        await self._dial_slots.acquire()
        is_held = True

        def release() -> None:
            nonlocal is_held
            if is_held:
                is_held = False
                self._dial_slots.release()

        timer = asyncio.get_running_loop().call_later(SLOT_SECONDS, release)
        try:
            yield
        finally:
            timer.cancel()
            release()

    async def _open(self, link: Link, address: PeerAddress, hosts: list[str]) -> None:
        """Connect to the first of a host's IP addresses that accepts. Raises OSError."""
        *others, last = hosts
        for host in others:
            with suppress(OSError):
                await self._open_at(link, host, address.port)
                return
        await self._open_at(link, last, address.port)

    async def _open_at(self, link: Link, host: str, port: int) -> None:
        await asyncio.get_running_loop().create_connection(
            lambda: link,
            host,
            port,
            ssl=self._context,
            server_hostname=SERVER_NAME,
            ssl_handshake_timeout=LIBRARY_SECONDS,  # very long, so that the timeout in `_connect` decides
        )

    async def _connect(self, address: PeerAddress, hosts: list[str]) -> bool:
        """Complete TCP, TLS and the exchange of hello messages within the timeout; return whether that succeeded."""
        seconds = self._limits.handshake_timeout / SECOND
        link = self._make_link(address)
        try:
            async with patient_timeout(seconds):  # does not count time in which this process was starved of CPU
                await self._open(link, address, hosts)
                return await asyncio.shield(link.greeted)
        except TimeoutError:
            link.abort("dial-timeout")
        except (OSError, ssl.SSLError, UnicodeError) as error:
            link.abort(_reason_of(error, address))
        finally:
            # Neither greeted nor aborted above, as when this task is cancelled: leave no half-open connection.
            if link.hello is None and not link.closed.done():
                link.abort("dial-cancelled")
        return False


def _reason_of(error: Exception, address: PeerAddress) -> str:
    """Return the reason of a failed dial: the error's class, and for a plain OSError the system's message too."""
    reason = f"dial-{type(error).__name__}"
    if type(error) is not OSError or not error.errno:
        return reason
    return f"{reason}: {os.strerror(error.errno).lower()} ({host_and_port(address.host, address.port)})"
