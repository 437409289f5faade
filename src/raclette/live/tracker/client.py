"""The tracker client: registers this peer, learns of others, and resolves names.

A new node knows no peers, so it asks a discovery server, the *tracker* (spec/network.md):

1. Once it has a *link* (an authenticated connection) to the tracker, it *joins* with a signed *record* of its name and
   address (`_join`). It is then *listed* until it leaves or falls silent; after that it is *away*.
2. The tracker assigns peers to dial, and names its *policy*: how many links a peer should have (`_on_joined`).
3. The client copies the tracker's list into its stored *directory*, `_book` (`_read_directory`), and applies later
   announcements. So peers find each other while the tracker is down. A tracker can hide records but not forge them.
4. `_review` keeps adding missing links. Both ends dial, since only one of two peers may be able to reach the other.

The peers that this client keeps dialling are its *neighbours*. Each takes a *place*, an outbound connection slot.
`Neighbours` manages them: `reserve` dials a peer in any case, `choose` draws random ones until `count` are chosen (at
most `places_max`), `review` replaces unreachable ones, and `fill` draws until there are enough links, inbound ones
included. *Configured* peers come from the node's settings, and are dialled without this client.
"""

import asyncio
import itertools
import os
import re
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from random import SystemRandom
from typing import Any

from raclette.live import wire_pb2 as wire
from raclette.live.addresses import host_and_port
from raclette.live.logs import Logger
from raclette.live.peer_addresses import is_loopback
from raclette.live.tracker.book import PeerBook
from raclette.live.tracker.messages import NEIGHBOURS_MAX, PAGE_RECORDS, encode, parse
from raclette.live.tracker.namesakes import NAMESAKES_MAX, stem_of, wanted_by, with_id
from raclette.live.tracker.neighbours import PLACES, Neighbours, in_random_order
from raclette.live.tracker.policy import THIRD_MIN, NeighbourPolicy
from raclette.live.tracker.records import PeerRecord, leave_digest, name_key
from raclette.live.transport.contract import PeerAddress, PeerHello, Role, Service
from raclette.live.transport.tls_transport import TlsTransport
from raclette.node.host import Lane
from raclette.primitives import rlp
from raclette.primitives.errors import ConfigError, PeerFault
from raclette.primitives.keys import address_of
from raclette.primitives.signing import NODE_ID_BYTES, Signer
from raclette.primitives.spelling import NAME_ID_DIGITS
from raclette.primitives.units import MINUTE
from raclette.store.contract import Batch, Store, Table

_log = Logger("tracker")

# The most records in the directory; equal to a tracker's default limit.
DIRECTORY_MAX = 10_000
# The most records in one RPC answer.
INFO_PEERS_MAX = 256
# Delay before a refused join is retried.
REJOIN_SECONDS = 30.0
# How long a restarted peer waits for the tracker and its former neighbours before it dials any known peer.
ALONE_SECONDS = 10.0
# Store key of the node ids of the neighbours that the tracker last assigned.
_NEIGHBOURS_KEY = b"neighbours"
# Store key of the peers that sent the most *useful* frames, those with new blocks or transactions. Up to USEFUL_MAX are
# stored, and they are dialled first after a restart.
_USEFUL_KEY = b"useful"
USEFUL_MAX = 8
# The fewest validators that a node dials, if it knows that many. An attacker can register many peers, but no validator.
VALIDATORS_MIN = 4
# How often useful peers are noted, and how often missing links are dialled and unreachable neighbours replaced.
STORE_USEFUL_SECONDS, CHECK_SECONDS = 30.0, 1.0
# If the timer of `_review` is this late, this process was suspended, and its neighbours are not to blame.
SUSPENDED_SECONDS = 10.0
# Store key of the tracker's policy.
_POLICY_KEY = b"policy"
# Store key of our last record's sequence number. The tracker refuses a record without a higher one as "stale".
_SEQUENCE_KEY = b"sequence"
# The largest sequence number.
SEQUENCE_MAX = 2**64 - 1
# Extracts from the text of a "stale" refusal the sequence number that our next record must exceed.
_KNOWN_SEQUENCE = re.compile(r"known is ([0-9]{1,20})$")
# After UNPACED_RECORDS, the list is read with a pause of PAGE_SECONDS after each page. After a burst, trackers allow
# 20 requests a second, and cut the link of a peer that asks more.
UNPACED_RECORDS, PAGE_SECONDS = 40 * PAGE_RECORDS, 0.06
# How long a question to the tracker may take.
ANSWER_SECONDS = 5.0


@dataclass(frozen=True, slots=True)
class Membership:
    """The tracker to join, and the contents of this peer's record.

    `account_key` is the public key for payments to this peer: 33 bytes, or empty. If `host` is empty, the transport
    supplies host and port.
    """

    tracker: PeerAddress
    chain_id: int
    name: str
    account_key: bytes
    host: str = ""
    port: int = 0


class TrackerClient:
    """A node's client of one tracker. It implements `host.TrackerHandler` and runs on the event loop."""

    def __init__(
        self,
        membership: Membership,
        signer: Signer,
        transport: TlsTransport,
        store: Store,
        *,
        is_validator: Callable[[bytes], bool] = lambda node_id: False,
        configured: frozenset[bytes] = frozenset(),
        usefulness: Callable[[bytes], int] = lambda node_id: 0,
        places: int = PLACES,
    ) -> None:
        """Load the directory.

        Raises StoreDamaged. `configured` peers are always dialled; `usefulness` counts a peer's useful frames; `places`
        is how many peers the transport dials.
        """
        self.membership = membership
        self.joined = False
        # The tracker's own statement at our last join: False if it had just started with an empty list and still
        # awaited its former peers. `_refresh_succeeded` is about our copy of that list.
        self.is_list_complete = False
        # The reason of the last refusal. It stays "name-taken" after a join under a substitute `name`.
        self.refusal = ""
        self._trouble = ""  # for display: the last refusal that made us wait, with details; "" after a join
        self.name = membership.name  # the name under which we join; it gets a suffix if another key holds it
        self._sequence = int.from_bytes(store.get(Table.PEERS, _SEQUENCE_KEY) or b"", "big")
        self._signer = signer
        self._transport = transport
        self._store = store
        self._is_validator = is_validator
        self._configured = configured
        self._usefulness = usefulness
        # The configured peers and the tracker each take one of the places.
        self._neighbours = Neighbours(transport, places - len(configured) - 1, clock=_loop_time, locate=self._locate)
        self._policy = _read_policy((store.get(Table.PEERS, _POLICY_KEY) or b"").decode(errors="replace"))
        # Peers that were listed here before the last join, and that the tracker has not named since. They may have left
        # in our absence, so `_read_directory` delists those without a link.
        self._unconfirmed: set[bytes] = set()
        self._refresh_succeeded = False  # no request of the latest `refresh` has gone unanswered
        self._has_ever_joined = False  # unlike `joined`, this stays set when the link is lost
        self._useful_stored_at = 0.0
        self._book = PeerBook(store, membership.chain_id, DIRECTORY_MAX)
        # Requests that await the tracker's answer, by their id (the wire field `question`).
        self._open_requests: dict[int, asyncio.Future[wire.TrackerFrame]] = {}
        self._request_ids = itertools.count(1)
        self._is_linked = False
        self._rejoin_timer: asyncio.TimerHandle | None = None  # runs `_retry_join`
        self._fallback_timer: asyncio.TimerHandle | None = None  # runs `_dial_without_tracker` once
        self._review_timer: asyncio.TimerHandle | None = None
        self._list_task: asyncio.Task[None] | None = None  # runs `_read_directory` after each join

    def start(self) -> None:
        """Dial the tracker, validators, useful peers and former neighbours.

        Call after the transport has started. Without former neighbours, or if joining takes long, any known peers are
        dialled.
        """
        self._transport.want(self.membership.tracker)  # the transport dials it, and redials after each loss
        useful, neighbours = self._stored_ids(_USEFUL_KEY), self._stored_ids(_NEIGHBOURS_KEY)
        for node_id in self._book.listed():
            if node_id in useful or self._is_fellow_validator(node_id):
                self._reserve(self._book.record(node_id))
        former = [address for address in self._addresses() if not neighbours or address.node_id in neighbours]
        # If the former neighbours do not all fit, fill only half of the places, and leave the rest to the tracker.
        places = self._neighbours.places_max
        count = places if len(former) <= places else places // 2
        self._neighbours.choose(former, count=min(count, self._dials_max))
        loop = asyncio.get_running_loop()
        self._fallback_timer = loop.call_later(ALONE_SECONDS, self._dial_without_tracker)
        self._review_timer, self._useful_stored_at = loop.call_later(CHECK_SECONDS, self._review), loop.time()

    def stop(self) -> None:
        """Tell the tracker that we leave."""
        for timer in (self._rejoin_timer, self._fallback_timer, self._review_timer, self._list_task):
            if timer is not None:
                timer.cancel()
        self._store_useful_peers()
        if self._is_linked:
            sequence = self._next_sequence()
            digest = leave_digest(self.membership.chain_id, self._signer.public_key, sequence)
            self._send(leave=wire.Leave(sequence=sequence, signature=self._signer.sign(digest)))
        for question in tuple(self._open_requests.values()):
            question.cancel()

    def directory(self) -> tuple[PeerRecord, ...]:
        """Return the listed peers' records, sorted by name."""
        records = (self._book.record(node_id) for node_id in self._book.listed())
        return tuple(sorted(records, key=lambda record: name_key(record.name)))

    def info(self) -> dict[str, Any]:
        """Return the membership status and the first peers of the directory, JSON-able."""
        key = self.membership.account_key
        return {
            "address": str(self.membership.tracker),
            "joined": self.joined,
            "name": self.name,
            "account": "0x" + address_of(key).hex() if key else None,
            "refusal": self.refusal,
            "peers": [_to_json(record) for record in self.directory()[:INFO_PEERS_MAX]],
        }

    async def whois(self, name: str) -> dict[str, Any] | None:
        """Return the holder of a name as JSON-able data, with a list of its "namesakes".

        A *namesake* found the name taken, and joined as "<name>-<start of its node id>" (`with_id`). If the name has no
        holder, the first namesake stands in. Return None if there is neither.
        """
        holder, namesakes = await self._holder_and_namesakes(name)
        shown = [_to_json(record) for record in (holder, *namesakes) if record is not None]
        return shown[0] | {"namesakes": shown[1:]} if shown else None

    async def resolve(self, name: str) -> PeerRecord | None:
        """Resolve a name at the tracker, or in the local directory if that does not answer."""
        holder, _ = await self._holder_and_namesakes(name)
        return holder

    async def _holder_and_namesakes(self, name: str) -> tuple[PeerRecord | None, list[PeerRecord]]:
        """Return the holder of a name and the peers that were renamed from it, whether they are present or away."""
        answer = await self._ask(resolve=wire.Resolve(question=next(self._request_ids), name=name))
        if answer is not None:
            reply, chain_id = answer.resolved, self.membership.chain_id
            with suppress(PeerFault):
                holder = PeerRecord.from_wire(reply.record, chain_id) if reply.HasField("record") else None
                others = [PeerRecord.from_wire(other, chain_id) for other in reply.namesakes[:NAMESAKES_MAX]]
                # The tracker could answer with valid records of other names. `name_key` folds case; `wanted_by` is a
                # namesake's name without its suffix, and `stem_of` shortens ours as if to make room for that suffix.
                if holder is None or name_key(holder.name) == name_key(name):
                    return holder, [other for other in others if wanted_by(other) == name_key(stem_of(name))]
        # The answer is missing, invalid or about another name.
        return self._book.by_name(name), self._book.namesakes(name)

    async def refresh(self) -> int:
        """Read the tracker's whole list into the directory, from a random node id on; return the number of records."""
        begin, self._refresh_succeeded = os.urandom(NODE_ID_BYTES), True
        count = await self._read_list(begin, b"\xff" * NODE_ID_BYTES, DIRECTORY_MAX)
        # Wrap around to the ids up to `begin`.
        return count + await self._read_list(b"", begin, DIRECTORY_MAX - count)

    async def _read_list(self, after: bytes, last: bytes, count_max: int) -> int:
        """Read the records with `after` < node id <= `last`, page by page; return their number."""
        count = 0
        while count < count_max:
            answer = await self._ask(list=wire.List(question=next(self._request_ids), after=after))
            if answer is None:
                self._refresh_succeeded = False
                break
            records = [record for record in answer.listed.records[:PAGE_RECORDS] if after < record.node_id <= last]
            for message in records:
                self._learn(message)
            count += len(records)
            if count > UNPACED_RECORDS:
                await asyncio.sleep(PAGE_SECONDS)
            # Stop at the end of the list, or at a page that reaches beyond `last`.
            if not answer.listed.more or not records or len(records) < len(answer.listed.records):
                break
            after = records[-1].node_id
        return count

    # -- TrackerHandler

    @property
    def tracker_id(self) -> bytes:
        """Our tracker's node id."""
        return self.membership.tracker.node_id

    @property
    def trouble(self) -> str:
        """The tracker's refusal of our join, with details; empty if we have joined or only the link is missing."""
        return "" if self.joined else self._trouble

    def online(self, count_max: int) -> tuple[int, tuple[str, ...]]:
        """Return the number of other listed peers, and labels for up to `count_max`; (0, ()) unless we have joined."""
        peers = [node_id for node_id in self._book.listed() if self.joined and node_id not in self._unconfirmed]
        labels = []
        for record in map(self._book.record, peers[:count_max]):
            # A loopback address in a record means the tracker's machine, so `addresses` needs the tracker's host.
            addresses = record.addresses(self.membership.tracker.host)
            where = f"at {host_and_port(addresses[0].host, addresses[0].port)}" if addresses else "without an address"
            labels.append(f"{record.name} {where}")
        return len(peers), tuple(labels)

    def on_tracker_up(self, hello: PeerHello) -> bool:
        """Join if the newly linked peer is our tracker; return whether it is."""
        if hello.node_id != self.membership.tracker.node_id:
            return False
        self._is_linked = True
        self._join()
        return True

    def on_tracker_down(self, peer: bytes) -> bool:
        """Note a lost link; return whether it was the tracker's. The transport redials."""
        if peer != self.membership.tracker.node_id:
            return False
        self._is_linked = False
        self.joined = False
        return True

    def on_tracker_frame(self, peer: bytes, frame: bytes) -> None:
        """Handle a frame of the tracker service; ignore it unless it is from our tracker."""
        if peer != self.membership.tracker.node_id:
            return
        try:
            message = parse(frame)
            match message.WhichOneof("body"):
                case "joined":
                    self._on_joined(message.joined)
                case "announce":
                    self._on_announce(message.announce)
                case "alive":
                    self._send(alive=wire.Alive(nonce=message.alive.nonce, answer=True))
                case "resolved":
                    self._complete_request(message.resolved.question, message)
                case "listed":
                    self._complete_request(message.listed.question, message)
        except PeerFault as fault:
            _log.warning("tracker-fault", reason=fault.reason, detail=fault.detail)

    # -- joining, dialling and upkeep of the directory

    def _next_sequence(self) -> int:
        """Return the time in ns as a sequence number, but at least our last one plus 1, in case the clock went back."""
        return min(max(time.time_ns(), self._sequence + 1), SEQUENCE_MAX)

    def _join(self) -> None:
        """Send a newly signed record to the tracker, after storing its sequence number."""
        membership = self.membership
        self._sequence = self._next_sequence()
        batch = Batch()
        batch.put(Table.PEERS, _SEQUENCE_KEY, self._sequence.to_bytes(8, "big"))
        self._store.write(batch)
        host, port = membership.host, membership.port
        if not host:
            host, port = self._transport.renew_address(self.tracker_id)  # as configured, or our end of this link
        record = PeerRecord(
            chain_id=membership.chain_id,
            node_id=self._signer.public_key,
            name=self.name,
            account_key=membership.account_key,
            host=host,
            port=port,
            sequence=self._sequence,
        )
        # If the user has set no address, `locate` asks the tracker to add the one that it sees (`seen_at`).
        is_derived = not membership.host and self._transport.finds_address
        self._send(join=wire.Join(record=record.signed(self._signer).to_wire(), locate=is_derived))

    def _on_joined(self, msg: wire.Joined) -> None:
        """Handle the answer to a join: retry after a refusal, or else dial the neighbours and read the list."""
        if msg.refused == "stale" and (match := _KNOWN_SEQUENCE.search(msg.detail)) is not None:
            # An earlier record of ours came from a clock that was ahead, so continue above its sequence number.
            self._sequence = max(self._sequence, min(int(match[1]), SEQUENCE_MAX))
            if self.refusal != "stale":  # only the first retry is immediate, so that a tracker cannot cause a busy loop
                self.refusal = msg.refused
                self._join()
                return
        if msg.refused == "name-taken" and self.name == self.membership.name:
            self.refusal, self.name = msg.refused, with_id(self.name, self._signer.public_key)
            why = "another key has joined with the name: start from the same folder each time, or choose another name"
            _log.warning("tracker-name-taken", name=self.membership.name, instead=self.name, why=why)
            self._join()
            return
        if msg.refused == "name-taken":
            # Even the name with our public id is taken, so it was squatted: use an unpredictable suffix.
            self.name = with_id(self.membership.name, os.urandom(NAME_ID_DIGITS))
        if msg.refused:
            self.refusal, self._trouble = msg.refused, f"{msg.refused}: {msg.detail}" if msg.detail else msg.refused
            _log.warning("tracker-refused", reason=msg.refused, detail=msg.detail)
            self._rejoin_timer = asyncio.get_running_loop().call_later(REJOIN_SECONDS, self._retry_join)
            return
        self.joined, self._trouble = True, ""
        self.is_list_complete = msg.complete
        self.refusal = "" if self.name == self.membership.name else "name-taken"
        _log.info("tracker-joined", name=self.name, neighbours=len(msg.neighbours))
        self._policy, self._unconfirmed = _read_policy(msg.policy), set(self._book.listed())
        self._dial_assigned(msg)
        self._has_ever_joined = True
        # Announcements cover only later changes, so read the list to learn of the peers that joined before us.
        if self._list_task is not None:
            self._list_task.cancel()
        self._list_task = asyncio.get_running_loop().create_task(self._read_directory())

    def _dial_assigned(self, reply: wire.Joined) -> None:
        """Dial the neighbours that the tracker has chosen, and keep them for the next start."""
        # `known`: the directory before this reply. `assigned`: the addresses to draw from. `neighbours`: ids to store.
        known, assigned, neighbours = self._addresses(), [], []
        for message in reply.neighbours[:NEIGHBOURS_MAX]:
            record = self._learn(message)
            if record is None:
                continue
            neighbours.append(record.node_id)
            if self._is_fellow_validator(record.node_id):
                self._reserve(record)
            elif record.address is not None and record.node_id not in self._configured:
                assigned.append(_address_for_draw(record))
        # If the tracker names more peers than can be dialled, it does not get to choose them all: `choose` then draws
        # alternately from the assigned peers and from those that we knew before.
        sources = [assigned, known] if len(assigned) > self._neighbours.places_max else [assigned]
        # After the first join, cap the total by the policy: each restart of the tracker would otherwise add links.
        self._neighbours.choose(*sources, count=self._dials_max if self._has_ever_joined else None)
        batch = Batch()
        batch.put(Table.PEERS, _NEIGHBOURS_KEY, rlp.encode(neighbours))
        batch.put(Table.PEERS, _POLICY_KEY, str(self._policy or "").encode())
        self._store.write(batch)

    async def _read_directory(self) -> None:
        """Learn all peers, link with some validators, and delist the peers that have left in our absence."""
        while self.joined:
            await self.refresh()
            self._link_with_validators()
            # Let dials finish: a restarted tracker may not list a live peer yet, and linked peers are not delisted.
            await asyncio.sleep(ANSWER_SECONDS)
            if self._refresh_succeeded:
                self._delist(self._unconfirmed - self._neighbours.linked())
                return

    def _link_with_validators(self) -> None:
        """Reserve randomly drawn validators until VALIDATORS_MIN of them are neighbours."""
        validators = [address for address in self._addresses() if self._is_validator(address.node_id)]
        lacking = VALIDATORS_MIN - sum(address.node_id in self._neighbours for address in validators)
        for address in in_random_order(validators, SystemRandom()):
            if lacking > 0 and address.node_id not in self._neighbours:
                self._neighbours.reserve(address)
                lacking -= 1

    def _addresses(self) -> list[PeerAddress]:
        """Return the addresses in the directory, except those of configured peers."""
        records = (self._book.record(node_id) for node_id in self._book.listed() if node_id not in self._configured)
        return [_address_for_draw(record) for record in records if record.address is not None]

    def _locate(self, address: PeerAddress) -> tuple[PeerAddress, ...]:
        """Return the addresses at which this machine can dial the peer; only `address` if the directory has none."""
        entry = self._book.entry(address.node_id)
        return (entry is not None and entry.record.addresses(self.membership.tracker.host)) or (address,)

    def _is_beside_tracker(self, node_id: bytes) -> bool:
        """Return whether the peer runs on the tracker's machine, and so is probably reachable."""
        return is_loopback(self._book.record(node_id).seen_at)

    @property
    def _dials_max(self) -> int:
        """How many listed peers the tracker's policy lets this one dial; all if it is unknown."""
        listed = self._book.listed_count
        return listed if self._policy is None else self._policy.count(listed)

    def _review(self) -> None:
        """Redial abandoned neighbours, replace unreachable ones and add missing ones, every `CHECK_SECONDS`."""
        loop, neighbours = asyncio.get_running_loop(), self._neighbours
        if self._review_timer is not None and loop.time() - self._review_timer.when() > SUSPENDED_SECONDS:
            neighbours.reset_timeouts()
        self._review_timer = loop.call_later(CHECK_SECONDS, self._review)
        # A neighbour is `abandoned` if another component has told the transport to stop dialling it.
        for entry in map(self._book.entry, neighbours.abandoned()):
            if entry is not None and entry.record.address is not None:
                neighbours.redial_at(entry.record.address)
        neighbours.review(self._addresses, is_reachable=self._is_beside_tracker)
        if self._policy is not None:
            neighbours.fill(self._addresses, links=self._dials_max, is_all=self._policy.kind == "all")
        elif not neighbours.linked():  # no tracker has named a policy that we know
            neighbours.fill(self._addresses, links=THIRD_MIN)  # three peers, the minimum of the policy "third"
        if loop.time() - self._useful_stored_at >= STORE_USEFUL_SECONDS:
            self._useful_stored_at = loop.time()
            self._store_useful_peers()

    def _store_useful_peers(self) -> None:
        """Keep the ids of the most useful linked peers for the next start."""
        peers = [link.hello.node_id for link in self._transport.links() if link.hello.role is Role.NODE]
        useful = sorted((peer for peer in peers if self._usefulness(peer)), key=self._usefulness, reverse=True)
        if useful and set(useful[:USEFUL_MAX]) != self._stored_ids(_USEFUL_KEY):
            batch = Batch()
            batch.put(Table.PEERS, _USEFUL_KEY, rlp.encode(useful[:USEFUL_MAX]))
            self._store.write(batch)

    def _stored_ids(self, key: bytes) -> frozenset[bytes]:
        stored = self._store.get(Table.PEERS, key)
        return frozenset() if stored is None else frozenset(rlp.as_bytes(item) for item in rlp.decode_list(stored))

    def _dial_without_tracker(self) -> None:
        """Choose neighbours from the whole directory if the tracker does not answer."""
        if not self.joined:
            self._neighbours.choose(self._addresses())

    def _retry_join(self) -> None:
        if self._is_linked and not self.joined:
            self._join()

    def _on_announce(self, announcement: wire.Announce) -> None:
        """Apply and acknowledge the tracker's news that a peer has joined, changed its record or left."""
        record = PeerRecord.from_wire(announcement.record, self.membership.chain_id)
        if announcement.gone:
            self._forget(record)
        elif self._learn(announcement.record) is not None and self._is_fellow_validator(record.node_id):
            self._reserve(record)
        self._send(ack=wire.Ack(ids=[announcement.id]))

    def _learn(self, message: wire.PeerRecord) -> PeerRecord | None:
        """List a peer in the directory and return its record; None if it is invalid, ours, stale or does not fit."""
        try:
            record = PeerRecord.from_wire(message, self.membership.chain_id)
        except PeerFault as fault:
            _log.warning("bad-record", reason=fault.reason, detail=fault.detail)
            return None
        if record.node_id == self._signer.public_key:
            return None
        self._unconfirmed.discard(record.node_id)
        entry = self._book.entry(record.node_id)
        if entry is not None and entry.listed and entry.record == record:
            return record
        refusal = self._book.refusal_for(record)  # if the record is stale, its name is taken, or the book is full
        if refusal is not None and refusal.reason != "name-taken":
            return None
        batch = Batch()
        # The tracker decides who holds a name. If we know another holder, the tracker has forgotten that peer, so
        # remove it here too. A tracker without a data folder forgets all peers at each start.
        if (former := self._book.release_name(record, batch)) is not None:
            self._stop_dialling(former)
        self._book.enter(record, time.time_ns(), batch)
        self._store.write(batch)
        if record.address is not None:
            self._neighbours.redial_at(record.address)  # updates the address if the peer is a neighbour
        return record

    def _forget(self, record: PeerRecord) -> None:
        """Delist a peer that has left, unless it has returned since."""
        entry = self._book.entry(record.node_id)
        if entry is not None and entry.listed and entry.record.sequence <= record.sequence:
            self._delist([record.node_id])

    def _delist(self, peers: Iterable[bytes]) -> None:
        """Mark the peers as away and stop dialling them. Delete absent peers last seen over an hour ago."""
        batch = Batch()
        for entry in map(self._book.entry, peers):
            if entry is not None and entry.listed:
                self._book.delist(entry, batch)
                self._stop_dialling(entry.record.node_id)
        if len(batch):
            self._book.forget_before(time.time_ns() - 60 * MINUTE, batch)
            self._store.write(batch)

    def _stop_dialling(self, node_id: bytes) -> None:
        """Give a peer up. Validators are still dialled, since consensus needs them as soon as they return."""
        if not self._is_fellow_validator(node_id) and node_id not in self._configured:
            self._neighbours.forget(node_id)

    def _is_fellow_validator(self, node_id: bytes) -> bool:
        """Return whether consensus needs a link with this peer: both it and this node are validators."""
        return self._is_validator(node_id) and self._is_validator(self._signer.public_key)

    def _reserve(self, record: PeerRecord) -> None:
        if record.address is not None and record.node_id not in self._configured:
            self._neighbours.reserve(record.address)

    def _send(self, **body: object) -> None:
        """Send the tracker a frame whose body is the one keyword argument, in the send queue of middle priority."""
        peer = self.membership.tracker.node_id
        self._transport.send((peer,), Lane.BLOCKS, encode(**body), "tracker", Service.TRACKER)

    async def _ask(self, **question: wire.Resolve | wire.List) -> wire.TrackerFrame | None:
        """Send one request, given as `resolve=` or `list=`. Return the answer; None without a link or on a timeout."""
        if not self._is_linked:
            return None
        (request,) = question.values()
        future: asyncio.Future[wire.TrackerFrame] = asyncio.get_running_loop().create_future()
        self._open_requests[request.question] = future
        self._send(**question)
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                return await future
        except TimeoutError:
            return None
        finally:
            del self._open_requests[request.question]

    def _complete_request(self, number: int, reply: wire.TrackerFrame) -> None:
        future = self._open_requests.get(number)  # None if the request has timed out
        if future is not None and not future.done():
            future.set_result(reply)


def _address_for_draw(record: PeerRecord) -> PeerAddress:
    """Return the address that stands for a peer in random draws; `_locate` gives the ones that are dialled.

    Draws are spread over IP networks, which cost an attacker more than keys. A peer can announce any host, so this
    prefers `seen_at`, the host from which the tracker saw it connect.
    """
    return PeerAddress(record.node_id, record.seen_at or record.host, record.port)


def _loop_time() -> float:
    return asyncio.get_running_loop().time()


def _read_policy(text: str) -> NeighbourPolicy | None:
    """Return a tracker's policy; None if it names none, or one of a later release."""
    try:
        return NeighbourPolicy.parse(text)
    except ConfigError, ValueError:  # ValueError: a number of thousands of digits
        return None


def _to_json(record: PeerRecord) -> dict[str, Any]:
    return {
        "name": record.name,
        "node_id": record.node_id.hex(),
        "host": record.host,
        "port": record.port,
        "account": "0x" + record.account.hex() if record.account else None,
        "account_key": "0x" + record.account_key.hex() if record.account_key else None,
    }
