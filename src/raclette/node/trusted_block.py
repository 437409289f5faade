"""The operator's trusted block, and the proof of the past below it.

Removed validators can sign another past with valid certificates (a long-range attack). So before a node imports
anything, it checks that one peer's headers form a hash chain from its own last final block to the trusted one. That is
the *proof*. The node notes each hash (32 bytes a block), and up to the trusted block, sync imports only those blocks.
The requests are ordinary ones, so peers of any version can answer.

An *attempt* asks one peer for all these headers, oldest first, and keeps its hashes to itself. The *main attempt* goes
from peer to peer until one succeeds. A liar can draw its own out, since each invented header earns it more time. So
validators are added beside it (RELAY-22 in spec/relay.md), and stay only while they are much faster: on a full line,
two attempts would merely halve each other's speed. An attempt that is *overdue* but still answers may be on such a
line, so a validator's goes on, and another peer's ends only for a better one.

The operator names the trusted block in the node's configuration. That needs a protocol with *terms*, one in which the
validators change their own set by signed *approvals*. Peers are node ids, and times are in nanoseconds. `mark` labels a
rare branch that randomised tests must reach.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from raclette.chain.chain import Chain
from raclette.chain.header import Header
from raclette.node import wire
from raclette.node.host import Lane
from raclette.node.outbound import Outbound
from raclette.node.peers.links import Links
from raclette.node.sync.draws import draw_peer
from raclette.node.sync.messages import HEADERS_PER_REQUEST_MAX, GetHeaders, Headers
from raclette.primitives.errors import GIVE_UP_DATABASE, ConfigError, StoreRefused
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.marks import mark
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import find_protocol
from raclette.protocols.terms import Approvals, has_terms

# The prefix by which the node routes timers to `PastProof.fired`.
OWNER = "trust"
# Request ids from here on are reserved for the proof, which routes their answers to `PastProof.answered`. The frame
# decoder (`gate.py`) drops the certificates in these answers, since the hashes alone prove the headers.
FIRST_REQUEST = 1 << 62
# An attempt is overdue after TIMEOUT, plus TIMEOUT_PER_HEADER for each hash so far, and silent after TIMEOUT without an
# answer. In case the network is slow, each timeout doubles both for that peer, at most DOUBLINGS_MAX times.
TIMEOUT, TIMEOUT_PER_HEADER, DOUBLINGS_MAX = 10 * SECOND, 5 * MILLISECOND, 4
# The pause before the next attempt, after a peer's headers did not lead to the trusted block.
PAUSE = SECOND
# A request asks for as many headers as the peer has sent in ANSWER_TIME, so that a slow line does not seem silent.
ANSWER_TIME, HEADERS_MIN = 3 * SECOND, 32
# One more validator is asked after each TIMEOUT, at first for the headers that the main attempt brings in ANSWER_TIME,
# since fewer would measure the round trip and not the speed. More than PROBE_HEADERS_MAX could outlast a slow line.
PROBE_HEADERS_MAX = 256
# An added attempt that is not twice as fast as the main one ends. Its peer then rests for so many times what the
# attempt took, times the number of linked validators or other peers, so that such attempts take little of a slow line.
REST_FACTOR = 24


class TrustedBlock(NamedTuple):
    """A block that the operator knows to be final."""

    number: int
    hash: bytes

    def __str__(self) -> str:
        return f"{self.number}:0x{self.hash.hex()}"

    @classmethod
    def parse(cls, text: str) -> TrustedBlock:
        """Parse NUMBER:HASH. Raises ConfigError."""
        match = re.fullmatch("([0-9]{1,18}):(?:0x)?([0-9a-f]{64})", text.strip().lower())
        if match is None:
            raise ConfigError(
                f"{text!r:.100} is not a trusted block; write NUMBER:HASH, as `raclette validators` prints it"
            )
        return cls(int(match[1]), bytes.fromhex(match[2]))

    def is_reached(self, chain: Chain) -> bool:
        """Return whether the block is final in `chain`. Raises StoreRefused if another one is."""
        if chain.finalized.number < self.number:
            return False
        ours = chain.canonical(self.number)  # None if pruned, which leaves nothing to compare
        if ours is not None and ours.hash != self.hash:
            advice = f"the node has followed a false past: {GIVE_UP_DATABASE}; the node then fetches the chain again"
            raise StoreRefused(
                f"this node's block {self.number} is 0x{ours.hash.hex()}, not the trusted {self}; if the trusted block "
                f"is right, {advice if self.number else 'the genesis file is of another chain'}"
            )
        return True


def bypasses_sync(content: object) -> bool:
    """Return whether a peer's message must be ignored until the trusted block is reached.

    A consensus message could bring or decide a block that the proof has not checked. Approvals do neither.
    """
    return isinstance(content, wire.ConsensusMessage) and not isinstance(content.message, Approvals)


def check_applies(protocol: str) -> None:
    """Raise ConfigError for a protocol without terms."""
    if not has_terms(find_protocol(protocol)):
        raise ConfigError(
            f"{protocol} does not support a trusted block, since its validators do not change by approvals; remove the "
            "trusted block, and identify the chain with `raclette join --fingerprint`"
        )


@dataclass(slots=True)
class _Attempt:
    """One peer's hash chain. `hashes` are concatenated: the i-th is that of the i-th block above the base."""

    peer: bytes
    began: int
    hashes: bytearray
    request: int = 0  # the id of its last request; answers to earlier ones are ignored
    asked_at: int = 0
    last_ns_per_header: int = 0  # in its last answer

    @property
    def length(self) -> int:
        return len(self.hashes) // HASH_BYTES

    @property
    def allowance(self) -> int:
        return TIMEOUT + TIMEOUT_PER_HEADER * self.length

    def ns_per_header(self, now: int) -> int:
        """Return its average, or that of its last answer if that is more: a fast start excuses no later dripping."""
        return max((now - self.began) // self.length, self.last_ns_per_header)

    def outpaces(self, other: _Attempt, now: int) -> bool:
        """Return whether this attempt has brought headers, and is twice as fast as the other."""
        return self.length > 1 and 2 * self.ns_per_header(now) <= other.ns_per_header(now)


@dataclass(slots=True)
class _PeerRecord:
    """What the proof remembers of a linked peer that claims the needed blocks."""

    waits_since: int  # its place in the queue for the main attempt: when it has last failed, or else was first seen
    doublings: int = 0  # its timeouts, up to DOUBLINGS_MAX
    rests_until: int = 0  # it gets no added attempt before this time
    # The speed of its last attempt, if that was too slow. Its rest ends once the main attempt has fallen to half of it.
    ns_per_header: int | None = None

    def is_rested(self, main: _Attempt, now: int) -> bool:
        is_faster = self.ns_per_header is not None and 2 * self.ns_per_header <= main.ns_per_header(now)
        return is_faster or self.rests_until <= now


class PastProof:
    """Proof of the blocks up to `trusted`. `on_proven` is called once.

    `out` sends messages and sets timers, and `links` holds the connected peers. `seats()` returns the last
    validators that this node knows, which may have been replaced since.
    """

    def __init__(
        self,
        trusted: TrustedBlock,
        chain: Chain,
        out: Outbound,
        links: Links,
        random: Random,
        seats: Callable[[], Mapping[bytes, int]],
        on_proven: Callable[[], None],
    ) -> None:
        self.trusted, self._out, self._links = trusted, out, links
        self._random, self._seats, self._on_proven = random, seats, on_proven
        self.is_proven = False
        self._base = chain.finalized  # the header from which every attempt starts
        self._proven_hashes = bytearray()  # those of the successful attempt
        self._attempts: dict[bytes, _Attempt] = {}  # by peer
        self._main: _Attempt | None = None
        # The earliest times for the next main attempt, and for the next one beside it.
        self._main_from = self._added_from = 0
        # Other ids are free, so validators get at least every other main attempt.
        self._is_validator_next = True
        # An added attempt succeeds the main one only every other time, so that liars cannot pass it among themselves.
        self._may_take_over = False
        self._records: dict[bytes, _PeerRecord] = {}
        self._request = FIRST_REQUEST
        # The peers from which an answer is expected, for `is_owed` in `sync_handler.py`. One that timed out stays in
        # the set, since its answer may still come.
        self.owing: set[bytes] = set()

    def allows(self, header: Header) -> bool:
        """Return whether the block may be imported: none before the proof, then the proven and all higher ones."""
        start = (header.number - self._base.number) * HASH_BYTES
        is_above = header.number > self.trusted.number
        return self.is_proven and (is_above or self._proven_hashes[start : start + HASH_BYTES] == header.hash)

    def look(self) -> None:
        """End the attempts that are over, start those that are due, and set the timer for the next of either."""
        if self.is_proven:
            return
        now = self._out.now
        self.owing.intersection_update(self._links)
        self._records = {peer: record for peer, record in self._records.items() if peer in self._links}
        for attempt in list(self._attempts.values()):
            if attempt.peer not in self._links:
                self._end(attempt)
            elif self._deadline(attempt) <= now or self._is_overtaken(attempt, now):
                mark("past-proof-timed-out")
                record = self._records[attempt.peer]
                record.doublings = min(record.doublings + 1, DOUBLINGS_MAX)
                self._end(attempt)
        if self._main is None and self._may_take_over:
            answered = (one for one in self._attempts.values() if one.length > 1)
            self._main, self._may_take_over = max(answered, key=lambda one: one.length, default=None), False
        candidates = self._candidates(now)
        if self._main is None and candidates and self._main_from <= now:
            validators = [peer for peer in candidates if peer in self._seats()]
            peer = validators[0] if validators and self._is_validator_next else candidates[0]
            self._is_validator_next = peer not in validators
            self._main, self._may_take_over = self._start(peer, HEADERS_MIN), True
            # Later main attempts do not postpone the added ones, since liars can end each just before that time.
            self._added_from = self._added_from or now + TIMEOUT
        if self._main is not None and self._added_from <= now:
            self._added_from = now + TIMEOUT
            self._add_attempts(self._main, now)
        due = [*map(self._deadline, self._attempts.values()), self._added_from if self._main else self._main_from]
        if later := [at for at in due if at > now]:
            self._out.set_timer(OWNER, "next", min(later) - now)

    def _add_attempts(self, main: _Attempt, now: int) -> None:
        """Ask a validator beside the main attempt; if that is overdue, also another peer, which may be a new one."""
        seats = self._seats()
        count = min(main.length * ANSWER_TIME // max(now - main.began, ANSWER_TIME), PROBE_HEADERS_MAX)
        rested = [peer for peer in self._candidates(now) if self._records[peer].is_rested(main, now)]
        if validators := [peer for peer in rested if peer in seats]:
            self._start(draw_peer(self._random, validators, seats, by_seats=True), count)
        # A peer's doublings lengthen its own attempt, but keep no other waiting.
        if main.began + main.allowance <= now and (others := [peer for peer in rested if peer not in seats]):
            self._start(others[0], count)

    def _candidates(self, now: int) -> list[bytes]:
        """Return the peers without an attempt that claim the needed blocks, those first that have waited longest."""
        # A peer's status gives its `height`, and its `first` block that is not pruned.
        statuses = (
            (peer, tip) for peer in self._links if peer not in self._attempts and (tip := self._links.status(peer))
        )
        peers = [
            peer for peer, tip in statuses if tip.height >= self.trusted.number and tip.first <= self._base.number + 1
        ]
        return sorted(peers, key=lambda peer: self._records.setdefault(peer, _PeerRecord(now)).waits_since)

    def _deadline(self, attempt: _Attempt) -> int:
        """Return the time at which the attempt is both overdue and silent."""
        return max(self._overdue_from(attempt), attempt.asked_at + (TIMEOUT << self._records[attempt.peer].doublings))

    def _is_overtaken(self, attempt: _Attempt, now: int) -> bool:
        """Return whether an overdue attempt must yield. A validator's never does, since invented headers are faster."""
        seats = self._seats()
        if attempt.peer in seats or now < self._overdue_from(attempt):
            return False
        waiting = (self._records[peer] for peer in self._candidates(now) if peer in seats)
        if attempt is self._main and any(record.ns_per_header is not None for record in waiting):
            return True  # a validator that has answered properly takes over
        return any(one.outpaces(attempt, now) for one in self._attempts.values())

    def _may_continue(self, attempt: _Attempt, *, is_first_answer: bool) -> bool:
        """Return whether an attempt is the main one, or beats it; at its first answer, those of all validators too."""
        main, seats, now = self._main, self._seats() if is_first_answer else {}, self._out.now
        rivals = (one for one in self._attempts.values() if one is not attempt and (one is main or one.peer in seats))
        return attempt is main or all(attempt.length > one.length or attempt.outpaces(one, now) for one in rivals)

    def _overdue_from(self, attempt: _Attempt) -> int:
        return attempt.began + (attempt.allowance << self._records[attempt.peer].doublings)

    def _start(self, peer: bytes, count: int) -> _Attempt:
        attempt = self._attempts[peer] = _Attempt(peer, self._out.now, bytearray(self._base.hash))
        self._request_headers(attempt, count)
        return attempt

    def _end(self, attempt: _Attempt) -> None:
        """End an attempt that has failed."""
        del self._attempts[attempt.peer]
        if (record := self._records.get(attempt.peer)) is not None:
            # A heavy liar whose attempts fail would otherwise win all draws.
            record.waits_since, record.ns_per_header = self._out.now, None
            record.rests_until = self._out.now + TIMEOUT * len(self._seats().keys() & self._records)
        if attempt is self._main:
            self._main = None

    def _request_headers(self, attempt: _Attempt, count: int) -> None:
        self._request = attempt.request = self._request + 1
        attempt.asked_at, count = self._out.now, min(max(count, HEADERS_MIN), HEADERS_PER_REQUEST_MAX)
        self.owing.add(attempt.peer)
        # The second argument lists hashes that we have. The peer sends the headers after it, towards `target`.
        request = GetHeaders(attempt.request, (bytes(attempt.hashes[-HASH_BYTES:]),), count, target=self.trusted.hash)
        self._out.transmit((attempt.peer,), Lane.BLOCKS, wire.encode_get_headers(request), "get-headers")

    def answered(self, peer: bytes, answer: Headers) -> None:
        """Extend a peer's hash chain by its headers; then request more, complete the proof, or end its attempt.

        A peer on another chain is not penalised: it may have been deceived itself, or the operator's block may be
        wrong.
        """
        attempt, now = self._attempts.get(peer), self._out.now
        if attempt is None or answer.request != attempt.request:
            return
        self.owing.discard(peer)
        length_before, length_needed = attempt.length, self.trusted.number - self._base.number + 1
        for header, _certificate in answer.items[: length_needed - length_before]:
            if header.parent_hash != attempt.hashes[-HASH_BYTES:]:
                break
            attempt.hashes += header.hash
        attempt.last_ns_per_header = (now - attempt.asked_at) // max(attempt.length - length_before, 1)
        if attempt.length == length_needed and attempt.hashes.endswith(self.trusted.hash):
            self.is_proven, self._proven_hashes, self._attempts, self._main = True, attempt.hashes, {}, None
            self._out.cancel_timer(OWNER, "next")
            self._on_proven()
        elif attempt.length in (length_before, length_needed):
            mark("past-unproven")
            self._main_from = now + PAUSE
            self._end(attempt)
        elif self._may_continue(attempt, is_first_answer=length_before == 1):
            self._request_headers(attempt, ANSWER_TIME // max(attempt.last_ns_per_header, 1))
        else:
            seats = self._seats()
            alike = sum((one in seats) == (peer in seats) for one in self._records)
            record, took = self._records[peer], now - attempt.began
            del self._attempts[peer]  # it was merely slower, and keeps its place in the queue
            record.rests_until, record.ns_per_header = now + REST_FACTOR * alike * took, attempt.ns_per_header(now)
        self.look()

    def fired(self, _: str) -> None:
        """Handle the one timer, "next"."""
        self.look()
