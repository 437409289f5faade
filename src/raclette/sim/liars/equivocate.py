"""The Byzantine node ("liar") `equivocate`: sends conflicting messages of one round to two halves of the network.

As leader it proposes two valid blocks and lets each half build its own chain; as voter it votes for each half's block,
or for one that does not exist. Accomplices share the halves and the rival blocks, so f+1 of them fork a protocol that
tolerates f. Sometimes it sends both messages to all peers, which must then keep them as evidence. Unlike `twins`, it
needs an adversary that signs the protocol's messages.
"""

from collections.abc import Sequence

from raclette.engine.message import Message
from raclette.node.host import HostEffect, Transmit
from raclette.sim.liars.by_rounds import LiarByRounds
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter
from raclette.sim.liars.frames import can_forge


class Equivocate(LiarByRounds[tuple[bool, bool]]):
    """Liar that sends *rival* (conflicting) messages to the half `right`, and the true ones to the other half.

    Its decision for each round is a pair: whether it lies, and whether it does so openly, by sending both to all.
    """

    def __init__(self, context: LiarContext) -> None:
        super().__init__(context)
        self._lie_percent, self._open_percent = context.parameters["lie_percent"], context.parameters["open_percent"]
        # `shared` is common to the accomplices, the nodes with the same behaviour and parameters.
        if "right" not in context.shared:
            context.shared.update(right=frozenset(context.draw_deceived()), rivals={})
        self._context, self._rivals = context, context.shared["rivals"]

    @property
    def right(self) -> frozenset[bytes]:
        """The deceived peers, which are drawn anew for each term (the period of one validator set)."""
        shared, term = self._context.shared, self.frames.bare.number
        key = f"right-{term}" if term else "right"
        if key not in shared:
            shared[key] = frozenset(self._context.draw_deceived(term))
        right: frozenset[bytes] = shared[key]
        return right

    def lie(self, effect: Transmit, message: Message) -> Sequence[HostEffect]:
        random = self._random
        lies, openly = self.decision(
            message, lambda: (random.chance(self._lie_percent, 100), random.chance(self._open_percent, 100))
        )
        # The protocol's adversary signs the rival, or returns None if it has none for this message.
        rival = self.frames.adversary.rival(message, self._rivals) if lies else None
        if rival is None:
            return [effect]
        return [effect, self.frames.wrap(effect.peers, rival)] if openly else self.split(effect, self.right, rival)


KIND = LiarKind(
    "equivocate",
    "sends conflicting signed messages to two halves of the network",
    Equivocate,
    suits=can_forge,
    parameters={
        "lie_percent": Parameter(75, 1, 100, "percentage of rounds in which it lies"),
        "open_percent": Parameter(20, 0, 100, "percentage of those lies sent to all peers"),
    },
)
