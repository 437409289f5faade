"""The Byzantine node ("liar") `mutate`: slightly changes one field of its own message, and signs the result.

It does so in random rounds, for random receivers; the others get the true message. A round is a kind of message, a view
and a height. Repetitions of a round's message get the same mutation, which the protocol's `adversary` makes.

Source: Winter et al., "Randomized Testing of Byzantine Fault Tolerant Algorithms" (ByzzFuzz), OOPSLA 2023.
"""

from collections.abc import Sequence

from raclette.engine.message import Message
from raclette.node.host import HostEffect, Transmit
from raclette.sim.liars.by_rounds import LiarByRounds
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter
from raclette.sim.liars.frames import can_forge

# The decision for a round: (mutated message, ids of its receivers), or None if the node is honest in that round.
Lie = tuple[Message, frozenset[bytes]] | None


class Mutate(LiarByRounds[Lie]):
    """Liar that mutates its messages in `percent` % of the rounds."""

    def __init__(self, context: LiarContext) -> None:
        super().__init__(context)
        self._peers = context.peers
        self._percent = context.parameters["percent"]

    def lie(self, effect: Transmit, message: Message) -> Sequence[HostEffect]:
        lie = self.decision(message, lambda: self._draw(message))
        return [effect] if lie is None else self.split(effect, deceived=lie[1], lie=lie[0])

    def _draw(self, message: Message) -> Lie:
        random = self._random
        mutant = self.frames.adversary.mutate(message) if random.chance(self._percent, 100) else None
        deceived = frozenset(random.sample(self._peers, 1 + random.below(len(self._peers))))
        return None if mutant is None else (mutant, deceived)


KIND = LiarKind(
    "mutate",
    "sends slightly altered copies of its messages to some peers",
    Mutate,
    suits=can_forge,
    parameters={"percent": Parameter(20, 1, 100, "percentage of rounds with altered copies")},
)
