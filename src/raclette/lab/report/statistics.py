"""Means and shares with the uncertainty that belongs to them."""

from collections.abc import Sequence
from math import fsum, sqrt
from typing import NamedTuple

from raclette.lab.report.distributions import student

_Z95 = 1.96


class Estimate(NamedTuple):
    """A value and its 95 % confidence interval."""

    value: float
    low: float
    high: float

    @property
    def has_interval(self) -> bool:
        """Return False if the data give no interval, as with one run; `low` and `high` then equal the value."""
        return not isinstance(self, _Single)

    def __str__(self) -> str:
        return f"{self.value:.4g} [{self.low:.4g}, {self.high:.4g}]" if self.has_interval else f"{self.value:.4g}"


class _Single(Estimate):
    """An estimate without an interval. A subclass, so that every estimate unpacks into three numbers."""

    __slots__ = ()


def single(value: float) -> Estimate:
    """Return an estimate without an interval."""
    return _Single(value, value, value)


def _around(value: float, error: float, degrees: float) -> Estimate:
    half = student(degrees) * error
    return Estimate(value, value - half, value + half)


def _moments(values: Sequence[float]) -> tuple[float, float]:
    """Return the mean and its estimated variance (0 for one value). Raises ValueError for no values."""
    if not values:
        raise ValueError("no values have no mean")
    count = len(values)
    if min(values) == max(values):
        return float(values[0]), 0.0
    middle = fsum(values) / count
    return middle, fsum((value - middle) ** 2 for value in values) / (count - 1) / count


def mean(values: Sequence[float]) -> Estimate:
    """Estimate the mean of independent values by Student's t. One value has no interval; none raises ValueError."""
    middle, variance = _moments(values)
    return _around(middle, sqrt(variance), len(values) - 1) if len(values) > 1 else single(middle)


def difference(a_values: Sequence[float], b_values: Sequence[float], paired: bool = False) -> Estimate:
    """Estimate the mean of `a_values` minus the mean of `b_values`.

    Independent samples get Welch's interval. With `paired`, values at the same index belong together (the same seed).
    A sample of one value gives no interval. Raises ValueError for an empty sample, or for pairs of unequal lengths.
    """
    if paired:
        if len(a_values) != len(b_values):
            raise ValueError(f"paired samples have {len(a_values)} and {len(b_values)} values; expected equal numbers")
        return mean([a - b for a, b in zip(a_values, b_values, strict=True)])
    (a, a_variance), (b, b_variance) = _moments(a_values), _moments(b_values)
    if min(len(a_values), len(b_values)) == 1:
        return single(a - b)
    variance = a_variance + b_variance
    if not variance:
        return Estimate(a - b, a - b, a - b)
    part = a_variance / variance
    degrees = 1 / (part**2 / (len(a_values) - 1) + (1 - part) ** 2 / (len(b_values) - 1))
    return _around(a - b, sqrt(variance), degrees)


def share(hits: int, trials: int) -> Estimate:
    """Of hits among independent trials, by Wilson's score interval (JASA 22, 1927). Raises ValueError for no trials."""
    if trials < 1:
        raise ValueError("no trials have no share")
    observed = hits / trials
    z2 = _Z95 * _Z95
    middle = (observed + z2 / (2 * trials)) / (1 + z2 / trials)
    half = _Z95 / (1 + z2 / trials) * sqrt(observed * (1 - observed) / trials + z2 / (4 * trials * trials))
    return Estimate(observed, max(0.0, middle - half), min(1.0, middle + half))


def quantile(ordered: Sequence[int], permille: int) -> int:
    """Of sorted values: the smallest that at least that many per mille reach. Raises ValueError for none."""
    if not ordered:
        raise ValueError("no values have no quantile")
    return ordered[min(len(ordered) - 1, len(ordered) * permille // 1000)]
