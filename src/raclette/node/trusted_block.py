"""The operator's trusted block, and the proof of the past below it.

Removed validators can sign another past with valid certificates (a long-range attack). So before a node imports
anything, it checks that one peer's headers form a hash chain from its own last final block to the trusted one. That is
the *proof*. The node notes each hash (32 bytes a block), and up to the trusted block, sync imports only those blocks.
The requests are ordinary ones, so peers of any version can answer.

An *attempt* asks one peer for all these headers, oldest first. `PastProof` is in one of four states:

- idle: `look` starts an attempt if a suitable peer is connected. `sync_handler.py` calls it on a peer's status message.
- asking (`_peer` is set): `answered` extends the hash chain. After a timeout, `fired` starts over with the next peer.
- paused (`_is_paused`): the headers did not lead to the trusted block. `fired` ends the pause.
- proven (`is_proven`), for good: `allows` now tells which blocks may be imported.

The operator names the trusted block in the node's configuration. That needs a protocol with *terms*, one in which the
validators change their own set by signed *approvals*. Peers are node ids, and times are in nanoseconds. `mark` labels a
rare branch that randomised tests must reach.
"""

import re
from collections.abc import Callable
from typing import NamedTuple

from raclette.chain.chain import Chain
from raclette.chain.header import Header
from raclette.node import wire
from raclette.node.host import Lane
from raclette.node.outbound import Outbound
from raclette.node.peers.links import Links
from raclette.node.sync.messages import HEADERS_PER_REQUEST_MAX, GetHeaders, Headers
from raclette.primitives.errors import GIVE_UP_DATABASE, ConfigError, StoreRefused
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.marks import mark
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import find_protocol
from raclette.protocols.terms import Approvals, has_terms

# The prefix by which the node routes timers to `PastProof.fired`.
OWNER = "trust"
# Request ids from here on are reserved for the proof, which routes their answers to `PastProof.answered`. The frame
# decoder (`gate.py`) drops the certificates in these answers, since the hashes alone prove the headers.
FIRST_REQUEST = 1 << 62
# An attempt may take TIMEOUT, plus TIMEOUT_PER_HEADER for each hash so far, so a peer cannot stall it by trickling
# headers. In case the network is slow, each timeout doubles both for all later attempts, at most DOUBLINGS_MAX times.
TIMEOUT, TIMEOUT_PER_HEADER, DOUBLINGS_MAX = 10 * SECOND, 5 * MILLISECOND, 4
# The pause before the next attempt, after a peer's headers did not lead to the trusted block.
PAUSE = SECOND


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


class PastProof:
    """Proof of the blocks up to `trusted`, from one peer after another. `on_proven` is called once.

    `out` sends messages and sets timers, and `links` holds the connected peers.
    """

    def __init__(
        self, trusted: TrustedBlock, chain: Chain, out: Outbound, links: Links, on_proven: Callable[[], None]
    ) -> None:
        self.trusted, self._out, self._links, self._on_proven = trusted, out, links, on_proven
        self.is_proven = False
        self._base = chain.finalized  # the header from which every attempt starts
        # Concatenated hashes: the i-th is that of block `_base.number + i`. Until `is_proven`, only one peer's claim.
        self._hashes = bytearray()
        # The current attempt asks `_peer`, and started at `_began`. `_doublings` counts the timeouts, up to its limit.
        # `_request` is the id of the last request; answers to earlier ones are ignored.
        self._peer: bytes | None = None
        self._began, self._doublings, self._request = 0, 0, FIRST_REQUEST
        self._is_paused = False
        # Peer -> when it was last chosen.
        self._last_tried_at: dict[bytes, int] = {}
        # The peers from which an answer is expected, for `is_owed` in `sync_handler.py`. One that timed out stays in
        # the set, since its answer may still come.
        self.owing: set[bytes] = set()

    def allows(self, header: Header) -> bool:
        """Return whether the block may be imported: none before the proof, then the proven and all higher ones."""
        start = (header.number - self._base.number) * HASH_BYTES
        is_above = header.number > self.trusted.number
        return self.is_proven and (is_above or self._hashes[start : start + HASH_BYTES] == header.hash)

    def look(self) -> None:
        """Start an attempt unless one is running, with the least recently tried peer that claims the needed blocks."""
        # An attempt whose peer has disconnected no longer counts as running.
        if self.is_proven or self._is_paused or self._peer in self._links.all():
            return
        # Forget disconnected peers.
        self._last_tried_at = {peer: at for peer, at in self._last_tried_at.items() if peer in self._links}
        self.owing.intersection_update(self._links)
        # A peer's status gives its `height`, and its `first` block that is not pruned.
        statuses = ((peer, tip) for peer in self._links if (tip := self._links.status(peer)))
        candidates = [
            peer for peer, tip in statuses if tip.height >= self.trusted.number and tip.first <= self._base.number + 1
        ]
        # The time -1 puts untried peers first. Without a candidate, the proof stays idle.
        self._peer = min(candidates, key=lambda peer: self._last_tried_at.get(peer, -1), default=None)
        if self._peer is not None:
            self._began = self._last_tried_at[self._peer] = self._out.now
            self._hashes = bytearray(self._base.hash)
            self._request_headers(self._peer)

    def _request_headers(self, peer: bytes) -> None:
        """Send the next request, and extend the attempt's deadline for the headers received so far."""
        self._request += 1
        self.owing.add(peer)
        # The second argument lists hashes that we have. The peer sends the headers after it, towards `target`.
        request = GetHeaders(
            self._request, (bytes(self._hashes[-HASH_BYTES:]),), count=HEADERS_PER_REQUEST_MAX, target=self.trusted.hash
        )
        self._out.transmit((peer,), Lane.BLOCKS, wire.encode_get_headers(request), "get-headers")
        timeout = (TIMEOUT + TIMEOUT_PER_HEADER * (len(self._hashes) // HASH_BYTES)) << self._doublings
        # This replaces the running timer of that name.
        self._out.set_timer(OWNER, "next", max(0, self._began + timeout - self._out.now))

    def answered(self, peer: bytes, answer: Headers) -> None:
        """Extend the hash chain by a peer's headers; then request more, complete the proof, or give up on the peer.

        A peer on another chain is not penalised: it may have been deceived itself, or the operator's block may be
        wrong.
        """
        if peer != self._peer or answer.request != self._request:
            return
        self.owing.discard(peer)
        length_before = len(self._hashes)
        for header, _certificate in answer.items[: self._count_missing()]:
            if header.parent_hash != self._hashes[-HASH_BYTES:]:
                break
            self._hashes += header.hash
        if self._count_missing() and len(self._hashes) > length_before:
            self._request_headers(peer)
            return
        # The attempt is over: it has reached the trusted height, or the answer added nothing.
        self._peer = None
        self.is_proven = not self._count_missing() and self._hashes.endswith(self.trusted.hash)
        if self.is_proven:
            self._out.cancel_timer(OWNER, "next")
            self._on_proven()
        else:
            mark("past-unproven")
            self._is_paused = True
            self._out.set_timer(OWNER, "next", PAUSE)

    def _count_missing(self) -> int:
        """Return the number of hashes that are still missing up to the trusted block."""
        return self.trusted.number - self._base.number + 1 - len(self._hashes) // HASH_BYTES

    def fired(self, _: str) -> None:
        """Turn to the next peer. The one timer, "next", ends either a pause or the current peer's time."""
        if self._peer is not None:
            mark("past-proof-timed-out")
            self._doublings = min(self._doublings + 1, DOUBLINGS_MAX)
        self._peer, self._is_paused = None, False
        self.look()
