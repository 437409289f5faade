"""The tracker as a pure state machine: registers peers, assigns neighbours and announces changes.

A peer joins with a signed record and is announced to all members, and again when it leaves or falls silent.
Announcements go through the durable outbox; a newer one about the same peer replaces a waiting one. Each costs a frame
per member, so those caused by a network over its `BUDGET` are delayed and merged.

Liveness counts unanswered pings, not time, so a suspended tracker delists no peer. A name belongs to the first key that
took it while the record is kept. Names can therefore be squatted; for payments the ledger's directory is the authority.
"""

from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple, TypeAlias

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

_SWEEP = "sweep"
_OUTBOX = "outbox/"
# The fault of a linked peer that is no member: its link is cut, but it may come back at once.
NOT_JOINED = "not-joined"
_VERIFIER = Ed25519Verifier()
# Processor time (s) that an announcement takes for each member, about.
ANNOUNCING = 30e-6
# Of one network, and of all: ten newcomers at once to 4,000 members, then one every two seconds.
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
    # Requests (join, leave, resolve, list) one peer may make per second, and at once, beside reading the list twice.
    requests_per_second: int = 20
    requests_burst: int = 100
    # Peers dialled at a time because announcements wait for them.
    reach_max: int = 32
    # Undelivered announcements; a peer away for longer than this hour gets a fresh list when it joins again.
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
    """A peer is linked from the host `source`. It shares a budget with its `network`; empty: with no other peer."""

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
    """A timer of ours."""

    now: int
    name: str


TrackerEvent: TypeAlias = Started | LinkUp | LinkDown | Received | Fired


class Send(NamedTuple):
    """Send this frame to this peer."""

    peer: bytes
    frame: bytes


class Fault(NamedTuple):
    """The peer broke a rule: cut the link."""

    peer: bytes
    reason: str


class Dial(NamedTuple):
    """Dial exactly these, because something waits for them (and stop dialling others)."""

    addresses: tuple[PeerAddress, ...]


class LogEvent(NamedTuple):
    """An entry for the event log."""

    what: str
    detail: dict[str, Any]


TrackerEffect: TypeAlias = Write | Send | Fault | Dial | SetTimer | LogEvent


@dataclass(slots=True)
class _Link:
    """A linked peer: its request allowance, whether its last record was `stale`, and `sweeps` as a non-member."""

    allowed: int
    allowed_at: int
    network: str
    source: str
    stale: bool = False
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
        self.outbox = Outbox(reader, random, self.limits.outbox)
        self._policy = policy
        self._random = random
        self._links: dict[bytes, _Link] = {}
        self._now = 0
        # From this time on, no member of an earlier run is expected that the book lacks.
        self._complete_at = 0
        self._effects: list[TrackerEffect] = []
        self._sweeps = 0
        # (recipient, subject) -> the announcement that waits there, by its hash in the outbox.
        self._waiting: dict[tuple[bytes, bytes], bytes] = {}
        self._budget = PeerBudget(BUDGET, lambda: self._now / SECOND)
        # Peers with deferred announcements -> their network, and their state at the time.
        self._untold: dict[bytes, tuple[str, PeerRecord]] = {}
        for entry in self.outbox.entries():
            if isinstance(entry.destination, bytes):
                subject = parse(entry.payload).announce.record.node_id
                self._waiting[entry.destination, subject] = entry.content_hash

    def handle(self, event: TrackerEvent) -> tuple[TrackerEffect, ...]:
        """Process one event and return its effects in order."""
        self._now = event.now
        self._effects = []
        match event:
            case Started():
                self._complete_at = event.now + (0 if len(self.book) else self.limits.rejoin_time)
                self.book.touch_all(event.now)
                self._carry(self.outbox.start(event.now))
                self._effects.append(SetTimer(_SWEEP, self.limits.ping_interval))
            case LinkUp(now, peer, network, source):
                self._links[peer] = _Link(self._requests_burst, now, network or peer.hex(), source)
                self._carry(self.outbox.up(now, peer))
            case LinkDown(_, peer):
                self._links.pop(peer, None)
                self.outbox.down(peer)
            case Received(_, peer, frame):
                self._heard(peer, frame)
            case Fired(_, name) if name == _SWEEP:
                self._sweep()
            case Fired(_, name) if name == _NEWS:
                self._tell_news()
            case Fired(now, name):
                self._carry(self.outbox.fired(now, name.removeprefix(_OUTBOX)))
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

    def _heard(self, peer: bytes, frame: bytes) -> None:
        link = self._links.get(peer)
        if link is None:
            return
        self.book.touch(peer, self._now)
        try:
            said = parse(frame)
            kind = said.WhichOneof("body")
            if kind in ("join", "leave", "resolve", "list"):
                self._charge(link)
            else:
                self._return(peer)
            match kind:
                case "join":
                    self._join(peer, link, said.join)
                case "leave":
                    self._leave(peer, said.leave)
                case "ack":
                    if len(said.ack.ids) > ACKS_MAX:
                        raise PeerFault("too-many-acks", str(len(said.ack.ids)))
                    self._carry(self.outbox.acknowledged(self._now, list(said.ack.ids), peer))
                case "alive":
                    pass  # noted above
                case "resolve":
                    self._resolve(peer, said.resolve)
                case "list":
                    self._list(peer, said.list)
                case _:
                    raise PeerFault("tracker-frame-kind", f"{kind} may be sent only by a tracker")
        except PeerFault as fault:
            self._effects.append(Fault(peer, fault.reason))

    @property
    def _requests_burst(self) -> int:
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

    def _join(self, peer: bytes, link: _Link, said: wire.Join) -> None:
        record = PeerRecord.from_wire(said.record, self.chain_id)
        if record.node_id != peer:
            raise PeerFault("wrong-key", "the record belongs to another node")
        record = replace(record, seen_at=link.source if said.locate and record.host else "")
        page = self.book.page(peer)
        # A clock that was ahead would lock its node out, so "stale" names the sequence number to exceed. Older versions
        # just send another stale record; it is accepted, since the link proves that it comes from the key's owner.
        refusal = self.book.objection(record, insists=link.stale)
        link.stale = refusal is not None and refusal.reason == "stale"
        if refusal is not None:
            self._say(peer, joined=wire.Joined(refused=refusal.reason, detail=refusal.detail))
            return
        if page is None or not page.listed or page.record != record:
            self._enter(record, is_news=page is None or not page.listed or not _is_same(page.record, record))
        self._welcome(peer)

    def _return(self, peer: bytes) -> None:
        """List a linked peer again that was struck off as silent, and tell it what it may have missed."""
        page = self.book.page(peer)
        if page is not None and page.silent:
            self._enter(page.record, is_news=True)
            self._welcome(peer)

    def _welcome(self, peer: bytes) -> None:
        others = [other for other in self.book.listed() if other != peer]
        neighbours = [self.book.record(other).to_wire() for other in self._policy.choose(others, self._random)]
        is_complete = self._now >= self._complete_at
        self._say(peer, joined=wire.Joined(neighbours=neighbours, policy=str(self._policy), complete=is_complete))

    def _enter(self, record: PeerRecord, *, is_news: bool) -> None:
        batch = Batch()
        self.book.enter(record, self._now, batch)
        self._effects.append(Write(batch))
        if is_news:
            self._happened("joined", record)
            self._put_news(record)

    def _leave(self, peer: bytes, said: wire.Leave) -> None:
        page = self.book.page(peer)
        digest = leave_digest(self.chain_id, peer, said.sequence)
        if not _VERIFIER.holds(Claim(peer, digest, said.signature)):
            raise PeerFault("bad-signature", "leave")
        if page is None or said.sequence <= page.record.sequence:
            return
        if page.listed:
            self._strike([page], "left")
        page.silent = False

    def _resolve(self, peer: bytes, said: wire.Resolve) -> None:
        record = self.book.by_name(said.name)
        found = record.to_wire() if record is not None else None
        namesakes = [one.to_wire() for one in self.book.namesakes(said.name)]
        self._say(peer, resolved=wire.Resolved(question=said.question, record=found, namesakes=namesakes))

    def _list(self, peer: bytes, said: wire.List) -> None:
        listed = self.book.listed_after(said.after, PAGE_RECORDS + 1)
        records = [self.book.record(node_id).to_wire() for node_id in listed[:PAGE_RECORDS]]
        more = len(listed) > PAGE_RECORDS
        self._say(peer, listed=wire.Listed(question=said.question, records=records, more=more))

    # -- liveness

    def _sweep(self) -> None:
        """Ping all peers, delist silent ones, expire old records, and dial peers with waiting announcements."""
        self._effects.append(SetTimer(_SWEEP, self.limits.ping_interval))
        self._sweeps += 1
        batch = Batch()
        self._strike(self.book.ask_all(self.limits.silent_pings_max, batch), "silent")
        self.book.forget_before(self._now - self.limits.record_age_max, batch)
        if len(batch):
            self._effects.append(Write(batch))
        self._waiting = {key: name for key, name in self._waiting.items() if name in self.outbox}
        for peer, link in self._links.items():
            known = self.book.page(peer)
            is_member = known is not None and known.listed
            if not is_member and link.sweeps >= self.limits.silent_pings_max:
                self._effects.append(Fault(peer, NOT_JOINED))
            else:
                link.sweeps = 0 if is_member else link.sweeps + 1
                self._say(peer, alive=wire.Alive(nonce=self._sweeps))
        self._effects.append(Dial(self._unreached()))

    def _unreached(self) -> tuple[PeerAddress, ...]:
        """Return a random sample of unlinked peers with waiting announcements."""
        pages = (self.book.page(peer) for peer in self.outbox.receivers() if peer not in self._links)
        addresses = [page.record.address for page in pages if page is not None and page.record.address is not None]
        return tuple(self._random.sample(addresses, self.limits.reach_max))

    def _strike(self, pages: list[PeerEntry], why: str) -> None:
        """Delist all pages before announcing, so that these peers get no announcements of each other."""
        for page in pages:
            batch = Batch()
            self.book.strike(page, batch, silent=why == "silent")
            self._effects.append(Write(batch))
            self._carry(self.outbox.drop(self._now, page.record.node_id))
        for page in pages:
            self._happened(why, page.record)
            self._put_news(page.record)

    # -- announcements

    def _put_news(self, record: PeerRecord) -> None:
        """Tell all members of a peer that came, changed or went, at once or when its network may cause more."""
        link = self._links.get(record.node_id)
        network = link.network if link is not None else ""
        if record.node_id not in self._untold and not (network and self._budget.is_spent(network)):
            self._tell(network, record)
            return
        if not self._untold:
            self._effects.append(SetTimer(_NEWS, NEWS_INTERVAL))
        elif len(self._untold) >= self.limits.records_max and record.node_id not in self._untold:
            oldest = next(iter(self._untold))
            del self._untold[next((peer for peer, (other, _) in self._untold.items() if other == network), oldest)]
        self._untold[record.node_id] = self._untold.get(record.node_id, (network,))[0], record

    def _tell_news(self) -> None:
        for node_id, (network, record) in list(self._untold.items()):
            if not self._budget.is_spent(network):
                del self._untold[node_id]
                self._tell(network, record)
        if self._untold:
            self._effects.append(SetTimer(_NEWS, NEWS_INTERVAL))

    def _tell(self, network: str, record: PeerRecord) -> None:
        page = self.book.page(record.node_id)
        if network:
            self._budget.charge(network, ANNOUNCING * self.book.listed_count)
        self._announce(record if page is None else page.record, gone=page is None or not page.listed)

    def _announce(self, record: PeerRecord, *, gone: bool) -> None:
        """Announce a record to every other listed peer, replacing an older waiting announcement.

        Absent peers may fill half the outbox; if it is full, linked peers are notified once, without retries.
        """
        payload = encode(announce=wire.Announce(record=record.to_wire(), gone=gone))
        stamp, lost = self._now.to_bytes(8, "big"), 0
        for peer in self.book.listed():
            if peer == record.node_id:
                continue
            older = self._waiting.pop((peer, record.node_id), None)
            if older is not None:
                self._carry(self.outbox.acknowledged(self._now, [older]))
            name, is_linked = sha256(peer + stamp + payload), peer in self._links
            if not is_linked and len(self.outbox) > self.limits.outbox.count_max // 2:
                lost += 1
                continue
            try:
                self._carry(self.outbox.put(self._now, [payload], peer, hashes=[name]))
            except Refused:
                lost += 1
                if is_linked:
                    self._carry((Dispatch((peer,), name, payload),))
                continue
            self._waiting[peer, record.node_id] = name
        if lost:
            self._effects.append(LogEvent("announcements-not-stored", {"count": lost, "waiting": len(self.outbox)}))

    def _carry(self, effects: tuple[OutboxEffect, ...]) -> None:
        """Translate the outbox's effects into the tracker's."""
        for effect in effects:
            match effect:
                case Dispatch(peers, content_hash, payload):
                    frame = parse(payload)
                    frame.announce.id = content_hash
                    self._effects.extend(Send(peer, frame.SerializeToString()) for peer in peers)
                case SetTimer(name, delay):
                    self._effects.append(SetTimer(_OUTBOX + name, delay))
                case Dropped(content_hash, reason):
                    self._effects.append(LogEvent("undelivered", {"id": content_hash.hex()[:16], "why": reason}))
                case Write():
                    self._effects.append(effect)

    def _say(self, peer: bytes, **body: object) -> None:
        self._effects.append(Send(peer, encode(**body)))

    def _happened(self, what: str, record: PeerRecord) -> None:
        where = f"{record.host}:{record.port}" if record.host else "nowhere"
        self._effects.append(
            LogEvent(f"peer-{what}", {"name": record.name, "node_id": record.node_id.hex()[:16], "at": where})
        )


def _is_same(known: PeerRecord, record: PeerRecord) -> bool:
    """Return whether two records are equal except for sequence and signature, which change at each join."""
    return replace(known, sequence=0, signature=b"") == replace(record, sequence=0, signature=b"")
