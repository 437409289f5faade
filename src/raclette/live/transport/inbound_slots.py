"""Eviction policy for inbound links when all slots are taken.

A *slot* is one of the limited number of inbound connections, and a peer's *network* is its IPv4 /24 or IPv6 /64. Keys
and addresses cost an attacker little, networks more, and useful work most. So validators always get a slot, a quarter
is reserved for the most useful peers, and of the rest the network with most links loses one. This is Bitcoin Core's
inbound eviction (`src/node/eviction.cpp`) with fewer criteria.
"""

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

# One in this many slots is reserved for useful peers.
RESERVED_ONE_IN = 4
# An eviction for an ordinary newcomer that would not even out the networks must come this long after the previous
# eviction. Otherwise a node that many honest peers want to reach would replace its peers all the time.
ROTATION_SECONDS = 10.0


class InboundSlot(NamedTuple):
    """An inbound link, or a new connection that applies for a slot.

    `since` is when it connected, in seconds. `useful` counts the peer's messages with new blocks or transactions.
    """

    peer: bytes
    network: str
    since: float
    is_validator: bool = False
    useful: int = 0


def choose_eviction(slots: Sequence[InboundSlot], newcomer: InboundSlot, last_eviction: float) -> InboundSlot | None:
    """Return the link to evict for `newcomer`. On None, the caller refuses the newcomer unless it is a validator.

    `slots` are all occupied, and `last_eviction` is the time of the last eviction, on the clock of `since`.
    """
    non_validators = [slot for slot in slots if not slot.is_validator]
    by_usefulness = sorted(non_validators, key=lambda slot: (-slot.useful, slot.since))
    reserved = {slot.peer for slot in by_usefulness[: len(slots) // RESERVED_ONE_IN] if slot.useful}
    candidates = [slot for slot in non_validators if slot.peer not in reserved]
    if not candidates:
        return None
    sizes = Counter(slot.network for slot in candidates)
    largest = max(sizes.values())
    own_size = sizes[newcomer.network]
    # Evict at once if that evens out the networks, or if the newcomer is known to be valuable.
    if largest > own_size + 1 or newcomer.is_validator or newcomer.useful:
        # Evict the youngest, so that an attacker cannot use its newer links to close the older ones of others.
        return max((slot for slot in candidates if sizes[slot.network] == largest), key=lambda slot: slot.since)
    # The newcomer's network would only tie with the largest one: rotate slowly, oldest link first.
    if largest > own_size and newcomer.since - last_eviction >= ROTATION_SECONDS:
        return min((slot for slot in candidates if sizes[slot.network] == largest), key=lambda slot: slot.since)
    return None
