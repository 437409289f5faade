"""The tracker as a pure state machine: registers peers, assigns neighbours and announces changes.

Nodes find each other through the *tracker* (spec/network.md). A peer joins with a signed *record* of its name and
address, and gets *neighbours*, some peers to connect to. `service.py` does all I/O: it passes events to `handle` and
performs the effects that come back. A `peer` is a node id, which is its public key. Times are in nanoseconds.

The *book* stores an entry for each known peer, in one of three states:

- *listed* (a *member*): it has joined and counts as present;
- *silent*: delisted by a *sweep*, the periodic round of pings. An "alive" or "ack" frame, or a join, lists it again;
- left: delisted at its own request, or silent since before the tracker's last start. Only a join lists it again.

In any state, a peer may or may not have a *link*, an authenticated connection to the tracker.

Each arrival, changed record and departure is announced to all other members, through a durable outbox that retries.
That costs a frame per member, so it is charged to the peer's *network* (IPv4 /24 or IPv6 /64). While a network is over
its `BUDGET`, announcements about its peers are deferred, and only each peer's latest state is sent.

Liveness counts unanswered pings, not time, so a suspended tracker delists no peer. A name belongs to the first key that
took it while the record is kept. Names can therefore be squatted; for payments, on-chain names are authoritative.
"""

from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from raclette.engine.effects import SetTimer
from raclette.live import wire_pb2 as wire
from raclette.live.peer_budget import BudgetLimits, PeerBudget
from raclette.live.tracker.book import PeerBook, PeerEntry
from raclette.live.tracker.messages import ACKS_MAX, PAGE_RECORDS, encode, parse
from raclette.live.tracker.outbox import Dispatch, Dropped, Outbox, OutboxEffect, OutboxLimits, Write
from raclette.live.tracker.policy import NeighbourPolicy
from raclette.live.tracker.records import PeerRecord, leave_digest
from raclette.live.transport.contract import PeerAddress
from raclette.primitives.errors import PeerFault, Refused
from raclette.primitives.hashing import sha256
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Claim, Ed25519Verifier
from raclette.primitives.units import HOUR, SECOND
from raclette.store.contract import Batch, Reader

# The name of the sweep's timer, and the prefix of the outbox's timers.
_SWEEP = "sweep"
_OUTBOX = "outbox/"
# The fault of a linked peer that is no member: its link is cut, but it may come back at once.
NOT_JOINED = "not-joined"
_VERIFIER = Ed25519Verifier()
# Estimated CPU seconds that one announcement costs per member.
ANNOUNCE_CPU_SECONDS = 30e-6
# CPU time for announcements, per network and in total: bursts in seconds, shares of one core. With 4,000 members, a
# network may cause ten announcements at once, and then one every two seconds.
BUDGET = BudgetLimits(network_burst=1.2, network_share=0.06, total_burst=6.0, total_share=0.3)
# Timer for deferred announcements, and its interval.
_NEWS, NEWS_INTERVAL = "news", 1 * SECOND


@dataclass(frozen=True, slots=True)
class TrackerLimits:
    """Limits of a tracker. Times in nanoseconds."""

    # Ping interval, and the unanswered pings after which a peer is delisted.
    ping_interval: int = 30 * SECOND
    silent_pings_max: int = 3
    # Peers in the book, present or away. At half a kilobyte each, some 5 MB of memory.
    records_max: int = 10_000
    # How long the name of a peer that is away stays taken.
    record_age_max: int = 30 * 24 * HOUR
    # The rate and the burst of one peer's requests (join, leave, resolve, list). `_requests_burst` adds to the burst.
    requests_per_second: int = 20
    requests_burst: int = 100
    # Peers dialled at a time because announcements wait for them.
    reach_max: int = 32
    # Limits of undelivered announcements. They expire after an hour; a peer that returns later reads the list anew.
    outbox: OutboxLimits = field(
        default_factory=lambda: OutboxLimits(
            count_max=100_000, retry_first=2 * SECOND, retry_max=300 * SECOND, age_max=HOUR
        )
    )
    # After a start with an empty book, the time in which members of an earlier run are expected to join again.
    rejoin_time: int = 3 * SECOND


class Started(NamedTuple):
    """First event, once."""

    now: int


class LinkUp(NamedTuple):
    """A peer has connected from the host `source`. If `network` is empty, the peer gets a budget of its own."""

    now: int
    peer: bytes
    network: str = ""
    source: str = ""


class LinkDown(NamedTuple):
    """A peer's link has ended."""

    now: int
    peer: bytes


class Received(NamedTuple):
    """A tracker frame from a linked peer."""

    now: int
    peer: bytes
    frame: bytes


class Fired(NamedTuple):
    """The timer that a `SetTimer` with this name started has expired."""

    now: int
    name: str


type TrackerEvent = Started | LinkUp | LinkDown | Received | Fired


class Send(NamedTuple):
    """Send this frame to this peer."""

    peer: bytes
    frame: bytes


class Fault(NamedTuple):
    """The peer broke a rule: cut the link."""

    peer: bytes
    reason: str


class Dial(NamedTuple):
    """Dial these peers, for which announcements wait, and stop dialling all others."""

    addresses: tuple[PeerAddress, ...]


class LogEvent(NamedTuple):
    """An entry for the event log."""

    what: str
    detail: dict[str, Any]


type TrackerEffect = Write | Send | Fault | Dial | SetTimer | LogEvent


@dataclass(slots=True)
class _Link:
    """The state of a linked peer, which need not be a member."""

    # A token bucket for requests: the tokens left, and the time of the last refill.
    allowed: int
    allowed_at: int
    network: str
    source: str
    # Consecutive sweeps at which it was no member.
    sweeps: int = 0


class TrackerMachine:
    """The tracker's state machine. `Write` effects must be durable before later effects leave."""

    def __init__(
        self,
        reader: Reader,
        chain_id: int,
        policy: NeighbourPolicy,
        random: Random,
        limits: TrackerLimits | None = None,
    ) -> None:
        """Load the book and the undelivered announcements. Raises StoreDamaged."""
        self.limits = limits or TrackerLimits()
        self.chain_id = chain_id
        self.book = PeerBook(reader, chain_id, self.limits.records_max)
        # The outbox stores each announcement, and resends it until it is acknowledged or expires.
        self.outbox = Outbox(reader, random, self.limits.outbox)
        self._policy = policy
        self._random = random
        self._links: dict[bytes, _Link] = {}
        self._now = 0
        # From this time on the list counts as complete: the members of an earlier run have had time to join again.
        self._complete_at = 0
        self._effects: list[TrackerEffect] = []
        self._sweeps = 0  # sweeps so far; sent as the nonce of pings
        # (recipient, the peer that is announced) -> the outbox's id of the announcement that is not yet acknowledged.
        self._unacknowledged: dict[tuple[bytes, bytes], bytes] = {}
        self._budget = PeerBudget(BUDGET, lambda: self._now / SECOND)
        # Deferred announcements: the subject's node id -> (the network to charge, its latest record).
        self._deferred: dict[bytes, tuple[str, PeerRecord]] = {}
        for entry in self.outbox.entries():
            # An outbox entry may also be addressed to `AnyPeers`, but an announcement goes to one node id.
            if isinstance(entry.destination, bytes):
                subject = parse(entry.payload).announce.record.node_id
                self._unacknowledged[entry.destination, subject] = entry.content_hash

    def handle(self, event: TrackerEvent) -> tuple[TrackerEffect, ...]:
        """Process one event and return its effects in order."""
        self._now = event.now
        self._effects = []
        match event:
            case Started():
                # An empty book may have been lost, with its members still to rejoin. A stored one is complete at once.
                self._complete_at = event.now + (0 if len(self.book) else self.limits.rejoin_time)
                self.book.discount_downtime(event.now)  # the tracker's downtime must not count as a peer's absence
                self._emit_outbox(self.outbox.start(event.now))
                self._effects.append(SetTimer(_SWEEP, self.limits.ping_interval))
            case LinkUp(now, peer, network, source):
                self._links[peer] = _Link(self._requests_burst, now, network or peer.hex(), source)
                self._emit_outbox(self.outbox.up(now, peer))  # sends the announcements that wait for this peer
            case LinkDown(_, peer):
                self._links.pop(peer, None)
                self.outbox.down(peer)
            case Received(_, peer, frame):
                self._on_frame(peer, frame)
            case Fired(_, name) if name == _SWEEP:
                self._sweep()
            case Fired(_, name) if name == _NEWS:
                self._announce_deferred()
            case Fired(now, name):
                self._emit_outbox(self.outbox.fired(now, name.removeprefix(_OUTBOX)))
        return tuple(self._effects)

    def status(self) -> dict[str, Any]:
        """Return the counts of links, records and undelivered announcements."""
        return {
            "linked": len(self._links),
            "listed": self.book.listed_count,
            "records": len(self.book),
            "undelivered": len(self.outbox),
        }

    # -- requests of peers

    def _on_frame(self, peer: bytes, frame: bytes) -> None:
        link = self._links.get(peer)
        if link is None:
            return
        self.book.touch(peer, self._now)  # any frame resets the count of unanswered pings
        try:
            message = parse(frame)
            kind = message.WhichOneof("body")
            if kind in ("join", "leave", "resolve", "list"):
                self._charge(link)
            else:  # "ack" and "alive" answer our own frames, so they are not rate-limited
                self._relist_if_silent(peer)
            match kind:
                case "join":
                    self._join(peer, link, message.join)
                case "leave":
                    self._leave(peer, message.leave)
                case "ack":
                    if len(message.ack.ids) > ACKS_MAX:
                        raise PeerFault("too-many-acks", str(len(message.ack.ids)))
                    self._emit_outbox(self.outbox.acknowledged(self._now, list(message.ack.ids), peer))
                case "alive":
                    pass  # `touch` has recorded the contact
                case "resolve":
                    self._resolve(peer, message.resolve)
                case "list":
                    self._list(peer, message.list)
                case _:
                    raise PeerFault("tracker-frame-kind", f"{kind} may be sent only by a tracker")
        except PeerFault as fault:
            self._effects.append(Fault(peer, fault.reason))

    @property
    def _requests_burst(self) -> int:
        """The capacity of a link's request bucket, with room for reading the whole list twice."""
        return self.limits.requests_burst + 2 * self.book.listed_count // PAGE_RECORDS

    def _charge(self, link: _Link) -> None:
        """Take a token from the link's request bucket. Raises PeerFault if it is empty."""
        earned = (self._now - link.allowed_at) * self.limits.requests_per_second // SECOND
        if earned > 0:
            link.allowed = min(self._requests_burst, link.allowed + earned)
            link.allowed_at = self._now
        if link.allowed <= 0:
            raise PeerFault("too-many-requests")
        link.allowed -= 1

    def _join(self, peer: bytes, link: _Link, join: wire.Join) -> None:
        """List the peer and send it neighbours, or send a refusal. Raises PeerFault for an invalid record."""
        record = PeerRecord.from_wire(join.record, self.chain_id)
        if record.node_id != peer:
            raise PeerFault("wrong-key", "the record belongs to another node")
        # With `locate`, the peer asks us to add the IP address that we see, in the unsigned field `seen_at`. A record
        # without a host, which cannot be dialled, gets none.
        record = replace(record, seen_at=link.source if join.locate and record.host else "")
        entry = self.book.entry(peer)
        # A new record's sequence number, a time, must exceed the stored one. A clock that was once ahead would lock its
        # node out, so the refusal "stale" names the number to exceed.
        refusal = self.book.refusal_for(record)
        if refusal is not None:
            self._send(peer, joined=wire.Joined(refused=refusal.reason, detail=refusal.detail))
            return
        # Store any change, but do not announce a member that has only renewed its sequence number and signature.
        if entry is None or not entry.listed or entry.record != record:
            self._enter(record, is_news=entry is None or not entry.listed or not _is_same(entry.record, record))
        self._welcome(peer)

    def _relist_if_silent(self, peer: bytes) -> None:
        """Relist a peer that was delisted as silent, and send it neighbours as after a join."""
        entry = self.book.entry(peer)
        if entry is not None and entry.silent:
            self._enter(entry.record, is_news=True)
            self._welcome(peer)

    def _welcome(self, peer: bytes) -> None:
        """Send the peer a successful `Joined`, with the neighbours that the policy chooses."""
        others = [other for other in self.book.listed() if other != peer]
        neighbours = [self.book.record(other).to_wire() for other in self._policy.choose(others, self._random)]
        is_complete = self._now >= self._complete_at
        self._send(peer, joined=wire.Joined(neighbours=neighbours, policy=str(self._policy), complete=is_complete))

    def _enter(self, record: PeerRecord, *, is_news: bool) -> None:
        """Store the record and list its peer; with `is_news`, also log and announce it."""
        batch = Batch()
        self.book.enter(record, self._now, batch)
        self._effects.append(Write(batch))
        if is_news:
            self._log_change("joined", record)
            self._announce_or_defer(record)

    def _leave(self, peer: bytes, leave: wire.Leave) -> None:
        entry = self.book.entry(peer)
        digest = leave_digest(self.chain_id, peer, leave.sequence)
        if not _VERIFIER.holds(Claim(peer, digest, leave.signature)):
            raise PeerFault("bad-signature", "leave")
        if entry is None or leave.sequence <= entry.record.sequence:
            return  # an unknown peer, or a leave from before its latest join
        if entry.listed:
            self._delist([entry], "left")
        entry.silent = False  # so that a later frame does not relist it

    def _resolve(self, peer: bytes, request: wire.Resolve) -> None:
        record = self.book.by_name(request.name)
        holder = record.to_wire() if record is not None else None
        # Namesakes are peers that wanted this name too, and joined with their id appended to it.
        namesakes = [namesake.to_wire() for namesake in self.book.namesakes(request.name)]
        # The answer repeats `question`, by which the peer matches it to its request.
        self._send(peer, resolved=wire.Resolved(question=request.question, record=holder, namesakes=namesakes))

    def _list(self, peer: bytes, request: wire.List) -> None:
        """Send the page of members after the node id `request.after`. One extra is read to see whether more follow."""
        listed = self.book.listed_after(request.after, PAGE_RECORDS + 1)
        records = [self.book.record(node_id).to_wire() for node_id in listed[:PAGE_RECORDS]]
        more = len(listed) > PAGE_RECORDS
        self._send(peer, listed=wire.Listed(question=request.question, records=records, more=more))

    # -- liveness

    def _sweep(self) -> None:
        """Ping all peers, delist silent ones, expire old records, and dial peers with waiting announcements."""
        self._effects.append(SetTimer(_SWEEP, self.limits.ping_interval))
        self._sweeps += 1
        batch = Batch()
        # `count_ping_round` returns the members that have left too many pings unanswered.
        self._delist(self.book.count_ping_round(self.limits.silent_pings_max, batch), "silent")
        self.book.forget_before(self._now - self.limits.record_age_max, batch)
        if len(batch):
            self._effects.append(Write(batch))
        # Acknowledgements and expiry change only the outbox, so this index of it is cleaned up here.
        self._unacknowledged = {key: digest for key, digest in self._unacknowledged.items() if digest in self.outbox}
        for peer, link in self._links.items():
            entry = self.book.entry(peer)
            is_member = entry is not None and entry.listed
            if not is_member and link.sweeps >= self.limits.silent_pings_max:
                self._effects.append(Fault(peer, NOT_JOINED))
            else:
                link.sweeps = 0 if is_member else link.sweeps + 1
                self._send(peer, alive=wire.Alive(nonce=self._sweeps))
        self._effects.append(Dial(self._addresses_to_dial()))

    def _addresses_to_dial(self) -> tuple[PeerAddress, ...]:
        """Return a random sample of unlinked peers with waiting announcements."""
        entries = (self.book.entry(peer) for peer in self.outbox.receivers() if peer not in self._links)
        addresses = [one.record.address for one in entries if one is not None and one.record.address is not None]
        return tuple(self._random.sample(addresses, self.limits.reach_max))

    def _delist(self, entries: list[PeerEntry], reason: str) -> None:
        """Delist all entries before announcing, so that these peers get no announcements of each other."""
        for entry in entries:
            batch = Batch()
            self.book.delist(entry, batch, silent=reason == "silent")
            self._effects.append(Write(batch))
            self._emit_outbox(self.outbox.drop(self._now, entry.record.node_id))  # discards announcements to it
        for entry in entries:
            self._log_change(reason, entry.record)
            self._announce_or_defer(entry.record)

    # -- announcements

    def _announce_or_defer(self, record: PeerRecord) -> None:
        """Announce that a peer has joined, changed or left; defer that while its network is over budget."""
        link = self._links.get(record.node_id)
        network = link.network if link is not None else ""
        # A peer without a link has no network to charge. A peer that is already deferred keeps waiting.
        if record.node_id not in self._deferred and not (network and self._budget.is_spent(network)):
            self._charge_and_announce(network, record)
            return
        if not self._deferred:
            self._effects.append(SetTimer(_NEWS, NEWS_INTERVAL))
        elif len(self._deferred) >= self.limits.records_max and record.node_id not in self._deferred:
            # The backlog is full: drop the oldest announcement of the same network, or else the oldest of all.
            oldest = next(iter(self._deferred))
            del self._deferred[next((peer for peer, (other, _) in self._deferred.items() if other == network), oldest)]
        # A newer record replaces a deferred one, but the network that was noted first is still the one to charge.
        self._deferred[record.node_id] = self._deferred.get(record.node_id, (network,))[0], record

    def _announce_deferred(self) -> None:
        for node_id, (network, record) in list(self._deferred.items()):
            if not self._budget.is_spent(network):
                del self._deferred[node_id]
                self._charge_and_announce(network, record)
        if self._deferred:
            self._effects.append(SetTimer(_NEWS, NEWS_INTERVAL))

    def _charge_and_announce(self, network: str, record: PeerRecord) -> None:
        """Charge `network` and announce the peer's current state. `record` is used only if the book has none."""
        entry = self.book.entry(record.node_id)
        if network:
            self._budget.charge(network, ANNOUNCE_CPU_SECONDS * self.book.listed_count)
        self._announce(record if entry is None else entry.record, gone=entry is None or not entry.listed)

    def _announce(self, record: PeerRecord, *, gone: bool) -> None:
        """Announce a record to every other listed peer, replacing an older waiting announcement.

        Nothing is stored for unlinked peers once the outbox is half full. If it is full, linked peers are notified
        once, without retries.
        """
        payload = encode(announce=wire.Announce(record=record.to_wire(), gone=gone))
        stamp, lost = self._now.to_bytes(8, "big"), 0
        for peer in self.book.listed():
            if peer == record.node_id:
                continue
            older = self._unacknowledged.pop((peer, record.node_id), None)
            if older is not None:
                self._emit_outbox(self.outbox.acknowledged(self._now, [older]))  # without a peer, this withdraws it
            # The outbox keeps one entry per id, so each recipient needs its own. With the time in it, a late ack of an
            # earlier, equal announcement does not count for this one.
            announcement_id, is_linked = sha256(peer + stamp + payload), peer in self._links
            if not is_linked and len(self.outbox) > self.limits.outbox.count_max // 2:
                lost += 1
                continue
            try:
                self._emit_outbox(self.outbox.put(self._now, [payload], peer, hashes=[announcement_id]))
            except Refused:
                lost += 1
                if is_linked:
                    self._emit_outbox((Dispatch((peer,), announcement_id, payload),))
                continue
            self._unacknowledged[peer, record.node_id] = announcement_id
        if lost:
            self._effects.append(LogEvent("announcements-not-stored", {"count": lost, "waiting": len(self.outbox)}))

    def _emit_outbox(self, effects: tuple[OutboxEffect, ...]) -> None:
        """Translate the outbox's effects into the tracker's."""
        for effect in effects:
            match effect:
                case Dispatch(peers, content_hash, payload):
                    frame = parse(payload)
                    frame.announce.id = content_hash  # the stored payload lacks the id, which the ack must repeat
                    self._effects.extend(Send(peer, frame.SerializeToString()) for peer in peers)
                case SetTimer(name, delay):
                    self._effects.append(SetTimer(_OUTBOX + name, delay))
                case Dropped(content_hash, reason):
                    self._effects.append(LogEvent("undelivered", {"id": content_hash.hex()[:16], "why": reason}))
                case Write():
                    self._effects.append(effect)

    def _send(self, peer: bytes, **body: object) -> None:
        """Send the peer a frame whose body is the one keyword argument."""
        self._effects.append(Send(peer, encode(**body)))

    def _log_change(self, what: str, record: PeerRecord) -> None:
        where = f"{record.host}:{record.port}" if record.host else "nowhere"
        self._effects.append(
            LogEvent(f"peer-{what}", {"name": record.name, "node_id": record.node_id.hex()[:16], "at": where})
        )


def _is_same(known: PeerRecord, record: PeerRecord) -> bool:
    """Return whether two records are equal except for sequence and signature, which change at each join."""
    return replace(known, sequence=0, signature=b"") == replace(record, sequence=0, signature=b"")
