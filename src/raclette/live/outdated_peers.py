"""Compatibility with peers whose release is older or newer than ours in its support for validator changes.

A *term* is the period of one validator set, counted from 0, and its last block is the *border*. A peer's hello
announces in `rules` the latest version of a term's rules that it can follow. An *outdated* peer announces 0: its
release knows no terms.

During term 0, outdated peers are sent no messages of `protocols.terms`, since the oldest releases ban a sender of
unknown kinds. After term 0 their links are closed: they would ban a peer for the border's certificate, and cannot
follow the chain.

A *newer* peer announces later rules than ours. It may relay transactions of those rules before this node has reached
the border at which they begin, and is not penalised for that.
"""

from raclette.live.logs import Logger
from raclette.live.transport.contract import PeerHello, Transport
from raclette.node import wire
from raclette.node.host import Transmit
from raclette.node.view import NodeView
from raclette.protocols.terms import RULES_KNOWN
from raclette.protocols.terms.messages import APPROVALS, ENVELOPE, HANDOVER

_log = Logger("host")

# The reason for closing a link. It is sent to the peer, whose log shows it.
REASON = "too old for this chain, whose validators have changed: upgrade Raclette"


class OutdatedPeers:
    """The record of which linked peers are outdated or newer. There are none on a chain without terms."""

    def __init__(self, view: NodeView | None, transport: Transport) -> None:
        self._view, self._transport = view, transport
        self._outdated: set[bytes] = set()
        self._newer: set[bytes] = set()

    def _current_term(self) -> int | None:
        """Return the current term's number; None on a chain without terms."""
        terms = None if self._view is None else self._view.terms()
        return None if terms is None else terms.current.number

    def admits(self, hello: PeerHello) -> bool:
        """Record a new link; close it and return False if the peer cannot follow the chain.

        `hello` is the peer's first message, and RULES_KNOWN is the version that our own hello announces.
        """
        if hello.rules > RULES_KNOWN and self._current_term() is not None:
            self._newer.add(hello.node_id)
        # None: the peer needs no special handling. 0: it is outdated, but can still follow. Above 0: it cannot.
        term = None if hello.rules else self._current_term()
        if term:
            self._close(hello.node_id)
        elif term is not None:
            self._outdated.add(hello.node_id)
        return not term

    def forget(self, peer: bytes) -> None:
        """Forget a lost link."""
        self._outdated.discard(peer)
        self._newer.discard(peer)

    def excuses(self, peer: bytes, fault: str) -> bool:
        """Return whether the peer's fault may be due to this node's older release, and so deserves no penalty."""
        return fault == "bad-transaction" and peer in self._newer

    def receivers(self, effect: Transmit) -> tuple[bytes, ...]:
        """Return the frame's receivers that can read it. After term 0, also close outdated peers' links.

        `effect` is the node's request to send one message, its `frame`, to its `peers`.
        """
        if not self._outdated or self._outdated.isdisjoint(effect.peers):
            return effect.peers
        up_to_date = tuple(peer for peer in effect.peers if peer not in self._outdated)
        if self._current_term():
            for peer in sorted(self._outdated):
                self._close(peer)
            return up_to_date
        frame = wire.parse(effect.frame)
        # A consensus message is in one of these two protobuf fields. For other frames, both payloads are empty.
        payload = frame.engine.payload or frame.public_message.payload
        # A payload's first byte is its kind, and these are the kinds of `protocols.terms`.
        return up_to_date if payload.startswith((ENVELOPE, APPROVALS, HANDOVER)) else effect.peers

    def _close(self, peer: bytes) -> None:
        _log.warning("peer-dropped", peer=peer.hex()[:16], reason=REASON, ban_s=0)
        self._transport.drop(peer, REASON, 0)  # 0: without a ban
