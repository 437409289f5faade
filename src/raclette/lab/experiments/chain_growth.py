"""Experiment: growth of the longest chain by block rate lambda and delay D.

With many small miners the chain grows at lambda / (1 + lambda D) (Sompolinsky and Zohar 2015). A block is found while
another propagates with probability 1 - exp(-lambda D) (Decker and Wattenhofer 2013).
"""

from math import exp, sqrt

from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import points, select_rows
from raclette.lab.experiments.statistics import (
    SIGMAS,
    binomial_tolerance,
    compare,
    confidence_interval,
    point_seed,
    wilson_interval,
)
from raclette.lab.experiments.tree_delay import mine_tree
from raclette.lab.figures import Axis, Figure, Line

GROWTH = Paper("Sompolinsky and Zohar 2015, Secure high-rate transaction processing in Bitcoin", "section 4")
FORKS = Paper("Decker and Wattenhofer 2013, Information propagation in the Bitcoin network", "section V")
_STREAM = 900  # selects this experiment's random numbers
# Extra tolerance, in blocks, since a run's start and end are not in the steady state.
_END_BLOCKS = 2


def growth(load: float) -> float:
    """Return the main chain's share of the mined blocks; `load` is lambda times D."""
    return 1 / (1 + load)


def growth_error(load: float, blocks: int) -> float:
    """Return the standard error of `growth`; each height takes one block plus a Poisson number within D."""
    return sqrt(load / (1 + load) ** 3 / blocks)


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every load."""
    loads = settings.numbers("load")
    rows: list[Row] = []
    for number, load in enumerate(loads):
        progress(number / len(loads), f"lambda D = {load:g}")
        rows += _rows_for_load(settings, load)
    return Result(tuple(rows), (_figure(rows),))


def _rows_for_load(settings: Settings, load: float) -> list[Row]:
    """Mine at one load, and compare growth, stale rate and fork rate with their formulas."""
    blocks, seed, point = settings.whole("blocks"), settings.seed, {"load": load}
    grown = mine_tree(point_seed(seed, load), _STREAM, load, blocks, ghost=False)  # longest chain, not GHOST
    share, theory, error = grown.height / blocks, growth(load), growth_error(load, blocks)
    fork_rate = 1 - exp(-load)
    rows = []
    for quantity, value, reference in (("growth", share, theory), ("stale", 1 - share, 1 - theory)):
        low, high = confidence_interval(value, error)
        rows.append(
            compare(
                quantity,
                point,
                value,
                (max(0.0, low), min(1.0, high)),
                published=reference,
                closed_form=reference,
                tolerance=SIGMAS * error + _END_BLOCKS / blocks,
                grounds="4 standard errors of the theory + both ends of the run",
                trials=blocks,
                seed=seed,
                source=str(GROWTH),
            )
        )
    rows.append(
        compare(
            "next block within D",
            point,
            grown.soon / (blocks - 1),  # `soon` counts the blocks found within D of the previous one
            wilson_interval(grown.soon, blocks - 1),
            published=fork_rate,
            closed_form=fork_rate,
            tolerance=binomial_tolerance(fork_rate, blocks - 1),
            grounds="4 sigma of the blocks",
            trials=blocks - 1,
            seed=seed,
            source=str(FORKS),
        )
    )
    return rows


def _figure(rows: list[Row]) -> Figure:
    curve = [10 ** (i / 20) for i in range(-60, 21)]  # loads from 0.001 to 10
    return Figure(
        "chain-growth",
        "The longest chain under load",
        Axis("blocks found while one travels (lambda D)", scale="log"),
        Axis("part of the blocks found"),
        [
            Line("1 / (1 + lambda D)", curve, [growth(load) for load in curve], series=0),
            points("in the chain", select_rows(rows, "growth"), "load", series=0),
            Line("lambda D / (1 + lambda D)", curve, [1 - growth(load) for load in curve], series=1),
            points("stale", select_rows(rows, "stale"), "load", series=1),
            Line("1 - exp(-lambda D)", curve, [1 - exp(-load) for load in curve], dashed=True, series=2),
            points("followed within D", select_rows(rows, "next block within D"), "load", series=2),
        ],
        caption="Points: blocks through the engine's block tree, with 95 % intervals. Lines: the formulas.",
    )


EXPERIMENT = Experiment(
    id="chain-growth",
    title="Growth of the longest chain under load",
    claim="Of the blocks found, 1 / (1 + lambda D) are in the chain; the rest is stale.",
    papers=(GROWTH, FORKS),
    parameters=(
        Parameter(
            "load",
            "block rate times network delay (lambda D)",
            (0.001, 0.01, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10),
            1e-6,
            100,
            quick=(0.1, 1, 5),
        ),
        Parameter("blocks", "blocks found", 100_000, 1_000, 10_000_000, quick=10_000, whole=True),
    ),
    run=run,
)
