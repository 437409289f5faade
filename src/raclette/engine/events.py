"""Events: the inputs of a consensus engine, which answers each with effects (`engine.effects`).

They come from the *host*, the node or simulator that drives the engine. Each carries `now`, in nanoseconds since 1970
(virtual time in the simulator). A *certificate* is a quorum's signatures that prove a block final.
"""

from typing import NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.message import Message

NodeId = bytes


class Started(NamedTuple):
    """The host is ready; whatever the engine persisted before was given to its constructor."""

    now: int


class Received(NamedTuple):
    """A message with verified signatures. `peer` delivered it and need not be its author."""

    now: int
    peer: NodeId
    message: Message


class Gathered(NamedTuple):
    """A batch of votes that the host held back and counted for the engine (`vote_counting`).

    They are in order of arrival, and each was received directly from its author.
    """

    now: int
    votes: tuple[Message, ...]


class BlockReceived(NamedTuple):
    """A block with a known parent. `certificate` is empty or verified; `peer` is None if it is from the local store."""

    now: int
    peer: NodeId | None
    block: Block
    certificate: bytes


class AncestorReceived(BlockReceived):
    """A decided block without a certificate of its own.

    It is an ancestor of a certified block, or its branch ends at a *reset*, where operators replaced the validators
    without a vote (see `OptionalMembers.ends_term`).
    """

    __slots__ = ()


class TimerFired(NamedTuple):
    """The timer set under `name` has run out."""

    now: int
    name: str


class Sealed(NamedTuple):
    """The host found a nonce: `header` is the sealed form of the one in the last `Seal` effect."""

    now: int
    header: Header


class Pending(NamedTuple):
    """Transactions are pending: sent when the mempool becomes non-empty, and after each adopted block while it is.

    Also sent when an empty block is due; `patient` then says that it is too early to suspect the leader.
    """

    now: int
    patient: bool = False


Event = Started | Received | Gathered | BlockReceived | TimerFired | Sealed | Pending
