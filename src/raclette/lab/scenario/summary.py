"""Estimates of metrics over the seeds of a scenario."""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.lab.report.statistics import Estimate, mean


def over_seeds(metric: str, rows: Sequence[Mapping[str, Any]]) -> Estimate | None:
    """Estimate a metric from independent runs, one row each. Return None if no run measured it."""
    values = [row[metric] for row in rows if row.get(metric) is not None]
    return mean(values) if values else None


def summarise(runs: Sequence[Mapping[str, float]]) -> dict[str, dict[str, Any]]:
    """Return the unit, estimate, 95 % interval, extremes and number of runs of each measured metric."""
    from raclette.lab.scenario.metrics import METRICS  # that module re-exports this function

    found = {}
    for name, metric in METRICS.items():
        if (estimate := over_seeds(name, runs)) is not None:
            values = [run[name] for run in runs if run.get(name) is not None]
            found[name] = {
                "unit": metric.unit,
                "mean": round(estimate.value, 6),
                "ci95": round(max(estimate.high - estimate.value, estimate.value - estimate.low), 6),
                "min": min(values),
                "max": max(values),
                "runs": len(values),
            }
    return found
