"""Steady-state latency of one run, from the waits of its transactions in the order of their arrival."""

from collections.abc import Sequence
from itertools import pairwise
from statistics import fmean

from raclette.lab.report.statistics import Estimate, difference, mean

# The warm-up is the first of so many equal parts of a run.
WARM_UP_PARTS = 4
# Consecutive waits are correlated, so the interval is computed from the means of a few long batches.
BATCHES = 4


def after_warm_up(waits: Sequence[float]) -> Sequence[float]:
    """Return the waits without the first quarter."""
    return waits[len(waits) // WARM_UP_PARTS :]


def steady_mean(waits: Sequence[float]) -> Estimate:
    """Estimate the mean after the warm-up, with a 95 % interval from batch means. Raises ValueError for no waits."""
    kept = after_warm_up(waits)
    count = min(BATCHES, len(kept))
    # Batches are equally long; the remainder extends the warm-up.
    borders = range(len(kept) % count, len(kept) + 1, len(kept) // count) if count else ()
    return mean([fmean(kept[begin:end]) for begin, end in pairwise(borders)])


def growth(waits: Sequence[float]) -> float:
    """Return the mean of the later half of the waits after the warm-up, divided by that of the earlier half.

    The result is near 1 in a steady state, and near 1.9 where a queue grows at a constant rate from the start. It is 1
    where the difference between the halves is within the scatter of the waits.
    """
    kept = after_warm_up(waits)
    half = len(kept) // 2
    if not half or difference(kept[half:], kept[:half]).low <= 0:
        return 1.0
    return fmean(kept[half:]) / fmean(kept[:half])
