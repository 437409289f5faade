"""Opening sentences of a sweep's report, which claim no more than the 95 % confidence intervals support.

A *sweep* simulates a scenario at each position of an axis `x`, such as the number of nodes, with one run for each seed.
The runs of a position give an `Estimate`: a `value` with the interval from `low` to `high`. One run gives no interval.

- `describe_trend` words a measurement: "rises from 2 s at nodes = 4 to 5 s at nodes = 16".
- `describe_payoff` words an attack's *gain*, its revenue above its fair share: "the attack pays from share = 0.35 on".
- `formula_threshold` gives the position at which theory expects selfish mining to begin to pay.

An axis is numeric, or has unordered positions such as protocols. It may vary several settings together. `x.say` formats
a position with names ("nodes = 4"), `x.tick` gives the bare values of all its settings, and `x.short` a single value.
"""

from collections.abc import Callable, Mapping, Sequence
from itertools import groupby, pairwise
from math import inf, isclose, sqrt

from raclette.lab.report.distributions import student
from raclette.lab.report.names import listed
from raclette.lab.report.statistics import Estimate
from raclette.lab.report.sweep_axes import Dimension
from raclette.lab.sweep.axes import Value
from raclette.lab.sweep.results import Row, results_of
from raclette.protocols import has_mining_rule

# The estimate at each position (*point*) of x, in the order of the axis.
type Curve = Mapping[Value, Estimate]

_NO_INTERVAL = "one seed gives no interval"
_PAYS, _LOSES, _UNDECIDED = "pays", "does not pay", "is undecided"
# Rows hold shares with six decimals.
_ROUNDING = 1e-5
# Up to this many pairs of points are compared without widening their intervals: if all true values are equal, the
# chance that some pair has disjoint 95 % intervals is still below 5 %.
_UNCORRECTED_PAIRS = 6


def describe_trend(curve: Curve, x: Dimension, say: Callable[[float], str], runs: int = 0) -> str:
    """Describe a curve of at least two points. `say` formats a measured value, as `x.say` does a position.

    `runs` is the number of runs behind each point; 0 means so many that the normal distribution applies.

    Two points differ only if their intervals do not overlap. Among many pairs some would differ by chance, so the
    intervals are first widened. The two ends of a numeric axis need no widening: that pair is chosen in advance.
    """

    def point_text(value: Value) -> str:
        return f"{say(curve[value].value)} at {x.say(value)}"

    points = list(curve)
    lowest = min(points, key=lambda point: curve[point].value)
    highest = max(points, key=lambda point: curve[point].value)
    # The two points to quote: the ends of a numeric axis or a flat curve, and otherwise the extremes.
    start, end = (points[0], points[-1]) if x.numeric or lowest == highest else (lowest, highest)
    ends_text = f"{point_text(start)}, {point_text(end)}"
    if not any(estimate.has_interval for estimate in curve.values()):
        return f"{ends_text}; undecided, since {_NO_INTERVAL}"
    are_all_equal = len({tuple(estimate) for estimate in curve.values()}) == 1
    if are_all_equal and curve[lowest].low == curve[lowest].high:
        return f"{say(curve[lowest].value)} in every run"
    pairs = [(a, b) for index, a in enumerate(points) for b in points[index + 1 :]]
    widened = _widened(curve, len(pairs), runs)
    ends_rise = x.numeric and _below(curve[start], curve[end])
    ends_fall = x.numeric and _below(curve[end], curve[start])
    # In each pair, `a` comes before `b`. On an unordered axis, either flag only means that some points differ.
    rises = any(_below(widened[a], widened[b]) for a, b in pairs) or ends_rise
    falls = any(_below(widened[b], widened[a]) for a, b in pairs) or ends_fall
    if not (rises or falls):
        if any(_below(curve[a], curve[b]) for a in points for b in points):
            return f"{ends_text}; undecided, since among {len(points)} points such differences occur by chance"
        return f"{ends_text}; undecided, since the intervals overlap"
    if not x.numeric:
        # Name the extremes, each with the points whose intervals overlap with its own.
        near_lowest = [x.tick(p) for p in points if p != lowest and not _below(widened[lowest], widened[p])]
        near_highest = [x.tick(p) for p in points if p != highest and not _below(widened[p], widened[highest])]
        low_caveat, high_caveat = (
            f" (undecided against {listed(rivals)})" if rivals else "" for rivals in (near_lowest, near_highest)
        )
        return f"lowest {point_text(lowest)}{low_caveat}, highest {point_text(highest)}{high_caveat}"
    if rises and falls:
        return f"not monotone; lowest {point_text(lowest)}, highest {point_text(highest)}"
    direction = "rises" if rises else "falls"
    if not (ends_rise or ends_fall):
        return f"{ends_text}; it {direction} in part of the range, and the ends are undecided"
    return f"{direction} from {point_text(start)} to {point_text(end)}"


def _widened(curve: Curve, pairs: int, runs: int) -> Curve:
    """Widen the intervals so that a flat curve shows a difference in at most 5 % of the sweeps (Bonferroni).

    With k times `_UNCORRECTED_PAIRS` pairs, each may differ by chance only 1/k as often. If an interval misses the true
    value with probability p, two are disjoint with a probability of the order of p**2. So p is divided by sqrt(k).
    """
    if pairs <= _UNCORRECTED_PAIRS:
        return curve
    degrees_of_freedom = runs - 1 if runs > 1 else inf
    # `student` is the two-sided quantile of Student's t, by default at 95 %.
    confidence = 1 - 0.05 * sqrt(_UNCORRECTED_PAIRS / pairs)
    factor = student(degrees_of_freedom, confidence) / student(degrees_of_freedom)
    # `scaled` multiplies the value and both bounds. The offset moves the value back, so only the interval stretches.
    return {point: estimate.scaled(factor, offset=(1 - factor) * estimate.value) for point, estimate in curve.items()}


def _below(a: Estimate, b: Estimate) -> bool:
    """Return whether the whole interval of `a` lies below that of `b`."""
    return a.has_interval and b.has_interval and a.high < b.low


def describe_payoff(gains: Curve, x: Dimension) -> str:
    """Say where an attack's gain is above zero. Only a numeric axis with one change of sign has a threshold."""
    if not any(gain.has_interval for gain in gains.values()):
        return f"whether the attack pays is undecided, since {_NO_INTERVAL}"
    verdicts = {value: _verdict(gain) for value, gain in gains.items()}
    if set(verdicts.values()) == {_UNDECIDED}:
        return "whether the attack pays is undecided, since every interval includes a gain of zero"
    if not x.numeric:
        groups = {kind: [x.tick(v) for v in verdicts if verdicts[v] == kind] for kind in (_PAYS, _LOSES, _UNDECIDED)}
        return "the attack " + "; it ".join(f"{k} with {x.name} = {listed(v)}" for k, v in groups.items() if v)
    # Stretches of consecutive x with the same verdict, as (verdict, values of x).
    spans = [(kind, list(values)) for kind, values in groupby(verdicts, key=verdicts.__getitem__)]
    if len(spans) == 1:
        verdict, tried = spans[0]
        return f"the attack {verdict} at any {x.name} tried ({_range_text(tried, x)})"
    decided = [kind for kind, _ in spans if kind != _UNDECIDED]
    sign_changes = sum(a != b for a, b in pairwise(decided))
    first_verdict, _ = spans[0]
    last_verdict, _ = spans[-1]
    # There is a threshold if the attack pays in a single stretch, at one end of the axis.
    if sign_changes <= 1 and decided.count(_PAYS) == 1 and _PAYS in (first_verdict, last_verdict):
        return _describe_threshold(verdicts, x, upward=last_verdict == _PAYS)
    text = "; it ".join(f"{kind} at {_range_text(values, x)}" for kind, values in spans)
    return f"{'the gain is not monotone: ' if sign_changes > 1 else ''}by {x.name}, the attack {text}"


def _verdict(gain: Estimate) -> str:
    if not gain.has_interval:
        return _UNDECIDED
    if gain.low > 0:
        return _PAYS
    return _LOSES if gain.high <= 0 else _UNDECIDED


def _range_text(values: Sequence[Value], x: Dimension) -> str:
    return x.short(values[0]) if len(values) == 1 else f"{x.short(values[0])} to {x.short(values[-1])}"


def _describe_threshold(verdicts: Mapping[Value, str], x: Dimension, *, upward: bool) -> str:
    """Name the first position that pays, and the range before it in which the gain may cross zero.

    `upward` means that the attack pays at the high end of the axis. Otherwise the axis is read from high to low.
    """
    values = list(verdicts) if upward else list(verdicts)[::-1]
    first_paying = next(value for value in values if verdicts[value] == _PAYS)
    losing_values = [value for value in values if verdicts[value] == _LOSES]
    text = (
        f"the attack pays from {x.say(first_paying)} on" if upward else f"the attack pays up to {x.say(first_paying)}"
    )
    if not losing_values:
        return f"{text}; {'below' if upward else 'above'} that these runs do not decide"
    low, high = (losing_values[-1], first_paying) if upward else (first_paying, losing_values[-1])
    return f"{text}; between {x.short(low)} and {x.short(high)} these runs do not decide"


def formula_threshold(rows: Sequence[Row], x: Dimension) -> float | None:
    """Return the position on `x` above which selfish mining pays, by the formula of Eyal and Sirer.

    Each row has the settings and results of one run of the curve. *Share* is the attacker's part of the hash power, and
    *gamma* the part of the honest hash power that builds on its block in a tie. Returns None unless all runs are plain
    selfish mining under Bitcoin's rules, and `x` is one of these two while the other is constant.
    """
    from raclette.lab.experiments.selfish import threshold_share

    selfish = all(row.get("attack.groups.attacker.lie") == "selfish" for row in rows)  # "lie" is its strategy
    # A protocol with a "mining rule" of its own departs from Bitcoin's rules, so the formula does not apply.
    if any(has_mining_rule(str(row.get("protocol", ""))) for row in rows):
        return None
    if not (rows and selfish and x.numeric and all({"share", "attack.gamma"} <= row.keys() for row in rows)):
        return None

    def is_swept(column: str) -> bool:
        """Return whether `x` stands for this column: in every row, it equals the swept setting, `x.axis.key`."""
        # If a setting and a result have the same name, `row` gives the setting, and `results_of(row)` the result.
        return all(isclose(results_of(row)[column], row[x.axis.key], abs_tol=_ROUNDING) for row in rows)

    shares = {results_of(row)["share"] for row in rows}
    gammas = {row["attack.gamma"] for row in rows}
    if is_swept("share") and len(gammas) == 1:
        return threshold_share(gammas.pop())
    if is_swept("attack.gamma") and len(shares) == 1:
        share: float = shares.pop()
        # Selfish mining pays if share > (1 - gamma) / (3 - 2 * gamma). This solves that condition for gamma.
        # From a share of 1/3 on, it needs no help in ties.
        return (1 - 3 * share) / (1 - 2 * share) if 3 * share < 1 else 0.0
    return None
