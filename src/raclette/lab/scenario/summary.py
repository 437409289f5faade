"""Estimates of metrics over the seeds of a scenario, each by the estimator that fits its kind.

An `Estimate` is a value with its 95 % confidence interval. A *share* is a proportion of hits among trials, such as
stale blocks among all blocks. `metrics.py` defines the metrics. In a mining attack, "share" is the attacker's fraction
of the hash power, "revenue" its fraction of the rewards, and "success-rate" that of its double spends that succeed.
"gain" is the percentage by which the revenue exceeds the share.
"""

from collections.abc import Mapping, Sequence
from math import inf
from typing import Any

from raclette.lab.report.statistics import Estimate, mean, mean_count, mean_share, pooled_share, share

type Row = Mapping[str, Any]

# Metrics that are shares, each with its scale: 100 for a percentage, 1 for a fraction.
_SHARE_SCALES = {
    "stale-rate": 100,
    "liars-blocks": 100,
    "attacker-stale": 100,
    "honest-stale": 100,
    "success-rate": 1,
    "revenue": 1,
}
# Counts of events that may be rare. `mean_count` gives them an interval even if every run counted 0.
_EVENT_COUNTS = frozenset(
    {
        "stale-blocks",
        "successes",
        "deepest-reorg",
        "evidence",
        "unfinished",
        "double-spends",
        "double-spends-replaced",
        "double-spends-both-stayed",
    }
)
# Possible (minimum, maximum) of other metrics, to which intervals are clipped. An unlisted metric is clipped at 0,
# unless a run measured a negative value.
_RANGES = {
    "share": (0.0, 1.0),
    "gain": (-100.0, inf),
    "slippage": (-inf, 100.0),
    "trades.slippage_percent": (-inf, 100.0),
}
# Prefix of a flattened report's columns about the "attacker" and the "honest" miners.
_GROUP_PREFIX = "attack.groups."


def over_seeds(metric: str, rows: Sequence[Row]) -> Estimate | None:
    """Estimate a metric from independent runs, one row each. Return None if no run measured it.

    A row maps metric names to values, and may hold the flattened report too. Shares use the counts in the rows
    (`blocks-made`, `stale-blocks`, `attempts`, `successes`, else those of the report); without counts, their interval
    for a rare event is much wider. Yes/no values become the share of yes. One run gives no interval, except for yes/no
    values and for `success-rate`, whose attempts are independent.
    """
    rows = [row for row in map(_with_success_rate, rows) if isinstance(row.get(metric), (int, float))]
    values = [row[metric] for row in rows]
    if not values:
        return None
    if all(isinstance(value, bool) for value in values):
        return share(sum(values), len(values))
    if metric in _SHARE_SCALES:
        return _estimate_share(metric, rows).scaled(_SHARE_SCALES[metric])
    if metric in _EVENT_COUNTS:
        return mean_count(values)
    estimate = mean(values)
    if metric == "gain" and (derived := _estimate_gain(rows)) is not None:
        # The gain is a linear function of the revenue, so its interval is derived from the revenue's interval.
        estimate = estimate._replace(low=derived.low, high=derived.high) if estimate.has_interval else estimate
    return estimate.within(*_RANGES.get(metric, (0.0 if min(values) >= 0 else -inf, inf)))


def _with_success_rate(row: Row) -> Row:
    """Add `success-rate` to a row that has only its counts, such as a flattened report."""
    counts = None if "success-rate" in row else _hits_and_trials("success-rate", row)
    successes, attempts = counts or (0, 0)
    return {**row, "success-rate": successes / attempts} if attempts else row


def _estimate_share(metric: str, rows: Sequence[Row]) -> Estimate:
    """Estimate a share from 0 to 1: pooled where the runs count its hits and trials, else the mean of the runs."""
    # Pooling needs a pair (hits, trials) with at least one trial from every run.
    counts = [count for row in rows if (count := _hits_and_trials(metric, row)) is not None and count[1]]
    if len(counts) == len(rows):
        hits, exact_trials = zip(*counts, strict=True)
        return pooled_share(hits, exact_trials, independent=metric == "success-rate")
    trials = [max(1.0, size) for row in rows if (size := _approximate_trials(metric, row))]
    return mean_share(
        [row[metric] / _SHARE_SCALES[metric] for row in rows], trials if len(trials) == len(rows) else None
    )


def _hits_and_trials(metric: str, row: Row) -> tuple[float, float] | None:
    """Return a run's hits and trials, or None if the row does not count both."""
    hits = trials = None
    if metric == "stale-rate":
        hits, trials = row.get("stale-blocks"), row.get("blocks-made")
    elif metric == "success-rate":
        hits, trials = row.get("successes"), row.get("attempts")
        if hits is None or trials is None:
            hits, misses = row.get(f"{_GROUP_PREFIX}attacker.successes"), row.get(f"{_GROUP_PREFIX}attacker.failures")
            trials = None if hits is None or misses is None else hits + misses
    return None if hits is None or trials is None else (hits, trials)


def _approximate_trials(metric: str, row: Row) -> float | None:
    """Return about how many trials a run's share rests on, or None if the row does not tell."""
    made, stale = row.get("blocks-made"), row.get("stale-blocks")
    chain_length = row.get("height") if made is None or stale is None else made - stale
    trials: float | None
    if metric == "success-rate":
        trials = row.get("attempts")
    elif metric == "stale-rate":
        trials = made or chain_length
    elif metric in ("attacker-stale", "honest-stale"):
        # The trials are the blocks that the group mined ("found"). Without that count, estimate them by hash power.
        trials = row.get(f"{_GROUP_PREFIX}{metric.removesuffix('-stale')}.found")
        if trials is None and (made or chain_length) and (hash_share := row.get("share")) is not None:
            trials = (made or chain_length) * (hash_share if metric == "attacker-stale" else 1 - hash_share)
    else:
        trials = chain_length
    return trials


def _estimate_gain(rows: Sequence[Row]) -> Estimate | None:
    """Derive the gain from the revenue, or return None unless all runs have a revenue and the same hash power."""
    hash_share = rows[0].get("share")
    if not hash_share or any(row.get("share") != hash_share or row.get("revenue") is None for row in rows):
        return None
    return _estimate_share("revenue", rows).scaled(100 / hash_share, offset=-100)  # 100 * (revenue / hash_share - 1)


def summarise(runs: Sequence[Mapping[str, float]]) -> dict[str, dict[str, Any]]:
    """Return `unit`, `mean`, `ci95`, `low`, `high`, `min`, `max` and `runs` for each measured metric.

    `low` to `high` is the 95 % interval, which need not be symmetric; `ci95` is the distance to its farther end.
    Without an interval, `low` and `high` are None and `ci95` is 0.
    """
    from raclette.lab.scenario.metrics import METRICS  # that module re-exports this function

    summaries = {}
    for name, metric in METRICS.items():
        if (estimate := over_seeds(name, runs)) is not None:
            values = [run[name] for run in runs if run.get(name) is not None]
            summaries[name] = {
                "unit": metric.unit,
                "mean": round(estimate.value, 6),
                "ci95": round(max(estimate.high - estimate.value, estimate.value - estimate.low), 6),
                "low": round(estimate.low, 6) if estimate.has_interval else None,
                "high": round(estimate.high, 6) if estimate.has_interval else None,
                "min": min(values),
                "max": max(values),
                "runs": len(values),
            }
    return summaries
