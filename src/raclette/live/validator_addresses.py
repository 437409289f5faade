"""Address discovery among validators, so that a boot node or one common neighbour yields a full mesh.

A node signs a *record* of its address, others pass it on, and those that need a link dial it, besides any configured
address. `on_frame` only stores records: on disk too, since the boot node may be gone after a restart. All sending and
dialling happens in the periodic `announce_and_dial`, which has two modes:

- While the first validator set is in place, a validator sends its record only if it lacks links. Nodes between two
  unlinked validators relay it along the paths of their votes (`node.consensus.bridge_routes`).
- Once the set has changed, or while a proposal would add nodes (*newcomers*), configured addresses may be out of date.
  All nodes then spread the records of the *members*: the validators and newcomers, for which `Node.is_needed` is true.
  So they can link up before the next *term*, the period of one validator set, begins. See `_follow_changes`.

Records travel in the frame format of the tracker (the directory server), which older versions ignore from a peer.

A record can only give its signer's address, and its `sequence` is the time of signing. Up to PLACES_MAX records are
kept per validator: if only the latest were kept, a record signed while the clock was ahead would block all later
addresses. Peers are not asked for their peer lists, which would expose every address.
"""

import asyncio
import time
from collections import Counter
from contextlib import suppress

from google.protobuf.message import DecodeError as ProtobufError

from raclette.live import wire_pb2 as wire
from raclette.live.logs import Logger
from raclette.live.tracker.messages import encode, parse
from raclette.live.tracker.records import PeerRecord
from raclette.live.transport.contract import PeerAddress, Service
from raclette.live.transport.dialer import PLACES_MAX
from raclette.live.transport.tls_transport import TlsTransport
from raclette.node.host import Lane
from raclette.node.node import Node
from raclette.primitives import rlp
from raclette.primitives.errors import PeerFault
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import Signer
from raclette.protocols.terms import Terms
from raclette.store.contract import Batch, Store, Table

_log = Logger("transport")

# Interval between checks for missing links and unsent records.
CHECK_INTERVAL_S = 1.0
# Grace period for missing links: after a start or a peer's restart, most come up without help.
GRACE_SECONDS = 3.0
# Interval at which records are resent, since a busy peer may have dropped them. Within one interval we accept
# CHANGES_MAX newer records per signer, which bounds the disk writes and traffic that its changes cause.
REPEAT_SECONDS, CHANGES_MAX = 600.0, 16
# Prefix of the database keys of learned records. The node id follows; the value is its records, the latest first.
KEY_PREFIX = b"where/"
# Digits of the id that serve as the name of an unnamed node, since a record needs one.
NAME_DIGITS = 16


class ValidatorAddresses:
    """One node's knowledge of where other validators are. Runs on the event loop."""

    def __init__(self, node: Node, transport: TlsTransport, signer: Signer, store: Store) -> None:
        self._node = node
        self._transport = transport
        self._signer = signer
        self._store = store
        # node id -> its records, the latest first.
        self._known: dict[bytes, list[PeerRecord]] = {}
        # peer -> signatures of the records that it has had from us or given to us. Clearing it resends them all.
        self._exchanged: dict[bytes, set[bytes]] = {}
        # Signer -> number of newer records accepted since `_repeated_at`, the start of the current REPEAT_SECONDS.
        self._changes: Counter[bytes] = Counter()
        self._repeated_at = time.monotonic()
        self._own: PeerRecord | None = None  # the cached result of `_own_record`
        self._missing_since: float | None = None  # since when (monotonic s) any validator is unlinked; None if none is
        # The nodes that we have added to `transport.wanted`, the addresses that the transport keeps dialling. Only
        # these are ever removed again, so that configured peers stay.
        self._learned: set[bytes] = set()
        # (Term number, validators and newcomers) at the last check.
        self._membership: tuple[int, tuple[bytes, ...]] = 0, ()
        # Validators of earlier terms that are now neither validators nor newcomers.
        self._former: set[bytes] = set()
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Load the stored records and start the periodic check."""
        # A node id has 32 bytes, so the upper bound lies above every key with the prefix.
        for key, value in self._store.scan(Table.PEERS, KEY_PREFIX, KEY_PREFIX + b"\xff" * 33):
            with suppress(PeerFault, ProtobufError):  # skip a damaged row; peers can send its records again
                self._known[key[len(KEY_PREFIX) :]] = [self._read(rlp.as_bytes(raw)) for raw in rlp.decode_list(value)]
        self._task = asyncio.get_running_loop().create_task(self._run_periodically())

    def stop(self) -> None:
        """Stop the periodic check."""
        if self._task is not None:
            self._task.cancel()

    async def _run_periodically(self) -> None:
        while True:
            await asyncio.sleep(CHECK_INTERVAL_S)
            self.announce_and_dial()

    def on_frame(self, peer: bytes, frame: bytes) -> None:
        """Handle a frame of the tracker service; only linked nodes' announcements count. Raises PeerFault."""
        if peer not in self._node.links:
            return
        parsed = parse(frame)
        if parsed.WhichOneof("body") != "announce":
            return
        message = parsed.announce.record  # not verified yet; its signature serves as its identity
        exchanged = self._exchanged.setdefault(peer, set())
        # Before paying for the signature check: only validators and newcomers matter, and each record only once.
        if not self._node.is_needed(message.node_id) or message.signature in exchanged:
            return
        known = self._known.get(message.node_id, [])
        if all(message.signature != record.signature for record in known):
            is_newer = all(message.sequence > record.sequence for record in known)
            # A newer record counts against the rate limit of changes. An older one may still be the current address,
            # if its signer's clock was set back, but it must not displace any record.
            is_acceptable = self._changes[message.node_id] < CHANGES_MAX if is_newer else len(known) < PLACES_MAX
            if not is_acceptable:
                return
            record = PeerRecord.from_wire(message, self._node.chain.chain_id)  # verifies the signature
            self._changes[message.node_id] += 1 if is_newer else 0
            self._store_record(record)
        exchanged.add(message.signature)

    def announce_and_dial(self) -> None:
        """Dial missing validators with known addresses, and send peers the records that they may lack."""
        now = time.monotonic()
        node = self._node
        if now - self._repeated_at >= REPEAT_SECONDS:
            self._repeated_at = now
            self._exchanged.clear()
            self._changes.clear()
        self._exchanged = {peer: signatures for peer, signatures in self._exchanged.items() if peer in node.links}
        terms = node.view.terms()  # None if the protocol cannot change validators; the first term has number 0
        # If the validators have changed or are about to, every node spreads addresses. Otherwise, the rest of this
        # method only repairs missing links between validators.
        if terms is not None and (terms.current.number or node.newcomers):
            self._follow_changes(terms)
            return
        missing = node.routes.missing()  # the unlinked validators; empty if this node is no validator
        if not missing:
            self._missing_since = None
        elif self._missing_since is None:
            self._missing_since = now
        self._dial(missing)
        if self._missing_since is not None and now - self._missing_since >= GRACE_SECONDS:
            self._announce(self._own_record(), node.links.all())
        # Pass each record on to its `receivers`: the validators that rely on this node for its signer's messages.
        # The oldest goes first, so that each is newer than the last when it reaches the peer's `on_frame`.
        for node_id, records in self._known.items():
            for record in reversed(records):
                self._announce(record, node.routes.receivers(node_id))

    def _follow_changes(self, terms: Terms) -> None:
        """Spread the addresses of validators and newcomers to all nodes, and dial them if this node needs to."""
        node, term = self._node, terms.current
        members = (*term.record.validators, *node.newcomers)  # `term.record` defines the term; it is no address
        if (term.number, members) != self._membership:
            # Send all records again, since peers have ignored those that came before they knew of the change.
            self._membership = term.number, members
            self._former = {former for past in terms.all for former in past.record.validators}.difference(members)
            self._exchanged.clear()
        # Members need links with each other. Another node dials them only if it risks being cut off: it has no link,
        # or it or a peer that it keeps dialling is a former validator. Otherwise `_dial` gets () and only cleans up.
        self_and_dialled = (node.node_id, *(address.node_id for address in self._transport.wanted))
        must_dial = node.node_id in members or not len(node.links) or not self._former.isdisjoint(self_and_dialled)
        self._dial(tuple(peer for peer in members if must_dial and peer not in node.links and peer != node.node_id))
        links = node.links
        # Send only to peers that have reached the current term, which begins after the block `base`.
        # `status.finalized` is the height of the last final block that the peer has reported. A peer that is
        # further behind may not know the members yet, and would ignore their records.
        peers = tuple(peer for peer in links if (status := links.status(peer)) and status.finalized >= term.base.number)
        if node.node_id in members:
            self._announce(self._own_record(), peers)
        for node_id in members:
            for record in reversed(self._known.get(node_id, [])):
                self._announce(record, peers)

    def _dial(self, missing: tuple[bytes, ...]) -> None:
        """Dial the `missing` nodes at their learned addresses, and stop dialling `_learned` non-members."""
        wanted = {address.node_id for address in self._transport.wanted}
        for node_id in missing:
            # Suggest the latest record last, so that it is tried first: the transport turns to each new suggestion.
            for record in reversed(self._known.get(node_id, [])):
                if record.address is not None:
                    self._transport.suggest(record.address)  # adds the address, and keeps dialling until `unwant`
                    if node_id not in wanted:
                        self._learned.add(node_id)
        for node_id in [known for known in self._learned if not self._node.is_needed(known)]:
            self._learned.discard(node_id)
            self._transport.unwant(node_id)

    def _announce(self, record: PeerRecord | None, peers: tuple[bytes, ...]) -> None:
        """Send the record to those of `peers` with which it has not been exchanged yet. None sends nothing."""
        if record is None:
            return
        due = tuple(peer for peer in peers if record.signature not in self._exchanged.setdefault(peer, set()))
        for peer in due:
            self._exchanged[peer].add(record.signature)
        if due:
            frame = encode(announce=wire.Announce(id=sha256(record.signature), record=record.to_wire()))
            # `Lane.BLOCKS` is the send queue of middle priority, and the string is a label for traffic statistics.
            self._transport.send(due, Lane.BLOCKS, frame, "whereabouts", Service.TRACKER)

    def _own_record(self) -> PeerRecord | None:
        """Return our record, signed anew if our address has changed; None if we cannot be dialled."""
        host, port = self._transport.reachable_at()
        if not host:
            return None
        if self._own is None or (self._own.host, self._own.port) != (host, port):
            node_id = self._signer.public_key
            name = self._transport.hello.name or node_id.hex()[:NAME_DIGITS]
            # The empty field is the optional key of an account for payments.
            record = PeerRecord(self._node.chain.chain_id, node_id, name, b"", host, port, sequence=time.time_ns())
            self._own = record.signed(self._signer)
        return self._own

    def _store_record(self, record: PeerRecord) -> None:
        """Add a verified record, and store its node's PLACES_MAX latest records, with at most one for each address."""
        if record.address is None:  # it names no address that can be dialled
            return
        latest: dict[PeerAddress, PeerRecord] = {}
        for known in sorted([record, *self._known.get(record.node_id, [])], key=lambda entry: -entry.sequence):
            if known.address is not None:
                latest.setdefault(known.address, known)
        retained = list(latest.values())[:PLACES_MAX]
        if retained == self._known.get(record.node_id):
            return
        self._known[record.node_id] = retained
        _log.info("validator-found", peer=record.node_id.hex()[:16], name=record.name, address=str(record.address))
        batch = Batch()
        value = rlp.encode([known.to_wire().SerializeToString() for known in retained])
        batch.put(Table.PEERS, KEY_PREFIX + record.node_id, value)
        self._store.write(batch)

    def _read(self, data: bytes) -> PeerRecord:
        """Decode and verify a stored record. Raises PeerFault, ProtobufError."""
        message = wire.PeerRecord()
        message.ParseFromString(data)
        return PeerRecord.from_wire(message, self._node.chain.chain_id)
