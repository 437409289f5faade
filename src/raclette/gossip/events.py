"""Input events and output effects of the gossip state machine.

An item's 32-byte id is the hash of its payload, computed by the receiver so that it cannot be forged. The node
validates, stores and serves the payloads. `now` is in nanoseconds.
"""

from enum import IntEnum
from typing import NamedTuple, TypeAlias


class Topic(IntEnum):
    """A kind of item; each has its own tree."""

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
    """A frame of payloads arrived; `ids` are theirs. Answered by `Deliver` with those never seen before."""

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
    """A peer had these items already: it wants announcements of what comes to us the same way."""

    now: int
    peer: bytes
    topic: Topic
    ids: tuple[bytes, ...]


class Publish(NamedTuple):
    """A request to forward valid items. `origin` is the sending peer, or None for local items, which may repeat."""

    now: int
    topic: Topic
    ids: tuple[bytes, ...]
    origin: bytes | None = None


class Learned(NamedTuple):
    """Items that arrived in a block or by sync; they are neither requested nor forwarded."""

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
    """A timer that the machine set. The links of the peers in `moving` are busy with a transfer."""

    now: int
    name: str
    moving: frozenset[bytes] = frozenset()


Event: TypeAlias = (
    PeerUp | PeerDown | GotItems | GotIHave | GotGraft | GotPrune | Publish | Learned | Offer | TimerFired
)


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
    """`TimerFired(name)` after `delay` nanoseconds; replaces a running timer of that name."""

    name: str
    delay: int


Effect: TypeAlias = Deliver | SendItems | SendControl | SetTimer
