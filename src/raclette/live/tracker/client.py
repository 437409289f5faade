"""The tracker client: registers this peer, learns of others, and resolves names.

Records are stored, so peers find each other without the tracker. Each is verified by its own signature: a tracker can
hide peers but not invent them. Newcomers dial at once; the others dial listed peers that stay unlinked, since only
one of two peers may be able to reach the other.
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

# Peers whose records are kept here. More than a tracker lists by default makes no sense.
DIRECTORY_MAX = 10_000
# Most of those in one RPC answer.
INFO_PEERS_MAX = 256
# Delay before a join is retried after a temporary refusal ("tracker-full").
REJOIN_SECONDS = 30.0
# How long a restarted peer waits for the tracker and its former neighbours before it dials any known peer.
ALONE_SECONDS = 10.0
# Where the neighbours that the tracker gave are kept.
_NEIGHBOURS_KEY = b"neighbours"
# Where the peers are kept that proved useful, and how many: they are dialled first after a restart.
_USEFUL_KEY = b"useful"
USEFUL_MAX = 8
# Validators that a non-validator dials: an attacker cannot forge one.
VALIDATORS_MIN = 4
# How often useful peers are noted, and how often missing links are dialled and unreachable neighbours replaced.
REVIEW_SECONDS, LOOK_SECONDS = 30.0, 1.0
# A look that is this late means that this process was suspended, not that its neighbours were away.
PAUSE_SECONDS = 10.0
# Where the tracker's policy is kept.
_POLICY_KEY = b"policy"
# Where the number of our last record is kept.
_SEQUENCE_KEY = b"sequence"
# The largest sequence number.
SEQUENCE_MAX = 2**64 - 1
# How a tracker names, in the details of "stale", the number that ours must exceed.
_KNOWN = re.compile(r"known is ([0-9]{1,20})$")
# The list is read more slowly after so many records: trackers answer 100 requests at once and 20 a second, and earlier
# versions of them cut the link of a peer that asks more.
UNPACED_RECORDS, PAGE_SECONDS = 40 * PAGE_RECORDS, 0.06
# How long a question to the tracker may take.
ANSWER_SECONDS = 5.0


@dataclass(frozen=True, slots=True)
class Membership:
    """How this peer is known: `account_key` is 33 bytes or empty. Without `host`, the transport tells the address."""

    tracker: PeerAddress
    chain_id: int
    name: str
    account_key: bytes
    host: str = ""
    port: int = 0


class TrackerClient:
    """Implements `host.TrackerHandler`. `is_validator` tells which nodes consensus needs linked."""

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
        # Whether the tracker said at the last join that it expects no unlisted member of an earlier run.
        self.is_list_complete = False
        # Why the tracker refuses this peer, or the name that it was to have.
        self.refusal = ""
        self._told = ""  # the refusal with its details
        self.name = membership.name
        self._sequence = int.from_bytes(store.get(Table.PEERS, _SEQUENCE_KEY) or b"", "big")
        self._signer = signer
        self._transport = transport
        self._store = store
        self._is_validator = is_validator
        self._configured = configured
        self._usefulness = usefulness
        self._neighbours = Neighbours(transport, places - len(configured) - 1, clock=_loop_time, locate=self._locate)
        self._policy = _read_policy((store.get(Table.PEERS, _POLICY_KEY) or b"").decode(errors="replace"))
        # Peers that were listed here before the last join, and that the tracker has not named since.
        self._unconfirmed: set[bytes] = set()
        self._has_whole_list = False
        self._has_joined = False
        self._noted_at = 0.0
        self._book = PeerBook(store, membership.chain_id, DIRECTORY_MAX)
        self._questions: dict[int, asyncio.Future[wire.TrackerFrame]] = {}
        self._numbers = itertools.count(1)
        self._up = False
        self._rejoin: asyncio.TimerHandle | None = None
        self._alone: asyncio.TimerHandle | None = None
        self._reviewing: asyncio.TimerHandle | None = None
        self._reading: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Dial the tracker, validators, useful peers and former neighbours.

        Call after the transport has started. Without former neighbours, or if joining takes long, any known peers are
        dialled.
        """
        self._transport.want(self.membership.tracker)
        useful, neighbours = self._kept(_USEFUL_KEY), self._kept(_NEIGHBOURS_KEY)
        for node_id in self._book.listed():
            if node_id in useful or self._is_needed(node_id):
                self._reserve(self._book.record(node_id))
        before = [address for address in self._addresses() if not neighbours or address.node_id in neighbours]
        # The tracker fills the other half, if there are too many.
        places = self._neighbours.places_max
        count = places if len(before) <= places else places // 2
        self._neighbours.choose(before, count=min(count, self._dials_max))
        loop = asyncio.get_running_loop()
        self._alone = loop.call_later(ALONE_SECONDS, self._reach_out)
        self._reviewing, self._noted_at = loop.call_later(LOOK_SECONDS, self._review), loop.time()

    def stop(self) -> None:
        """Tell the tracker that we leave."""
        for timer in (self._rejoin, self._alone, self._reviewing, self._reading):
            if timer is not None:
                timer.cancel()
        self._note_useful()
        if self._up:
            sequence = self._next_sequence()
            digest = leave_digest(self.membership.chain_id, self._signer.public_key, sequence)
            self._say(leave=wire.Leave(sequence=sequence, signature=self._signer.sign(digest)))
        for question in tuple(self._questions.values()):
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
            "peers": [_shown(record) for record in self.directory()[:INFO_PEERS_MAX]],
        }

    async def whois(self, name: str) -> dict[str, Any] | None:
        """Return the first peer that claims a name, with the further ones in `namesakes`; JSON-able."""
        holder, namesakes = await self._claimants(name)
        shown = [_shown(record) for record in (holder, *namesakes) if record is not None]
        return shown[0] | {"namesakes": shown[1:]} if shown else None

    async def resolve(self, name: str) -> PeerRecord | None:
        """Resolve a name at the tracker, or in the local directory if that does not answer."""
        holder, _ = await self._claimants(name)
        return holder

    async def _claimants(self, name: str) -> tuple[PeerRecord | None, list[PeerRecord]]:
        """Return the holder of a name and the peers that were renamed from it, whether they are present or away."""
        answer = await self._ask(resolve=wire.Resolve(question=next(self._numbers), name=name))
        if answer is not None:
            said, chain_id = answer.resolved, self.membership.chain_id
            with suppress(PeerFault):
                holder = PeerRecord.from_wire(said.record, chain_id) if said.HasField("record") else None
                others = [PeerRecord.from_wire(one, chain_id) for one in said.namesakes[:NAMESAKES_MAX]]
                if holder is None or name_key(holder.name) == name_key(name):
                    return holder, [one for one in others if wanted_by(one) == name_key(stem_of(name))]
        return self._book.by_name(name), self._book.namesakes(name)

    async def refresh(self) -> int:
        """Read the tracker's whole list into the directory, from a random place on; how many records came."""
        begin, self._has_whole_list = os.urandom(NODE_ID_BYTES), True
        count = await self._read_list(begin, b"\xff" * NODE_ID_BYTES, DIRECTORY_MAX)
        return count + await self._read_list(b"", begin, DIRECTORY_MAX - count)

    async def _read_list(self, after: bytes, last: bytes, count_max: int) -> int:
        """Read the records of the node ids beyond `after`, up to `last`; how many came."""
        count = 0
        while count < count_max:
            answer = await self._ask(list=wire.List(question=next(self._numbers), after=after))
            if answer is None:
                self._has_whole_list = False
                break
            records = [record for record in answer.listed.records[:PAGE_RECORDS] if after < record.node_id <= last]
            for message in records:
                self._learn(message)
            count += len(records)
            if count > UNPACED_RECORDS:
                await asyncio.sleep(PAGE_SECONDS)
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
        """Why we are no member; empty if we are, or if only the link is missing."""
        return "" if self.joined else self._told

    def online(self, count_max: int) -> tuple[int, tuple[str, ...]]:
        """Return how many other peers the tracker lists, and name and address of some; none while we are no member."""
        peers = [node_id for node_id in self._book.listed() if self.joined and node_id not in self._unconfirmed]
        labels = []
        for record in map(self._book.record, peers[:count_max]):
            found = record.addresses(self.membership.tracker.host)
            where = f"at {host_and_port(found[0].host, found[0].port)}" if found else "without an address"
            labels.append(f"{record.name} {where}")
        return len(peers), tuple(labels)

    def on_tracker_up(self, hello: PeerHello) -> bool:
        """Join, if it is our tracker."""
        if hello.node_id != self.membership.tracker.node_id:
            return False
        self._up = True
        self._join()
        return True

    def on_tracker_down(self, peer: bytes) -> bool:
        """Note a lost link; return whether it was the tracker's. The transport redials."""
        if peer != self.membership.tracker.node_id:
            return False
        self._up = False
        self.joined = False
        return True

    def on_tracker_frame(self, peer: bytes, frame: bytes) -> None:
        """Handle a frame of the tracker service; ignore it unless it is from our tracker."""
        if peer != self.membership.tracker.node_id:
            return
        try:
            said = parse(frame)
            match said.WhichOneof("body"):
                case "joined":
                    self._on_joined(said.joined)
                case "announce":
                    self._on_announce(said.announce)
                case "alive":
                    self._say(alive=wire.Alive(nonce=said.alive.nonce, answer=True))
                case "resolved":
                    self._answer(said.resolved.question, said)
                case "listed":
                    self._answer(said.listed.question, said)
        except PeerFault as fault:
            _log.warning("tracker-fault", reason=fault.reason, detail=fault.detail)

    # -- inside

    def _next_sequence(self) -> int:
        """Return the time, or our last sequence number plus one if a clock that was ahead made it higher."""
        return min(max(time.time_ns(), self._sequence + 1), SEQUENCE_MAX)

    def _join(self) -> None:
        membership = self.membership
        self._sequence = self._next_sequence()
        batch = Batch()
        batch.put(Table.PEERS, _SEQUENCE_KEY, self._sequence.to_bytes(8, "big"))
        self._store.write(batch)
        host, port = membership.host, membership.port
        if not host:
            host, port = self._transport.renew_address(self.tracker_id)
        record = PeerRecord(
            chain_id=membership.chain_id,
            node_id=self._signer.public_key,
            name=self.name,
            account_key=membership.account_key,
            host=host,
            port=port,
            sequence=self._sequence,
        )
        is_found = not membership.host and self._transport.finds_address
        self._say(join=wire.Join(record=record.signed(self._signer).to_wire(), locate=is_found))

    def _on_joined(self, said: wire.Joined) -> None:
        if said.refused == "stale" != self.refusal and (known := _KNOWN.search(said.detail)) is not None:
            # An earlier record of ours came from a clock that was ahead. Retry once immediately, then as after any
            # refusal.
            self.refusal, self._sequence = said.refused, max(self._sequence, min(int(known[1]), SEQUENCE_MAX))
            self._join()
            return
        if said.refused == "name-taken" and self.name == self.membership.name:
            self.refusal, self.name = said.refused, with_id(self.name, self._signer.public_key)
            why = "another key has joined with the name: start from the same folder each time, or choose another name"
            _log.warning("tracker-name-taken", name=self.membership.name, instead=self.name, why=why)
            self._join()
            return
        if said.refused == "name-taken":  # on purpose, since the id is public: take a name that no peer can foresee
            self.name = with_id(self.membership.name, os.urandom(NAME_ID_DIGITS))
        if said.refused:
            self.refusal, self._told = said.refused, f"{said.refused}: {said.detail}" if said.detail else said.refused
            _log.warning("tracker-refused", reason=said.refused, detail=said.detail)
            self._rejoin = asyncio.get_running_loop().call_later(REJOIN_SECONDS, self._try_again)
            return
        self.joined, self._told = True, ""
        self.is_list_complete = said.complete
        self.refusal = "" if self.name == self.membership.name else "name-taken"
        _log.info("tracker-joined", name=self.name, neighbours=len(said.neighbours))
        self._policy, self._unconfirmed = _read_policy(said.policy), set(self._book.listed())
        self._link_with(said)
        self._has_joined = True
        # Names of all, also of those that joined before us and are no neighbours.
        if self._reading is not None:
            self._reading.cancel()
        self._reading = asyncio.get_running_loop().create_task(self._read_directory())

    def _link_with(self, said: wire.Joined) -> None:
        """Dial the neighbours that the tracker has chosen, and keep them for the next start."""
        before, told, neighbours = self._addresses(), [], []
        for message in said.neighbours[:NEIGHBOURS_MAX]:
            record = self._learn(message)
            if record is None:
                continue
            neighbours.append(record.node_id)
            if self._is_needed(record.node_id):
                self._reserve(record)
            elif record.address is not None and record.node_id not in self._configured:
                told.append(_candidate(record))
        # If the tracker names more peers than can be dialled, it does not get to choose them all.
        sources = [told, before] if len(told) > self._neighbours.places_max else [told]
        # Each restart of the tracker would otherwise add links.
        self._neighbours.choose(*sources, count=self._dials_max if self._has_joined else None)
        batch = Batch()
        batch.put(Table.PEERS, _NEIGHBOURS_KEY, rlp.encode(neighbours))
        batch.put(Table.PEERS, _POLICY_KEY, str(self._policy or "").encode())
        self._store.write(batch)

    async def _read_directory(self) -> None:
        """Learn all peers, link with some validators, and delist the peers that have left in our absence."""
        while self.joined:
            await self.refresh()
            self._link_with_validators()
            await asyncio.sleep(ANSWER_SECONDS)  # a restarted tracker may not know a peer that is being dialled
            if self._has_whole_list:
                self._delist(self._unconfirmed - self._neighbours.linked())
                return

    def _link_with_validators(self) -> None:
        validators = [address for address in self._addresses() if self._is_validator(address.node_id)]
        lacking = VALIDATORS_MIN - sum(address.node_id in self._neighbours for address in validators)
        for address in in_random_order(validators, SystemRandom()):
            if lacking > 0 and address.node_id not in self._neighbours:
                self._neighbours.reserve(address)
                lacking -= 1

    def _addresses(self) -> list[PeerAddress]:
        """Return the addresses in the directory, except those of configured peers."""
        records = (self._book.record(node_id) for node_id in self._book.listed() if node_id not in self._configured)
        return [_candidate(record) for record in records if record.address is not None]

    def _locate(self, address: PeerAddress) -> tuple[PeerAddress, ...]:
        """Return all addresses of a listed peer, as they are valid from here."""
        page = self._book.page(address.node_id)
        return (page is not None and page.record.addresses(self.membership.tracker.host)) or (address,)

    def _is_beside_tracker(self, node_id: bytes) -> bool:
        return is_loopback(self._book.record(node_id).seen_at)

    @property
    def _dials_max(self) -> int:
        """How many listed peers the tracker's policy lets this one dial; all if it is unknown."""
        listed = self._book.listed_count
        return listed if self._policy is None else self._policy.count(listed)

    def _review(self) -> None:
        loop, neighbours = asyncio.get_running_loop(), self._neighbours
        if self._reviewing is not None and loop.time() - self._reviewing.when() > PAUSE_SECONDS:
            neighbours.excuse()
        self._reviewing = loop.call_later(LOOK_SECONDS, self._review)
        for page in map(self._book.page, neighbours.abandoned()):
            if page is not None and page.record.address is not None:
                neighbours.move(page.record.address)
        neighbours.review(self._addresses, self._is_beside_tracker)
        if self._policy is not None:
            neighbours.fill(self._addresses, self._dials_max, is_all=self._policy.kind == "all")
        elif not neighbours.linked():  # an older tracker does not name its policy
            neighbours.fill(self._addresses, THIRD_MIN)
        if loop.time() - self._noted_at >= REVIEW_SECONDS:
            self._noted_at = loop.time()
            self._note_useful()

    def _note_useful(self) -> None:
        """Keep the ids of the most useful linked peers for the next start."""
        peers = [link.hello.node_id for link in self._transport.links() if link.hello.role is Role.NODE]
        useful = sorted((peer for peer in peers if self._usefulness(peer)), key=self._usefulness, reverse=True)
        if useful and set(useful[:USEFUL_MAX]) != self._kept(_USEFUL_KEY):
            batch = Batch()
            batch.put(Table.PEERS, _USEFUL_KEY, rlp.encode(useful[:USEFUL_MAX]))
            self._store.write(batch)

    def _kept(self, key: bytes) -> frozenset[bytes]:
        kept = self._store.get(Table.PEERS, key)
        return frozenset() if kept is None else frozenset(rlp.as_bytes(one) for one in rlp.decode_list(kept))

    def _reach_out(self) -> None:
        """Choose neighbours from the whole directory if the tracker does not answer."""
        if not self.joined:
            self._neighbours.choose(self._addresses())

    def _try_again(self) -> None:
        if self._up and not self.joined:
            self._join()

    def _on_announce(self, said: wire.Announce) -> None:
        record = PeerRecord.from_wire(said.record, self.membership.chain_id)
        if said.gone:
            self._forget(record)
        elif self._learn(said.record) is not None and self._is_needed(record.node_id):
            self._reserve(record)
        self._say(ack=wire.Ack(ids=[said.id]))

    def _learn(self, message: wire.PeerRecord) -> PeerRecord | None:
        """Store and return a valid record that is not outdated; return None otherwise."""
        try:
            record = PeerRecord.from_wire(message, self.membership.chain_id)
        except PeerFault as fault:
            _log.warning("bad-record", reason=fault.reason, detail=fault.detail)
            return None
        if record.node_id == self._signer.public_key:
            return None
        self._unconfirmed.discard(record.node_id)
        page = self._book.page(record.node_id)
        if page is not None and page.listed and page.record == record:
            return record
        objection = self._book.objection(record)
        if objection is not None and objection.reason != "name-taken":
            return None
        batch = Batch()
        # The tracker assigns names: it has forgotten the former owner, as one without a folder does at each start.
        if (former := self._book.release_name(record, batch)) is not None:
            self._stop_dialling(former)
        self._book.enter(record, time.time_ns(), batch)
        self._store.write(batch)
        if record.address is not None:
            self._neighbours.move(record.address)
        return record

    def _forget(self, record: PeerRecord) -> None:
        """Delist a peer that has left, unless it has returned since."""
        page = self._book.page(record.node_id)
        if page is not None and page.listed and page.record.sequence <= record.sequence:
            self._delist([record.node_id])

    def _delist(self, peers: Iterable[bytes]) -> None:
        batch = Batch()
        for page in map(self._book.page, peers):
            if page is not None and page.listed:
                self._book.strike(page, batch)
                self._stop_dialling(page.record.node_id)
        if len(batch):
            self._book.forget_before(time.time_ns() - 60 * MINUTE, batch)
            self._store.write(batch)

    def _stop_dialling(self, node_id: bytes) -> None:
        """Give a peer up. Validators are still dialled, since consensus needs them as soon as they return."""
        if not self._is_needed(node_id) and node_id not in self._configured:
            self._neighbours.forget(node_id)

    def _is_needed(self, node_id: bytes) -> bool:
        return self._is_validator(node_id) and self._is_validator(self._signer.public_key)

    def _reserve(self, record: PeerRecord) -> None:
        if record.address is not None and record.node_id not in self._configured:
            self._neighbours.reserve(record.address)

    def _say(self, **body: object) -> None:
        peer = self.membership.tracker.node_id
        self._transport.send((peer,), Lane.BLOCKS, encode(**body), "tracker", Service.TRACKER)

    async def _ask(self, **question: wire.Resolve | wire.List) -> wire.TrackerFrame | None:
        """Return the tracker's answer, or None if it is not linked or times out."""
        if not self._up:
            return None
        (asked,) = question.values()
        future: asyncio.Future[wire.TrackerFrame] = asyncio.get_running_loop().create_future()
        self._questions[asked.question] = future
        self._say(**question)
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                return await future
        except TimeoutError:
            return None
        finally:
            del self._questions[asked.question]

    def _answer(self, number: int, said: wire.TrackerFrame) -> None:
        question = self._questions.get(number)
        if question is not None and not question.done():
            question.set_result(said)


def _candidate(record: PeerRecord) -> PeerAddress:
    """Return the address by whose network a peer is drawn. With `seen_at` it is reached whatever host it announces."""
    return PeerAddress(record.node_id, record.seen_at or record.host, record.port)


def _loop_time() -> float:
    return asyncio.get_running_loop().time()


def _read_policy(text: str) -> NeighbourPolicy | None:
    """Return a tracker's policy; None if it names none, or one of a later release."""
    try:
        return NeighbourPolicy.parse(text)
    except (ConfigError, ValueError):  # ValueError: a number of thousands of digits
        return None


def _shown(record: PeerRecord) -> dict[str, Any]:
    return {
        "name": record.name,
        "node_id": record.node_id.hex(),
        "host": record.host,
        "port": record.port,
        "account": "0x" + record.account.hex() if record.account else None,
        "account_key": "0x" + record.account_key.hex() if record.account_key else None,
    }
