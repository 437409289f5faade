"""Keeps a `Peer` connected to its *named* peers: those whose address the program has passed to `connect`.

A node id is a public key, and a peer without a data folder has a new one after each start. So a task watches each
address and connects to the new key, unless the old key is *pinned*: the program has passed it as `node_id`.

`Peer` is the library's handle on the local node; a variable `peer` is a remote node's id. An `endpoint` is "host:port",
and a `PeerAddress` has a node id as well. This module steers two objects:

- The transport makes the connections (*links*), and redials a node id from `want` until `unwant`. A link has a `hello`
  once the other side has declared its name and role: a node, or a *tracker* (a server that lists peers).
  `obstacles()` has the last failure of each wanted id without a link. That text begins with "wrong-peer" if another
  key has answered, and with "refused-" if the right one has answered but rejected us.
- `Deliveries` lets `Peer.close` wait until the named peers have our blocks. Its `named` (endpoint -> current node id)
  is the register of named peers, which this module updates.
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
    """The links to named peers, from the local node's start to its stop. Use it only on that node's event loop."""

    def __init__(
        self,
        identity: Identity,
        transport: PeerTransport,
        deliveries: Deliveries,
        disconnected: Container[bytes],
        tracker_id: Callable[[], bytes | None],
    ) -> None:
        self._identity, self._transport, self._deliveries = identity, transport, deliveries
        self._disconnected = disconnected  # the ids that the program has disconnected; the caller updates it
        self._tracker_id = tracker_id  # returns the id of the local node's configured tracker, or None
        self._pinned: set[bytes] = set()  # never shrinks: a later `connect` without `node_id` does not unpin a key
        # The tasks of `_watch_for_new_key`, by endpoint. A task needs its endpoint to be in `Deliveries.named`.
        self._watches: dict[str, asyncio.Task[None]] = {}

    async def link(self, address: PeerAddress, deadline: float, *, is_pinned: bool) -> str:
        """Link with a peer by `deadline` (monotonic), keep the link, and return the peer's name. Raises as `_dial`."""
        endpoint = host_and_port(address.host, address.port)
        if is_pinned:
            self._pinned.add(address.node_id)
            if (watch := self._watches.pop(endpoint, None)) is not None:
                watch.cancel()
                # Let it end first: its cancelled `_dial` calls `unwant`, which could undo our `want` of the same key.
                await asyncio.wait([watch])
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

        A refusal is permanent if the other side has another chain, does not permit us, or is a tracker other than ours.
        The text of the TimeoutError is the last obstacle. After a failure the peer is no longer dialled.
        """
        transport, peer = self._transport, address.node_id
        endpoint = f"{address.host}:{address.port}"  # only for messages; keys come from `host_and_port`
        refusals_before = transport.counters.refusals.copy()  # counts by reason, to tell new refusals from old ones
        transport.want(address)
        try:
            # A link counts even after the deadline: importing its blocks may have kept this loop from waking in time.
            while (link := transport.live_link(peer)) is None or link.hello is None:
                # `dialled_tracker` is the last dialled id that turned out to be a tracker.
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
        if link.hello.role is Role.NODE:  # our own tracker does not become a named peer
            self._record(address, link.hello.name)
        return link.hello

    def _record(self, address: PeerAddress, name: str) -> None:
        """Make this the named peer at its address, and stop dialling the former key there."""
        endpoint = host_and_port(address.host, address.port)
        former_key = self._deliveries.named.get(endpoint, address.node_id)
        # The former key may by now be dialled at another address, and then it must stay wanted.
        former_address = PeerAddress(former_key, address.host, address.port)
        if former_key != address.node_id and former_address in self._transport.wanted:
            self._transport.unwant(former_key)
        self._deliveries.named[endpoint] = address.node_id
        self._deliveries.names[address.node_id] = name  # `names` maps node ids to the names that peers declare

    async def _watch_for_new_key(self, host: str, port: int) -> None:
        """Poll the address until cancelled, and link with each new key there. Network errors wait for the next poll."""
        endpoint = host_and_port(host, port)
        refusing_key = b""  # the last key that has refused us permanently, if any; it is not dialled again
        while True:
            await asyncio.sleep(KEY_CHECK_SECONDS)
            if not self._may_change_key(endpoint):
                continue
            with suppress(OSError, PeerFault):  # TimeoutError is an OSError
                async with asyncio.timeout(CONNECT_SECONDS):
                    # A TLS handshake, for which `seed` is our private key, reveals the other side's public key.
                    key = await identify(self._identity.seed, host, port)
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
