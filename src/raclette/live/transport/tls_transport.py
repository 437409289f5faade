"""The transport of live nodes: TLS 1.3 links, one per pair of peers.

`Listener` accepts connections, and `Dialer` redials each *wanted* peer while it has none. Every connection is a `Link`,
which carries *frames* (messages) from *lanes* (send queues by priority). `TlsTransport` decides which links to keep,
and tells its *handler* of frames and of peers that go up or down. See spec/network.md. A link's states are:

- OPENING: until TLS has proven the peer's public key, its node id, and `admit` has judged its first frame, the *hello*.
- UP: it is the peer's current link.
- RETIRED: another link has won. This one is only read to its end, so frames may be reordered for a moment.
- CLOSED: `link.reason` says why, as "code" or "code: detail".

A hello has a random `instance` id of its process, which tells apart the causes of a second link with one peer:

- The same instance: a *duplicate*, as when both sides dial at once. Both choose the same winner (`_outranks`).
- Another instance: the peer has restarted, so the new link wins. If two instances keep replacing each other, they are
  *clones*, processes that run with the same key. `Clones` collects the signs of that.

`link.dialled` is the address that we dialled, or None for an inbound link. Peers of one *network* (IPv4 /24, IPv6 /64)
share limits. Durations in `limits` are nanoseconds.
"""

import asyncio
import math
import os
from collections import Counter
from collections.abc import Iterable
from dataclasses import replace

from raclette.live.addresses import network_of
from raclette.live.clock import agree_on_offset
from raclette.live.logs import Logger
from raclette.live.peer_addresses import WILDCARDS, host_as_seen, host_to_announce
from raclette.live.transport.bootstrap import Bootstrap
from raclette.live.transport.clones import Clones
from raclette.live.transport.contract import (
    Admission,
    ChainIdentity,
    LinkStatus,
    PeerAddress,
    PeerHello,
    Role,
    Service,
    TransportHandler,
    ValuesPeers,
)
from raclette.live.transport.controls import INSTANCE_BYTES, GetGenesis, GetSnapshot
from raclette.live.transport.counters import TrafficCounters, count_reason
from raclette.live.transport.dialer import Dialer
from raclette.live.transport.frames import TAGS, frame_head, tag_of
from raclette.live.transport.inbound_slots import InboundSlot, choose_eviction
from raclette.live.transport.limits import TransportLimits
from raclette.live.transport.link import Link, State
from raclette.live.transport.listener import NETWORKS_MAX, Listener
from raclette.live.transport.refusals import RefusalMemory
from raclette.live.transport.tls import context_for
from raclette.node.host import Lane
from raclette.primitives.errors import PeerFault
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.units import SECOND
from raclette.protocols.terms import RULES_KNOWN
from raclette.version import software

_log = Logger("transport")

# Liveness checks per ping interval, and the longest time between two checks.
_WATCHES_PER_PING = 4
_WATCH_SECONDS_MAX = 1.0
# How often a stopping transport looks whether its queues are empty.
_DRAIN_SECONDS = 0.01
# Reason of a link that the admission rule refuses or ends.
NOT_PERMITTED = "not-permitted"


class TlsTransport:
    """Implementation of `contract.Transport` over TLS."""

    def __init__(
        self,
        seed: bytes,
        chain: ChainIdentity,
        *,
        listen: tuple[str, int] | None = None,
        advertise: tuple[str, int] | None = None,
        name: str = "",
        role: Role = Role.NODE,
        limits: TransportLimits | None = None,
        awaits_address: bool = False,
    ) -> None:
        """Create a transport for the key of the 32-byte `seed`.

        `listen` is None for no listener; port 0 picks a free one. `advertise` is the address for others, by default
        `listen`. `awaits_address` allows listening on an IP address that the machine does not have yet.
        """
        self.node_id = Ed25519Signer(seed).public_key
        self.chain = chain
        self.limits = limits or TransportLimits()
        self.counters = TrafficCounters()
        self.clones = Clones()
        self.port = 0  # the listening port, once started
        self._listen = listen
        self._awaits_address = awaits_address
        self._advertise = advertise
        host, port = advertise or ("", 0)
        # The last three fields: this process's instance id, its release, and the latest consensus rules that it knows.
        self.hello = PeerHello(
            self.node_id, host, port, name, role, os.urandom(INSTANCE_BYTES), software(), RULES_KNOWN
        )
        # Source of answers to peers without a genesis file; None: they are refused.
        self.bootstrap: Bootstrap | None = None
        # The operator's access rule: (node id, role) -> why the peer is refused, or "". It is applied to each new link,
        # and to all links about once a second. None: all peers are admitted.
        self.admission: Admission | None = None
        self._handler: TransportHandler | None = None
        # Node id -> the peer's current link. A closed duplicate stays here while its replacement is opening.
        self._links: dict[bytes, Link] = {}
        self._opening_or_retired: set[Link] = set()
        # Node id -> the end of its ban. This and the times below are seconds of the event loop's clock.
        self._bans: dict[bytes, float] = {}
        self._refusals = RefusalMemory()  # why each peer's last connection failed, for `obstacles` and the log
        self._stopping = False
        # The handler, if it can tell validators and useful peers from others. With None, no peer is privileged.
        self._peer_ranking: ValuesPeers | None = None
        # When an inbound link was last evicted for a new one.
        self._evicted_at = -math.inf
        # An upper estimate of the bytes queued for all peers: `send` adds, and only `_limit_queues` recounts.
        self._queued_bytes = 0
        # A leaky bucket of received bytes per network: (debt in bytes, time of update). Least recently used first.
        self._network_buckets: dict[str, tuple[float, float]] = {}
        # Validator -> the IP address of its latest link, which may differ from any that is dialled.
        self._last_ips: dict[bytes, str] = {}
        self._watcher: asyncio.Task[None] | None = None
        self._listener = Listener(
            self.limits, context_for(seed, server=True), lambda: self._new_link(dialled=None), self._count_refusal
        )
        self._dialer = Dialer(
            self.node_id, self.limits, context_for(seed, server=False), self._new_link, self.live_link, self._banned_for
        )

    # -- the interface `contract.Transport`

    async def start(self, handler: TransportHandler) -> None:
        """Start listening, if configured, and checking liveness. Raises ConfigError."""
        self._handler = handler
        self._peer_ranking = handler if isinstance(handler, ValuesPeers) else None
        if self._listen is not None:
            self.port = self._listener.open(*self._listen, awaits_address=self._awaits_address)
            if self._advertise is None and self._listen[0] not in WILDCARDS:  # the host is specific, unlike 0.0.0.0
                self.hello = replace(self.hello, host=self._listen[0], port=self.port)
        self._watcher = asyncio.get_running_loop().create_task(self._watch())

    async def stop(self) -> None:
        """Let queued frames leave for a short while, then close all links. Idempotent."""
        if self._stopping:
            return
        self._stopping = True
        loop = asyncio.get_running_loop()
        self._dialer.close()
        deadline = loop.time() + self.limits.farewell_timeout / SECOND
        try:
            while any(len(link.lanes) for link in self._links.values()) and loop.time() < deadline:
                await asyncio.sleep(_DRAIN_SECONDS)
        finally:
            for link in [*self._links.values(), *self._opening_or_retired]:
                link.close("shutdown")
            self._listener.close()
            if self._watcher is not None:
                self._watcher.cancel()
        # Yield to the event loop, so that the goodbye frames of `close` reach the sockets before the loop may end.
        await asyncio.sleep(_DRAIN_SECONDS)

    def send(
        self, peers: tuple[bytes, ...], lane: Lane, frame: bytes, kind: str, service: Service = Service.NODE
    ) -> None:
        """Queue `frame` for each linked one of `peers`.

        `kind` labels the frame in the counters, and `service` is the component of the receiver that gets it.
        """
        head = frame_head(tag_of(service, lane), len(frame))
        sent = 0
        for peer in peers:
            link = self._links.get(peer)
            if link is None:
                continue
            if link.push(lane, head, frame):  # False if the lane is full
                sent += 1
            else:
                self.counters.frames_dropped[lane.name.lower(), kind] += 1
        if sent:
            self.counters.frames_sent[kind] += sent
            self.counters.bytes_sent[kind] += sent * len(frame)
            self._queued_bytes += sent * len(frame)
            if self._queued_bytes > self.limits.queued_bytes_max:
                self._limit_queues()

    def _limit_queues(self) -> None:
        """Cut the most backlogged link of the most backlogged network until the total fits; validators last."""
        waiting = {link: sum(link.lanes.queued_bytes) for link in self._links.values()}
        networks: Counter[str] = Counter()
        for link, size in waiting.items():
            networks[link.network] += size
        self._queued_bytes = networks.total()
        while self._queued_bytes > self.limits.queued_bytes_max:
            link = max(
                waiting,
                key=lambda link: (not self._is_validator(link.node_id), networks[link.network], waiting[link]),
            )
            size = waiting.pop(link)
            networks[link.network] -= size
            self._queued_bytes -= size
            link.abort("not-reading")

    def want(self, address: PeerAddress, *others: PeerAddress) -> None:
        """Keep a link to this peer, trying `address` and its `others` in turn."""
        if address.node_id != self.node_id and not self._stopping:
            self._dialer.want(address, *others)

    def suggest(self, address: PeerAddress) -> None:
        """Add a learned address of a peer, and dial the peer if it was not wanted yet."""
        if address.node_id != self.node_id and not self._stopping:
            self._dialer.suggest(address)

    def unwant(self, peer: bytes) -> None:
        """Stop dialling this peer; an established link stays."""
        self._dialer.unwant(peer)
        self._refusals.forget(peer)

    def drop(self, peer: bytes, reason: str, ban: int) -> None:
        """Close the link and refuse the peer for `ban` nanoseconds."""
        if ban > 0:
            if len(self._bans) >= self.limits.bans_max:
                self._bans.pop(min(self._bans, key=lambda banned: self._bans[banned]))  # the ban that ends first
            self._bans[peer] = asyncio.get_running_loop().time() + ban / SECOND
        link = self._links.get(peer)
        if link is not None:
            link.close("dropped", reason)

    def unban(self, peer: bytes) -> None:
        """End the peer's ban, if it has one."""
        self._bans.pop(peer, None)

    def pause(self, peer: bytes) -> None:
        """Stop reading from this peer until `resume`."""
        for link in self._readable_links(peer):
            link.pause()

    def resume(self, peer: bytes) -> None:
        """Resume reading from this peer."""
        for link in self._readable_links(peer):
            link.resume()

    def links(self) -> tuple[LinkStatus, ...]:
        """Return the links that are up, oldest first."""
        return tuple(
            LinkStatus(
                link.hello,
                link.address,
                dialled=link.dialled is not None,
                round_trip=link.round_trip_ns,
                queued_bytes=tuple(link.lanes.queued_bytes),
                dropped=sum(link.lanes.dropped),
                bytes_received=link.bytes_received,
                bytes_sent=link.bytes_sent,
            )
            for link in self._links.values()
            if link.hello is not None
        )

    # -- queries beyond that interface

    def network(self, peer: bytes) -> str:
        """Return a linked peer's network, or an empty string."""
        link = self._links.get(peer)
        return link.network if link is not None else ""

    def moving(self) -> frozenset[bytes]:
        """Return the peers whose link is in the middle of sending or receiving, so that timeouts can allow for it."""
        return frozenset([peer for peer, link in self._links.items() if link.is_moving()])

    def unsent(self) -> dict[bytes, int]:
        """Return the bytes that wait in this machine for each peer that has any."""
        return {peer: size for peer, link in self._links.items() if (size := link.unsent_bytes())}

    def source(self, peer: bytes) -> str:
        """Return the host from which a peer is linked, loopback if that is this machine; empty without a link."""
        link = self._links.get(peer)
        return host_as_seen(link.local_host, link.remote_host) if link is not None else ""

    @property
    def finds_address(self) -> bool:
        """Whether our address must be derived from the links: we listen on all interfaces and advertise none."""
        return self._advertise is None and self._listen is not None and self._listen[0] in WILDCARDS

    def reachable_at(self) -> tuple[str, int]:
        """Return the address that was set, or else a link's local one, preferably not loopback; ("", 0) if none."""
        if not self.finds_address:
            return self.hello.host, self.hello.port
        host = host_to_announce(link.local_host for link in self._links.values())
        return (host, self.port) if host else ("", 0)

    def renew_address(self, tracker: bytes) -> tuple[str, int]:
        """Return our (host, port) to announce to the tracker (the peer discovery server) with this node id.

        With `finds_address`, the host is the local end of the tracker's link, and later hellos carry it too.
        """
        link = self._links.get(tracker)
        if self.finds_address and link is not None and link.local_host:
            self.hello = replace(self.hello, host=link.local_host, port=self.port)
        return self.hello.host, self.hello.port

    @property
    def clock_offset(self) -> int | None:
        """How far (ns) this machine's clock is ahead of its peers'; None while too few have reported their time."""
        return agree_on_offset(link.clock_offset for link in self._links.values() if link.clock_offset is not None)

    @property
    def handshakes(self) -> int:
        """Inbound connections that have not said hello yet."""
        return self._listener.handshakes

    @property
    def wanted(self) -> tuple[PeerAddress, ...]:
        """The peers that are dialled."""
        return tuple(self._dialer.wanted.values())

    def obstacles(self, others: Iterable[bytes] = ()) -> dict[bytes, str]:
        """Return the last refusal or ban of each unlinked peer that is wanted or in `others`; "" if unknown."""
        return {
            peer: "banned" if self._banned_for(peer) > 0 else self._refusals.why(peer)
            for peer in (*self._dialer.wanted, *others)
            if self.live_link(peer) is None
        }

    def live_link(self, peer: bytes) -> Link | None:
        """Return the link to `peer`, if it is up."""
        link = self._links.get(peer)
        return link if link is not None and link.state is State.UP else None

    # -- the interface `link.LinkOwner`, which the links call

    def admit(self, link: Link) -> bool:
        """Decide on a link after its valid hello. Raises PeerFault to refuse it.

        Return True if the handler must be told that the peer is up. False means a duplicate: whichever of the two links
        has won, the peer stays up and the handler notices nothing.
        """
        peer = link.node_id
        if self._stopping:
            raise PeerFault("shutdown")
        if peer == self.node_id:
            # Count 1 if the other end is a clone of this node, and 0 if this process has merely dialled itself.
            self.clones.met += link.hello_instance != self.hello.instance
            raise PeerFault("self", "this is your own key")
        if self._banned_for(peer) > 0:
            raise PeerFault("banned")
        if refusal := self._refusal(link):
            raise PeerFault(NOT_PERMITTED, refusal)
        if self.clones.greeted(peer, link.hello_instance):  # True when two processes prove to alternate under this key
            _log.warning("peer-cloned", peer=peer.hex()[:16], address=link.address)
        older = self._links.get(peer)
        # An inbound link needs a free slot, unless we want the peer or have a link with it.
        if older is None and link.dialled is None and peer not in self._dialer.wanted:
            self._free_inbound_slot(link)
        # The peer has restarted: report its old process as down, and go on as if it had no link.
        if older is not None and older.hello is not None and older.hello.instance != link.hello_instance:
            older.close("restarted")
            if self._links.get(peer) is older:  # a closed duplicate that `on_link_closed` has left in place
                self._report_down(peer, older)
            older = None
        # A duplicate that loses to the link that we have.
        if older is not None and older.state is State.UP and not self._outranks(link, older):
            if link.dialled is None:
                raise PeerFault("duplicate")
            # The peer has accepted this connection and may have sent frames over it, so retire it instead of closing.
            link.yield_to(older)
            return False
        # The new link is the only one, or the winner.
        self._opening_or_retired.discard(link)
        self._links[peer] = link
        if older is None:
            return True
        link.take_over(older)  # inherits its send queues
        if older.state is State.UP:
            self._opening_or_retired.add(older)
            older.retire()
        return False

    def _refusal(self, link: Link) -> str:
        """Return why the admission rule refuses a link's peer, or ""."""
        return self.admission(link.node_id, link.hello.role) if self.admission and link.hello else ""

    def _free_inbound_slot(self, link: Link) -> None:
        """Evict an inbound link for the new `link` if all slots are taken. Raises PeerFault if `link` is refused."""
        slots = [self._slot_of(other) for other in self._links.values() if other.dialled is None]
        newcomer = self._slot_of(link)
        from_network = [slot for slot in slots if slot.network == newcomer.network]
        if len(from_network) >= self.limits.inbound_per_ip_max and not newcomer.is_validator:
            raise PeerFault("too-many-from-ip", f"{len(from_network)} inbound links from your network")
        if len(slots) < self.limits.inbound_max:
            return
        evicted = choose_eviction(slots, newcomer, self._evicted_at)
        if evicted is not None:
            self._evicted_at = newcomer.since  # when the new connection opened
            self._links[evicted.peer].close("full", "another peer needs the place")
        elif not newcomer.is_validator:  # a validator is admitted even beyond the limit
            raise PeerFault("full", f"{len(slots)} inbound links")

    def _slot_of(self, link: Link) -> InboundSlot:
        """Describe a link for `choose_eviction`, which spares validators and the most useful peers."""
        useful = self._peer_ranking.usefulness(link.node_id) if self._peer_ranking is not None else 0
        return InboundSlot(link.node_id, link.network, link.since, self._is_validator(link.node_id), useful)

    def _is_validator(self, peer: bytes) -> bool:
        return self._peer_ranking is not None and self._peer_ranking.is_validator(peer)

    def network_wait(self, link: Link, size: int) -> float:
        """Charge received bytes to the link's network; return the seconds to pause reading, if positive.

        A network may be ahead of its rate by one second's worth of bytes. Validators are exempt.
        """
        if self._is_validator(link.node_id):
            return 0.0
        rate, now = self.limits.network_bytes_per_second, link.received_at
        debt, since = self._network_buckets.pop(link.network, (0.0, now))
        debt = max(0.0, debt - (now - since) * rate) + size
        self._network_buckets[link.network] = debt, now
        if len(self._network_buckets) > NETWORKS_MAX:
            del self._network_buckets[next(iter(self._network_buckets))]
        return debt / rate - 1  # the first second's worth is free

    def file_part(self, peer: bytes, request: GetGenesis | GetSnapshot) -> tuple[float, bytes]:
        """Return the seconds to wait and an encoded part of the genesis file or a snapshot. Raises PeerFault."""
        if self.bootstrap is None or self._stopping:
            raise PeerFault("no-genesis", f"this {self.hello.role.name.lower()} does not send its genesis file")
        # A peer that only downloads sends no hello, so its role is None.
        if self.admission is not None and (refusal := self.admission(peer, None)):
            raise PeerFault(NOT_PERMITTED, refusal)
        now = asyncio.get_running_loop().time()
        if isinstance(request, GetSnapshot):
            return self.bootstrap.answer_snapshot(now, *request)
        return self.bootstrap.answer(now, *request)

    def on_link_up(self, link: Link) -> None:
        """Tell the handler of a peer that was not linked before."""
        self.counters.links_made += 1
        self._refusals.forget(link.node_id)
        peer, dialled = link.node_id.hex()[:16], link.dialled is not None
        _log.info("link-up", peer=peer, name=_name_of(link), address=link.address, dialled=dialled)
        if link.hello is not None and self._handler is not None:
            self._handler.on_up(link.hello)

    def on_link_frame(self, link: Link, tag: int, payload: bytes) -> None:
        """Pass a frame to the handler. A frame with an unknown tag is counted and ignored."""
        service_and_lane = TAGS.get(tag)
        if service_and_lane is None:
            self.counters.faults["bad-tag"] += 1
            return
        # A retired connection may still deliver frames after the peer was reported as down.
        if self._handler is not None and link.node_id in self._links:
            self._handler.on_frame(link.node_id, service_and_lane[0], service_and_lane[1], payload)

    def on_link_fault(self, link: Link, fault: PeerFault) -> None:
        """Count a peer's protocol violation and report it to the handler."""
        self.counters.faults[fault.reason] += 1
        if self._handler is not None:
            self._handler.on_fault(link.node_id, fault.reason)

    def on_link_closed(self, link: Link) -> None:
        """Forget the link; the peer is down unless another connection to it is about to take over."""
        self._opening_or_retired.discard(link)
        peer = link.node_id
        if self._links.get(peer) is not link:  # it was never admitted, or has been replaced
            self._note_refusal(link)
        elif link.reason == "duplicate" and self._has_opening_link(peer):
            # The peer has retired this link for one whose handshake has not finished here. Give that one time.
            asyncio.get_running_loop().call_later(self.limits.handshake_timeout / SECOND, self._expire, peer, link)
        else:
            self._report_down(peer, link)

    # -- helpers

    def _new_link(self, dialled: PeerAddress | None) -> Link:
        link = Link(self, dialled)
        self._opening_or_retired.add(link)
        return link

    def _outranks(self, link: Link, older: Link) -> bool:
        """Return whether `link` wins the tie-break against an `older` connection of the same two processes."""
        # In the same direction the newer connection wins; otherwise the one that the smaller node id dialled.
        if (link.dialled is None) == (older.dialled is None):
            return True
        return (link.dialled is not None) == (self.node_id < link.node_id)

    def _readable_links(self, peer: bytes) -> list[Link]:
        """Return the peer's link and its retired ones, which may still deliver frames."""
        link = self._links.get(peer)
        retired = [one for one in self._opening_or_retired if one.node_id == peer and one.state is State.RETIRED]
        return retired if link is None else [link, *retired]

    def _has_opening_link(self, peer: bytes) -> bool:
        return any(other.node_id == peer and other.state is State.OPENING for other in self._opening_or_retired)

    def _expire(self, peer: bytes, link: Link) -> None:
        """Report the peer as down if no connection has replaced `link` in time."""
        if self._links.get(peer) is link:
            self._report_down(peer, link)

    def _report_down(self, peer: bytes, link: Link) -> None:
        """Remove the peer's current link, and report the peer as down."""
        del self._links[peer]
        reason_code = link.reason.partition(":")[0]  # a reason is "code" or "code: detail"
        count_reason(self.counters.links_lost, reason_code)
        if reason_code == "twin":  # the peer says that another process uses our key
            self.clones.reported(peer)
        _log.info("link-down", peer=peer.hex()[:16], name=_name_of(link), reason=link.reason)
        if self._handler is not None:
            self._handler.on_down(peer, reason_code)

    def _note_refusal(self, link: Link) -> None:
        """Count and log why a link closed without being admitted, by either side's choice. Duplicates are left out."""
        reason_code = link.reason.partition(":")[0]
        if reason_code in ("duplicate", "refused-duplicate", "shutdown"):
            return
        if link.is_download:  # the peer came only to download the genesis file or a snapshot
            self._count_refusal("genesis-sent")
            return
        self._count_refusal(reason_code)
        dialled = link.dialled is not None
        peer = link.dialled.node_id if link.dialled is not None else link.node_id
        # `peer` is empty if an inbound link failed before showing its key. For all others, log the reason only when it
        # changes, since dials are repeated.
        if not peer or self._refusals.is_news(peer, link.reason, dialled=dialled, address=link.dialled):
            _log.info("link-refused", peer=str(link.dialled or link.address), reason=link.reason)

    def _count_refusal(self, reason: str) -> None:
        count_reason(self.counters.refusals, reason)

    def _banned_for(self, peer: bytes) -> float:
        """Return the remaining seconds of the peer's ban; 0 or less if it has none. An expired ban is forgotten."""
        until = self._bans.get(peer)
        if until is None:
            return 0.0
        left = until - asyncio.get_running_loop().time()
        if left <= 0:
            del self._bans[peer]
        return left

    async def _watch(self) -> None:
        """Ping links, close those that are silent or no longer admitted, and note where the validators are."""
        loop = asyncio.get_running_loop()
        interval_s = min(_WATCH_SECONDS_MAX, self.limits.ping_interval / SECOND / _WATCHES_PER_PING)
        while True:
            slept_at = loop.time()
            await asyncio.sleep(interval_s)
            now = loop.time()
            # A long oversleep means that this process was suspended. The peers are not silent: their data is unread.
            if now - slept_at > interval_s + self.limits.ping_interval / SECOND:
                for link in self._links.values():
                    link.reset_timeouts(now)
                continue
            for link in tuple(self._links.values()):
                if refusal := self._refusal(link):
                    link.close(NOT_PERMITTED, refusal)
                link.check_liveness(now)
            self._listener.validator_ips = self._find_validator_ips()

    def _find_validator_ips(self) -> frozenset[str]:
        """Return the IP addresses from which validators may connect: those last linked, and those dialled."""
        last_ips = self._last_ips | {peer: link.remote_host for peer, link in self._links.items()}
        self._last_ips = {peer: ip for peer, ip in last_ips.items() if self._is_validator(peer)}
        dialled = (
            ips for peer, one in self._dialer.resolved.items() if self._is_validator(peer) for ips in one.values()
        )
        return frozenset(network_of(ip, is_alone=True) for ip in self._last_ips.values()).union(*dialled)


def _name_of(link: Link) -> str:
    """Return the name that a peer has given itself, or else the beginning of its id."""
    return link.hello.name if link.hello is not None and link.hello.name else link.node_id.hex()[:16]
