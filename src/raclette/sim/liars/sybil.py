"""Sybil attack: one operator runs many Byzantine identities, which may outnumber the honest nodes.

Source: Douceur, "The Sybil Attack", IPTPS 2002. Each identity is a simulated node; the nodes with the same parameters
(*accomplices*) belong to one operator. They take turns at claiming a better chain, so that victims ask one of them
while their back-off from the others runs out. They also announce transactions and blocks as soon as they have them, and
never send what they have claimed or announced.
"""

from raclette.gossip.events import Topic, Verb
from raclette.node.host import Accepted, HostedNode, HostEffect, Lane, NewHead, Transmit
from raclette.node.wire import IDS_PER_FRAME_MAX, Frame, Status, encode_announcement, encode_status
from raclette.primitives.units import MILLISECOND
from raclette.sim.liars.border import BorderAdversary, burst_parameters
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter

# Answers and transactions that an identity owes and never sends, by kind.
WITHHELD_KINDS = frozenset({"headers", "bodies", "block-transactions", "transactions"})
# First byte of a frame with a gossiped block: the number of its field, and protobuf's wire type 2.
_GOSSIP_FRAME_PREFIX = bytes((Frame.DESCRIPTOR.fields_by_name["public_message"].number << 3 | 2,))
# How far ahead of the true chain the claimed one is, and its weight for each block.
_AHEAD_MAX = 1_000_000
_WEIGHT_PER_BLOCK = 1 << 40


class Sybil(BorderAdversary):
    """One identity, around an honest `inner` node. `withheld` counts the frames that it has suppressed."""

    def __init__(self, inner: HostedNode, context: LiarContext) -> None:
        super().__init__(inner, "sybil", context)
        self.withheld = 0
        self._turn_ns = context.parameters["turn_ms"] * MILLISECOND
        self._identity_count = max(1, len(context.accomplices))
        self._position = context.accomplices.index(context.index) if context.index in context.accomplices else 0

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        """Drop the inner node's answers, and announce its new transactions and blocks to all peers."""
        outgoing = [effect for effect in effects if not (isinstance(effect, Transmit) and _is_withheld(effect))]
        self.withheld += len(effects) - len(outgoing)
        transactions = [effect.transaction.hash for effect in effects if isinstance(effect, Accepted)]
        blocks = [header.hash for effect in effects if isinstance(effect, NewHead) for header in effect.added]
        for topic, ids in ((Topic.TRANSACTIONS, transactions), (Topic.BLOCKS, blocks)):
            if ids:
                frame = encode_announcement(Verb.IHAVE, topic, ids[:IDS_PER_FRAME_MAX])
                outgoing.append(self.broadcast(Lane.TRANSACTIONS, frame, "announcement"))
        return tuple(outgoing)

    def next_message(self, now: int) -> Transmit | None:
        """Return a false status during this identity's turn; the base class calls this periodically."""
        if now // self._turn_ns % self._identity_count != self._position:
            return None
        height = self.height() + self.random.between(1, _AHEAD_MAX)
        claim = Status(self.random.bytes(32), height, height * _WEIGHT_PER_BLOCK, finalized=0)
        return self.broadcast(Lane.BLOCKS, encode_status(claim), "status")


def _is_withheld(effect: Transmit) -> bool:
    return effect.kind in WITHHELD_KINDS or effect.frame.startswith(_GOSSIP_FRAME_PREFIX)


KIND = LiarKind(
    "sybil",
    "is one of many identities that claim and announce what they never send (Douceur 2002)",
    lambda context: Sybil(context.make(""), context),
    parameters={
        **burst_parameters(every_ms=100, burst=1),
        "turn_ms": Parameter(500, 1, 600_000, "how long one identity claims a better chain, in milliseconds"),
    },
    drawn=False,  # the hunt never picks it at random
)
