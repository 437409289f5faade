"""The node's part in validator changes: submitted approvals and resets, their relay, and the start of a term.

A *term* is the period of one validator set. Its *record* lists the validators and their *seats* (voting weights), and
it begins above its `base`, the *border* block that ended the term before. A change needs *approvals*, signatures of the
next record by current validators and by *newcomers*, who would join. A *reset* is a change that the operator orders
without a vote. `TermsEngine` decides all this and keeps the term's approvals in its `book`; see spec/terms.md.

An approval goes hop by hop to every node, over each link once per `REPEAT_DELAY`. A peer gets it when its status shows
that it has reached the term, since it would drop it before. A timer gathers changes, so a validator that keeps changing
its approval causes at most one message per link and `RELAY_DELAY`.

A peer's *status* is the message in which it reports its head and its last final block. `mark` labels a rare branch that
randomised tests must reach.
"""

from collections.abc import Callable

from raclette.engine.events import Received
from raclette.node.consensus.consensus_relay import ConsensusRelay
from raclette.node.consensus.engine_port import EnginePort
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
    """Handler of one node's terms. `newcomers` are the proposed validators, which get links like validators."""

    def __init__(
        self,
        engine: TermsEngine,
        port: EnginePort,
        out: Outbound,
        links: Links,
        blocks: ConsensusRelay,
        term_started: Callable[[Term], None],
    ) -> None:
        # `port` queues events for the engine, `out` collects the node's effects, and `blocks` frames messages.
        self.engine, self._port, self._out, self._links, self._blocks = engine, port, out, links, blocks
        self._term_started = term_started
        self.newcomers: tuple[bytes, ...] = ()
        self._term = engine.terms.current
        # The book and its change counter at the last call of `look`. A counter of 0 means that it never had approvals.
        self._last_book, self._last_version = engine.book, 0
        # Peer -> the approvals that it was sent.
        self._sent: dict[bytes, list[Approvals]] = {}
        # Whether the timers "relay" and "repeat" are running.
        self._relay_scheduled = self._repeat_scheduled = False
        # The hash of the record that this node would approve as a newcomer, and since when it waits for links (ns).
        self._awaited_record, self._awaited_since = b"", 0

    def submit(self, approvals: Approvals, verifier: Verifier) -> None:
        """Queue a client's approvals for the engine. Raises Refused."""
        # Each claim is one signature, with its author and the signed digest.
        for claim in approvals.claims():
            if not verifier.holds(claim):
                raise Refused("approval-signature", f"the signature is not that of 0x{claim.author.hex()}")
        self.engine.check_approvals(approvals, self._out.now)
        # The engine gets local input as a message from this node itself.
        self._port.enqueue(Received(self._out.now, self._links.node_id, approvals))

    def reset(self, border: Border) -> None:
        """Queue the operator's reset for the engine. Raises Refused."""
        self.engine.check_reset(border)
        self._port.enqueue(Received(self._out.now, self._links.node_id, Reset(border)))

    def has_links(self, record: TermRecord) -> bool:
        """Return whether this newcomer is linked to a quorum of the record's seats, or has waited long enough."""
        if self._awaited_record != record.hash:
            self._awaited_record, self._awaited_since = record.hash, self._out.now
        committee = self.engine.terms.current.committee_of(record)
        linked = seats_of(committee, {self._links.node_id, *self._links})
        return linked >= committee.quorum or self._out.now >= self._awaited_since + LINK_PATIENCE

    def knows_rules(self) -> bool:
        """Return whether this release can follow the current term."""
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
        """Send each peer of this term the approvals that it was not sent lately."""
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
                self._out.transmit(receivers, Lane.CONSENSUS, self._blocks.frame(message, public=False), message.kind)
        self._sent.update(dict.fromkeys(peers, messages))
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
        # The engine notes the highest term that any message or certificate has named (`heard_term`), and the peers
        # whose messages named a later one than ours. Once a later term is named, a higher final block counts too.
        links, ahead = self._links, self.engine.peers_ahead
        if self.engine.heard_term <= self._term.number:
            return frozenset()
        return frozenset(
            peer for peer in links if peer in ahead or ((status := links.status(peer)) and status.finalized > final)
        )
