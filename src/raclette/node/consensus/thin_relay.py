"""Thin relay: a node forwards no copy of what its origin has sent to the same peer.

A node sends its clients' transactions and its own decisions to all its peers, so flooding them would waste n^2
messages. A peer is *served* by an item's *origin*, the peer from which this node got it, if link reports show no gap
between the two (REP-10). The *audience* of an item are the other peers; None stands for all.

Among many validators, what remains to be told goes along a *ring* instead: to all linked non-validators, and to the
validators 1, 4, 16, ... places after this one in the order of node ids (REP-11). REP-n are rules of spec/repetition.md.
"""

from collections.abc import Collection

from raclette.engine.contract import awaited_leaders
from raclette.node.consensus.bridge_routes import BridgeRoutes
from raclette.node.consensus.engine_port import EnginePort
from raclette.node.peers.links import Links


class ThinRelay:
    """The choice of the peers that get a copy of what all validators have probably received already.

    `is_mined`: the protocol gossips mined blocks. `all_decide`: each validator gets the votes that decide a block.
    """

    def __init__(
        self, port: EnginePort, links: Links, routes: BridgeRoutes, flood_max: int, *, is_mined: bool, all_decide: bool
    ) -> None:
        self._port, self._links, self._routes, self._neighbours = port, links, routes, routes.neighbours
        self._flood_max, self._is_mined, self._all_decide = flood_max, is_mined, all_decide

    @property
    def repairs(self) -> bool:
        """Whether this node is a linked validator, and so must tell the leaders of overdue transactions."""
        return len(self._links) > 0 and self._routes.is_voter(self._links.node_id)

    def of_transactions(self, origin: bytes) -> Collection[bytes] | None:
        """Return the audience of a peer's transactions."""
        voters = self._routes.voters
        return self._neighbours.unserved(origin, voters) if voters else self.ring(origin)

    def of_block(self, origin: bytes | None) -> Collection[bytes] | None:
        """Return the audience of a gossiped block. A non-validator is always in it, having no other quick source."""
        if self._is_mined:
            return None if origin is None else self.ring(origin)
        if origin is None:
            return () if self._all_decide and self._routes.is_among_voters() else None
        if not self._routes.is_voter(origin):
            return None
        return self._neighbours.unserved(origin, self._routes.voters, with_non_validators=True)

    def leaders(self) -> tuple[bytes, ...]:
        """Return the peers to tell of an overdue transaction: the awaited leaders, or those who reach them."""
        leaders, own_id = awaited_leaders(self._port.engine) or (), self._links.node_id
        if not leaders or any(one != own_id and one not in self._links for one in leaders):
            leaders += tuple(self.ring(own_id) or self._routes.voters)
        return self._links.among(tuple(dict.fromkeys(leaders)))

    def ring(self, origin: bytes) -> Collection[bytes] | None:
        """Return the peers along the ring for news from `origin`; None for all."""
        # The number of all links is a cheap first test. The linked validators are counted below.
        if len(self._links) < self._flood_max or awaited_leaders(self._port.engine) is None:
            return None
        validators = self._port.engine.validators()
        members = self._neighbours.members(validators)
        if origin not in members or self._links.node_id not in members:
            return None
        linked_count = len(members) - 1 - len(self._neighbours.missing(validators))
        # On a mined chain, releases up to 0.27 send no link report, so its absence proves nothing.
        lacks_reports = not self._port.engine.needs_certificate and len(self._neighbours.reports) < linked_count
        return None if linked_count < self._flood_max or lacks_reports else self._neighbours.followers(validators)
