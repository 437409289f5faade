"""Thin relay: among many linked validators, each forwards another validator's news to a few peers instead of all.

The publisher of a transaction or certificate has already sent it to every validator, so flooding it would waste n^2
messages. A node forwards it only to the leaders whose proposals its consensus engine awaits, and to its *followers*:
linked non-validators, and the validators 1, 4, 16, ... places after it in the ring of node ids.

A node still floods if it and its linked validators number at most `flood_max`, if those lack links with each other, or
if the protocol names no awaited leaders. REP-n are rules of spec/repetition.md.
"""

from collections.abc import Collection

from raclette.engine.contract import awaited_leaders
from raclette.node.consensus.engine_port import EnginePort
from raclette.node.consensus.neighbours import Neighbourhood
from raclette.node.peers.links import Links


class ThinRelay:
    """The choice of the peers that get a copy of what all validators have probably received already."""

    def __init__(self, port: EnginePort, links: Links, neighbours: Neighbourhood, flood_max: int) -> None:
        self._port, self._links, self._neighbours, self._flood_max = port, links, neighbours, flood_max

    def audience(self, origin: bytes) -> Collection[bytes] | None:
        """Return the peers to which this node forwards what it got from `origin`; None for all (REP-10, REP-11)."""
        # The number of all links is a cheap first test. The linked validators are counted below.
        if len(self._links) < self._flood_max or (leaders := awaited_leaders(self._port.engine)) is None:
            return None
        validators = self._port.engine.validators()
        members = self._neighbours.members(validators)
        if origin not in members or self._links.node_id not in members:
            return None
        # `missing` returns the validators that have no link to this node.
        if len(members) - len(self._neighbours.missing(validators)) <= self._flood_max:
            return None
        followers = self._neighbours.followers(validators)
        if followers is None:  # the linked validators lack links with each other
            return None
        # The dictionary serves as an ordered set, which keeps simulations reproducible.
        return dict.fromkeys((*filter(self._links.__contains__, leaders), *followers))
