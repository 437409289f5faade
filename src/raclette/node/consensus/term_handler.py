"""The node's part in validator changes: submitted approvals and resets, their relay, and the start of a term.

A *term* is the period of one validator set. Its *record* lists the validators and their *seats* (voting weights). It
begins above its `base`, the last block of the term before, which is also called a *border*. A term ends in two ways:

- By *approvals*: signatures of the next record by current validators and by the *newcomers*, who would join.
- By a *reset*: the operator names the border and the next record, without a vote.

`TermsEngine` decides all this (spec/terms.md), and collects approvals in its `book`, a new one for each term. This
handler spreads them hop by hop to every node, with two timers:

- "relay" fires `RELAY_DELAY` after the book has changed or a peer has reported its *status* (head and final height).
  It sends each peer what is new to it. The delay limits the traffic from a validator that keeps changing its approval.
- "repeat" fires every `REPEAT_DELAY` while there are approvals, and sends all of them again.

Peers that have not reached the term get nothing, since they would drop it. Times are in nanoseconds. `mark` labels a
rare branch that randomised tests must reach.
"""

from collections.abc import Callable
from typing import cast

from raclette.engine.events import Received
from raclette.node.consensus.engine_port import EnginePort, frame_of
from raclette.node.host import Lane
from raclette.node.outbound import Outbound
from raclette.node.peers.links import Links
from raclette.primitives.errors import Refused
from raclette.primitives.marks import mark
from raclette.primitives.signing import Verifier
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.terms import Approvals, Border, Term, TermRecord, TermsEngine
from raclette.protocols.terms.history import seats_of
from raclette.protocols.terms.messages import Reset

# The node routes timers of this owner to `TermHandler.fired`.
OWNER = "approvals"
RELAY_DELAY = 50 * MILLISECOND
# The interval at which all approvals are sent again, since a link can lose a message and stay up.
REPEAT_DELAY = 10 * SECOND
# How long a newcomer waits for links to a quorum of the proposed validators. It then approves anyway, since other
# validators can relay its votes.
LINK_PATIENCE = 15 * SECOND


class TermHandler:
    """Connects one node's `TermsEngine` to its clients, peers and timers."""

    def __init__(
        self,
        port: EnginePort,
        out: Outbound,
        links: Links,
        term_started: Callable[[Term], None],
    ) -> None:
        # `port` queues events for the engine, `out` collects the node's effects, and `links` iterates over the ids
        # of the connected peers.
        self._port, self._out, self._links = port, out, links
        self._term_started = term_started  # the node's callback for each change of term
        # The newcomers of records that more than f seats have approved. The node keeps links to them as to validators.
        self.newcomers: tuple[bytes, ...] = ()
        self._term = self.engine.terms.current  # lags behind the engine's term until the next `look`
        # The book and its `version` at the last `look`. The version counts changes: 0 means no approval so far.
        self._last_book, self._last_version = self.engine.book, 0
        # Peer -> the approvals that it has been sent since the last "repeat".
        self._sent: dict[bytes, list[Approvals]] = {}
        # Whether the timers "relay" and "repeat" are running.
        self._relay_scheduled = self._repeat_scheduled = False
        # The hash of the record that this node would approve as a newcomer, or b"", and since when it waits for links.
        self._awaited_record, self._awaited_since = b"", 0

    @property
    def engine(self) -> TermsEngine:
        """The node's present engine."""
        return cast(TermsEngine, self._port.engine)

    def submit(self, approvals: Approvals, verifier: Verifier) -> None:
        """Queue a client's approvals for the engine. Raises Refused."""
        # Each claim is one signature, with its author and the signed digest.
        for claim in approvals.claims():
            if not verifier.holds(claim):
                raise Refused("approval-signature", f"the signature is not that of signer 0x{claim.author.hex()}")
        self.engine.check_approvals(approvals, self._out.now)
        # The engine gets local input as a message from this node itself.
        self._port.enqueue(Received(self._out.now, self._links.node_id, approvals))

    def reset(self, border: Border) -> None:
        """Queue the operator's reset for the engine. Raises Refused."""
        self.engine.check_reset(border)
        self._port.enqueue(Received(self._out.now, self._links.node_id, Reset(border)))

    def has_links(self, record: TermRecord) -> bool:
        """Return whether this newcomer is linked to a quorum of the record's seats, or has waited long enough.

        The engine asks before it approves joining. A call with another record than the last starts the wait anew.
        """
        if self._awaited_record != record.hash:
            self._awaited_record, self._awaited_since = record.hash, self._out.now
        committee = self.engine.terms.current.committee_of(record)  # the proposed validators, not the current ones
        linked = seats_of(committee, {self._links.node_id, *self._links})
        return linked >= committee.quorum or self._out.now >= self._awaited_since + LINK_PATIENCE

    def knows_rules(self) -> bool:
        """Return whether this release of the software implements the consensus rules of the current term."""
        # `problem` is empty, or says why this release cannot follow the term and what to install.
        return not self.engine.terms.current.problem

    def started(self) -> None:
        """Log a notice if this release cannot follow the current term. Call when the node or a term starts."""
        if self._term.problem:
            mark("rules-unknown")
            self._out.note("rules-unknown", term=self._term.number, advice=self._term.problem)

    def look(self) -> None:
        """React to a new term or changed approvals. Call after the node has handled an event."""
        book = self.engine.book
        if book is self._last_book and book.version == self._last_version:
            return
        self._last_book, self._last_version = book, book.version
        self.newcomers = self.engine.newcomers()
        self.schedule()
        term = book.term
        if term.id != self._term.id:
            self._term = term
            self._out.note("term-started", term=term.number, above=term.base.number, validators=term.committee.size)
            self.started()
            self._term_started(term)

    def schedule(self) -> None:
        """Schedule the relay if there are approvals. Call also after a peer's status."""
        if self.engine.book.version and not self._relay_scheduled:
            self._relay_scheduled = True
            self._out.set_timer(OWNER, "relay", RELAY_DELAY)

    def fired(self, name: str) -> None:
        """Handle the timer "relay" or "repeat": send each peer of this term the approvals that are not in `_sent`."""
        if name == "repeat":
            self._repeat_scheduled = False
            mark("approvals-repeated")
            self._sent.clear()
        else:
            self._relay_scheduled = False
        self.newcomers = self.engine.newcomers()
        # `offers` returns the book's approvals and withdrawals as messages. They are sent directly, not by gossip.
        messages, peers = self.engine.offers(self._out.now), self.peers()
        for message in messages:
            receivers = tuple(peer for peer in peers if message not in self._sent.get(peer, ()))
            if receivers:
                self._out.transmit(
                    receivers, Lane.CONSENSUS, frame_of(self.engine, message, public=False), message.kind
                )
        self._sent.update(dict.fromkeys(peers, messages))  # each peer now has all; the shared list is never changed
        if messages and not self._repeat_scheduled:
            self._repeat_scheduled = True
            self._out.set_timer(OWNER, "repeat", REPEAT_DELAY)

    def peers(self) -> tuple[bytes, ...]:
        """Return the linked peers whose status shows that they have reached the current term."""
        return tuple(filter(self.is_in_term, self._links))

    def is_in_term(self, peer: bytes) -> bool:
        """Return whether the peer is linked, and its status shows that it has reached the current term."""
        status = self._links.status(peer)
        return status is not None and status.finalized >= self._term.base.number

    def gone(self, peer: bytes) -> None:
        """Forget a disconnected peer: which approvals it was sent, and whether it seemed to be in a later term."""
        self._sent.pop(peer, None)
        self.engine.peers_ahead.discard(peer)

    def peers_ahead(self, final: int) -> frozenset[bytes]:
        """Return the peers that appear to be in a later term; `final` is this node's last final height. Unverified."""
        # No peer counts until some message or certificate has named a later term (`heard_term`). Then those count that
        # have sent such a message (`engine.peers_ahead`), and those that report a higher final block than ours.
        links, ahead = self._links, self.engine.peers_ahead
        if self.engine.heard_term <= self._term.number:
            return frozenset()
        return frozenset(
            peer for peer in links if peer in ahead or ((status := links.status(peer)) and status.finalized > final)
        )
