"""Outbound connections: one task per wanted peer dials until it is linked, and again when the link is lost.

Waits double from `redial_first` to `redial_last`, with jitter, and reset after a link that lasted. A peer's configured
and learned addresses are tried in turn, with one wait after all of them.
"""

import asyncio
import os
import random
import ssl
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress

from raclette.live.addresses import host_and_port
from raclette.live.deadlines import LIBRARY_SECONDS, patient_timeout
from raclette.live.transport.contract import PeerAddress
from raclette.live.transport.limits import TransportLimits
from raclette.live.transport.link import Link
from raclette.live.transport.name_lookups import NameLookups, Unresolved
from raclette.primitives.units import SECOND

# TLS server name. It is ignored, but omitting it would reveal what was dialled.
SERVER_NAME = "raclette"
# Addresses remembered per peer besides the configured ones: the latest few that other peers reported.
PLACES_MAX = 4
# Peers dialled at once: each handshake takes milliseconds of both sides' processors, and where hundreds begin together
# none is done in time. Honest ones are done within TURN_SECONDS; after that the next one begins anyway.
DIALS_AT_ONCE, TURN_SECONDS = 8, 1.0


class Dialer:
    """Dialler of wanted peers. `link_to(peer)` returns an existing link, `banned_for(peer)` a ban's seconds left."""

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
        self._spread = random.Random()
        self._names = NameLookups()
        self._turns = asyncio.Semaphore(DIALS_AT_ONCE)
        self._tasks: dict[bytes, asyncio.Task[None]] = {}
        # Addresses of each peer: the configured ones, and the latest that other peers reported.
        self._given: dict[bytes, tuple[PeerAddress, ...]] = {}
        self._heard: dict[bytes, list[PeerAddress]] = {}
        self.wanted: dict[bytes, PeerAddress] = {}

    def want(self, address: PeerAddress, *others: PeerAddress) -> None:
        """Dial this peer until unwanted, at each of its addresses in turn. More than `wanted_max` are not taken on."""
        given = tuple(dict.fromkeys((address, *others)))
        if self._given.get(address.node_id) == given:
            return
        if address.node_id not in self.wanted and len(self.wanted) >= self._limits.wanted_max:
            return
        self.unwant(address.node_id)
        self.wanted[address.node_id] = address
        self._given[address.node_id], self._heard[address.node_id] = given, []
        self._begin(address.node_id)

    def suggest(self, address: PeerAddress) -> None:
        """Add a learned address of a peer, and dial the peer if it was not wanted yet."""
        peer = address.node_id
        if peer not in self.wanted:
            self.want(address)
        elif address not in (*self._given[peer], *self._heard[peer]):
            self._tasks[peer].cancel()
            self._heard[peer] = [address, *self._heard[peer]][:PLACES_MAX]
            self._begin(peer, first=len(self._given[peer]))

    def _begin(self, peer: bytes, first: int = 0) -> None:
        places = (*self._given[peer], *self._heard[peer])
        self._tasks[peer] = asyncio.get_running_loop().create_task(self._keep(peer, places, first))

    def unwant(self, peer: bytes) -> None:
        """Stop dialling."""
        self.wanted.pop(peer, None)
        self._given.pop(peer, None)
        self._heard.pop(peer, None)
        task = self._tasks.pop(peer, None)
        if task is not None:
            task.cancel()

    def close(self) -> None:
        """Stop dialling all peers."""
        for peer in tuple(self.wanted):
            self.unwant(peer)

    async def _keep(self, peer: bytes, places: tuple[PeerAddress, ...], turn: int) -> None:
        loop = asyncio.get_running_loop()
        first, last = self._limits.redial_first / SECOND, self._limits.redial_last / SECOND
        wait = first
        if len(self.wanted) > DIALS_AT_ONCE and peer < self._node_id:
            # Of two peers that dial each other one connection stays: in a large network let the other side begin.
            await asyncio.sleep(wait)
        while True:
            link = self._link_to(peer)
            if link is not None:
                since = loop.time()
                await asyncio.shield(link.closed)
                if loop.time() - since > wait:
                    wait = first
            elif (ban := self._banned_for(peer)) > 0:
                await asyncio.sleep(ban)
                continue
            elif await self._dial(places[turn % len(places)], turn // len(places)) and self._link_to(peer) is not None:
                continue
            else:
                turn += 1
                if turn % len(places):
                    continue
            await asyncio.sleep(wait * self._spread.uniform(0.5, 1.0))
            wait = min(last, 2 * wait)

    async def _dial(self, address: PeerAddress, failures: int) -> bool:
        """Dial once after so many `failures`. Return whether a link is up, whichever side opened it."""
        try:  # before the turn and the handshake's clock, so that a slow name costs neither
            hosts = await self._names.resolve(address.host, self._limits.handshake_timeout / SECOND)
        except Unresolved as error:
            if self._link_to(address.node_id) is not None:
                return True
            self._make_link(address).abort(f"dial-gaierror: {error}")
            return False
        first = failures % len(hosts)  # another IP address each time: one may hang
        async with self._turn():
            is_linked = self._link_to(address.node_id) is not None
            return is_linked or await self._connect(address, hosts[first:] + hosts[:first])

    @asynccontextmanager
    async def _turn(self) -> AsyncIterator[None]:
        """Wait until few others are being dialled. An address that does not answer gives its turn up early."""
        await self._turns.acquire()
        is_held = True

        def give_up() -> None:
            nonlocal is_held
            if is_held:
                is_held = False
                self._turns.release()

        timer = asyncio.get_running_loop().call_later(TURN_SECONDS, give_up)
        try:
            yield
        finally:
            timer.cancel()
            give_up()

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
            ssl_handshake_timeout=LIBRARY_SECONDS,
        )

    async def _connect(self, address: PeerAddress, hosts: list[str]) -> bool:
        seconds = self._limits.handshake_timeout / SECOND
        link = self._make_link(address)
        try:
            async with patient_timeout(seconds):
                await self._open(link, address, hosts)
                return await asyncio.shield(link.greeted)
        except TimeoutError:
            link.abort("dial-timeout")
        except (OSError, ssl.SSLError, UnicodeError) as error:
            link.abort(_reason_of(error, address))
        finally:
            if link.hello is None and not link.closed.done():
                link.abort("dial-cancelled")
        return False


def _reason_of(error: Exception, address: PeerAddress) -> str:
    """Return the reason of a failed dial; with the system's words where the error's class says nothing."""
    reason = f"dial-{type(error).__name__}"
    if type(error) is not OSError or not error.errno:
        return reason
    return f"{reason}: {os.strerror(error.errno).lower()} ({host_and_port(address.host, address.port)})"
