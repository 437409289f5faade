"""The operator's trusted block, and the proof of the past below it.

Removed validators can sign another past with valid certificates (a long-range attack). So before a node imports
anything, it checks that one peer's headers form a hash chain from its own last final block to the trusted one. That is
the *proof*. The node notes each hash (32 bytes a block), and up to the trusted block, sync imports only those blocks.
The requests are ordinary ones, so peers of any version can answer.

The operator names the trusted block in the node's configuration, and `sync_handler.py` runs the proof. It applies only
to protocols with *terms*, in which the validators change their own set by signed *approvals*. Times are in nanoseconds.
`mark` labels a rare branch that randomised tests must reach.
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
# The proof's request ids begin here. The frame decoder (`gate.py`) ignores the certificates in their answers.
FIRST_REQUEST = 1 << 62
# A peer's timeout for the whole proof is TIMEOUT, plus TIMEOUT_PER_HEADER for each header that it has delivered. Both
# double whenever a peer times out, at most DOUBLINGS_MAX times.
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
    def parse(cls, text: str) -> "TrustedBlock":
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
        self._base = chain.finalized
        # The concatenated block hashes from `_base` on. Until the proof is complete, they are one peer's claim.
        self._hashes = bytearray()
        # The peer that is being asked, since the time `_began`. `_request` is the id of the last request.
        self._peer: bytes | None = None
        self._began, self._doublings, self._request = 0, 0, FIRST_REQUEST
        self._is_paused = False
        # Peer -> when it was last chosen.
        self._last_tried_at: dict[bytes, int] = {}
        # The peers with an unanswered request, also of an attempt that timed out. Only `sync_handler.py` consults this.
        self.owing: set[bytes] = set()

    def allows(self, header: Header) -> bool:
        """Return whether the block may be imported: the proof is complete, and contains it or ends below it."""
        start = (header.number - self._base.number) * HASH_BYTES
        is_above = header.number > self.trusted.number
        return self.is_proven and (is_above or self._hashes[start : start + HASH_BYTES] == header.hash)

    def look(self) -> None:
        """Start an attempt unless one is running, with the least recently tried peer that claims the needed blocks."""
        # An attempt whose peer has disconnected no longer counts as running.
        if self.is_proven or self._is_paused or self._peer in self._links.all():
            return
        self._last_tried_at = {peer: at for peer, at in self._last_tried_at.items() if peer in self._links}
        self.owing.intersection_update(self._links)
        # A peer's status gives its `height`, and its `first` block that is not pruned.
        tips = ((peer, tip) for peer in self._links if (tip := self._links.status(peer)))
        candidates = [
            peer for peer, tip in tips if tip.height >= self.trusted.number and tip.first <= self._base.number + 1
        ]
        self._peer = min(candidates, key=lambda peer: self._last_tried_at.get(peer, -1), default=None)
        if self._peer is not None:
            self._began = self._last_tried_at[self._peer] = self._out.now
            self._hashes = bytearray(self._base.hash)
            self._request_headers(self._peer)

    def _request_headers(self, peer: bytes) -> None:
        """Send the next request, and extend the attempt's deadline for the headers received so far."""
        self._request += 1
        self.owing.add(peer)
        # Request the headers that follow the last hash so far (the locator), on the branch of the trusted block.
        request = GetHeaders(
            self._request, (bytes(self._hashes[-HASH_BYTES:]),), count=HEADERS_PER_REQUEST_MAX, target=self.trusted.hash
        )
        self._out.transmit((peer,), Lane.BLOCKS, wire.encode_get_headers(request), "get-headers")
        timeout = (TIMEOUT + TIMEOUT_PER_HEADER * (len(self._hashes) // HASH_BYTES)) << self._doublings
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
