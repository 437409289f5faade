"""Experiment: stale rate and fork rate by block interval T and mean delay m (weighted by hash power).

While a new block spreads, a miner that lacks it may find a competing one. Two rates measure this, and both grow with
the *load* m / T:

- The *fork rate* is the share of blocks that get such a competitor (a *conflict*): 1 - exp(-m / T), by Decker and
  Wattenhofer 2013. For Bitcoin in 2012 they expected 1.78 % and observed 1.69 %, which `_bitcoin_2012` checks.
- The *stale rate* is the share that ends up outside the main chain: m / (T + m) with equal delays, else at most that.

For each T, a simulated Internet of 2019 is compared with both formulas and with SimBlock, another simulator.
`compare` makes a `Row` from a name, the parameters (`point`), a measured value and its 95 % interval. The row passes if
the value is within `tolerance` of both `published` and `closed_form`; `grounds` explains that tolerance to readers.
"""

from math import exp, sqrt

from raclette.lab.experiments.chain_growth import growth, growth_error
from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import points, select_rows
from raclette.lab.experiments.propagation_model import Propagation, measure_propagation
from raclette.lab.experiments.published import published, require_published
from raclette.lab.experiments.statistics import (
    SIGMAS,
    binomial_tolerance,
    compare,
    compare_to_bounds,
    interval_ends,
    point_seed,
    unless_any_share_passes,
    wilson_interval,
)
from raclette.lab.experiments.tree_delay import mine_tree
from raclette.lab.figures import Axis, Figure, Line
from raclette.lab.report.statistics import batched_share

DECKER = Paper("Decker and Wattenhofer 2013, Information propagation in the Bitcoin network", "section V")
SIMBLOCK = Paper("Aoki et al. 2019, SimBlock", "section IV")
BITCOIN_2012 = {"interval_s": 633.68, "delay_s": 11.37}
_STREAM = 1_200  # selects this experiment's random numbers
# The tolerance for the fork rate observed in 2012. That sample (169 forks in 10,000 blocks) has a standard error of
# 0.0013, and this is 2.3 times as much.
_OBSERVED_TOLERANCE = 0.003
# The formula for the stale rate assumes equal delays. While the load m / T is at most `_LOAD_SMALL`, it also holds for
# unequal delays, within `_UNEQUAL_DELAYS_TOLERANCE`.
_LOAD_SMALL, _UNEQUAL_DELAYS_TOLERANCE = 0.5, 0.02


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every interval, and for Bitcoin in 2012."""
    intervals = settings.numbers("interval_s")
    rows: list[Row] = []
    for number, interval in enumerate(intervals):
        progress(number / (len(intervals) + 1), f"a block every {interval:g} s")
        rows += _rows_for_interval(settings, interval)
    progress(len(intervals) / (len(intervals) + 1), "Bitcoin 2012")
    rows += _bitcoin_2012(settings)
    return Result(tuple(rows), (_figure(rows),))


def _rows_for_interval(settings: Settings, interval: float) -> list[Row]:
    """Simulate one T in seconds; return rows for the two rates, and one against SimBlock if it has a figure."""
    nodes, blocks, seed = settings.whole("nodes"), settings.whole("blocks"), settings.seed
    # With `stop_and_wait`, an uplink waits until its previous block has arrived, as SimBlock's does.
    measured = measure_propagation(nodes, interval, blocks, point_seed(seed, interval), stop_and_wait=True)
    point = {"nodes": nodes, "interval_s": interval}
    load = measured.weighted_mean_ms / (interval * 1000)
    error = growth_error(load, blocks)  # the standard error of the stale rate
    rows = [_stale_row(point, measured, blocks, seed, load), _conflicts_row(point, measured, blocks, seed)]
    reference = published("simblock-stale", point)  # None if SimBlock has no figure for these parameters
    if reference is not None:
        simblock_blocks = require_published("simblock-blocks", point).value
        # Both rates are sampled, so their variances add. `SIGMAS` is 4, the standard errors that a row may be off.
        combined_error = sqrt(error**2 + reference.value * (1 - reference.value) / simblock_blocks)
        rows.append(
            compare(
                "stale, as SimBlock",
                point,
                measured.stale,
                _stale_interval(measured),
                published=reference,
                tolerance=SIGMAS * combined_error,
                grounds=f"4 standard errors of our blocks and SimBlock's {simblock_blocks:.0f}",
                trials=blocks,
                seed=seed,
            )
        )
    return rows


def _stale_interval(measured: Propagation) -> tuple[float, float]:
    """Return the 95 % interval of the stale rate by batches, because the blocks of a lost branch are stale together."""
    stale = set(measured.run.stale)  # serial numbers of blocks, from 1 in order of mining
    return interval_ends(batched_share([[block in stale for block in range(1, measured.run.blocks + 1)]]))


def _stale_row(point: dict[str, float], measured: Propagation, blocks: int, seed: int, load: float) -> Row:
    """Compare with m / (T + m): on both sides at low load, as an upper bound at high load."""
    theory = 1 - growth(load)  # `growth` is the main chain's share of the blocks, 1 / (1 + load)
    statistical_tolerance = SIGMAS * growth_error(load, blocks) + 2 / blocks  # with a slack of two blocks
    source = f"m / (T + m) with the measured mean delay m = {measured.weighted_mean_ms:.0f} ms"
    interval = _stale_interval(measured)
    if load > _LOAD_SMALL:
        return compare_to_bounds(
            "stale",
            point,
            measured.stale,
            interval,
            at_most=theory,
            tolerance=statistical_tolerance,
            grounds="an upper bound at this load; 4 standard errors of the blocks",
            trials=blocks,
            seed=seed,
            source=source,
        )
    return compare(
        "stale",
        point,
        measured.stale,
        interval,
        published=theory,
        closed_form=theory,
        tolerance=statistical_tolerance + _UNEQUAL_DELAYS_TOLERANCE,
        grounds="4 standard errors of the blocks + 2 points for unequal delays",
        trials=blocks,
        seed=seed,
        source=source,
    )


def _conflicts_row(point: dict[str, float], measured: Propagation, blocks: int, seed: int) -> Row:
    """Compare the fork rate with the mean of 1 - exp(-m / T) over all blocks, each with its own mean delay m."""
    expected = measured.expected_conflicts / blocks
    row = compare(
        "fork rate",
        point,
        measured.conflicts / blocks,
        wilson_interval(measured.conflicts, blocks),
        published=expected,
        closed_form=expected,
        tolerance=binomial_tolerance(expected, blocks),
        grounds="4 sigma of the blocks",
        trials=blocks,
        seed=seed,
        source=str(DECKER),
    )
    return unless_any_share_passes(row)


def _bitcoin_2012(settings: Settings) -> list[Row]:
    """Simulate the paper's T and m with equal delays; compare with its predicted and its observed fork rate."""
    blocks, point = settings.whole("model_blocks"), BITCOIN_2012
    load = point["delay_s"] / point["interval_s"]
    # `soon` counts the blocks found within m of the previous one. The first has none, hence `blocks - 1` trials.
    forks = mine_tree(settings.seed, _STREAM, load, blocks, ghost=False).soon  # `ghost=False`: longest chain wins
    rate, model = forks / (blocks - 1), 1 - exp(-load)
    statistical_tolerance = binomial_tolerance(model, blocks - 1)
    rows = []
    for quantity, reference, closed_form, tolerance, grounds in (
        (
            "fork rate, model of 2012",
            require_published("fork-rate-model", point),
            model,
            statistical_tolerance,
            "4 sigma of the blocks",
        ),
        (
            "fork rate, observed in 2012",
            require_published("fork-rate-observed", {}),
            None,
            statistical_tolerance + _OBSERVED_TOLERANCE,
            "4 sigma of the blocks + what 10,000 observed blocks leave open",
        ),
    ):
        rows.append(
            compare(
                quantity,
                point,
                rate,
                wilson_interval(forks, blocks - 1),
                published=reference,
                closed_form=closed_form,
                tolerance=tolerance,
                grounds=grounds,
                trials=blocks - 1,
                seed=settings.seed,
            )
        )
    return rows


def _figure(rows: list[Row]) -> Figure:
    """Plot both rates, without the points whose interval reaches 0, which a logarithmic axis cannot show."""
    stale = select_rows(rows, "stale")
    forks = select_rows(rows, "fork rate")
    intervals = [row.parameters["interval_s"] for row in stale]
    return Figure(
        "stale-rate",
        "Stale blocks against the block interval",
        Axis("seconds between blocks", scale="log"),
        Axis("part of the blocks", scale="log"),
        [
            Line("m / (T + m)", intervals, [row.published or 0.0 for row in stale], series=0),
            points("stale, simulated", [row for row in stale if row.low > 0], "interval_s", series=0),
            Line("1 - exp(-m / T)", intervals, [row.closed_form or 0.0 for row in forks], dashed=True, series=1),
            points("forks, simulated", [row for row in forks if row.low > 0], "interval_s", series=1),
        ],
        caption="Points: a simulated network of 2019, with 95 % intervals. Lines: theory for its measured delays.",
    )


EXPERIMENT = Experiment(
    id="stale-rate",
    title="Stale blocks and forks against the block interval",
    claim="The fork rate is about the propagation delay divided by the block interval.",
    papers=(DECKER, SIMBLOCK),
    parameters=(
        # Name, meaning, default, minimum and maximum. `quick` replaces the default in a quick run.
        Parameter("nodes", "nodes in six regions", 1_000, 10, 20_000, quick=100, whole=True),
        Parameter("interval_s", "seconds between blocks", (600, 120, 60, 30, 20, 10), 1, 100_000, quick=(60, 10)),
        Parameter("blocks", "blocks of a run", 2_000, 20, 100_000, quick=100, whole=True),
        Parameter("model_blocks", "blocks of the model of 2012", 100_000, 1_000, 10_000_000, quick=20_000, whole=True),
    ),
    run=run,
    departures="a fixed difficulty, for a block every interval_s",  # how the runs differ from a newly created network
)
