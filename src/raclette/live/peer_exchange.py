"""Peer exchange: linked peers tell each other where they and their other peers listen.

Without a *tracker* (a directory server), peers of `raclette.library` that all joined through one peer would lose each
other when it leaves. So they gossip addresses: if A and C are connected only to B, then B passes each one's address to
the other, and they dial each other. `on_frame` stores what arrives; the periodic `announce_and_dial` acts on it.

- A *link* is an open connection. A `peer` or `node_id` is a node's public key.
- A *record* is a node's name and address, signed by that node, so no peer can invent one for another. The one with the
  higher `sequence` is newer. A peer sends only its own record and those of the peers that it is linked with now.
- A *learned* peer is one that this module has told the transport to dial. The transport then keeps dialling it, also
  after a lost link, from `want` until `unwant`.

An attacker can make any number of keys, so records are evicted and dialled at random, and inbound links alone never
stop a peer from dialling. The frames are the tracker's `Announce`; older versions do not read them from a peer.
"""

import asyncio
import time
from collections import Counter
from random import SystemRandom

from raclette.live import wire_pb2 as wire
from raclette.live.tracker.messages import encode, parse
from raclette.live.tracker.records import PeerRecord
from raclette.live.transport.contract import Role, Service
from raclette.live.transport.tls_transport import TlsTransport
from raclette.node.host import Lane
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import Signer

_RANDOM = SystemRandom()
CHECK_INTERVAL_S = 1.0  # between two calls of `announce_and_dial`
# A peer with LINKS_MAX links dials no further learned address, unless it has opened fewer than DIALLED_MIN of them
# itself. That keeps an attacker's inbound links from isolating it. Inbound links are still accepted.
LINKS_MAX, DIALLED_MIN = 16, 4
# The most records kept, and how many of them one peer may supply about others, since each costs a signature check.
RECORDS_MAX, RECORDS_PER_PEER = 256, 64
# A learned peer that is unreachable for this long is forgotten.
GIVE_UP_SECONDS = 300.0
# A check that is this late means that this process was stalled, not that its peers were away.
STALL_SECONDS = 10.0
# Records are resent at this interval, since a busy peer may have dropped them. Within one interval, only CHANGES_MAX
# new records of a node are accepted, since it could otherwise flood the network with them.
REPEAT_SECONDS, CHANGES_MAX = 600.0, 16


class PeerExchange:
    """One peer's knowledge of others' addresses. Runs on the event loop."""

    def __init__(self, chain_id: int, transport: TlsTransport, signer: Signer) -> None:
        self._chain_id = chain_id
        self._transport = transport
        self._signer = signer
        self._records: dict[bytes, PeerRecord] = {}  # node id -> its newest record; never our own
        # Node id -> the peer from which its record came.
        self._sources: dict[bytes, bytes] = {}
        # peer -> signatures of the records that it has had from us or given to us.
        self._exchanged: dict[bytes, set[bytes]] = {}
        # Learned peer -> monotonic time (s) at which it was last seen linked or, before that, first dialled.
        self._learned: dict[bytes, float] = {}
        # Node id -> changes of its record since records were last repeated.
        self._changes: Counter[bytes] = Counter()
        # When the current period of REPEAT_SECONDS began, and when `announce_and_dial` last ran.
        self._repeated_at = self._checked_at = time.monotonic()
        self._avoided: set[bytes] = set()
        self._own: PeerRecord | None = None  # the cached result of `_own_record`
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Start announcing and dialling."""
        self._task = asyncio.get_running_loop().create_task(self._run_periodically())

    def stop(self) -> None:
        """Stop announcing and dialling."""
        if self._task is not None:
            self._task.cancel()

    def named(self, name: str | bytes) -> list[bytes]:
        """Return the node ids of the peers whose record has this name, linked or not. Bytes match no name."""
        return [node_id for node_id, record in self._records.items() if record.name == name]

    def record_of(self, peer: bytes) -> PeerRecord | None:
        """Return the peer's signed name and address, if it has announced them."""
        return self._records.get(peer)

    def avoid(self, peer: bytes) -> None:
        """Start no dialling of this peer. To stop what has begun, the caller must also `unwant` it at the transport."""
        self._avoided.add(peer)
        self._learned.pop(peer, None)

    def allow(self, peer: bytes) -> None:
        """Undo `avoid`."""
        self._avoided.discard(peer)

    def on_frame(self, peer: bytes, frame: bytes) -> None:
        """Store the record that a linked peer announces, if it is news and within the limits. Raises PeerFault."""
        parsed = parse(frame)
        if parsed.WhichOneof("body") != "announce" or peer not in self._linked():
            return
        message = parsed.announce.record
        node_id, known = message.node_id, self._records.get(message.node_id)
        if node_id == self._signer.public_key or (known is not None and known.sequence >= message.sequence):
            return
        records_from_peer = sum(source == peer for source in self._sources.values())
        # The quota applies neither to the peer's own record nor to updates, which CHANGES_MAX limits instead.
        if node_id != peer and known is None and records_from_peer >= RECORDS_PER_PEER:
            return
        if known is not None and self._changes[node_id] >= CHANGES_MAX:
            return
        record = PeerRecord.from_wire(message, self._chain_id)  # verifies the signature, so it comes after the limits
        if known is not None:
            self._changes[node_id] += 1
        if known is None and len(self._records) >= RECORDS_MAX and not self._evict_record():
            return
        self._records[node_id], self._sources[node_id] = record, peer
        self._exchanged.setdefault(peer, set()).add(record.signature)

    def announce_and_dial(self) -> None:
        """Send linked peers the records that they lack, and dial known peers that are not linked."""
        now, linked = time.monotonic(), self._linked()
        if (elapsed := now - self._checked_at) > STALL_SECONDS:
            # Do not count our own stall towards GIVE_UP_SECONDS.
            self._learned = {peer: since + elapsed for peer, since in self._learned.items()}
        self._checked_at = now
        if now - self._repeated_at >= REPEAT_SECONDS:
            self._repeated_at = now
            self._exchanged.clear()  # makes `_announce` send everything again
            self._changes.clear()
        # Give each linked peer an entry, as `_announce` expects. Drop those of other peers, and outdated signatures.
        current = {record.signature for record in self._records.values()}
        if self._own is not None:
            current.add(self._own.signature)
        self._exchanged = {peer: self._exchanged.get(peer, set()) & current for peer in linked}
        for record in [self._own_record(), *(self._records.get(peer) for peer in linked)]:
            if record is not None and record.address is not None:
                self._announce(record, linked)
        self._dial(linked)

    async def _run_periodically(self) -> None:
        while True:
            await asyncio.sleep(CHECK_INTERVAL_S)
            self.announce_and_dial()

    def _linked(self) -> tuple[bytes, ...]:
        """Return the node ids of the linked peers, without trackers."""
        return tuple(link.hello.node_id for link in self._transport.links() if link.hello.role is Role.NODE)

    def _announce(self, record: PeerRecord, peers: tuple[bytes, ...]) -> None:
        """Send the record to those of `peers` that do not have it yet."""
        receivers = tuple(
            peer for peer in peers if peer != record.node_id and record.signature not in self._exchanged[peer]
        )
        for peer in receivers:
            self._exchanged[peer].add(record.signature)
        if receivers:
            # `id` serves the acknowledgements of the tracker's protocol; `on_frame` ignores it.
            frame = encode(announce=wire.Announce(id=sha256(record.signature), record=record.to_wire()))
            # `Lane.BLOCKS` is the send queue of middle priority, and the string is a label for traffic statistics.
            self._transport.send(receivers, Lane.BLOCKS, frame, "peer-exchange", Service.TRACKER)

    def _dial(self, linked: tuple[bytes, ...]) -> None:
        """Dial known peers in random order within the limits, and give up those that stay unreachable."""
        now = time.monotonic()
        for peer in linked:
            if peer in self._learned:
                self._learned[peer] = now
        wanted = {address.node_id for address in self._transport.wanted}  # the transport already dials these
        # Count the outbound links, for DIALLED_MIN.
        dialled = sum(link.dialled and link.hello.role is Role.NODE for link in self._transport.links())
        dialled += len(self._learned.keys() - set(linked))  # dials in progress count too
        for node_id, record in _RANDOM.sample(list(self._records.items()), len(self._records)):
            if node_id in linked:
                continue
            if node_id in self._learned:
                if now - self._learned[node_id] > GIVE_UP_SECONDS:
                    self._transport.unwant(node_id)
                    self._forget(node_id)
            elif node_id in wanted or node_id in self._avoided or record.address is None:
                continue
            elif len({*linked, *self._learned}) < LINKS_MAX or dialled < DIALLED_MIN:
                dialled += 1
                self._learned[node_id] = now
                self._transport.want(record.address)

    def _evict_record(self) -> bool:
        """Forget a random unused record of the source that has supplied the most; return False if all are in use."""
        # Taking from the largest source makes a flooding peer displace its own records first.
        used = {*self._linked(), *self._learned}
        unused = [node_id for node_id in self._records if node_id not in used]
        by_source = Counter(self._sources[node_id] for node_id in unused)
        largest = max(by_source.values(), default=0)
        unused = [node_id for node_id in unused if by_source[self._sources[node_id]] == largest]
        if unused:
            self._forget(_RANDOM.choice(unused))
        return bool(unused)

    def _forget(self, node_id: bytes) -> None:
        for mapping in (self._records, self._sources, self._learned):
            mapping.pop(node_id, None)

    def _own_record(self) -> PeerRecord | None:
        """Return our record, signed anew if our address has changed; None if others cannot dial us."""
        host, port = self._transport.reachable_at()
        if not host:
            return None
        if self._own is None or (self._own.host, self._own.port) != (host, port):
            node_id, name = self._signer.public_key, self._transport.hello.name
            # `b""` omits the key of an account for payments. The clock keeps `sequence` rising across restarts.
            record = PeerRecord(self._chain_id, node_id, name, b"", host, port, sequence=time.time_ns())
            self._own = record.signed(self._signer)
        return self._own
