"""Experiment: which kind of stubborn mining earns most, by share and gamma (Nayak, Kumar, Miller and Shi 2016).

Twelve strategies run at each point, on the same draws: with or without lead and equal-fork stubbornness, and a trail of
0, 1 or 2 blocks. Small grids, and points with reference figures, have a row for each strategy.

A *lead*-stubborn attacker only ties where a selfish miner would publish a longer branch. An *equal-fork*-stubborn one
withholds the block that would win a tie. A *trail* is how far it may fall behind before it gives up. Alpha is its share
of the hash power, and gamma the share of honest miners on its branch in a tie. Its *revenue* is its share of the main
chain's blocks: alpha if it mines honestly, and `revenue(alpha, gamma)`, Eyal and Sirer's formula, if selfishly.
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
)
from raclette.lab.figures import Axis, Figure, Heatmap, Points

NAYAK = Paper("Nayak, Kumar, Miller and Shi 2016, Stubborn mining", "dominant strategies")
# (lead, equal fork, trail) by the paper's name for the strategy, such as "LFT1". With none of the three, it is
# "selfish".
STRATEGIES = {
    "L" * lead + "F" * fork + f"T{trail}" * bool(trail) or "selfish": (lead, fork, trail)
    for trail, fork, lead in product(range(3), (0, 1), (0, 1))
}
# The most points of a grid that counts as small.
_DETAILED_POINTS = 6
# (revenue, standard error) by strategy.
_Measured = dict[str, tuple[float, StandardError]]


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every alpha and gamma."""
    from raclette.sim.attacks import Stubborn

    grid, blocks = list(product(settings.numbers("alpha"), settings.numbers("gamma"))), settings.whole("blocks")
    rows: list[Row] = []
    # By (alpha, gamma): the best strategy, and its gain over both honest and selfish mining in percent of alpha.
    best: dict[tuple[float, float], tuple[str, float]] = {}
    for done, (alpha, gamma) in enumerate(grid):
        progress(done / len(grid), f"alpha = {alpha:g}, gamma = {gamma:g}")
        seed = point_seed(settings.seed, alpha, gamma)
        measured = {
            name: compiled_revenue(Stubborn(lead=bool(lead), fork=bool(fork), trail=trail), alpha, gamma, blocks, seed)
            for name, (lead, fork, trail) in STRATEGIES.items()
        }
        winner = max(measured, key=lambda each: measured[each][0])
        (best_revenue, _), (selfish_revenue, _) = measured[winner], measured["selfish"]
        gain = (max(best_revenue, alpha) - max(selfish_revenue, alpha)) / alpha
        best[alpha, gamma] = winner if best_revenue > alpha else "honest", 100 * gain
        point = {"alpha": alpha, "gamma": gamma}
        rows += _rows(settings, point, measured, winner, is_detailed=len(grid) <= _DETAILED_POINTS)
    note = (
        "L: lead stubborn; F: equal-fork stubborn; T1, T2: trail stubborn by 1 or 2 blocks. Gains are divided by alpha."
    )
    return Result(tuple(rows), _figures(settings, best), (note,))


def _rows(settings: Settings, point: dict[str, float], measured: _Measured, best: str, is_detailed: bool) -> list[Row]:
    """Return the rows of one point: single strategies, published gains, and bounds on the best revenue."""
    blocks, seed, rows = settings.whole("blocks"), settings.seed, []
    alpha, gamma = point.values()
    for name, (lead, fork, trail) in STRATEGIES.items():
        # The reference value from a separately written simulation loop, if there is one for this point.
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
    best_revenue, error = measured[best]
    grounds = describe_tolerance(error, f"{BATCHES} batches")  # the rows' explanation of their tolerance
    for other, base in (("honest", alpha), ("selfish", revenue(alpha, gamma))):
        if published_gain := published(f"stubborn-gain-over-{other}", point):
            gain, gain_error = (best_revenue - base) / alpha, error.times(1 / alpha)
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
    bounds_row = compare_to_bounds(
        f"revenue of the best, {best}",
        point,
        best_revenue,
        confidence_interval(best_revenue, error),
        at_least=revenue(alpha, gamma),
        at_most=alpha / (1 - alpha),
        tolerance=sampling_tolerance(error) + 4 / blocks,
        grounds=f"at least selfish mining by its formula, at most alpha / (1 - alpha); {grounds} + 4 blocks",
        trials=blocks,
        seed=seed,
    )
    return [*rows, bounds_row]


def _figures(settings: Settings, best: dict[tuple[float, float], tuple[str, float]]) -> tuple[Figure, ...]:
    alphas, gammas = settings.numbers("alpha"), settings.numbers("gamma")
    axes = Axis("attacker's share of the hash power"), Axis("gamma")
    regions = {name: [at for at, (winner, _) in best.items() if winner == name] for name in ("honest", *STRATEGIES)}
    layers = [Points(name, [a for a, _ in at], [g for _, g in at]) for name, at in regions.items() if at]
    caption = "L: lead, F: equal fork, T: trail. Where two strategies earn nearly the same, chance picks the winner."
    gains = Heatmap("% of the share", alphas, gammas, [[round(best[a, g][1], 1) for a in alphas] for g in gammas])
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
        # Name, meaning, default, minimum, maximum, and the default of a quick run.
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
