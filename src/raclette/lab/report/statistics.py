"""Estimators of means, shares, counts and differences, with 95 % confidence intervals.

A *share* is a proportion, of *hits* among *trials*; an `error` is a standard error. Trials in one simulation run often
depend on each other (stale blocks come in bursts), and ignoring that makes an interval too narrow. Choose by the data:

- One number per run: `mean` and `difference` if roughly normal, `mean_count` for counts of events, else `median`.
- Independent trials: `share`.
- Dependent trials in several runs: `pooled_share` weights all trials equally, `mean_share` all runs. For 1 hit in 10
  and 27 in 90, they give 0.28 and 0.2.
- One or a few long series of dependent trials: `batched_share`.
"""

from bisect import bisect_right
from collections.abc import Sequence
from math import ceil, fsum, inf, sqrt
from typing import NamedTuple

from raclette.lab.report.distributions import beta_cdf, beta_quantile, student

# The normal quantile of a 95 % interval, and the probability beyond each of its ends.
_Z95, _TAIL = 1.96, 0.025
_FEW_HITS = 3  # with at most this many hits (or misses), `share` uses the exact bound on that side
# `batched_share` uses few batches, so that each is much longer than a burst of hits, such as a selfish miner's blocks.
# It uses more than the minimum only if each still has `_BATCH_LENGTH` values.
_BATCHES_MIN, _BATCHES_MAX, _BATCH_LENGTH = 6, 20, 500
_NEGLIGIBLE = 1e-12  # counts and errors below this are rounding noise
_TRIALS_MAX = 1e10  # the beta function loses its precision beyond this
# With this many trials per event, the binomial interval equals Poisson's to four digits.
_POISSON_TRIALS = 10_000


class Estimate(NamedTuple):
    """A value and its 95 % confidence interval."""

    value: float
    low: float
    high: float

    @property
    def has_interval(self) -> bool:
        """Return False if the data give no interval, as with one run; `low` and `high` then equal the value."""
        return not isinstance(self, _PointEstimate)

    def scaled(self, factor: float, offset: float = 0.0) -> Estimate:
        """Return the estimate times a positive factor, plus an offset."""
        return type(self)(*(factor * each + offset for each in self))

    def within(self, least: float, most: float) -> Estimate:
        """Return the estimate with its interval cut to the possible range; the value stays inside the interval."""
        return self._replace(low=min(self.value, max(least, self.low)), high=max(self.value, min(most, self.high)))

    def __str__(self) -> str:
        return f"{self.value:.4g} [{self.low:.4g}, {self.high:.4g}]" if self.has_interval else f"{self.value:.4g}"


class _PointEstimate(Estimate):
    """An estimate without an interval. A subclass, so that every estimate unpacks into three numbers."""

    __slots__ = ()


def single(value: float) -> Estimate:
    """Return an estimate without an interval."""
    return _PointEstimate(value, value, value)


def _student_interval(value: float, error: float, degrees: float) -> Estimate:
    """Return Student's interval for a value with this standard error and these degrees of freedom."""
    half_width = student(degrees) * error
    return Estimate(value, value - half_width, value + half_width)


def _moments(values: Sequence[float]) -> tuple[float, float]:
    """Return the mean and the square of its standard error (0 for one value). Raises ValueError for no values."""
    if not values:
        raise ValueError("a mean needs at least one value")
    count = len(values)
    if min(values) == max(values):  # exactly 0, without rounding noise
        return float(values[0]), 0.0
    average = fsum(values) / count
    return average, fsum((value - average) ** 2 for value in values) / (count - 1) / count


def mean(values: Sequence[float]) -> Estimate:
    """Estimate the mean of independent values by Student's t. One value has no interval; none raises ValueError."""
    average, variance = _moments(values)
    return _student_interval(average, sqrt(variance), len(values) - 1) if len(values) > 1 else single(average)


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
    a_weight = a_variance / variance
    # The degrees of freedom, by the Welch-Satterthwaite equation.
    degrees = 1 / (a_weight**2 / (len(a_values) - 1) + (1 - a_weight) ** 2 / (len(b_values) - 1))
    return _student_interval(a - b, sqrt(variance), degrees)


def _hull(first: Estimate, second: Estimate) -> Estimate:
    """Return the first value with the smallest interval that contains both intervals."""
    return Estimate(first.value, min(first.low, second.low), max(first.high, second.high))


def _clopper_pearson(observed: float, trials: float) -> Estimate:
    """Return the exact binomial interval for the share `observed`; the number of trials may be fractional."""
    hits, misses = observed * trials, (1 - observed) * trials
    low = beta_quantile(_TAIL, hits, misses + 1) if hits > _NEGLIGIBLE else 0.0
    high = 1 - beta_quantile(_TAIL, misses, hits + 1) if misses > _NEGLIGIBLE else 1.0
    return Estimate(observed, low, high)


def share(hits: int, trials: int) -> Estimate:
    """Estimate the share of hits among independent trials by Wilson's score interval (JASA 22, 1927).

    With up to three hits Wilson's lower bound is too high, so the exact bound replaces it; likewise the upper bound
    with up to three misses. Raises ValueError for no trials, or for hits outside 0 to `trials`.
    """
    _check_counts([hits], [trials])
    observed = hits / trials
    z2 = _Z95 * _Z95
    middle = (observed + z2 / (2 * trials)) / (1 + z2 / trials)
    half_width = _Z95 / (1 + z2 / trials) * sqrt(observed * (1 - observed) / trials + z2 / (4 * trials * trials))
    few = min(_FEW_HITS, (trials + 1) // 2)  # in a tiny sample, "few" is at most half, rounded up
    low = _clopper_pearson(observed, trials).low if hits <= few else middle - half_width
    high = _clopper_pearson(observed, trials).high if trials - hits <= few else middle + half_width
    return Estimate(observed, low, high)


def _check_counts(hits: Sequence[float], trials: Sequence[float]) -> None:
    for hit, tried in zip(hits, trials, strict=True):
        if not 0 <= hit <= tried:
            raise ValueError(f"{hit} hits in {tried} trials; expected hits from 0 to the number of trials")
    if not any(trials):
        raise ValueError("a share needs at least one trial")


def mean_and_error(values: Sequence[float]) -> tuple[float, float]:
    """Return the mean of independent values and its standard error (0 for one value)."""
    average, variance = _moments(values)
    return average, sqrt(variance)


def ratio_and_error(tops: Sequence[float], bottoms: Sequence[float]) -> tuple[float, float]:
    """Return sum(tops) / sum(bottoms) and its standard error (0 for one pair).

    Each pair is an independent run, batch or regenerative cycle.
    Source: Cochran, Sampling Techniques, 1977, section 2.11 (ratio estimates).
    """
    total, count = fsum(bottoms), len(tops)
    value = fsum(tops) / total
    squared_residuals = fsum((top - value * bottom) ** 2 for top, bottom in zip(tops, bottoms, strict=True))
    return value, sqrt(squared_residuals * count / max(1, count - 1)) / total


def share_with_error(value: float, error: float, degrees: float, trials: float) -> Estimate:
    """Estimate a share from a standard error with that many degrees of freedom, and from the number of trials.

    The interval contains Student's, which allows for dependent trials, and the exact binomial one, which allows for
    rare events. For the latter, `trials` is lowered to the number of independent trials that would give this `error`.
    If the share is 0 or 1, or the error is 0, dependence cannot be observed, and all trials count.
    """
    if error > _NEGLIGIBLE and 0 < value < 1:
        trials = min(trials, value * (1 - value) / error**2)
    student_interval = _student_interval(value, error, degrees)
    binomial_interval = _clopper_pearson(value, min(trials, _TRIALS_MAX))
    return _hull(student_interval, binomial_interval).within(0.0, 1.0)


def pooled_share(hits: Sequence[float], trials: Sequence[float], *, independent: bool = False) -> Estimate:
    """Estimate the share of all hits among all trials, counted in independent groups (runs, batches or cycles).

    Trials in a group may depend on each other, so one group gives no interval. With `independent` they do not: one
    group is enough, and only groups that differ by more than chance widen the interval. Groups without trials are
    ignored. Raises ValueError for no trials, or for hits outside 0 to their trials.
    """
    _check_counts(hits, trials)
    hits, trials = [hit for hit, tried in zip(hits, trials, strict=True) if tried], [tried for tried in trials if tried]
    value, error = ratio_and_error(hits, trials)
    if len(trials) == 1 and not independent:
        return single(value)
    # Infinite degrees of freedom give the normal interval, which is not widened for having few groups.
    return share_with_error(value, error, inf if independent else len(trials) - 1, fsum(trials))


def mean_share(shares: Sequence[float], trials: Sequence[float] | None = None) -> Estimate:
    """Estimate the mean of the shares (0 to 1) of independent runs, each with the same weight.

    `trials` are the positive numbers of trials in the runs. Without them, the interval comes from the variance between
    the runs. One run gives no interval, and no runs raise ValueError.
    """
    value, error = mean_and_error(shares)
    count = len(shares)
    if count == 1:
        return single(value)
    if trials is not None:
        # The number of pooled trials whose share has the same binomial variance as this unweighted mean.
        total = count**2 / fsum(1 / tried for tried in trials)
    else:
        # With `inf`, `share_with_error` derives the trials from the error. Equal shares have none, so assume one hit
        # (or miss) per run: ten trials each for a share of 0.1 or 0.9, and one each for a share of 0 or 1.
        total = inf if error else count / (min(value, 1 - value) or 1)
    return share_with_error(value, error, count - 1, total)


def batched_share(runs: Sequence[Sequence[float]], trials_each: int = 1) -> Estimate:
    """Estimate a share from series in which neighbours depend on each other, such as the blocks of a chain.

    Each value of a run counts the hits among `trials_each` trials. Few runs are cut into consecutive batches that count
    as independent (the method of batch means), so they must be longer than a typical burst of hits.
    Raises ValueError if all series are empty.
    """
    runs = [run for run in runs if run]
    target_batches = min(_BATCHES_MAX, max(_BATCHES_MIN, sum(map(len, runs)) // _BATCH_LENGTH))
    batches = []
    for run in runs:
        batch_count = min(len(run), ceil(target_batches / len(runs)))
        batches += [run[len(run) * i // batch_count : len(run) * (i + 1) // batch_count] for i in range(batch_count)]
    return pooled_share([fsum(batch) for batch in batches], [len(batch) * trials_each for batch in batches])


def mean_count(counts: Sequence[float]) -> Estimate:
    """Estimate the mean number of events in a run, where events may be rare or come in bursts.

    The interval contains Student's and the exact Poisson one. One run has no interval; none raises ValueError.
    """
    estimate = mean(counts)
    if not estimate.has_interval:
        return estimate
    # Approximate Poisson by a binomial of many trials (also for no event, hence + 1); scale its share to events a run.
    trials = _POISSON_TRIALS * (fsum(counts) + 1)
    poisson_interval = _clopper_pearson(fsum(counts) / trials, trials).scaled(trials / len(counts))
    return _hull(estimate, poisson_interval).within(0.0, inf)


def median(values: Sequence[float]) -> Estimate:
    """Estimate the median of independent values of any distribution, between two order statistics.

    Fewer than six values have no interval; none raises ValueError.
    """
    if not values:
        raise ValueError("a median needs at least one value")
    ordered, count = sorted(values), len(values)
    middle = (ordered[(count - 1) // 2] + ordered[count // 2]) / 2
    # The number of values below the true median is Binomial(count, 1/2), and the key is the probability that it is at
    # most k. `rank` is the number of k for which that probability is within the tail. The interval runs from the
    # rank-th smallest value to the rank-th largest; with rank 0, even the extremes give less than 95 %.
    rank = bisect_right(range(count // 2), _TAIL, key=lambda k: beta_cdf(0.5, count - k, k + 1))
    return Estimate(middle, ordered[rank - 1], ordered[-rank]) if rank else single(middle)


def quantile(ordered: Sequence[int], permille: int) -> int:
    """Return the sorted value at this quantile (990: the 99th percentile). Raises ValueError for no values."""
    if not ordered:
        raise ValueError("a quantile needs at least one value")
    return ordered[min(len(ordered) - 1, len(ordered) * permille // 1000)]
