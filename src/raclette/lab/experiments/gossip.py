"""Experiment: rounds until push gossip and flooding reach all nodes.

Pushing to one random node per round takes log2(n) + ln(n) + O(1) rounds (Pittel 1987); the O(1) term is -1.1 to 2.8
(Doerr and Kuennemann 2014). Flooding over k links per node takes about log_k(n) hops.
Deviation: links are bidirectional, while the bound is for digraphs. Where that matters, as with few links, the flood is
compared with a branching process instead.
"""

from math import exp, log, log2

from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import points, select_rows
from raclette.lab.experiments.statistics import compare, confidence_interval, mean_and_error, point_seed
from raclette.lab.figures import Axis, Figure, Line

PITTEL = Paper("Pittel 1987, On spreading a rumor", "theorem 1")
DOERR = Paper("Doerr and Kuennemann 2014, Tight analysis of randomized rumor spreading", "theorem 1")
# The first random stream of each simulation; each run takes the next one.
_STREAM_PUSH, _STREAM_FLOOD = 500, 5_000
# Rounds and hops by which the mean may differ from the leading terms.
PUSH_TOLERANCE = 2.0
FLOOD_TOLERANCE = 1.5
# The logarithm is a flood's reference while it is within this many hops of the branching process.
_LOGARITHM_ERROR_MAX = 1.0
# The O(1) term takes up most of `PUSH_TOLERANCE`. The mean of fewer runs than this exceeds the rest by chance.
_PUSH_RUNS_MIN = 20


def push_theory(n: int) -> float:
    """Return the rounds of pushing, without the O(1) term."""
    return log2(n) + log(n)


def flood_theory(n: int, k: int) -> float:
    """Return the hops of a flood."""
    return log(n) / log(k)


def branching_hops(n: int, k: int) -> float:
    """Return the mean hops of a flood, if each node's surroundings are a tree.

    A node has k links of its own, and a Poisson number with the mean k that other nodes opened.
    """
    # The chance that the flood has not reached a node, and the same if one of its own links is left out.
    unreached = unreached_otherwise = 1 - 1 / n
    hops = 0.0
    while (unfinished := 1 - (1 - unreached) ** n) > 1e-9:
        hops += unfinished
        unreached_otherwise = (1 - 1 / n) * unreached ** (k - 1) * exp(-k * (1 - unreached_otherwise))
        unreached *= unreached_otherwise
    return hops


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every n."""
    sizes, runs = settings.wholes("n"), settings.whole("runs")
    rows: list[Row] = []
    for number, n in enumerate(sizes):
        progress(number / len(sizes), f"n = {n}")
        rows += _rows_for_size(settings, n, runs)
    return Result(tuple(rows), (_figure(settings, rows),))


def _rows_for_size(settings: Settings, n: int, runs: int) -> list[Row]:
    """Return the rows for n nodes. Only floods that reach all nodes count."""
    from raclette.lab.experiments.jit.counting import flood_depth, push_rounds
    from raclette.lab.experiments.jit.draws import stream_key

    seed, degree = point_seed(settings.seed, n), settings.whole("degree")
    rounds = [float(push_rounds(stream_key(seed, _STREAM_PUSH + i), n)) for i in range(runs)]
    floods = [flood_depth(stream_key(seed, _STREAM_FLOOD + i), n, degree) for i in range(runs)]
    flood_hops = [float(depth) for depth, nodes_reached in floods if nodes_reached == n]
    pushing = _row(settings, "rounds of pushing", {"n": n}, rounds, push_theory(n), PUSH_TOLERANCE, str(PITTEL))
    reason = f"the mean of {runs} runs varies too much; set `runs` to at least {_PUSH_RUNS_MIN}"
    rows = [pushing.unjudged_if(runs < _PUSH_RUNS_MIN, reason)]
    if flood_hops:
        theory, source = flood_theory(n, degree), "logarithm to the base k"
        if abs((branching := branching_hops(n, degree)) - theory) > _LOGARITHM_ERROR_MAX:
            theory, source = branching, "branching process with bidirectional links"
        at = {"n": n, "degree": degree}
        rows.append(_row(settings, "hops of a flood", at, flood_hops, theory, FLOOD_TOLERANCE, source))
    return rows


def _row(
    settings: Settings,
    quantity: str,
    at: dict[str, int],
    values: list[float],
    theory: float,
    tolerance: float,
    source: str,
) -> Row:
    mean, error = mean_and_error(values)
    return compare(
        quantity,
        at,
        mean,
        confidence_interval(mean, error),
        published=theory,
        closed_form=theory,
        tolerance=tolerance,
        grounds="the O(1) term of the theory",
        trials=len(values),
        seed=settings.seed,
        source=source,
    )


def _figure(settings: Settings, rows: list[Row]) -> Figure:
    sizes = sorted(settings.wholes("n"))
    degree = settings.whole("degree")
    return Figure(
        "gossip",
        "Time to reach all nodes",
        Axis("nodes", scale="log"),
        Axis("rounds or hops"),
        [
            Line("log2 n + ln n", sizes, [push_theory(n) for n in sizes], series=0),
            points("pushing, simulated", select_rows(rows, "rounds of pushing"), "n", series=0),
            Line(f"ln n / ln {degree}", sizes, [flood_theory(n, degree) for n in sizes], series=1),
            points("flooding, simulated", select_rows(rows, "hops of a flood"), "n", series=1),
        ],
        caption="Means over the runs with 95 % intervals. Lines: the leading terms of the theory.",
    )


EXPERIMENT = Experiment(
    id="gossip",
    title="Pushing rumours and flooding",
    claim="Push gossip takes log2(n) + ln(n) + O(1) rounds; flooding takes O(log n) hops.",
    papers=(PITTEL, DOERR),
    parameters=(
        # Name, meaning, default, minimum and maximum. `quick` replaces the default in a quick run.
        Parameter("n", "nodes", (100, 1_000, 10_000, 100_000), 2, 1_000_000, quick=(100, 1_000), whole=True),
        Parameter("degree", "links that each node opens", 8, 2, 64, whole=True),
        Parameter("runs", "runs for each number of nodes", 50, 2, 1_000, quick=20, whole=True),
    ),
    run=run,
)
