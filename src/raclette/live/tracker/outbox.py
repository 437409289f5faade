"""Durable outbox with at-least-once delivery, used for the tracker's announcements.

The tracker is the peer discovery server, and announces who joins and leaves. An entry is written to the OUTBOX table
before its first attempt, and retried with exponential back-off and jitter until it is acknowledged or too old. Its
*content hash* identifies it, and a receiver may get it more than once.

The outbox sends and writes nothing itself. Its owner calls `start` once, `put` for new payloads, `up` and `down` when a
peer connects or disconnects, `acknowledged` for a peer's answer, and `fired` when the timer expires. The methods that
take `now` (ns) update the entries and end in `_send_due`, so any of them may also send unrelated entries. They return
*effects*, which the owner performs in order; a `Write` precedes the `Dispatch` that relies on it.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from heapq import heapify, heappop, heappush
from typing import NamedTuple

from raclette.engine.effects import SetTimer
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, Misuse, Refused, StoreDamaged
from raclette.primitives.hashing import HASH_BYTES, sha256
from raclette.primitives.randomness import Random
from raclette.primitives.rlp import as_bytes, bytes_to_int, int_to_bytes
from raclette.primitives.units import HOUR, MEBIBYTE, MILLISECOND, MINUTE, SECOND
from raclette.store.contract import Batch, Reader, Table

ENTRY_PREFIX = b"out/"  # of an entry's key in the store; the content hash follows
RETRY = "retry"  # the name of the outbox's only timer


@dataclass(frozen=True, slots=True)
class OutboxLimits:
    """Limits of an outbox. Times in nanoseconds."""

    # The most waiting entries, and the most bytes of their payloads.
    count_max: int = 10_000
    bytes_max: int = 32 * MEBIBYTE
    # Largest payload.
    payload_bytes_max: int = 1 * MEBIBYTE
    # The delay before a retry doubles from `retry_first` up to `retry_max`. Each is shortened by up to a quarter at
    # random, so that entries that were created together are not retried together.
    retry_first: int = 2 * SECOND
    retry_max: int = 5 * MINUTE
    # After this an entry is dropped: what could not be delivered in a day is stale.
    age_max: int = 24 * HOUR
    # Entries sent in one call, and the pause before the next ones: a reconnection must not flood a link.
    burst_max: int = 256
    burst_pause: int = 10 * MILLISECOND


class AnyPeers(NamedTuple):
    """A destination that is reached once this number of distinct peers, whichever they are, have acknowledged."""

    peers: int


type Destination = bytes | AnyPeers  # bytes: the node id of one particular peer


class Write(NamedTuple):
    """Apply this batch to the store before any later effect."""

    batch: Batch


class Dispatch(NamedTuple):
    """Send this payload to these peers. They answer with an acknowledgement of `content_hash`."""

    peers: tuple[bytes, ...]
    content_hash: bytes
    payload: bytes


class Dropped(NamedTuple):
    """A report that an entry was given up undelivered. The only `reason` is "too-old"."""

    content_hash: bytes
    reason: str


type OutboxEffect = Write | Dispatch | Dropped | SetTimer


@dataclass(slots=True)
class Entry:
    """A payload that awaits acknowledgement.

    `created` and `due` (the next attempt) are times in ns. `acknowledged` holds the peers that have confirmed it.
    """

    destination: Destination
    content_hash: bytes
    payload: bytes
    created: int
    attempts: int = 0  # sends since the back-off was last reset
    due: int = 0  # the default makes an entry that is loaded from the store due at once
    acknowledged: tuple[bytes, ...] = ()

    @property
    def needed(self) -> int:
        """How many more peers must acknowledge."""
        wanted = self.destination.peers if isinstance(self.destination, AnyPeers) else 1
        return wanted - len(self.acknowledged)

    def encode(self) -> bytes:
        """Encode for storage, without the hash (it is in the key), `attempts` and `due` (a restart resets them)."""
        # The destination is stored in three fields: the flag `one` selects the single `peer`, else any `count` peers.
        one = isinstance(self.destination, bytes)
        peer = self.destination if isinstance(self.destination, bytes) else b""
        count = 0 if isinstance(self.destination, bytes) else self.destination.peers
        return rlp.encode(
            [int_to_bytes(one), peer, int_to_bytes(count), self.payload, int_to_bytes(self.created), self.acknowledged]
        )

    @classmethod
    def decode(cls, content_hash: bytes, data: bytes) -> Entry:
        """Decode a stored entry. Raises DecodeError."""
        one, peer, count, payload, created, acknowledged = rlp.decode_list(data, 6)
        destination: Destination = as_bytes(peer) if bytes_to_int(one) else AnyPeers(bytes_to_int(count, size_max=4))
        return cls(
            destination,
            content_hash,
            as_bytes(payload),
            bytes_to_int(created, size_max=8),
            acknowledged=tuple(as_bytes(item) for item in rlp.as_list(acknowledged)),
        )


class Outbox:
    """Undelivered payloads, one entry per content hash."""

    def __init__(self, reader: Reader, random: Random, limits: OutboxLimits | None = None) -> None:
        """Load the stored entries; `start` sends them. Raises StoreDamaged."""
        self.limits = limits or OutboxLimits()
        self._random = random
        self._entries: dict[bytes, Entry] = {}  # by content hash
        # Destination (None: any peers) -> the hashes of its entries. Dictionaries with None values are ordered sets.
        self._by_receiver: dict[bytes | None, dict[bytes, None]] = {}
        # A heap of (due time, tie-breaker, content hash). An item is obsolete, and skipped, if its entry is gone or has
        # another due time.
        self._due: list[tuple[int, int, bytes]] = []
        self._bytes = 0  # the total size of their payloads
        self._sequence = 0  # the last tie-breaker in `_due`
        self._linked: dict[bytes, None] = {}  # the connected peers
        # When the retry timer fires; None if none is set.
        self._timer_at: int | None = None
        # The scan's end is exclusive, so it is one byte longer than the highest possible key.
        for key, value in reader.scan(Table.OUTBOX, ENTRY_PREFIX, ENTRY_PREFIX + b"\xff" * (HASH_BYTES + 1)):
            try:
                entry = Entry.decode(key[len(ENTRY_PREFIX) :], value)
            except (DecodeError, ValueError) as error:
                raise StoreDamaged(f"outbox: {key.hex()}: {error}") from None
            self._add(entry)

    def __len__(self) -> int:
        return len(self._entries)

    def __contains__(self, content_hash: bytes) -> bool:
        return content_hash in self._entries

    def entries(self) -> list[Entry]:
        """Return the entries, oldest first."""
        return sorted(self._entries.values(), key=lambda entry: (entry.created, entry.content_hash))

    def receivers(self) -> list[bytes]:
        """Return the peers for which entries wait."""
        return [peer for peer in self._by_receiver if peer is not None]

    def waiting_for(self, peer: bytes) -> int:
        """Count the entries addressed to this peer."""
        return len(self._by_receiver.get(peer, ()))

    def stats(self) -> dict[str, int]:
        """Return the entry count, bytes and limit."""
        return {"entries": len(self._entries), "bytes": self._bytes, "limit": self.limits.count_max}

    def start(self, now: int) -> tuple[OutboxEffect, ...]:
        """Start sending stored entries. Creation times in the future are reset to `now`."""
        for entry in self._entries.values():
            entry.created = min(entry.created, now)
        return self._send_due(now, Batch(), effects=[])

    def up(self, now: int, peer: bytes) -> tuple[OutboxEffect, ...]:
        """Add a connected peer: entries that it can acknowledge are due at once, and their back-off resets."""
        self._linked[peer] = None
        for content_hash in (*self._by_receiver.get(peer, ()), *self._by_receiver.get(None, ())):
            entry = self._entries[content_hash]
            if peer not in entry.acknowledged:
                entry.attempts = 0
                self._schedule(entry, now)
        return self._send_due(now, Batch(), effects=[])

    def down(self, peer: bytes) -> None:
        """Note that a peer has disconnected. Its entries keep waiting."""
        self._linked.pop(peer, None)

    def drop(self, now: int, peer: bytes) -> tuple[OutboxEffect, ...]:
        """Discard the entries addressed to this peer, without reporting them as `Dropped`."""
        batch = Batch()
        for content_hash in tuple(self._by_receiver.get(peer, ())):
            self._remove(self._entries[content_hash], batch)
        return self._send_due(now, batch, effects=[])

    def put(
        self, now: int, payloads: Sequence[bytes], destination: Destination, *, hashes: Sequence[bytes] = ()
    ) -> tuple[OutboxEffect, ...]:
        """Store and send payloads; one whose hash already waits is ignored, even if its destination differs.

        `hashes` replace the payloads' SHA-256 as content hashes. Raises Refused (outbox-full, oversized) or Misuse, and
        then stores none of the payloads.
        """
        keys = list(hashes) or [sha256(payload) for payload in payloads]
        if len(keys) != len(payloads) or any(len(key) != HASH_BYTES for key in keys):
            raise Misuse("`hashes` must have one 32-byte hash per payload")
        new = {key: payload for key, payload in zip(keys, payloads, strict=True) if key not in self._entries}
        if any(len(payload) > self.limits.payload_bytes_max for payload in new.values()):
            raise Refused("oversized", f"a payload is larger than {self.limits.payload_bytes_max} bytes")
        size = sum(map(len, new.values()))
        if len(self._entries) + len(new) > self.limits.count_max or self._bytes + size > self.limits.bytes_max:
            raise Refused("outbox-full", "the outbox is full: too many messages wait for delivery; try again later")
        batch = Batch()
        for key, payload in new.items():
            entry = Entry(destination, key, payload, now, due=now)
            batch.put(Table.OUTBOX, ENTRY_PREFIX + key, entry.encode())
            self._add(entry)
        return self._send_due(now, batch, effects=[])

    def acknowledged(self, now: int, hashes: Sequence[bytes], peer: bytes | None = None) -> tuple[OutboxEffect, ...]:
        """Record acknowledgements by `peer`; without a peer, treat the entries as delivered.

        Unknown hashes and peers other than the destination are ignored.
        """
        batch = Batch()
        for content_hash in hashes:
            entry = self._entries.get(content_hash)
            if entry is None:
                continue
            if peer is not None:
                if isinstance(entry.destination, bytes) and entry.destination != peer:
                    continue
                if peer not in entry.acknowledged:
                    entry.acknowledged = (*entry.acknowledged, peer)
                if entry.needed > 0:
                    batch.put(Table.OUTBOX, ENTRY_PREFIX + content_hash, entry.encode())
                    continue
            self._remove(entry, batch)
        return self._send_due(now, batch, effects=[])

    def fired(self, now: int, name: str) -> tuple[OutboxEffect, ...]:
        """Handle the retry timer."""
        if name != RETRY:
            return ()
        self._timer_at = None
        return self._send_due(now, Batch(), effects=[])

    def _send_due(self, now: int, batch: Batch, effects: list[OutboxEffect]) -> tuple[OutboxEffect, ...]:
        """Send or expire the due entries. Return `effects`, the write of `batch`, the sends, and the next timer."""
        sends: list[OutboxEffect] = []  # `Dispatch` and `Dropped`; both count towards `burst_max`
        while self._due and self._due[0][0] <= now and len(sends) < self.limits.burst_max:
            due, _, content_hash = heappop(self._due)
            entry = self._entries.get(content_hash)
            if entry is None or entry.due != due:
                continue
            if now - entry.created > self.limits.age_max:
                self._remove(entry, batch)
                sends.append(Dropped(content_hash, "too-old"))
                continue
            peers = self._targets(entry)
            if peers:
                entry.attempts += 1
                sends.append(Dispatch(peers, content_hash, entry.payload))
                self._schedule(entry, now + self._retry_delay(entry))
            else:  # no receiver is connected: wait until `up` reschedules the entry, or until it expires
                self._schedule(entry, max(now, entry.created + self.limits.age_max) + 1)
        if len(batch):
            effects.append(Write(batch))
        return tuple(effects + sends + self._arm_timer(now))

    def _targets(self, entry: Entry) -> tuple[bytes, ...]:
        """Return the connected peers to send the entry to now; there may be fewer than it needs, or none."""
        if isinstance(entry.destination, bytes):
            return (entry.destination,) if entry.destination in self._linked else ()
        others = [peer for peer in self._linked if peer not in entry.acknowledged]
        return tuple(self._random.sample(others, entry.needed))

    def _retry_delay(self, entry: Entry) -> int:
        # The delay doubles with each attempt after the first; 30 only bounds the shift.
        delay = min(self.limits.retry_first << min(max(0, entry.attempts - 1), 30), self.limits.retry_max)
        return delay - self._random.below(delay // 4 + 1)

    def _arm_timer(self, now: int) -> list[OutboxEffect]:
        """Return a timer for the next due entry, unless the running timer fires early enough."""
        # Pop obsolete items, so that `_due[0][0]` is the earliest time at which an entry is due.
        while self._due:
            due, _, content_hash = self._due[0]
            entry = self._entries.get(content_hash)
            if entry is not None and entry.due == due:
                break
            heappop(self._due)
        if not self._due or (self._timer_at is not None and now < self._timer_at <= self._due[0][0]):
            return []
        # Entries that a full burst left over are already due, and wait `burst_pause`. SetTimer replaces the old timer.
        self._timer_at = max(self._due[0][0], now + self.limits.burst_pause)
        return [SetTimer(RETRY, self._timer_at - now)]

    def _add(self, entry: Entry) -> None:
        self._entries[entry.content_hash] = entry
        self._bytes += len(entry.payload)
        self._by_receiver.setdefault(_receiver(entry), {})[entry.content_hash] = None
        self._schedule(entry, entry.due)

    def _schedule(self, entry: Entry, due: int) -> None:
        entry.due = due
        self._sequence += 1
        heappush(self._due, (due, self._sequence, entry.content_hash))
        if len(self._due) > 2 * len(self._entries) + 64:  # most items are obsolete; 64 spares small heaps the rebuild
            # Keep the (due time, tie-breaker, hash) items whose entry exists and still has that due time.
            self._due = [
                item for item in self._due if (known := self._entries.get(item[2])) is not None and known.due == item[0]
            ]
            heapify(self._due)

    def _remove(self, entry: Entry, batch: Batch) -> None:
        del self._entries[entry.content_hash]
        waiting = self._by_receiver[_receiver(entry)]
        del waiting[entry.content_hash]
        if not waiting:
            del self._by_receiver[_receiver(entry)]
        self._bytes -= len(entry.payload)
        batch.delete(Table.OUTBOX, ENTRY_PREFIX + entry.content_hash)


def _receiver(entry: Entry) -> bytes | None:
    return entry.destination if isinstance(entry.destination, bytes) else None
