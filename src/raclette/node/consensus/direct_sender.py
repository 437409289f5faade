"""The sending of direct consensus messages, sparing with long ones on busy links (REP-24 in spec/repetition.md).

When a round takes long, an engine repeats its proposal, and sends its last decision to peers that seem to lag. On a
busy link the cause is rarely a loss. Those frames have 8 bytes for each transaction, and would take the place of the
transactions that the round waits for.
"""

from collections import OrderedDict

from raclette.engine.message import Message
from raclette.node.consensus.bounded_cache import remember
from raclette.node.consensus.engine_port import EnginePort, frame_of
from raclette.node.host import Lane
from raclette.node.outbound import Outbound
from raclette.node.peers.links import Links
from raclette.node.wire import encode_engine
from raclette.primitives.units import KIBIBYTE, SECOND
from raclette.protocols.certified import Decided

LONG_BYTES = 2 * KIBIBYTE
# A busy link gets the same long frame at most once in this time.
PAUSE = 4 * SECOND
FRAMES_MAX = 16


class DirectSender:
    """The sender of an engine's direct messages."""

    def __init__(self, port: EnginePort, out: Outbound, links: Links) -> None:
        self._port, self._out, self._links = port, out, links
        # The last long frames, each with the time (ns) at which it was last sent to each peer.
        self._sent_at: OrderedDict[bytes, dict[bytes, int]] = OrderedDict()

    def send(self, peers: tuple[bytes, ...], message: Message) -> None:
        """Send a message with the highest priority, even a proposal with its block, since votes wait for it."""
        frame, now = frame_of(self._port.engine, message, public=False), self._out.now
        if len(frame) >= LONG_BYTES:
            busy = tuple(filter(self._links.busy().__contains__, peers))
            if isinstance(message, Decided):
                # Such a peer nearly always has the proposal. If not, its sync fetches the block.
                bare = encode_engine(self._port.engine.encode(message), None, public=False)
                self._out.transmit(busy, Lane.CONSENSUS, bare, message.kind)
                peers = tuple(peer for peer in peers if peer not in busy)
            else:
                sent_at = self._sent_at.get(frame, {})
                peers = tuple(peer for peer in peers if peer not in busy or sent_at.get(peer, -PAUSE) + PAUSE <= now)
                remember(self._sent_at, frame, sent_at | dict.fromkeys(peers, now), FRAMES_MAX)
        self._out.transmit(peers, Lane.CONSENSUS, frame, message.kind)
