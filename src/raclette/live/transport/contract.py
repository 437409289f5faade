"""The transport interface: authenticated links between nodes, with opaque payloads.

A transport keeps at most one link per peer, dials and redials the peers passed to `want`, and never blocks: `send`
queues a frame in one of three lanes; a full lane drops and counts it. Order is kept within a lane, and a lower lane
overtakes a higher. The handler runs on the same event loop and must not block. `exam.check_transport` tests this.
"""

from collections.abc import Callable
from dataclasses import dataclass
from enum import IntEnum
from typing import NamedTuple, Protocol, TypeAlias, runtime_checkable

from raclette.node.host import Lane


class Role(IntEnum):
    """What a process is, as it says in its hello."""

    NODE = 0
    TRACKER = 1


Admission: TypeAlias = Callable[[bytes, Role | None], str]
"""Return why a peer with this id and role may not connect, or "". The role is None in a request for genesis."""


class Service(IntEnum):
    """The component of the receiving process that a frame is for."""

    TRANSPORT = 0
    NODE = 1
    TRACKER = 2


class ChainIdentity(NamedTuple):
    """Which chain a process belongs to; links form only between equal ones."""

    chain_id: int
    genesis_hash: bytes


class PeerAddress(NamedTuple):
    """A peer to dial. The link is accepted only if the other side proves to be `node_id`."""

    node_id: bytes
    host: str
    port: int

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{self.node_id.hex()}@{host}:{self.port}"


@dataclass(frozen=True, slots=True)
class PeerHello:
    """A peer's description of itself.

    Only `node_id` is proven. `instance` is random for each process, so that a restarted peer is not locked out by its
    own dead connection. `software` is the peer's `version.software()`, or empty. `rules` is its `RULES_KNOWN`, or 0 for
    a release without validator changes.
    """

    node_id: bytes
    host: str
    port: int
    name: str
    role: Role
    instance: bytes
    software: str = ""
    rules: int = 0


class LinkStatus(NamedTuple):
    """Status of a link: `queued_bytes` per lane, `round_trip` in ns (0: unknown), frames `dropped` by full lanes."""

    hello: PeerHello
    address: str
    dialled: bool
    round_trip: int
    queued_bytes: tuple[int, ...]
    dropped: int


class TransportHandler(Protocol):
    """Receiver of a transport's events. Called on the event loop."""

    def on_up(self, hello: PeerHello) -> None:
        """Handle a new link to a peer."""

    def on_down(self, peer: bytes, reason: str) -> None:
        """Handle the end of a link that `on_up` reported."""

    def on_frame(self, peer: bytes, service: Service, lane: Lane, frame: bytes) -> None:
        """Handle a linked peer's frame that is not for the transport itself."""

    def on_fault(self, peer: bytes, reason: str) -> None:
        """Handle a peer's violation of the transport protocol; the link closes afterwards."""


class Transport(Protocol):
    """Authenticated links to peers."""

    node_id: bytes

    async def start(self, handler: TransportHandler) -> None:
        """Listen (if so configured) and dial what is wanted. Raises ConfigError if the port cannot be had."""

    async def stop(self) -> None:
        """Say goodbye, let what is queued leave for a short while, close everything. Idempotent."""

    def send(
        self, peers: tuple[bytes, ...], lane: Lane, frame: bytes, kind: str, service: Service = Service.NODE
    ) -> None:
        """Queue `frame` for each of `peers` that is linked. `kind` is for accounting."""

    def want(self, address: PeerAddress) -> None:
        """Keep a link to this peer from now on. A second call replaces the address."""

    def unwant(self, peer: bytes) -> None:
        """Stop dialling this peer; a link that is up stays."""

    def drop(self, peer: bytes, reason: str, ban: int) -> None:
        """Cut the link, and refuse the peer for `ban` nanoseconds."""

    def pause(self, peer: bytes) -> None:
        """Stop reading from this peer until `resume`, so that TCP applies back-pressure."""

    def resume(self, peer: bytes) -> None:
        """Read again."""

    def links(self) -> tuple[LinkStatus, ...]:
        """Return the links that are up, oldest first."""


@runtime_checkable
class ValuesPeers(Protocol):
    """A handler that tells which peers keep their place when a transport has too many."""

    def is_validator(self, peer: bytes) -> bool:
        """Return whether consensus needs this peer."""

    def usefulness(self, peer: bytes) -> int:
        """Return how many useful frames the peer has sent, over all its links."""


@runtime_checkable
class LocatesPeers(Protocol):
    """A transport that knows where its peers are."""

    def network(self, peer: bytes) -> str:
        """Return the network of a linked peer, with whose other members it shares limits."""


@runtime_checkable
class ReportsProgress(Protocol):
    """A transport that knows which of its links are slow and in use, so that the node's deadlines can wait for them."""

    def moving(self) -> frozenset[bytes]:
        """Return the peers whose link is busy with a transfer, in either direction."""
