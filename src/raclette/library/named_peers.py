"""Keeps a `Peer` connected to its *named* peers: those whose address the program has passed to `connect`.

A node id is a public key, and a peer without a data folder has a new one after each start. So a task watches each
address and connects to the new key, unless the old key is *pinned*: the program has passed it as `node_id`.

The transport dials a peer repeatedly from `want` until `unwant`. Its `obstacles` give the last failure for each peer
that it cannot reach. A link has a `hello` once the peer has declared its name and role: a node, or a *tracker* (a
server that lists peers). `Deliveries.named` maps each named address ("host:port") to its current node id.
"""

import asyncio
import time
from collections.abc import Callable, Container
from contextlib import suppress

from raclette.library.background_loop import NotConnected
from raclette.library.deliveries import Deliveries
from raclette.library.identity import Identity
from raclette.library.peer_transport import CONNECT_SECONDS, POLL_SECONDS, PeerTransport, identify
from raclette.live.addresses import host_and_port
from raclette.live.transport.contract import PeerAddress, PeerHello, Role
from raclette.primitives.errors import PeerFault

# Interval at which the address of an unlinked peer is checked for a new key.
KEY_CHECK_SECONDS = 1.0
_IS_TRACKER = "is a tracker, not a peer; create Peer(name, tracker=(host, port)), and then call connect()"


class NamedPeers:
    """The links to named peers in one run of a peer's node. Call its methods on the peer's thread."""

    def __init__(
        self,
        identity: Identity,
        transport: PeerTransport,
        deliveries: Deliveries,
        disconnected: Container[bytes],
        tracker_id: Callable[[], bytes | None],
    ) -> None:
        self._identity, self._transport, self._deliveries = identity, transport, deliveries
        # `disconnected` has the ids that the program has disconnected; the caller keeps it up to date. `tracker_id`
        # returns the id of this peer's own tracker, if it has one.
        self._disconnected, self._tracker_id = disconnected, tracker_id
        self._pinned: set[bytes] = set()
        # The task that looks for a new key, by "host:port".
        self._watches: dict[str, asyncio.Task[None]] = {}

    async def link(self, address: PeerAddress, deadline: float, *, is_pinned: bool) -> str:
        """Link with a peer by `deadline` (monotonic), keep the link, and return the peer's name. Raises as `_dial`."""
        endpoint = host_and_port(address.host, address.port)
        if is_pinned:
            self._pinned.add(address.node_id)
            if (watch := self._watches.pop(endpoint, None)) is not None:
                watch.cancel()
                await asyncio.wait([watch])  # a cancelled `_dial` calls `unwant`, perhaps for the key dialled below
        hello = await self._dial(address, deadline)
        if hello.role is Role.NODE and not is_pinned and endpoint not in self._watches:
            self._watches[endpoint] = asyncio.create_task(self._watch_for_new_key(address.host, address.port))
        return hello.name

    def forget_disconnected(self) -> None:
        """Stop watching the addresses of, and delivering to, the peers that the program has disconnected."""
        for endpoint, peer in list(self._deliveries.named.items()):
            if peer in self._disconnected:
                del self._deliveries.named[endpoint]
                if endpoint in self._watches:
                    self._watches.pop(endpoint).cancel()

    def stop(self) -> None:
        """Stop looking for new keys."""
        for watch in self._watches.values():
            watch.cancel()

    def explain_refused_key(self) -> str:
        """Return cause and remedy if another key answers in the place of a pinned one; else ""."""
        obstacles = self._transport.obstacles()
        for endpoint, peer in self._deliveries.named.items():
            if peer in self._pinned and obstacles.get(peer, "").startswith("wrong-peer"):
                return (
                    f"The peer at {endpoint} has another key than the given `node_id`, as after a restart without a "
                    "folder. If you trust that peer, call `connect` with its new node id."
                )
        return ""

    async def _dial(self, address: PeerAddress, deadline: float) -> PeerHello:
        """Link with a peer and record it as named. Raises NotConnected for a permanent refusal, or TimeoutError.

        The text of the TimeoutError is the last obstacle. After a failure the peer is no longer dialled.
        """
        transport, peer, endpoint = self._transport, address.node_id, f"{address.host}:{address.port}"
        refusals_before = transport.counters.refusals.copy()  # only newer refusals count below
        transport.want(address)
        try:
            # Test the link first and the deadline second: a new link's blocks may keep this thread busy past it.
            while (link := transport.live_link(peer)) is None or link.hello is None:
                # Give up if the address has answered as a tracker, unless that is this peer's own tracker.
                if peer == transport.dialled_tracker and peer != self._tracker_id():
                    raise NotConnected(f"{endpoint} {_IS_TRACKER}")
                if why := transport.permanent_refusal(refusals_before, peer):
                    raise NotConnected(f"{endpoint}: {why}")
                if time.monotonic() >= deadline:
                    raise TimeoutError(transport.obstacles().get(peer, ""))
                await asyncio.sleep(POLL_SECONDS)
        except BaseException:
            transport.unwant(peer)
            raise
        if link.hello.role is Role.NODE:
            self._record(address, link.hello.name)
        return link.hello

    def _record(self, address: PeerAddress, name: str) -> None:
        """Make this the named peer at its address, and stop dialling the former key there."""
        endpoint = host_and_port(address.host, address.port)
        former_key = self._deliveries.named.get(endpoint, address.node_id)
        # The former key may by now be dialled at another address, and then it must stay wanted.
        if (
            former_key != address.node_id
            and PeerAddress(former_key, address.host, address.port) in self._transport.wanted
        ):
            self._transport.unwant(former_key)
        self._deliveries.named[endpoint] = address.node_id
        self._deliveries.names[address.node_id] = name  # `names` maps node ids to the names that peers declare

    async def _watch_for_new_key(self, host: str, port: int) -> None:
        """Link with each new key at the address. A key that has refused the link permanently is not dialled again."""
        endpoint, refusing_key = host_and_port(host, port), b""
        while True:
            await asyncio.sleep(KEY_CHECK_SECONDS)
            if not self._may_change_key(endpoint):
                continue
            with suppress(OSError, PeerFault):  # TimeoutError is an OSError
                async with asyncio.timeout(CONNECT_SECONDS):
                    key = await identify(self._identity.seed, host, port)  # a TLS handshake reveals the key
                is_new = key not in (self._deliveries.named[endpoint], self._identity.node_id, refusing_key)
                # Ask `_may_change_key` again, since the known key may have linked during the handshake.
                if is_new and key not in self._disconnected and self._may_change_key(endpoint):
                    try:
                        await self._dial(PeerAddress(key, host, port), time.monotonic() + CONNECT_SECONDS)
                    except NotConnected:
                        refusing_key = key

    def _may_change_key(self, endpoint: str) -> bool:
        """Return whether the known key at the address seems to be gone, and is not pinned."""
        peer = self._deliveries.named[endpoint]
        # A refusal shows that the known key still answers.
        is_refusing = self._transport.obstacles().get(peer, "").startswith("refused-")
        return peer not in self._pinned and self._transport.live_link(peer) is None and not is_refusing
