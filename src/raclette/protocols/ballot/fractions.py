"""Exact fractions for the quorum and the fault tolerance, compared by multiplication without rounding."""

from typing import NamedTuple


class Fraction(NamedTuple):
    """part / whole; `whole` is at least 1."""

    part: int
    whole: int

    def is_exceeded(self, amount: int, total: int) -> bool:
        """Return whether `amount` / `total` is strictly more than this fraction."""
        return amount * self.whole > self.part * total

    def is_at_least(self, part: int, whole: int) -> bool:
        """Return whether this fraction is at least `part` / `whole`."""
        return self.part * whole >= part * self.whole
