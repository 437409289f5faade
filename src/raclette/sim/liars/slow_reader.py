"""The Byzantine node ("liar") `slow-reader`: requests large answers and reads nothing that it is sent.

A real slow reader makes data pile up in the sender's memory. A simulated link has no receive window, so this liar only
approximates one: it drops every message unread, keeps its links and goes on asking. `raclette lab bench hostile` has
peers that leave real sockets unread.
"""

from raclette.chain.ledger import Transaction
from raclette.node.host import Connected, Delivered, HostedNode, HostEffect, Lane, NodeEvent, Parcel, Transmit
from raclette.node.sync import HEADERS_PER_REQUEST_MAX, GetHeaders
from raclette.node.wire import encode_get_headers
from raclette.primitives.signing import Verifier
from raclette.sim.liars.border import BorderAdversary, burst_parameters
from raclette.sim.liars.cheap_requests import FLOOD_REQUEST_ID
from raclette.sim.liars.contract import LiarContext, LiarKind


class UnreadGate:
    """Replacement for a node's *gate*, which normally decodes and verifies each frame into a `Parcel`."""

    # The simulator shares decoded frames between nodes, unless the gate has a `ceiling` (`World.open_frame`). Setting
    # one keeps these empty parcels from other nodes. On a real gate, it is the height above which votes are ignored.
    ceiling = 0

    def open(self, frame: bytes, verifier: Verifier) -> Parcel:
        """Return a parcel without content."""
        return Parcel("unread", content=None, size=len(frame))

    def is_heavy(self, frame: bytes) -> bool:
        return False


class SlowReader(BorderAdversary):
    """Liar that stays at genesis and keeps requesting headers. `unread` counts the bytes that it dropped."""

    def __init__(self, inner: HostedNode, context: LiarContext) -> None:
        super().__init__(inner, "slow-reader", context)
        self.gate = UnreadGate()
        self.unread = 0

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        if isinstance(event, Delivered):
            self.unread += event.parcel.size
            return ()
        return () if isinstance(event, Connected) else super().handle(event)  # the inner node learns of no peer

    def submit(self, now: int, transaction: Transaction) -> tuple[HostEffect, ...]:
        """Drop a client's transaction, too."""
        return ()

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        """Keep the node inside from sending: it knows nothing but genesis."""
        return tuple(effect for effect in effects if not isinstance(effect, Transmit))

    def next_message(self, now: int) -> Transmit:
        """Return a request to all peers for the headers after genesis; the base class calls this in periodic bursts."""
        ask = GetHeaders(FLOOD_REQUEST_ID, self.block_hashes(first=0, count=1), HEADERS_PER_REQUEST_MAX)
        return self.broadcast(Lane.BLOCKS, encode_get_headers(ask), "get-headers")


KIND = LiarKind(
    "slow-reader",
    "asks for large answers and reads nothing that it is sent",
    lambda context: SlowReader(context.make(""), context),
    parameters=burst_parameters(every_ms=100, burst=5),
    drawn=False,  # the hunt never picks it at random
)
