"""Experiment: which kind of stubborn mining earns most, by share and gamma (Nayak, Kumar, Miller and Shi 2016).

A selfish miner withholds blocks, and publishes them so as to displace honest ones. A stubborn miner takes more risks:

- L (lead): it publishes only enough to tie with the honest branch, where a selfish miner would overtake it.
- F (equal fork): if it finds a block during a tie, it withholds that too.
- T1, T2 (trail): it keeps mining on its branch while that is up to 1 or 2 blocks behind.

All twelve combinations are simulated, with the same seed, at each *point* (alpha, gamma) of a grid. Alpha is the
attacker's share of the hash power, and gamma the share of honest miners on its branch in a tie. Its *revenue* is its
share of the main chain's blocks: alpha if it is honest, and `revenue(alpha, gamma)` (Eyal and Sirer) if selfish.

A `Row` of the report has one measurement, which must be within `tolerance` of the expected value (`published=`), if
there is one. The function `published` looks up a stored reference value, and returns None for a point without one.
"""

from itertools import product

from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.published import published
from raclette.lab.experiments.races import compiled_revenue, measured_row
from raclette.lab.experiments.selfish import EYAL_SIRER, revenue
from raclette.lab.experiments.statistics import (
    BATCHES,
    StandardError,
    compare,
    compare_to_bounds,
    confidence_interval,
    describe_tolerance,
    point_seed,
    sampling_tolerance,
    unless_races_outlast_batches,
)
from raclette.lab.figures import Axis, Figure, Heatmap, Points

NAYAK = Paper("Nayak, Kumar, Miller and Shi 2016, Stubborn mining", "dominant strategies")
# The paper's name -> (lead: 0 or 1, equal fork: 0 or 1, trail in blocks). For example, "LT2" is (1, 0, 2), "F" is
# (0, 1, 0), and "selfish" is (0, 0, 0).
STRATEGIES = {
    "L" * lead + "F" * fork + f"T{trail}" * bool(trail) or "selfish": (lead, fork, trail)
    for trail, fork, lead in product(range(3), (0, 1), (0, 1))
}
# A grid of at most this many points gets a row for every strategy at every point.
_DETAILED_POINTS = 6
# (revenue, standard error) by strategy. The error is estimated from `BATCHES` consecutive parts of the main chain.
_Measured = dict[str, tuple[float, StandardError]]


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every alpha and gamma."""
    from raclette.sim.attacks import Stubborn

    grid = list(product(settings.numbers("alpha"), settings.numbers("gamma")))
    blocks = settings.whole("blocks")
    rows: list[Row] = []
    # By (alpha, gamma): the best strategy, and its gain over the better of honest and selfish mining, in % of alpha.
    best: dict[tuple[float, float], tuple[str, float]] = {}
    for done, (alpha, gamma) in enumerate(grid):
        progress(done / len(grid), f"alpha = {alpha:g}, gamma = {gamma:g}")
        seed = point_seed(settings.seed, alpha, gamma)
        measured = {
            name: compiled_revenue(Stubborn(lead=bool(lead), fork=bool(fork), trail=trail), alpha, gamma, blocks, seed)
            for name, (lead, fork, trail) in STRATEGIES.items()
        }
        winner = max(measured, key=lambda each: measured[each][0])
        best_revenue, _ = measured[winner]
        selfish_revenue, _ = measured["selfish"]
        # An attacker can always earn alpha by mining honestly.
        gain = (max(best_revenue, alpha) - max(selfish_revenue, alpha)) / alpha
        best_name = winner if best_revenue > alpha else "honest"
        best[alpha, gamma] = (best_name, 100 * gain)
        point = {"alpha": alpha, "gamma": gamma}
        rows += _rows(settings, point, measured, winner, is_detailed=len(grid) <= _DETAILED_POINTS)
    note = (
        "L: lead stubborn; F: equal-fork stubborn; T1, T2: trail stubborn by 1 or 2 blocks. Gains are divided by alpha."
    )
    return Result(tuple(rows), _figures(settings, best), (note,))


def _rows(
    settings: Settings, point: dict[str, float], measured: _Measured, winner: str, is_detailed: bool
) -> list[Row]:
    """Return the rows of one point. `winner` is the simulated strategy that earned most, even if less than alpha."""
    blocks, seed = settings.whole("blocks"), settings.seed
    alpha, gamma = point["alpha"], point["gamma"]
    rows = []
    # Up to two rows for each strategy: one against the formula, which only selfish mining has (for the others, that row
    # just shows the revenue), and one against the stored result of an independently written simulation.
    for name, (lead, fork, trail) in STRATEGIES.items():
        reference = published("stubborn-revenue", point | {"lead": lead, "fork": fork, "trail": trail})
        formula, source = (revenue(alpha, gamma), str(EYAL_SIRER)) if name == "selfish" else (None, "")
        # A large grid gets this row only for selfish mining, at the points that have a reference value.
        if is_detailed or (reference and formula is not None):
            rows.append(
                measured_row(
                    f"revenue, {name}",
                    point,
                    measured[name],
                    blocks,
                    seed,
                    published=formula,
                    source=source,
                )
            )
        if reference:
            rows.append(
                measured_row(
                    f"revenue, {name}, beside a separate loop", point, measured[name], blocks, seed, published=reference
                )
            )
    # The winner's gains, where a reference value exists. Unlike in `run`, selfish mining counts by its formula.
    best_revenue, error = measured[winner]
    grounds = describe_tolerance(error, f"{BATCHES} batches")  # the rows' explanation of their tolerance
    for other, other_revenue in (("honest", alpha), ("selfish", revenue(alpha, gamma))):
        if published_gain := published(f"stubborn-gain-over-{other}", point):
            gain, gain_error = (best_revenue - other_revenue) / alpha, error.times(1 / alpha)
            rows.append(
                compare(
                    f"gain of the best over {other} mining",
                    point,
                    gain,
                    confidence_interval(gain, gain_error),
                    published=published_gain,
                    tolerance=sampling_tolerance(gain_error),
                    grounds=grounds,
                    trials=blocks,
                    seed=seed,
                )
            )
    # Selfish mining is among the strategies, which gives the lower bound. At best, each of the attacker's blocks
    # displaces an honest one, which gives the upper bound.
    bounds_row = compare_to_bounds(
        f"revenue of the best, {winner}",
        point,
        best_revenue,
        confidence_interval(best_revenue, error),
        at_least=revenue(alpha, gamma),
        at_most=alpha / (1 - alpha),
        tolerance=sampling_tolerance(error) + 4 / blocks,  # a margin of four blocks, as a share of the run
        grounds=f"at least selfish mining by its formula, at most alpha / (1 - alpha); {grounds} + 4 blocks",
        trials=blocks,
        seed=seed,
    )
    return [*rows, unless_races_outlast_batches(bounds_row, alpha)]


def _figures(settings: Settings, best: dict[tuple[float, float], tuple[str, float]]) -> tuple[Figure, ...]:
    """Draw two maps of the grid from `run`'s table `best`: the best strategy, and its gain."""
    alphas, gammas = settings.numbers("alpha"), settings.numbers("gamma")
    axes = Axis("attacker's share of the hash power"), Axis("gamma")
    regions = {name: [at for at, (winner, _) in best.items() if winner == name] for name in ("honest", *STRATEGIES)}
    layers = [Points(name, [a for a, _ in at], [g for _, g in at]) for name, at in regions.items() if at]
    caption = "L: lead, F: equal fork, T: trail. Where two strategies earn nearly the same, chance picks the winner."
    percent = {point: round(gain, 1) for point, (_, gain) in best.items()}
    gains = Heatmap("% of the share", alphas, gammas, [[percent[a, g] for a in alphas] for g in gammas])
    return (
        Figure("stubborn-map", "The strategy that earns most", *axes, layers, caption=caption),
        Figure("stubborn-gain", "Gain over the better of honest and selfish mining", *axes, [gains]),
    )


EXPERIMENT = Experiment(
    id="stubborn-map",
    title="Stubborn mining: the best of twelve strategies",
    claim="In much of the space of share and gamma, a stubborn strategy earns more than selfish mining.",
    papers=(NAYAK, EYAL_SIRER),
    parameters=(
        # Name, meaning, default, minimum, maximum, and the default of a quick run. A tuple lists the grid's values.
        Parameter(
            "alpha",
            "attacker's share",
            (0.1, 0.15, 0.2, 0.25, 0.3, 0.35, 0.4, 0.42, 0.45, 0.48),
            0.01,
            0.49,
            quick=(0.4,),
        ),
        Parameter(
            "gamma",
            "share of honest miners on the attacker's branch in a tie",
            tuple(i / 10 for i in range(10)),
            0,
            1,
            quick=(0.1, 0.9),
        ),
        Parameter(
            "blocks", "blocks found for each strategy and point", 300_000, 10_000, 10**8, quick=100_000, whole=True
        ),
    ),
    run=run,
)
