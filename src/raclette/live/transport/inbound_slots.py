"""Eviction policy for inbound links when all slots are taken.

Keys and addresses cost an attacker little, networks more, and useful work most. So validators always get a slot, a
quarter is reserved for the most useful peers, and of the rest the network with most links loses one. This is Bitcoin
Core's inbound eviction (`src/node/eviction.cpp`) with fewer criteria.
"""

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

# Share of the slots that is reserved for useful peers.
RESERVED = 4
# Where no network has more links than the newcomer's would have, one link gives way per interval (s): a node that many
# honest peers want to reach must not exchange them all the time.
EXCHANGE_SECONDS = 10.0


class InboundSlot(NamedTuple):
    """An inbound link, or a peer that wants to be one. `since` is in seconds, `useful` counts useful frames."""

    peer: bytes
    network: str
    since: float
    is_validator: bool = False
    useful: int = 0


def gives_way(places: Sequence[InboundSlot], newcomer: InboundSlot, last_exchange: float) -> InboundSlot | None:
    """Return the link that is closed for `newcomer`, or None: the newcomer is refused, unless it is a validator."""
    open_to_all = [place for place in places if not place.is_validator]
    by_use = sorted(open_to_all, key=lambda place: (-place.useful, place.since))
    reserved = {place.peer for place in by_use[: len(places) // RESERVED] if place.useful}
    candidates = [place for place in open_to_all if place.peer not in reserved]
    if not candidates:
        return None
    sizes = Counter(place.network for place in candidates)
    most = max(sizes.values())
    own = sizes[newcomer.network]
    if most > own + 1 or newcomer.is_validator or newcomer.useful:
        # The youngest: an attacker cannot use its newer links to close the older ones of others.
        return max((place for place in candidates if sizes[place.network] == most), key=lambda place: place.since)
    if most > own and newcomer.since - last_exchange >= EXCHANGE_SECONDS:
        return min((place for place in candidates if sizes[place.network] == most), key=lambda place: place.since)
    return None
