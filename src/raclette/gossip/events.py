"""Input events and output effects of the gossip state machine (`machine.py`), which implements Plumtree.

The node passes events to the machine and carries out the effects that it returns. An *eager* link carries payloads at
once; a *lazy* link carries only announcements of their ids. An item's *origin* is the peer from which the forwarding
node received it. One link can be eager for the items of one origin, and lazy for those of another.

An *item* is a transaction or a block message. Its 32-byte id is a hash, computed by the receiver so that it cannot be
forged. The machine sees only ids: the node validates, stores and serves the payloads. `peer` is a node id, and `now` is
in nanoseconds.
"""

from collections.abc import Collection
from enum import IntEnum
from typing import NamedTuple


class Topic(IntEnum):
    """A kind of item. Each is broadcast separately, with its own eager and lazy links."""

    TRANSACTIONS = 0
    BLOCKS = 1


class Verb(IntEnum):
    """Plumtree's control messages."""

    IHAVE = 0  # announces items
    GRAFT = 1  # requests items and makes the link eager
    PRUNE = 2  # reports duplicates and makes the link lazy for their origin


class PeerUp(NamedTuple):
    """A link is up."""

    now: int
    peer: bytes


class PeerDown(NamedTuple):
    """A link is gone."""

    now: int
    peer: bytes


class GotItems(NamedTuple):
    """A peer sent the payloads of `ids`. The machine answers with a `Deliver` of the ids that are new to it."""

    now: int
    peer: bytes
    topic: Topic
    ids: tuple[bytes, ...]


class GotIHave(NamedTuple):
    """A peer announces items."""

    now: int
    peer: bytes
    topic: Topic
    ids: tuple[bytes, ...]


class GotGraft(NamedTuple):
    """A peer wants these items, and to be an eager neighbour."""

    now: int
    peer: bytes
    topic: Topic
    ids: tuple[bytes, ...]


class GotPrune(NamedTuple):
    """A peer received `ids` as duplicates, and wants only announcements of further items from their origins."""

    now: int
    peer: bytes
    topic: Topic
    ids: tuple[bytes, ...]


class Publish(NamedTuple):
    """A request to forward valid items.

    `origin` is the peer that sent them, or None for this node's own, which may be published more than once.
    `audience` names the neighbours that need this node's copy, if not all do. The others get nothing, or of its own
    items an announcement, until they request an item of this origin. `is_busy` says that most links have a queue,
    and `is_saturated` that the uplink is overloaded; the audience then gets the only copies.
    """

    now: int
    topic: Topic
    ids: tuple[bytes, ...]
    origin: bytes | None = None
    audience: Collection[bytes] | None = None
    is_busy: bool = False
    is_saturated: bool = False


class Learned(NamedTuple):
    """Items that arrived in a block or by the download of missed blocks. They are neither requested nor forwarded."""

    now: int
    topic: Topic
    ids: tuple[bytes, ...]


class Offer(NamedTuple):
    """A request to announce held items to one peer, after it connects or a partition heals."""

    now: int
    peer: bytes
    topic: Topic
    ids: tuple[bytes, ...]


class TimerFired(NamedTuple):
    """The expiry of a `SetTimer`.

    `moving` holds the peers whose links are busy with a transfer; they get more time to answer a GRAFT.
    """

    now: int
    name: str
    moving: frozenset[bytes] = frozenset()


type Event = PeerUp | PeerDown | GotItems | GotIHave | GotGraft | GotPrune | Publish | Learned | Offer | TimerFired


class Deliver(NamedTuple):
    """New items that the node must validate, store and, if valid, `Publish`."""

    peer: bytes
    topic: Topic
    ids: tuple[bytes, ...]


class SendItems(NamedTuple):
    """A request to send the payloads of `ids` that are still held to each of `peers`."""

    peers: tuple[bytes, ...]
    topic: Topic
    ids: tuple[bytes, ...]


class SendControl(NamedTuple):
    """A request to send a control message."""

    peers: tuple[bytes, ...]
    verb: Verb
    topic: Topic
    ids: tuple[bytes, ...]


class SetTimer(NamedTuple):
    """A request for the event `TimerFired` after `delay` nanoseconds. It replaces a running timer of that name."""

    name: str
    delay: int


type Effect = Deliver | SendItems | SendControl | SetTimer
