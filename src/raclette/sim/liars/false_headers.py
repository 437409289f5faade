"""The liar `false-headers`: mines blocks whose headers break one rule.

The timestamp is not after the ancestors' median or too far ahead, or the difficulty is far too low. The work matches
the header and the body is valid, so only the header checks can reject the block.
"""

from raclette.chain.block import Block
from raclette.engine.effects import Seal
from raclette.node.host import HostEffect, Lane, NodeEvent, NonceFound, Transmit
from raclette.primitives.errors import PeerFault
from raclette.protocols.nakamoto.lab.adversary import NakamotoAdversary
from raclette.protocols.nakamoto.message import BlockAnnouncement
from raclette.protocols.nakamoto.seal import target_of
from raclette.sim.harness.adversary import keep
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter
from raclette.sim.liars.frames import bare_replica
from raclette.sim.liars.liar import Liar
from raclette.sim.liars.pooled import is_backbone, whole_node

LIES = ("old-time", "future-time", "cheap")
# Factors on a header's distance from a valid one. Small ones test the rule's limit; with large ones a timestamp is
# still false when the search ends.
SCALES = (1, 2, 8, 30, 60)
# False candidates remembered: an answer may come for one that was replaced while it travelled.
CANDIDATES_MAX = 4


class FalseHeaders(Liar):
    """Liar that falsifies `percent` % of its candidates."""

    def __init__(self, context: LiarContext) -> None:
        self.node = whole_node(context)
        super().__init__(self.node)
        self._random = context.random
        self._percent = context.parameters["percent"]
        self._replica = bare_replica(self.node, context)
        self._adversary = NakamotoAdversary(self._replica, context.random)
        # False prehash -> transactions.
        self._candidates: dict[bytes, tuple[bytes, ...]] = {}
        self._wanted: Seal | None = None

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        if isinstance(event, NonceFound):
            transactions = self._candidates.pop(event.header.prehash, None)
            if transactions is not None:
                return self._publish(event.now, Block(event.header, transactions))
        return super().handle(event)

    def twist(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        return tuple(self._falsified(now, effect) if isinstance(effect, Seal) else effect for effect in effects)

    def _falsified(self, now: int, effect: Seal) -> Seal:
        self._wanted = effect
        honest = self.node.chain.block(effect.header.hash) if self._random.chance(self._percent, 100) else None
        if honest is None:
            return effect
        self._replica.clock = now
        header = self._adversary.false_header(self._random.choice(LIES), effect.header, self._random.choice(SCALES))
        keep(self._candidates, header.prehash, honest.transactions, CANDIDATES_MAX)
        return Seal(header, target_of(header.difficulty))

    def _publish(self, now: int, block: Block) -> tuple[HostEffect, ...]:
        """Send the block to all peers and resume the search."""
        again = () if self._wanted is None else (self._falsified(now, self._wanted),)
        try:
            self.node.chain.check(block)  # so that we can answer for its body
        except PeerFault:
            return again
        frame = self.node.blocks.frame(BlockAnnouncement(block.header, block), public=True)
        return (Transmit(tuple(self.node.links.all()), Lane.BLOCKS, frame, BlockAnnouncement.kind), *again)


KIND = LiarKind(
    "false-headers",
    "mines blocks whose headers break a rule: too early, too late, too easy",
    FalseHeaders,
    suits=is_backbone,
    parameters={"percent": Parameter(50, 1, 100, "percentage of its candidates that are false")},
)
