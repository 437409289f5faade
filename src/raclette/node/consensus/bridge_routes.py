"""Routes for the relay of votes: which validators lack a link, and for whom this node is a *bridge* (`bridge.py`).

Normally all validators (here also *voters*) are linked, and nothing is relayed. Otherwise:

1. A validator whose link stays missing sends its peers a *link report*, which tells with whom it is linked. The report
   is a field of the *status*, the message that announces a node's head: older versions ignore an unknown field, but
   would penalise a new kind of frame.
2. Validators that get a report answer with theirs. From these, `Neighbourhood` works out for whom this node relays.

Times are in ns. REP-n are rules of spec/repetition.md.
"""

from collections import OrderedDict
from collections.abc import Callable

from raclette.engine.contract import awaited_leaders
from raclette.node.consensus.engine_port import EnginePort
from raclette.node.consensus.neighbours import Neighbourhood
from raclette.node.host import Lane
from raclette.node.outbound import Outbound
from raclette.node.peers.links import Links
from raclette.node.wire import Neighbours, Status, encode_status
from raclette.primitives.units import MILLISECOND, SECOND

# The node routes timers of this owner to `BridgeRoutes.fired`.
OWNER = "bridge"
TIMER = "neighbours"
# Delay before missing links are reported, since links come up in bursts.
REPORT_DELAY = 250 * MILLISECOND
# A missing link is *overdue*, and gets reported, after this long. A validator's restart takes less.
OVERDUE_AFTER = 30 * SECOND


class BridgeRoutes:
    """The exchange of link reports, and the routes that follow from them."""

    def __init__(
        self, port: EnginePort, out: Outbound, links: Links, own_status: Callable[[], Status], flood_max: int
    ) -> None:
        # `port` holds the engine, `out` has the clock and sends frames, and `links` is the collection of linked peers.
        # `own_status` builds our current status.
        self._port, self._out, self._links, self._own_status = port, out, links, own_status
        self._flood_max = flood_max
        self.neighbours = Neighbourhood(links)
        # Linked validator -> its report. `neighbours` updates this dictionary. While empty, nothing is relayed.
        self.reports = self.neighbours.reports
        # Our last link report (None before the first), and the linked peers that have it.
        self._report: Neighbours | None = None
        self._informed: set[bytes] = set()
        # peer -> when we lost the link, oldest first. Removed when it returns, or by a later `down` once overdue.
        self._lost_at: OrderedDict[bytes, int] = OrderedDict()
        # When our first link came up; 0 until then. A link that is not in `_lost_at` counts as missing since then.
        self._first_link_at = 0
        self._report_scheduled = False
        # Only where blocks need no certificate: the voters whose link has ended since this node's start.
        self.departed: set[bytes] = set()

    @property
    def voters(self) -> tuple[bytes, ...]:
        """The validators whose messages are relayed. Empty unless the protocol needs a certificate for each block."""
        engine = self._port.engine
        return engine.validators() if engine.needs_certificate else ()

    @property
    def _named(self) -> tuple[bytes, ...]:
        """The validators that link reports are about: also many voters of a mined chain, for their ring (REP-11)."""
        engine = self._port.engine
        has_ring = len(self._links) >= self._flood_max and awaited_leaders(engine) is not None
        return engine.validators() if engine.needs_certificate or has_ring else ()

    def missing(self) -> tuple[bytes, ...]:
        """Return the validators without a link to this one; empty if this node is no validator."""
        voters = self.voters
        missing = self.neighbours.missing(voters) if self.is_voter(self._links.node_id) else ()
        return tuple(peer for peer in voters if peer in missing) if missing else ()

    def is_voter(self, node_id: bytes) -> bool:
        """Return whether a node is a validator of a protocol with certificates."""
        return bool(voters := self.voters) and node_id in self.neighbours.members(voters)

    def reach(self) -> tuple[bytes, ...]:
        """Estimate the reachable validators: the linked ones, or all others if a bridge leads to any unlinked one."""
        return self.neighbours.reach(voters) if (voters := self.voters) else ()

    def receivers(self, author: bytes) -> tuple[bytes, ...]:
        """Return the linked validators that rely on this node for messages of `author`."""
        return self.neighbours.receivers(author, self.voters) if self.reports and self.voters else ()

    @property
    def is_used(self) -> bool:
        """Whether any validator relies on this node as a bridge."""
        return any(map(self.receivers, self.voters))

    @property
    def is_idle(self) -> bool:
        """Whether the validators form a full mesh, as far as reported, so that nothing is relayed."""
        return not (self.reports and self.voters) or self.neighbours.is_full_mesh(self.voters)

    def is_among_voters(self) -> bool:
        """Return whether this node and every linked peer are validators that get all votes directly."""
        return self.is_voter(self._links.node_id) and len(self._links) == self._linked_count() and self.is_idle

    def _linked_count(self) -> int:
        """Return the number of linked validators."""
        named = self._named
        is_named = self._links.node_id in self.neighbours.members(named)
        return len(named) - is_named - len(self.neighbours.missing(named))

    def up(self, peer: bytes) -> None:
        """Note that the peer has been added to `links`."""
        self._lost_at.pop(peer, None)
        self.departed.discard(peer)
        self._first_link_at = self._first_link_at or self._out.now
        self._changed(peer)

    def down(self, peer: bytes) -> None:
        """Note that the peer has been removed from `links`."""
        self.neighbours.set_report(peer, None)
        self._informed.discard(peer)
        self._lost_at[peer] = self._out.now
        if not (engine := self._port.engine).needs_certificate:
            self.departed = {*self.departed, peer}.intersection(engine.validators())
        # Bound the table by forgetting overdue losses. Counted from `_first_link_at`, they are still overdue.
        while self._lost_at and next(iter(self._lost_at.values())) + OVERDUE_AFTER < self._out.now:
            self._lost_at.popitem(last=False)
        self._changed(peer)

    def _changed(self, peer: bytes) -> None:
        self.neighbours.on_link_change(peer)
        if self._informed:  # peers hold a report that may now be outdated
            self.schedule_report()

    def record_report(self, peer: bytes, neighbours: Neighbours | None) -> None:
        """Record the link report of a peer's status (None keeps its earlier one), and schedule ours if it is due."""
        if neighbours is not None and neighbours != self.neighbours.report_of(peer):
            self.neighbours.set_report(peer, neighbours)
        self.schedule_report()

    def schedule_report(self) -> None:
        """Schedule a link report if a peer needs one."""
        if not self._report_scheduled and self.has_uninformed_peer():
            self._report_scheduled = True
            self._out.set_timer(OWNER, TIMER, REPORT_DELAY)

    def fired(self, _: str) -> None:
        """Send the scheduled link report."""
        self._report_scheduled = False
        if self.has_uninformed_peer():
            own = self._own_report()
            # A changed report goes to all peers, and an unchanged one only to those that lack it.
            listeners = tuple(peer for peer in self._links if own != self._report or peer not in self._informed)
            self._report, self._informed = own, set(self._links)
            status = encode_status(self._own_status()._replace(neighbours=own))
            self._out.transmit(listeners, Lane.CONSENSUS, status, "status")

    def repeated_report(self) -> Neighbours | None:
        """Return the link report for a status to all peers, if one is needed, and note that they have it (REP-3)."""
        if not self._must_report():
            return None
        self._report, self._informed = self._own_report(), set(self._links)
        return self._report

    def _must_report(self) -> bool:
        """Return whether this node has sent a link report, or has a reason to send its first."""
        if not self._port.engine.needs_certificate:
            return self._links.node_id in self._named
        if not self.is_voter(self._links.node_id):
            # Its report spares the copies that one of its validators would relay from or to another (REP-10).
            return bool(self._informed) or self._linked_count() > 1
        # A received report calls for an answer, and a sent one must be kept up to date.
        return bool(self.reports or self._informed) or any(map(self._is_overdue, self.neighbours.missing(self.voters)))

    def has_uninformed_peer(self) -> bool:
        """Return whether a peer lacks our current link report, if one is needed. Non-validators get it too."""
        if not (len(self._links) and self._must_report()):
            return False
        return len(self._informed) < len(self._links) or self._own_report() != self._report

    def _is_overdue(self, peer: bytes) -> bool:
        """Return whether the link to this validator has been missing for OVERDUE_AFTER.

        Exception: a node that is linked to less than a quorum needs bridges for any progress. It then waits only for
        links in `_lost_at`, whose peers may be restarting; the others are overdue at once.
        """
        if peer not in self._lost_at:
            voters = len(self.voters)
            if self._linked_count() + 1 < voters - (voters - 1) // 3:  # + 1 is this node; a quorum is n - f
                return True
        return self._lost_at.get(peer, self._first_link_at) + OVERDUE_AFTER <= self._out.now

    def _own_report(self) -> Neighbours:
        """Return this node's link report, as the shorter list: the missing validators or the linked ones."""
        voters = self._named
        missing = self.neighbours.missing(voters)
        if len(missing) < self._linked_count():
            return Neighbours(frozenset(missing), all_but=True)  # "linked with all but these"
        # The keys of `statuses` are the linked peers.
        return Neighbours(self.neighbours.members(voters).intersection(self._links.statuses))
