"""The liar `false-headers`: mines blocks whose headers break one rule.

The timestamp is not after the ancestors' median or too far ahead, or the difficulty is far too low. The work matches
the header and the body is valid, so only the header checks can reject the block.

A *liar* is a simulated Byzantine node. Its honest node starts the nonce search for a *candidate* block with the effect
`Seal`. `alter_effects` swaps the header in that effect, and `handle` catches the resulting `NonceFound`.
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
from raclette.sim.liars.pooled import is_proof_of_work, make_honest_node

LIES = ("old-time", "future-time", "cheap")  # names for `NakamotoAdversary.false_header`
# Factors on a header's distance from a valid one. Small ones test the rule's limit; with large ones a timestamp is
# still false when the search ends.
SCALES = (1, 2, 8, 30, 60)
# Most false candidates that are remembered: a nonce may still arrive for one that has just been replaced.
CANDIDATES_MAX = 4


class FalseHeaders(Liar):
    """Liar that falsifies `percent` % of its candidates."""

    def __init__(self, context: LiarContext) -> None:
        self.node = make_honest_node(context)
        super().__init__(self.node)
        self._random = context.random
        self._percent = context.parameters["percent"]
        self._replica = bare_replica(self.node, context)  # the adversary's view of the node
        self._adversary = NakamotoAdversary(self._replica, context.random)
        # The transactions of each false candidate, by its prehash (the header's hash without the proof of work).
        self._false_candidates: dict[bytes, tuple[bytes, ...]] = {}
        self._honest_request: Seal | None = None  # the honest node's latest request to mine

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        if isinstance(event, NonceFound):
            transactions = self._false_candidates.pop(event.header.prehash, None)
            if transactions is not None:
                return self._publish(event.now, Block(event.header, transactions))
        return super().handle(event)

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        return tuple(self._maybe_falsify(now, effect) if isinstance(effect, Seal) else effect for effect in effects)

    def _maybe_falsify(self, now: int, effect: Seal) -> Seal:
        self._honest_request = effect
        honest = self.node.chain.block(effect.header.hash) if self._random.chance(self._percent, 100) else None
        if honest is None:
            return effect
        self._replica.clock = now
        header = self._adversary.false_header(self._random.choice(LIES), effect.header, self._random.choice(SCALES))
        # `keep` stores the entry, and evicts the oldest beyond the limit.
        keep(self._false_candidates, header.prehash, honest.transactions, CANDIDATES_MAX)
        return Seal(header, target_of(header.difficulty))

    def _publish(self, now: int, block: Block) -> tuple[HostEffect, ...]:
        """Send the block to all peers and resume the search."""
        next_search = () if self._honest_request is None else (self._maybe_falsify(now, self._honest_request),)
        try:
            self.node.chain.check(block)  # stores the block, so that the node can serve its body
        except PeerFault:
            return next_search
        frame = self.node.intake.frame(BlockAnnouncement(block.header, block), public=True)
        return (Transmit(tuple(self.node.links.all()), Lane.BLOCKS, frame, BlockAnnouncement.kind), *next_search)


KIND = LiarKind(
    "false-headers",
    "mines blocks whose timestamp is too early or too late, or whose difficulty is too low",
    FalseHeaders,
    suits=is_proof_of_work,
    parameters={"percent": Parameter(50, 1, 100, "percentage of its candidate blocks that break a rule")},
)
