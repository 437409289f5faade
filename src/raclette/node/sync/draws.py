"""The random choice of a peer, in which validators count half by their seats and half equally.

Light liars may outnumber the honest validators, and heavy ones may outweigh all that this node knows and reaches.
"""

from bisect import bisect
from collections.abc import Mapping, Sequence
from itertools import accumulate

from raclette.primitives.randomness import Random


def draw_peer(random: Random, peers: Sequence[bytes], seats: Mapping[bytes, int], *, by_seats: bool = False) -> bytes:
    """Draw one of the peers. A peer without a seat has the chance of the average validator among them.

    `by_seats` leaves out the equal half, for a caller that gives each peer a turn by other means.
    """
    held = [seats[peer] for peer in peers if seats.get(peer)]
    average = sum(held) // len(held) if held else 1
    ends = list(accumulate((seats.get(peer) or average) + (0 if by_seats else average) for peer in peers))
    return peers[bisect(ends, random.below(ends[-1]))]
