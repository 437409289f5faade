"""Base class of liars that decide once per round whether to lie, and keep to it when messages are repeated."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Sequence
from typing import Generic, TypeVar

from raclette.engine.message import Message
from raclette.node.host import Delivered, HostedNode, HostEffect, NodeEvent, Transmit
from raclette.primitives.randomness import Random
from raclette.sim.liars.contract import Scene
from raclette.sim.liars.forging import Forger, Round
from raclette.sim.liars.liar import Liar

# Rounds whose draw is remembered: messages of a round are repeated for a while, not for ever.
_ROUNDS_MAX = 256

Mood = TypeVar("Mood")


class LiarByRounds(Liar, ABC, Generic[Mood]):
    """Liar whose subclass replaces the messages (`lie`) that `forger` decodes and signs."""

    def __init__(self, inner: HostedNode, forger: Forger, scene: Scene) -> None:
        super().__init__(inner)
        self.forger = forger
        self._random: Random = scene.random
        self._rounds: dict[Round, Mood] = {}

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        if isinstance(event, Delivered):
            self.forger.hear(event)
        return super().handle(event)

    def twist(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        out: list[HostEffect] = []
        for effect in effects:
            if isinstance(effect, Transmit) and (message := self.forger.open(effect.frame)) is not None:
                out += self.lie(effect, message)
            else:
                out.append(effect)
        return tuple(out)

    @abstractmethod
    def lie(self, effect: Transmit, message: Message) -> Sequence[HostEffect]:
        """Return the effects that replace `effect`, which carries `message`."""

    def mood(self, message: Message, draw: Callable[[], Mood]) -> Mood:
        """Return the decision for the message's round, drawing it on first use."""
        place = self.forger.round_of(message)
        if place not in self._rounds:
            self._rounds[place] = draw()
            if len(self._rounds) > _ROUNDS_MAX:
                del self._rounds[next(iter(self._rounds))]
        return self._rounds[place]

    def split(self, effect: Transmit, deceived: Collection[bytes], lie: Message) -> list[HostEffect]:
        """Send `lie` to the `deceived` peers and the true message to the others."""
        true = tuple(peer for peer in effect.peers if peer not in deceived)
        false = tuple(peer for peer in effect.peers if peer in deceived)
        told: list[HostEffect] = [effect._replace(peers=true)] if true else []
        return [*told, self.forger.wrap(false, lie)] if false else told
