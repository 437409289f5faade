"""The persistent registry of peers (the *book*), in the store's PEERS table.

The book says who holds a name and where to reach that peer. The tracker (the peer discovery server) keeps one, and each
of its clients a local copy. Methods change the memory at once and add their writes to a `batch`, which the caller must
apply. A peer's life in the book:

1. `enter` stores its signed *record* of name and address. The peer is now present (`listed`).
2. `delist` marks it as away (absent) when it leaves or stops answering pings. It keeps its name.
3. `forget_before` removes it after a long absence, which frees the name.

Keys cost nothing, so a flood of them must not push out established peers. A full book therefore evicts only absent
*newcomers*, which have answered fewer than `ANSWERS_MIN` pings: throwaway keys replace each other.

A peer that finds "alice" taken registers as "alice-<start of its node id>". It is a *namesake*, and "alice" is its
*stem* (`namesakes.py`).
"""

from bisect import bisect_left, bisect_right, insort
from dataclasses import dataclass

from google.protobuf.message import DecodeError as ProtobufError

from raclette.live import wire_pb2 as wire
from raclette.live.tracker.namesakes import NAMESAKES_MAX, stem_of, wanted_by
from raclette.live.tracker.records import PeerRecord, name_key
from raclette.primitives import rlp
from raclette.primitives.errors import PeerFault, StoreDamaged
from raclette.primitives.rlp import as_bytes, bytes_to_int, int_to_bytes
from raclette.store.contract import Batch, Reader, Table

# Prefixes of store keys, each followed by a node id: for its entry, and for the flag that it is a newcomer.
PAGE_PREFIX = b"tracker/"
NEWCOMER_PREFIX = b"newcomer/"
# Answered pings after which a peer counts as established: an hour, at one every 30 seconds.
ANSWERS_MIN = 120


@dataclass(slots=True)
class PeerEntry:
    """One peer's entry. Only `record`, `listed` and `seen` are stored."""

    record: PeerRecord
    listed: bool
    # The time of the last contact (ns). On disk it is updated only when the entry is written.
    seen: int
    # Pings since the last contact: `count_ping_round` adds one, and `touch` resets it.
    asked: int = 0
    # Answered pings, up to `ANSWERS_MIN`. The store has only the newcomer flag, so a loaded entry gets 0 if it is
    # flagged, and otherwise this default.
    answers: int = ANSWERS_MIN
    # Whether the peer was delisted for not answering; the tracker relists it once it answers again.
    silent: bool = False

    def encode(self) -> bytes:
        """Encode for storage."""
        return rlp.encode(
            [self.record.to_wire().SerializeToString(), int_to_bytes(self.listed), int_to_bytes(self.seen)]
        )

    @classmethod
    def decode(cls, data: bytes, chain_id: int) -> PeerEntry:
        """Decode a stored entry. Raises PeerFault."""
        record, listed, seen = rlp.decode_list(data, 3)
        message = wire.PeerRecord()
        message.ParseFromString(as_bytes(record))
        return cls(PeerRecord.from_wire(message, chain_id), bool(bytes_to_int(listed)), bytes_to_int(seen, size_max=8))


class PeerBook:
    """All entries, by node id and by name. The book is full at `records_max` entries.

    `_index` and `_unindex` keep the five collections consistent. Change an entry's `record` or `listed`, or an absent
    peer's `answers`, only between `_unindex` and `_index`.
    """

    def __init__(self, reader: Reader, chain_id: int, records_max: int) -> None:
        """Load the stored entries. Raises StoreDamaged."""
        self._entries: dict[bytes, PeerEntry] = {}
        # Normalised name (`name_key`) -> the node id of its holder.
        self._names: dict[str, bytes] = {}
        # Normalised stem (`wanted_by`) -> the node ids of its namesakes.
        self._renamed: dict[str, set[bytes]] = {}
        # The node ids of the present peers, sorted.
        self._listed: list[bytes] = []
        # Answered pings -> the absent newcomers with that many, in order of leaving.
        self._absent: dict[int, dict[bytes, None]] = {}
        # A node id has 32 bytes, so the upper bound of each scan lies above all keys with its prefix.
        newcomers = {
            key[len(NEWCOMER_PREFIX) :]
            for key, _ in reader.scan(Table.PEERS, NEWCOMER_PREFIX, NEWCOMER_PREFIX + b"\xff" * 33)
        }
        self._records_max = records_max
        for key, value in reader.scan(Table.PEERS, PAGE_PREFIX, PAGE_PREFIX + b"\xff" * 33):
            try:
                entry = PeerEntry.decode(value, chain_id)
            except (PeerFault, ProtobufError) as error:
                raise StoreDamaged(f"table peers, key {key.hex()}: {error}") from error
            if entry.record.node_id in newcomers:
                entry.answers = 0
            self._index(entry)

    def __len__(self) -> int:
        return len(self._entries)

    @property
    def listed_count(self) -> int:
        """Peers that are present."""
        return len(self._listed)

    def entry(self, node_id: bytes) -> PeerEntry | None:
        """Return the peer's entry, if any."""
        return self._entries.get(node_id)

    def record(self, node_id: bytes) -> PeerRecord:
        """Return the record of a peer that is in the book."""
        return self._entries[node_id].record

    def by_name(self, name: str) -> PeerRecord | None:
        """Return the record with this name, present or away."""
        node_id = self._names.get(name_key(name))
        return self._entries[node_id].record if node_id is not None else None

    def namesakes(self, name: str) -> list[PeerRecord]:
        """Return a record for each account whose peer was renamed because this name was taken, present or away.

        A record's `account` receives payments to the peer's name; namesakes without one are omitted. `wanted_by` is
        None unless a record is a namesake's, and `stem_of` shortens a name to leave room for the appended id.
        """
        if (holder := self.by_name(name)) is not None and wanted_by(holder) is not None:
            # `name` is a namesake's full name, and so unambiguous. `stem_of` might cut off its id and match others.
            return []
        records = map(self.record, sorted(self._renamed.get(name_key(stem_of(name)), ())))
        return list({record.account: record for record in records if record.account}.values())[:NAMESAKES_MAX]

    def listed(self) -> tuple[bytes, ...]:
        """Return the present peers, sorted by node id."""
        return tuple(self._listed)

    def listed_after(self, node_id: bytes, count: int) -> list[bytes]:
        """Return the next `count` present peers after this id."""
        at = bisect_right(self._listed, node_id)
        return self._listed[at : at + count]

    def count_ping_round(self, pings_max: int, batch: Batch) -> list[PeerEntry]:
        """Count a round of pings to the present peers; return those that have left `pings_max` unanswered.

        The caller sends the pings and delists the returned peers. A newcomer that was heard from since the previous
        round is credited with one answer.
        """
        silent = []
        for entry in map(self._entries.__getitem__, self._listed):
            if entry.asked >= pings_max:
                silent.append(entry)
            elif entry.asked == 0 and entry.answers < ANSWERS_MIN:
                entry.answers += 1
                if entry.answers == ANSWERS_MIN:
                    batch.delete(Table.PEERS, NEWCOMER_PREFIX + entry.record.node_id)
            entry.asked += 1
        return silent

    def refusal_for(self, record: PeerRecord) -> PeerFault | None:
        """Return why the record must be refused ("stale", "name-taken" or "tracker-full"), or None.

        A record is stale if it differs from the known one without a higher sequence number.
        """
        entry = self._entries.get(record.node_id)
        # Compare digests, which cover only the signed fields. The tracker adds the unsigned field `seen_at`, which
        # records stored by releases before 0.21 lack.
        stale = entry is not None and record.sequence <= entry.record.sequence and record.digest != entry.record.digest
        if entry is not None and stale:
            return PeerFault("stale", f"sequence {record.sequence}, known is {entry.record.sequence}")
        owner = self._names.get(name_key(record.name))
        if owner is not None and owner != record.node_id:
            return PeerFault("name-taken", f"{record.name} belongs to {owner.hex()[:16]}")
        if entry is None and len(self._entries) >= self._records_max and self._evictable() is None:
            return PeerFault("tracker-full", f"{len(self._entries)} peers")
        return None

    def enter(self, record: PeerRecord, now: int, batch: Batch) -> None:
        """Store the record and list its peer; check `refusal_for` first. A full book evicts an absent newcomer."""
        older = self._entries.get(record.node_id)
        if older is not None:
            self._unindex(older)
        elif len(self._entries) >= self._records_max and (away := self._evictable()) is not None:
            self._remove(away, batch)
        entry = PeerEntry(record, listed=True, seen=now, answers=0 if older is None else older.answers)
        if older is None:
            batch.put(Table.PEERS, NEWCOMER_PREFIX + record.node_id, b"\x01")
        self._index(entry)
        batch.put(Table.PEERS, PAGE_PREFIX + record.node_id, entry.encode())

    def delist(self, entry: PeerEntry, batch: Batch, *, silent: bool = False) -> None:
        """Mark a peer as away. `silent` means that it has stopped answering, rather than announced that it leaves."""
        self._unindex(entry)
        entry.listed, entry.silent = False, silent
        self._index(entry)
        batch.put(Table.PEERS, PAGE_PREFIX + entry.record.node_id, entry.encode())

    def release_name(self, record: PeerRecord, batch: Batch) -> bytes | None:
        """Remove any other holder of this record's name, and return its id. Clients thus follow the tracker's book."""
        owner = self._names.get(name_key(record.name))
        if owner is None or owner == record.node_id:
            return None
        self._remove(self._entries[owner], batch)
        return owner

    def forget_before(self, time: int, batch: Batch) -> None:
        """Remove the peers that have been away since before `time`; their names are free again."""
        for entry in [entry for entry in self._entries.values() if not entry.listed and entry.seen < time]:
            self._remove(entry, batch)

    def touch(self, node_id: bytes, now: int) -> None:
        """Record a contact with the peer."""
        entry = self._entries.get(node_id)
        if entry is not None:
            entry.seen, entry.asked = now, 0

    def discount_downtime(self, now: int) -> None:
        """Shift contact times after a restart, so that the tracker's downtime or a clock jump is no peer's absence."""
        # The latest stored contact stands in for the time of the shutdown. If the clock went back, this is negative.
        downtime = now - max((entry.seen for entry in self._entries.values()), default=now)
        for entry in self._entries.values():
            entry.seen = now if entry.listed else min(entry.seen + max(0, downtime), now)

    def _evictable(self) -> PeerEntry | None:
        """Return the entry to evict: of the absent newcomers with the fewest answers, the last to leave."""
        return self._entries[next(reversed(self._absent[min(self._absent)]))] if self._absent else None

    def _remove(self, entry: PeerEntry, batch: Batch) -> None:
        self._unindex(entry)
        batch.delete(Table.PEERS, PAGE_PREFIX + entry.record.node_id)
        batch.delete(Table.PEERS, NEWCOMER_PREFIX + entry.record.node_id)

    def _index(self, entry: PeerEntry) -> None:
        self._entries[entry.record.node_id] = entry
        self._names[name_key(entry.record.name)] = entry.record.node_id
        if (wanted := wanted_by(entry.record)) is not None:
            self._renamed.setdefault(wanted, set()).add(entry.record.node_id)
        if entry.listed:
            insort(self._listed, entry.record.node_id)
        elif entry.answers < ANSWERS_MIN:
            self._absent.setdefault(entry.answers, {})[entry.record.node_id] = None

    def _unindex(self, entry: PeerEntry) -> None:
        del self._entries[entry.record.node_id]
        # Names that an older release stored may have the same `name_key`, so the index may point to another peer.
        if self._names.get(name := name_key(entry.record.name)) == entry.record.node_id:
            del self._names[name]
        if (wanted := wanted_by(entry.record)) is not None:
            self._renamed[wanted].remove(entry.record.node_id)
            if not self._renamed[wanted]:
                del self._renamed[wanted]
        if entry.listed:
            del self._listed[bisect_left(self._listed, entry.record.node_id)]
        elif entry.answers < ANSWERS_MIN:
            away = self._absent[entry.answers]
            del away[entry.record.node_id]
            if not away:
                del self._absent[entry.answers]
