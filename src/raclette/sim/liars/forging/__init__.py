"""Adapters that let simulated Byzantine nodes (*liars*) use a custom protocol's module `lab.forger`.

A liar wraps an honest node and falsifies what it sends. It normally uses two objects: `Frames` converts between
*frames* (bytes on the wire) and messages, and the protocol's `Adversary` alters messages. A custom protocol may instead
supply one *forger* for both jobs, the result of `lab.forger.make_forger(node)`. This module puts it behind both APIs.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple, TypeAlias

from raclette.engine.message import Message
from raclette.node.host import Delivered, Lane, NodeEvent, Transmit
from raclette.node.wire import ConsensusMessage
from raclette.sim.harness.adversary import Adversary, Position
from raclette.sim.liars.contract import LiarContext
from raclette.sim.liars.frames import Frames
from raclette.sim.wrapped_engine import BareEngine

# The user's object. It has the methods that the classes below call, and `votes`: the kinds of votes, in casting order.
Forger: TypeAlias = Any
Round = Position  # for forgers to import; their `round_of` returns a message's kind, view and height


class Forged(NamedTuple):
    """The result of a forger's `forge`: a fabricated frame."""

    what: str  # the name of the forgery
    frame: bytes
    kind: str  # the kind of message
    refused: bool  # whether it fails an honest node's checks of format and signatures


class _Delegating(Adversary[None]):
    """An adversary that calls the forger, with the inherited `random`. `[None]`: it reads no engine's state."""

    forger: Forger  # set by `ForgerFrames._begin`

    def position_of(self, message: Any) -> Any:
        """Return the message's `Position`."""
        return self.forger.round_of(message)

    def mutate(self, message: Any) -> Any:
        """Return the message with one field slightly changed, or None."""
        return self.forger.mutate(message, self.random)

    def rival(self, message: Any, rivals: dict[bytes, Any]) -> Any:
        """Return a valid conflicting message, or None. Liars share `rivals`: block hash -> its competing block."""
        return self.forger.rival(message, rivals, self.random)

    def with_other_proof(self, message: Message) -> Any:
        """Return a valid variant of the message with older or fewer certificates, or None."""
        return self.forger.twist(message, self.random)

    def junk(self) -> Any:
        """Return a valid but useless message for flooding, or None."""
        return self.forger.junk(self.random)


class ForgerFrames(Frames):
    """Frames that the protocol's forger reads, alters and makes.

    The base class sets `node` (the liar's honest node) and `_context`. It calls `_begin` in its constructor, and again
    whenever the node replaces its consensus engine: after a change of validators or an error.
    """

    def __init__(self, context: LiarContext, module: Any) -> None:
        self._module = module  # the protocol's `lab.forger`; set first, since `_begin` needs it
        super().__init__(context)

    def _begin(self, bare: BareEngine) -> None:
        """Create a forger, and replace the `self.adversary` that the base method sets by one that uses the forger."""
        super()._begin(bare)
        self._forger: Forger = self._module.make_forger(self.node)
        self.adversary = adversary = _Delegating(self.adversary.replica, self._context.random)
        adversary.forger = self._forger
        adversary.votes = self._forger.votes

    def hear(self, event: NodeEvent) -> ConsensusMessage | None:
        """Show a received frame to the forger; return the event's consensus message, or None if it has none."""
        if isinstance(event, Delivered):
            self._forger.hear(event)
        return super().hear(event)

    def open(self, frame: bytes) -> Any:
        """Decode an outgoing frame; return its `Message` if a liar may replace it, else None."""
        return self._forger.open(frame)

    def wrap(self, peers: Sequence[bytes], message: Message) -> Any:
        """Return the `Transmit` effect that sends the encoded message to these node ids."""
        return self._forger.wrap(peers, message)

    def forge(self, *, refused: bool) -> tuple[str, Transmit] | None:
        """Return a forgery's name and its `Transmit`, or None. `refused` selects the sort of forgery: see `Forged`."""
        made = self._forger.forge(self.adversary.random, refused=refused)
        # The caller fills in the empty tuple of receivers. The lane is the frame's send queue.
        return None if made is None else (made.what, Transmit((), Lane.CONSENSUS, made.frame, made.kind))
