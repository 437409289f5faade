"""Support for a custom protocol that has a module `lab.forger` instead of an `ADVERSARY`.

Both tell *liars* (simulated Byzantine nodes) how to falsify the protocol's messages. An `Adversary` works on decoded
messages. A *forger*, the result of the module's `make_forger(node)`, also decodes and encodes the frames itself. This
module adapts it to `Frames` and `Adversary`, which document the methods.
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

# An object with the attribute `votes` and the methods that the classes below call.
Forger: TypeAlias = Any
Round = Position  # what a forger's `round_of` returns: a message's kind, view and height


class Forged(NamedTuple):
    """The result of a forger's `forge`: a fabricated frame."""

    what: str  # the name of the forgery
    frame: bytes
    kind: str  # the kind of message
    refused: bool  # whether it fails an honest node's checks of format and signatures


class _Delegating(Adversary[None]):
    """An adversary that passes each call on to the forger."""

    forger: Forger

    def position_of(self, message: Any) -> Any:
        return self.forger.round_of(message)

    def mutate(self, message: Any) -> Any:
        return self.forger.mutate(message, self.random)

    def rival(self, message: Any, rivals: dict[bytes, Any]) -> Any:
        return self.forger.rival(message, rivals, self.random)

    def with_other_proof(self, message: Message) -> Any:
        return self.forger.twist(message, self.random)

    def junk(self) -> Any:
        return self.forger.junk(self.random)


class ForgerFrames(Frames):
    """Frames that the protocol's forger reads, alters and makes."""

    def __init__(self, context: LiarContext, module: Any) -> None:
        self._module = module
        super().__init__(context)

    def _begin(self, bare: BareEngine) -> None:
        """Create a new forger whenever the node starts a new engine."""
        super()._begin(bare)
        self._forger: Forger = self._module.make_forger(self.node)
        self.adversary = adversary = _Delegating(self.adversary.replica, self._context.random)
        adversary.forger, adversary.votes = self._forger, self._forger.votes

    def hear(self, event: NodeEvent) -> ConsensusMessage | None:
        if isinstance(event, Delivered):
            self._forger.hear(event)
        return super().hear(event)

    def open(self, frame: bytes) -> Any:
        return self._forger.open(frame)

    def wrap(self, peers: Sequence[bytes], message: Message) -> Any:
        return self._forger.wrap(peers, message)

    def forge(self, *, refused: bool) -> tuple[str, Transmit] | None:
        made = self._forger.forge(self.adversary.random, refused=refused)
        # The caller sets the receivers.
        return None if made is None else (made.what, Transmit((), Lane.CONSENSUS, made.frame, made.kind))
