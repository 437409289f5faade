"""Peers of releases without validator changes, which announce no `rules` in their hello.

They are sent no message of the outer engine: the oldest of them ban a sender of unknown kinds. Once term 0 has ended
their links are closed, since all of them would ban a peer for the border's certificate, and none can follow the chain.

A peer that announces later rules than ours may relay their transactions before this node has reached their border.
"""

from raclette.live.logs import Logger
from raclette.live.transport.contract import PeerHello, Transport
from raclette.node import wire
from raclette.node.host import Transmit
from raclette.node.view import NodeView
from raclette.protocols.terms import RULES_KNOWN
from raclette.protocols.terms.messages import APPROVALS, ENVELOPE, HANDOVER

_log = Logger("host")

# The peer's log shows this.
REASON = "too old for this chain, whose validators have changed: upgrade Raclette"


class OutdatedPeers:
    """The outdated ones among a host's links. There are none on a chain without terms."""

    def __init__(self, view: NodeView | None, transport: Transport) -> None:
        self._view, self._transport = view, transport
        self._linked: set[bytes] = set()
        self._newer: set[bytes] = set()

    def _term(self) -> int | None:
        terms = None if self._view is None else self._view.terms()
        return None if terms is None else terms.current.number

    def admits(self, hello: PeerHello) -> bool:
        """Record a new link; close it and return False if the peer cannot follow the chain."""
        if hello.rules > RULES_KNOWN and self._term() is not None:
            self._newer.add(hello.node_id)
        term = None if hello.rules else self._term()
        if term:
            self._close(hello.node_id)
        elif term is not None:
            self._linked.add(hello.node_id)
        return not term

    def forget(self, peer: bytes) -> None:
        """Forget a lost link."""
        self._linked.discard(peer)
        self._newer.discard(peer)

    def excuses(self, peer: bytes, fault: str) -> bool:
        """Return whether this node's own age may explain the fault. The peer's budget still bounds such frames."""
        return fault == "bad-transaction" and peer in self._newer

    def receivers(self, effect: Transmit) -> tuple[bytes, ...]:
        """Return the frame's receivers that can read it."""
        if not self._linked or self._linked.isdisjoint(effect.peers):
            return effect.peers
        others = tuple(peer for peer in effect.peers if peer not in self._linked)
        if self._term():
            for peer in sorted(self._linked):
                self._close(peer)
            return others
        frame = wire.parse(effect.frame)
        payload = frame.engine.payload or frame.public_message.payload
        return others if payload.startswith((ENVELOPE, APPROVALS, HANDOVER)) else effect.peers

    def _close(self, peer: bytes) -> None:
        _log.warning("peer-dropped", peer=peer.hex()[:16], reason=REASON, ban_s=0)
        self._transport.drop(peer, REASON, 0)
