"""Base class of liars that decide once per round whether to lie, and keep to it when messages are repeated.

A *liar* is a simulated Byzantine node, which alters the effects of the honest node inside it. A *round* is a kind of
message with its view and height (`Position`). `Frames` decodes (`open`) and encodes (`wrap`) consensus messages, and
holds the protocol's `adversary`, which forges them.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Sequence

from raclette.engine.message import Message
from raclette.node.host import HostEffect, NodeEvent, Transmit
from raclette.primitives.randomness import Random
from raclette.sim.harness.adversary import Position, keep
from raclette.sim.liars.contract import LiarContext
from raclette.sim.liars.frames import Frames
from raclette.sim.liars.liar import Liar

# Most decisions that are remembered. Old ones can go, since a round's messages are repeated only for a while.
_ROUNDS_MAX = 256


class LiarByRounds[Decision](Liar, ABC):
    """Liar whose subclass replaces, in `lie`, the consensus messages that its node sends."""

    def __init__(self, context: LiarContext) -> None:
        self.frames = Frames(context)
        super().__init__(self.frames.node)
        self._random: Random = context.random
        self._decisions: dict[tuple[int, Position], Decision] = {}

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        self.frames.hear(event)  # the adversary collects received messages for its forgeries
        return super().handle(event)

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        out: list[HostEffect] = []
        for effect in effects:
            if isinstance(effect, Transmit) and (message := self.frames.open(effect.frame)) is not None:
                out += self.lie(effect, message)
            else:
                out.append(effect)
        return tuple(out)

    @abstractmethod
    def lie(self, effect: Transmit, message: Message) -> Sequence[HostEffect]:
        """Return the effects that replace `effect`, which carries `message`."""

    def decision(self, message: Message, draw: Callable[[], Decision]) -> Decision:
        """Return the decision for the message's round, drawing it on first use."""
        # Each validator set has a new engine with its own rounds, so the key includes the number of the set.
        round_key = self.frames.bare.number, self.frames.adversary.position_of(message)
        if round_key not in self._decisions:
            keep(self._decisions, round_key, draw(), _ROUNDS_MAX)  # evicts the oldest entry if full
        return self._decisions[round_key]

    def split(self, effect: Transmit, deceived: Collection[bytes], lie: Message) -> list[HostEffect]:
        """Send `lie` to the `deceived` peers and the true message to the others."""
        other_peers = tuple(peer for peer in effect.peers if peer not in deceived)
        deceived_peers = tuple(peer for peer in effect.peers if peer in deceived)
        truthful: list[HostEffect] = [effect._replace(peers=other_peers)] if other_peers else []
        return [*truthful, self.frames.wrap(deceived_peers, lie)] if deceived_peers else truthful
