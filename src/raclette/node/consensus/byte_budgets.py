"""Budgets for the bytes that another node's messages can make this node send to its peers.

A budget belongs to a *source*: a message's author together with the peer that has delivered it. So a peer that replays
an honest author's messages, or an author whose flood an honest peer relays, uses up no honest pair's budget.

All budgets of a kind refill alike, with time and with the chain's progress, so that they keep up with any honest load.
"""

from collections import OrderedDict
from collections.abc import Callable
from typing import NamedTuple

from raclette.node.consensus.bounded_cache import remember

# Enough for all pairs among 128 validators. Beyond that, the oldest debt is forgiven.
SOURCES_MAX = 16_384


class Source(NamedTuple):
    """The owner of a budget."""

    peer: bytes
    author: bytes


class ByteBudgets:
    """A leaky bucket for each source. Its *debt* rises with each charge, and drains as `earned` rises."""

    def __init__(self, earned: Callable[[], int]) -> None:
        """`earned()` returns the bytes that each source has been granted so far; it never falls."""
        self._earned = earned
        # Source -> the value of `earned` at which its debt is repaid.
        self._repaid_at: OrderedDict[Source, int] = OrderedDict()

    def debt(self, source: Source) -> int:
        """Return the bytes that the source has used and not yet earned."""
        return max(0, self._repaid_at.get(source, 0) - self._earned())

    def charge(self, source: Source, size: int) -> None:
        """Add bytes to the source's debt."""
        remember(self._repaid_at, source, max(self._repaid_at.get(source, 0), self._earned()) + size, SOURCES_MAX)
