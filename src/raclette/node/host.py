"""Interface between the node and its host, which is the live process or the simulator.

The same node code runs in both, because it is a state machine: the host owns clock, sockets, timers, threads, signature
checks and the nonce search. It passes each `NodeEvent` to `HostedNode.handle`, and executes the returned `HostEffect`s
strictly in order. For example, when a peer sends a proposal:

1. The host passes the encoded message (a *frame*) to the node's `Gate`, possibly on another thread. The gate decodes it
   and verifies its *claims*, which are signatures with their authors and messages.
2. The node gets the resulting `Parcel` in a `Delivered` event, or `Misbehaved` if the gate refused the frame.
3. The node stores its vote and returns `Flush`, then `Transmit`, so that the vote is on disk before any peer sees it.
   The host may serve several flushes with one fsync.

The `runtime_checkable` protocols are optional abilities of a gate or node, which a host detects with `isinstance`.
`now` is the host's time in nanoseconds, `peer` a node's public key, and a *link* the connection to a peer.
"""

from collections.abc import Iterator, Mapping, Sequence
from enum import IntEnum
from typing import Any, NamedTuple, Protocol, runtime_checkable

from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.engine.effects import CancelTimer, Seal, SetTimer, StopSealing
from raclette.primitives.errors import Refused
from raclette.primitives.signing import Claim, Verifier
from raclette.primitives.units import SECOND

# A peer that sends a larger frame is disconnected. Honest blocks stay under BLOCK_BYTES_MAX (2 MiB); the rest is
# headroom for certificates and view-change proofs.
FRAME_BYTES_MAX = 4 * 1024 * 1024


class Lane(IntEnum):
    """A link's queues by priority: a lower lane is sent first, so a flood of transactions never starves votes."""

    CONSENSUS = 0
    BLOCKS = 1
    TRANSACTIONS = 2


_BY_RANK = tuple(Lane)
# The orders in which a host searches the lanes for the next received frame; it cycles through them. Of eight turns, one
# puts BLOCKS first and one TRANSACTIONS: a node that reconnects gets a long backlog of consensus messages, and can use
# them only once blocks arrive too. The promoted lane appears twice in its order, which is harmless.
TURNS = (_BY_RANK,) * 3 + ((Lane.BLOCKS, *_BY_RANK),) + (_BY_RANK,) * 3 + ((Lane.TRANSACTIONS, *_BY_RANK),)


class Parcel(NamedTuple):
    """A frame that has passed the gate: decoded, every claim true, every transaction's author proven.

    `kind` names the content for accounting ("pre-prepare", "transactions", "headers"...); `size` is the frame's bytes.
    """

    kind: str
    content: Any  # the decoded message, for the node; its type depends on `kind`
    size: int


class DeferringVerifier:
    """A verifier for one frame, which lets the gate leave slow checks to the host.

    The gate may add claims to `deferred` instead of calling `holds`. The host must verify all of them before it
    delivers the parcel.
    """

    def __init__(self, verifier: Verifier) -> None:
        self._verifier = verifier
        self.deferred: list[Claim] = []
        # Set by the gate for a long run of headers, after which more will follow, so that a worker process pays off.
        self.is_bulk = False

    def holds(self, claim: Claim) -> bool:
        """Verify a claim at once."""
        return self._verifier.holds(claim)


class Gate(Protocol):
    """Decoder and verifier of untrusted frames. Pure and thread-safe; keeps only a bounded cache."""

    def open(self, frame: bytes, verifier: Verifier) -> Parcel:
        """Decode, check claims, recover authors. Raises PeerFault (reason says why). Never any other exception."""

    def is_heavy(self, frame: bytes) -> bool:
        """Return whether `open` would take more than about 0.1 ms, so that a thread is worthwhile."""


@runtime_checkable
class SplitsFrames(Protocol):
    """A gate that cuts large frames into portions, between which a host can do something else."""

    def cut(self, frame: bytes) -> Sequence[bytes]:
        """Return equivalent smaller frames. Never raises."""


@runtime_checkable
class PreparesFrames(Protocol):
    """A gate that decodes a large frame's transactions in advance, so that its `open` then returns quickly."""

    def prepare(self, frame: bytes) -> Iterator[int]:
        """Yield the number of transactions decoded so far, after every few milliseconds. Raises as `open` does."""


class NodeStarted(NamedTuple):
    """First event, once."""

    now: int


class Connected(NamedTuple):
    """An authenticated link to `peer` is up (both directions)."""

    now: int
    peer: bytes


class Disconnected(NamedTuple):
    """The link is gone."""

    now: int
    peer: bytes


class Delivered(NamedTuple):
    """A parcel from a linked peer."""

    now: int
    peer: bytes
    parcel: Parcel


class Misbehaved(NamedTuple):
    """The host has refused a peer's frame, as malformed or unverifiable. The node lowers that peer's score.

    If the gate has read the frame, `first_byte` tells its type and `size` its bytes.
    """

    now: int
    peer: bytes
    reason: str
    first_byte: bytes = b""
    size: int = 0


class Fired(NamedTuple):
    """The timer of a `SetTimer` effect expired. The sets name peers whose answer may be merely delayed.

    `unheard` peers have frames that have arrived but still wait for the gate. `moving` peers have a link that is busy
    with a transfer, in either direction, behind which a request or its answer may wait.
    """

    now: int
    name: str
    unheard: frozenset[bytes] = frozenset()
    moving: frozenset[bytes] = frozenset()


class Unsent(NamedTuple):
    """The bytes that wait in this machine for each link that has any, whether in its lanes or in its socket.

    The host reports a change before a client's submission, and before a timer while a link is busy.
    """

    now: int
    bytes_by_peer: Mapping[bytes, int]


class NonceFound(NamedTuple):
    """The result of a `Seal` effect, which starts a proof-of-work search: the header with its nonce."""

    now: int
    header: Header


class ClockSet(NamedTuple):
    """The system clock was set back. `now` never decreases, so until the next such event it leads by `ahead` ns."""

    now: int
    ahead: int

    @staticmethod
    def is_due(ahead: int, told: int) -> bool:
        """Return whether a host must report the lead `ahead`, if it last reported `told`.

        It reports a change of at least a second, the resolution of block times, and the end of the lead.
        """
        return ahead != told and (not ahead or abs(ahead - told) >= SECOND)


NodeEvent = NodeStarted | Connected | Disconnected | Delivered | Misbehaved | Fired | Unsent | NonceFound | ClockSet


class Transmit(NamedTuple):
    """Put `frame` in the `lane` of each of `peers`. Non-blocking; a full lane drops (and counts) the frame."""

    peers: tuple[bytes, ...]
    lane: Lane
    frame: bytes
    kind: str  # the message type, for traffic statistics


class Flush(NamedTuple):
    """Durability barrier: no later effect leaves the process before `store.sync()` has returned."""


class Drop(NamedTuple):
    """Cut the link to `peer` and refuse it for `ban` nanoseconds (0: it may come back at once)."""

    peer: bytes
    reason: str
    ban: int


class NewHead(NamedTuple):
    """The head moved: blocks `removed` (old branch, newest first) and `added` (new branch, oldest first)."""

    removed: tuple[Header, ...]
    added: tuple[Header, ...]


class NewFinal(NamedTuple):
    """This block and its ancestors are final."""

    header: Header


class Accepted(NamedTuple):
    """A transaction entered the mempool."""

    transaction: Transaction


class Noted(NamedTuple):
    """Something worth a line in the event log: `what` is a stable slug, `detail` JSON-able."""

    what: str
    detail: dict[str, Any]


# The effects that only report what has happened.
Notice = NewHead | NewFinal | Accepted | Noted
HostEffect = Transmit | Flush | Drop | SetTimer | CancelTimer | Seal | StopSealing | Notice


class HostedNode(Protocol):
    """The node's interface to its host."""

    @property
    def node_id(self) -> bytes:
        """The node's public key."""

    @property
    def gate(self) -> Gate:
        """The gate for this node's incoming frames."""

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        """Process one event and return its effects in order."""

    def submit(self, now: int, transaction: Transaction) -> tuple[HostEffect, ...]:
        """Submit a local client's transaction, decoded by `ledger.decode`. Raises Refused."""


class Gains(NamedTuple):
    """Counts of peers' useful input since the start: new `transactions`, and `answers` with new headers or bodies.

    `explained` also rises with each frame that is no sign of a flood, even if it brings nothing (`live.peer_load`).
    """

    transactions: int
    answers: int
    explained: int = 0


@runtime_checkable
class RatesPeers(Protocol):
    """A node that tells its host which peers and frames it needs."""

    def gains(self) -> Gains:
        """Return the counters of useful input.

        The host limits the processor time that each peer may use. A frame that raises no counter is charged in full.
        """

    def is_needed(self, peer: bytes) -> bool:
        """Return whether the peer is a validator or about to become one; its messages then have priority."""

    def refuses(self, peer: bytes, frame: bytes) -> str:
        """Return the reason for refusing a frame unread, or an empty string. May be called from any thread."""


@runtime_checkable
class AcceptsBatches(Protocol):
    """A node that takes several transactions at once, which costs less for each."""

    def submit_many(
        self, now: int, transactions: Sequence[Transaction]
    ) -> tuple[tuple[HostEffect, ...], list[Refused | None]]:
        """Submit transactions in order; return the effects and each one's refusal or None."""


@runtime_checkable
class MinesOnRequest(Protocol):
    """A node that may be asked for a block."""

    def request_block(self, now: int) -> tuple[HostEffect, ...]:
        """Search for a block on the head at once, with the transactions that wait, or with none. Raises Refused."""


__all__ = [
    "FRAME_BYTES_MAX",
    "Accepted",
    "AcceptsBatches",
    "CancelTimer",
    "Claim",
    "ClockSet",
    "Connected",
    "Delivered",
    "Disconnected",
    "Drop",
    "Fired",
    "Flush",
    "Gains",
    "Gate",
    "HostEffect",
    "HostedNode",
    "Lane",
    "Misbehaved",
    "NewFinal",
    "NewHead",
    "NodeEvent",
    "NodeStarted",
    "NonceFound",
    "Noted",
    "Notice",
    "Parcel",
    "PreparesFrames",
    "RatesPeers",
    "Seal",
    "SetTimer",
    "SplitsFrames",
    "StopSealing",
    "Transmit",
    "Unsent",
]
