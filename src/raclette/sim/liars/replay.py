"""The Byzantine node ("liar") `replay`: resends old announcements, transactions, votes and blocks of other nodes.

All were true once and carry valid signatures. An honest node must recognise them without much work, count none of them
twice, and keep none of them for good. The base class calls `next_message` in periodic bursts.
"""

from collections import deque
from typing import Any

from raclette.node.host import Delivered, HostedNode, HostEffect, Lane, NodeEvent, Transmit
from raclette.node.node import Node
from raclette.node.wire import (
    Announced,
    ConsensusMessage,
    Transactions,
    encode_announcement,
    encode_engine,
    encode_transactions,
)
from raclette.sim.liars.border import BorderAdversary, burst_parameters
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter


class Replay(BorderAdversary):
    """Liar that keeps the last `kept` messages received and resends random ones of the older half."""

    def __init__(self, inner: HostedNode, context: LiarContext) -> None:
        super().__init__(inner, "replay", context)
        self._received: deque[tuple[str, Any]] = deque(maxlen=context.parameters["kept"])  # (kind, decoded content)

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        if isinstance(event, Delivered) and isinstance(
            event.parcel.content, Announced | ConsensusMessage | Transactions
        ):
            self._received.append((event.parcel.kind, event.parcel.content))
        return super().handle(event)

    def next_message(self, now: int) -> Transmit | None:
        if not self._received:
            return None
        kind, content = self._received[self.random.below((len(self._received) + 1) // 2)]
        if isinstance(content, Announced):
            return self.broadcast(Lane.TRANSACTIONS, encode_announcement(*content), kind)
        if isinstance(content, Transactions):
            return self.broadcast(Lane.TRANSACTIONS, encode_transactions(one.raw for one in content.transactions), kind)
        if not isinstance(self.inner, Node):
            return None
        # `short_ids` are the transactions of a compact block, and `public` marks a gossiped message.
        frame = encode_engine(self.inner.engine.encode(content.message), content.short_ids, public=content.public)
        return self.broadcast(Lane.CONSENSUS, frame, kind)


KIND = LiarKind(
    "replay",
    "repeats old announcements, transactions, votes and blocks of others",
    lambda context: Replay(context.make(""), context),  # "": the honest node uses its host's disk
    parameters={
        **burst_parameters(every_ms=100, burst=10),
        "kept": Parameter(2_000, 1, 100_000, "messages remembered"),
    },
    drawn=False,  # only the tactic `node-liars` picks it
)
