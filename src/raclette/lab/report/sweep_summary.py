"""Opening sentences of a sweep's report: trends and thresholds, as far as the 95 % intervals support them.

A *sweep* runs a scenario over a range of settings, and gives one *row* for each run. `x` is the swept axis: `x.say`
formats a position with its name ("nodes = 4"), `x.tick` and `x.short` without it. An attack's *gain* is its revenue
above its fair share. *Gamma* is the share of honest hash power that builds on the attacker's block in a tie.
"""

from collections.abc import Callable, Mapping, Sequence
from itertools import groupby, pairwise
from math import inf, isclose, sqrt
from typing import TypeAlias

from raclette.lab.report.distributions import student
from raclette.lab.report.names import listed
from raclette.lab.report.statistics import Estimate
from raclette.lab.report.sweep_axes import Dimension
from raclette.lab.sweep.axes import Value
from raclette.lab.sweep.results import Row, results_of
from raclette.protocols import has_mining_rule

# Estimates along x, in the order of the axis.
Curve: TypeAlias = Mapping[Value, Estimate]

_NO_INTERVAL = "one seed gives no interval"
_PAYS, _LOSES, _UNDECIDED = "pays", "does not pay", "is undecided"
# Rows hold shares with six decimals.
_ROUNDING = 1e-5
# Up to this many pairs of points are compared without widening their intervals: if all true values are equal, the
# chance that some pair has disjoint 95 % intervals is still below 5 %.
_UNCORRECTED_PAIRS = 6


def describe_trend(curve: Curve, x: Dimension, say: Callable[[float], str], runs: int = 0) -> str:
    """Describe a curve of at least two points, with `say` formatting its values.

    `runs` is the number of runs behind each point; 0 means so many that the normal distribution applies.

    Two points differ only if their intervals do not overlap. Except for the two ends of a numeric axis, the intervals
    are first widened for the number of pairs compared.
    """

    def point_text(value: Value) -> str:
        return f"{say(curve[value].value)} at {x.say(value)}"

    points = list(curve)
    lowest, highest = min(points, key=lambda p: curve[p].value), max(points, key=lambda p: curve[p].value)
    # The two points to quote: the ends of a numeric axis or a flat curve, and otherwise the extremes.
    ends = (points[0], points[-1]) if x.numeric or lowest == highest else (lowest, highest)
    ends_text = f"{point_text(ends[0])}, {point_text(ends[1])}"
    if not any(estimate.has_interval for estimate in curve.values()):
        return f"{ends_text}; undecided, since {_NO_INTERVAL}"
    # All points have the same value, and their intervals have no width.
    if len({tuple(estimate) for estimate in curve.values()}) == 1 and curve[lowest].low == curve[lowest].high:
        return f"{say(curve[lowest].value)} in every run"
    pairs = [(a, b) for index, a in enumerate(points) for b in points[index + 1 :]]
    widened, first, last = _widened(curve, len(pairs), runs), curve[ends[0]], curve[ends[1]]
    rises = any(_below(widened[a], widened[b]) for a, b in pairs) or (x.numeric and _below(first, last))
    falls = any(_below(widened[b], widened[a]) for a, b in pairs) or (x.numeric and _below(last, first))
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
    if not (_below(first, last) if rises else _below(last, first)):
        return f"{ends_text}; it {'rises' if rises else 'falls'} in part of the range, and the ends are undecided"
    return f"{'rises' if rises else 'falls'} from {point_text(ends[0])} to {point_text(ends[1])}"


def _widened(curve: Curve, pairs: int, runs: int) -> Curve:
    """Widen the intervals so that a flat curve shows a difference in at most 5 % of the studies (Bonferroni).

    Two intervals are disjoint with a probability of about the square of their tails, hence the square root.
    """
    if pairs <= _UNCORRECTED_PAIRS:
        return curve
    degrees = runs - 1 if runs > 1 else inf
    # `student` is the two-sided quantile of Student's t, by default at 95 %.
    factor = student(degrees, 1 - 0.05 * sqrt(_UNCORRECTED_PAIRS / pairs)) / student(degrees)
    # The offset keeps the value in place while its interval stretches.
    return {x: each.scaled(factor, (1 - factor) * each.value) for x, each in curve.items()}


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
    # There is a threshold if the attack pays in a single stretch, at one end of the axis.
    if sign_changes <= 1 and decided.count(_PAYS) == 1 and _PAYS in (spans[0][0], spans[-1][0]):
        return _describe_threshold(verdicts, x, upward=spans[-1][0] == _PAYS)
    text = "; it ".join(f"{kind} at {_range_text(values, x)}" for kind, values in spans)
    return f"{'the gain is not monotone: ' if sign_changes > 1 else ''}by {x.name}, the attack {text}"


def _verdict(gain: Estimate) -> str:
    if not gain.has_interval:
        return _UNDECIDED
    return _PAYS if gain.low > 0 else _LOSES if gain.high <= 0 else _UNDECIDED


def _range_text(values: Sequence[Value], x: Dimension) -> str:
    return x.short(values[0]) if len(values) == 1 else f"{x.short(values[0])} to {x.short(values[-1])}"


def _describe_threshold(verdicts: Mapping[Value, str], x: Dimension, *, upward: bool) -> str:
    """Name the first value that pays, and the range before it in which the gain may cross zero."""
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
    """Return the threshold of Eyal and Sirer along `x` for the rows of one curve.

    Returns None unless the rows are races of plain selfish mining under Bitcoin's rule, in which `x` changes only
    the share or only gamma.
    """
    from raclette.lab.experiments.selfish import threshold_share

    # The column "lie" names the attacker's strategy. A "mining rule" is a variant of Bitcoin's rules.
    selfish = all(row.get("attack.groups.attacker.lie") == "selfish" for row in rows)
    if any(has_mining_rule(str(row.get("protocol", ""))) for row in rows):
        return None
    if not (rows and selfish and x.numeric and all({"share", "attack.gamma"} <= row.keys() for row in rows)):
        return None

    def is_swept(column: str) -> bool:
        """Return whether this result equals the swept value in every row."""
        # `results_of` gives the measured value where a swept setting has the same name.
        return all(isclose(results_of(row)[column], row[x.axis.key], abs_tol=_ROUNDING) for row in rows)

    shares, gammas = {results_of(row)["share"] for row in rows}, {row["attack.gamma"] for row in rows}
    if is_swept("share") and len(gammas) == 1:
        return threshold_share(gammas.pop())
    if is_swept("attack.gamma") and len(shares) == 1:
        share: float = shares.pop()
        # Selfish mining pays if share > (1 - gamma) / (3 - 2 * gamma). This solves that condition for gamma.
        return (1 - 3 * share) / (1 - 2 * share) if 3 * share < 1 else 0.0
    return None
