"""Steady-state latency of one run, from the waits of its transactions in the order of their arrival."""

from collections.abc import Sequence
from itertools import pairwise
from statistics import fmean

from raclette.lab.report.statistics import Estimate, difference, mean

# The first 1 / WARM_UP_PARTS of a run's waits is the warm-up, which is left out.
WARM_UP_PARTS = 4
# Consecutive waits are correlated, so the interval is computed from the means of a few long batches.
BATCHES = 4


def after_warm_up(waits: Sequence[float]) -> Sequence[float]:
    """Return the waits without the first quarter."""
    return waits[len(waits) // WARM_UP_PARTS :]


def steady_mean(waits: Sequence[float]) -> Estimate:
    """Estimate the mean after the warm-up, with a 95 % interval from batch means. Raises ValueError for no waits."""
    measured = after_warm_up(waits)
    count = min(BATCHES, len(measured))
    # Batches are equally long; the remainder extends the warm-up.
    boundaries = range(len(measured) % count, len(measured) + 1, len(measured) // count) if count else ()
    return mean([fmean(measured[begin:end]) for begin, end in pairwise(boundaries)])


def growth(waits: Sequence[float]) -> float:
    """Return the mean of the later half of the waits after the warm-up, divided by that of the earlier half.

    The result is near 1 in a steady state, and near 1.9 where a queue grows at a constant rate from the start. It is 1
    unless the increase is significant: the 95 % interval of the halves' difference must lie above 0.
    """
    measured = after_warm_up(waits)
    half = len(measured) // 2
    if not half or difference(measured[half:], measured[:half]).low <= 0:
        return 1.0
    return fmean(measured[half:]) / fmean(measured[:half])
