"""Adjustment of the committee sizes that the hunt draws to a user's custom protocol.

Sizes are drawn for protocols that tolerate f faults among 3f + 1 replicas, and so one among `BFT_MIN`. A custom
protocol may need more replicas. The sizes of built-in protocols stay as drawn.
"""

from raclette.primitives.randomness import Random
from raclette.protocols import find_protocol
from raclette.protocols.committee import BFT_MIN

# Number of the seed's random sequence that this module uses.
_STREAM = 7_502
# At 3f + 3 replicas the usual formulas for a quorum differ most: two sets of 2f + 1 need not even intersect.
_LOOSE_SIZE, _LOOSE_ONE_IN = 6, 5


def fitted_size(protocol: str, nodes: int) -> int:
    """Return `nodes`, plus the replicas beyond `BFT_MIN` that the protocol needs to tolerate one fault."""
    return nodes + find_protocol(protocol).fewest_nodes - BFT_MIN


def varied_size(protocol: str, seed: int, nodes: int) -> int:
    """Return `fitted_size` of `nodes`, or of `_LOOSE_SIZE` for one in `_LOOSE_ONE_IN` seeds of a custom protocol."""
    is_loose = find_protocol(protocol).own is not None and Random(seed, _STREAM).chance(1, _LOOSE_ONE_IN)
    return fitted_size(protocol, _LOOSE_SIZE if is_loose else nodes)
