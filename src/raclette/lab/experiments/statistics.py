"""Statistics that decide whether a simulated value agrees with a published one, or differs by more than chance.

An experiment typically takes three steps at each *point*, a combination of its parameters:

1. It estimates a value and its standard error, from independent runs or from *batches*, the parts of one long run.
2. `sampling_tolerance` gives the deviation that chance exceeds once in 16,000 comparisons. That is 4 standard errors if
   theory gives the variance, and Student's quantile if it is estimated: 4.4 for 50 batches, 8.5 for 8 runs, 33 for 4.
3. `compare` or `compare_to_bounds` returns a `Row` of the report, with a verdict. Their arguments `interval` (the error
   bar), `grounds` (the reason for the tolerance), `trials` (the sample size), `origin` (the kind of reference) and
   `source` (its citation) are only reported, and do not affect the verdict.

Where settings leave a reference's assumptions, or make the sample too small, `Row.unjudged_if` withholds the verdict.
"""

import struct
from collections.abc import Callable, Mapping, Sequence
from math import erf, exp, fsum, inf, sqrt

from raclette.lab.experiments.contract import FAIL, PASS, UNJUDGED, Number, Origin, Row
from raclette.lab.experiments.published import ReferenceValue
from raclette.lab.report import statistics as estimators
from raclette.lab.report.distributions import student
from raclette.primitives.randomness import draw64

# Standard errors allowed to chance where the variance is known, and the probability that chance stays within them.
SIGMAS = 4.0
_LEVEL = erf(SIGMAS / sqrt(2))
# Batches that a run is cut into where its error is estimated from itself.
BATCHES = 50
# The fewest expected hits with which a count is taken to be normally distributed.
EXPECTED_HITS_MIN = 5
# Terms of Kolmogorov's series; they fall off like exp(-k**2).
_KOLMOGOROV_TERMS = 100


class StandardError(float):
    """A standard error estimated from a sample, with its degrees of freedom.

    A plain float stands for an error that theory gives, and has infinite degrees of freedom. `error * 2` is a plain
    float, and would thus get too narrow a tolerance; write `error.times(2)`.
    """

    degrees: float

    def __new__(cls, value: float, degrees: float = inf) -> StandardError:
        """Attach the degrees of freedom to the value."""
        error = super().__new__(cls, value)
        error.degrees = degrees
        return error

    def times(self, factor: float) -> StandardError:
        """Return the error times a factor, with the same degrees of freedom."""
        return StandardError(self * factor, self.degrees)


def _degrees(error: float) -> float:
    return error.degrees if isinstance(error, StandardError) else inf


def confidence_interval(value: float, error: float) -> tuple[float, float]:
    """Return the 95 % interval of a value with that standard error. Its width is 0 if the error is 0."""
    half = student(_degrees(error)) * error if error else 0.0  # `student`: the two-sided t quantile
    return value - half, value + half


def share_interval(value: float, error: float, trials: float) -> tuple[float, float]:
    """Return the 95 % interval of a proportion among correlated trials, given its standard error; valid near 0 too."""
    return interval_ends(estimators.share_with_error(value, error, _degrees(error), trials))


def interval_ends(estimate: estimators.Estimate) -> tuple[float, float]:
    """Return the ends of an estimate's interval."""
    return estimate.low, estimate.high


def sampling_tolerance(error: float) -> float:
    """Return the deviation that chance exceeds once in 16,000 comparisons. Raises ValueError for a sample of one."""
    return student(_degrees(error), _LEVEL) * error


def describe_tolerance(error: float, of: str) -> str:
    """Describe `sampling_tolerance(error)` for a row's `grounds`; `of` names the sample, such as "50 batches"."""
    return f"{round(student(_degrees(error), _LEVEL), 1):,g} standard errors of {of}"


def point_seed(seed: int, *point: float) -> int:
    """Derive the seed of one point of an experiment from the point's parameters.

    Different points get independent draws, and a point gets the same draws in any grid.
    """
    for coordinate in point:
        # `draw64` hashes its three integers to 64 bits. Adding 0.0 turns -0.0 into 0.0.
        seed = draw64(seed, len(point), int.from_bytes(struct.pack(">d", coordinate + 0.0), "big"))
    return seed >> 32  # the upper 32 bits


def binomial_tolerance(probability: float, trials: int) -> float:
    """Return four standard errors of a frequency, plus 4 / trials, as the normal approximation fails for rare hits."""
    return (SIGMAS * sqrt(probability * (1 - probability) * trials) + SIGMAS) / trials


def wilson_interval(hits: int, trials: int) -> tuple[float, float]:
    """Return the 95 % interval of the share of hits among independent trials."""
    return interval_ends(estimators.share(hits, trials))


def mean_and_error(values: Sequence[float]) -> tuple[float, StandardError]:
    """Return the mean of independent values and its standard error (0 for one value)."""
    mean, error = estimators.mean_and_error(values)
    return mean, StandardError(error, len(values) - 1)


def ratio_and_error(tops: Sequence[float], bottoms: Sequence[float]) -> tuple[float, StandardError]:
    """Return sum(tops) / sum(bottoms) and its standard error; each pair is an independent batch."""
    ratio, error = estimators.ratio_and_error(tops, bottoms)
    return ratio, StandardError(error, len(tops) - 1)


def kolmogorov_smirnov(sample: Sequence[float], distribution: Callable[[float], float]) -> tuple[float, float]:
    """Test the sample against a cumulative `distribution`; return the KS statistic and its p-value."""
    ordered = sorted(sample)
    count = len(ordered)
    distance = 0.0
    for index, value in enumerate(ordered):
        expected = distribution(value)
        distance = max(distance, expected - index / count, (index + 1) / count - expected)
    # Stephens' (1970) correction for finite samples, for use in Kolmogorov's (1933) series.
    scaled = (sqrt(count) + 0.12 + 0.11 / sqrt(count)) * distance
    if scaled < 0.2:
        return distance, 1.0  # the series converges slowly there, and is 1 to twelve digits
    terms = ((-1) ** (k - 1) * exp(-2 * k * k * scaled * scaled) for k in range(1, _KOLMOGOROV_TERMS))
    return distance, min(1.0, max(0.0, 2 * fsum(terms)))


def slope(xs: Sequence[float], ys: Sequence[float]) -> float:
    """Return the slope of the least-squares line."""
    x_mean, y_mean = fsum(xs) / len(xs), fsum(ys) / len(ys)
    top = fsum((x - x_mean) * (y - y_mean) for x, y in zip(xs, ys, strict=True))
    return top / fsum((x - x_mean) ** 2 for x in xs)


def compare(
    quantity: str,
    parameters: Mapping[str, Number],
    simulated: float,
    interval: tuple[float, float],
    *,
    published: float | ReferenceValue | None,
    tolerance: float,
    grounds: str,
    trials: int,
    seed: int,
    closed_form: float | None = None,
    origin: Origin = "formula",
    source: str = "",
) -> Row:
    """Return a row that passes if `simulated` is within `tolerance` of the published value and the closed form.

    `published` is the source's value and `closed_form` our own evaluation of the theory; with neither, the row is
    UNJUDGED. A `ReferenceValue` overrides `origin` and `source`, and widens the tolerance by its own and by its
    `rounding`: half a unit of its last printed digit, such as 0.005 for 0.25.
    """
    rounding, value = 0.0, published
    if isinstance(published, ReferenceValue):
        rounding, value = published.rounding, published.value
        origin, source = published.origin, published.source
        tolerance += published.tolerance + rounding
        grounds = " + ".join(filter(None, (grounds, published.grounds)))
        grounds += " + the source's rounding" if rounding else ""
    references = [entry for entry in (value, closed_form) if isinstance(entry, (int, float))]
    agrees = all(abs(simulated - reference) <= tolerance for reference in references)
    if rounding and closed_form is not None and isinstance(value, (int, float)):
        # Our formula must also round to the printed figure. The 1e-9 allows for floating-point error.
        agrees = agrees and abs(closed_form - value) <= rounding * (1 + 1e-9)
    return Row(
        quantity=quantity,
        parameters=parameters,
        simulated=simulated,
        low=interval[0],
        high=interval[1],
        published=float(value) if isinstance(value, (int, float)) else None,
        origin=origin if value is not None else "",
        closed_form=closed_form,
        tolerance=tolerance,
        grounds=grounds,
        verdict=(PASS if agrees else FAIL) if references else UNJUDGED,
        trials=trials,
        seed=seed,
        source=source,
    )


def compare_to_bounds(
    quantity: str,
    parameters: Mapping[str, Number],
    simulated: float,
    interval: tuple[float, float],
    *,
    at_least: float | None = None,
    at_most: float | None = None,
    tolerance: float,
    grounds: str,
    trials: int,
    seed: int,
    source: str = "",
    origin: Origin = "bound",
) -> Row:
    """Return a row that passes if `simulated` meets the bounds within `tolerance`."""
    holds = (at_least is None or simulated >= at_least - tolerance) and (
        at_most is None or simulated <= at_most + tolerance
    )
    return Row(
        quantity=quantity,
        parameters=parameters,
        simulated=simulated,
        low=interval[0],
        high=interval[1],
        # A row shows only one bound: the lower, if both were checked. The relation "" means "equal to".
        published=at_least if at_least is not None else at_most,
        relation="" if at_least == at_most else "at most" if at_least is None else "at least",
        origin=origin,
        closed_form=None,
        tolerance=tolerance,
        grounds=grounds,
        verdict=PASS if holds else FAIL,
        trials=trials,
        seed=seed,
        source=source,
    )


def unless_any_share_passes(row: Row) -> Row:
    """Withhold the verdict of a row that measures a share, if no value from 0 to 1 could fail."""
    references = [value for value in (row.published, row.closed_form) if value is not None]
    zero_passes = row.relation == "at most" or all(value <= row.tolerance for value in references)
    one_passes = row.relation == "at least" or all(1 - value <= row.tolerance for value in references)
    is_empty_bound = row.relation == "at most" and all(value >= 1 for value in references)
    advice = "the bound is 1 or more at these settings" if is_empty_bound else "use a larger sample"
    return row.unjudged_if(
        row.verdict == PASS and zero_passes and one_passes, f"every share from 0 to 1 would pass; {advice}"
    )


def unless_races_outlast_batches(row: Row, alpha: float) -> Row:
    """Withhold the verdict on a share of `row.trials` blocks, if they are too few for the attacker's share `alpha`.

    The attacker's lead is a random walk with the drift 1 - 2 alpha, so its long races take about 1 / (1 - 2 alpha)**2
    blocks. Shorter batches miss these races or share them, and so understate the standard error.
    """
    needed = round(BATCHES / (1 - 2 * alpha) ** 2)
    reason = f"{row.trials:,} blocks are too few for the races at a share of {alpha:g}; use at least {needed:,}"
    return unless_any_share_passes(row.unjudged_if(row.trials < needed, reason))
