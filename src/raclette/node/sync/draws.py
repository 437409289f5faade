"""The random choice of a peer, in which validators count by their seats: light liars may outnumber the honest ones."""

from bisect import bisect
from collections.abc import Mapping, Sequence
from itertools import accumulate

from raclette.primitives.randomness import Random


def draw_peer(random: Random, peers: Sequence[bytes], seats: Mapping[bytes, int]) -> bytes:
    """Draw one of the peers. A peer without a seat has the chance of the average validator among them."""
    held = [seats[peer] for peer in peers if seats.get(peer)]
    average = sum(held) // len(held) if held else 1
    ends = list(accumulate(seats.get(peer) or average for peer in peers))
    return peers[bisect(ends, random.below(ends[-1]))]
