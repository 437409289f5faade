"""Experiment: revenue and profitability threshold of selfish mining (Eyal and Sirer 2014).

Under their strategy SM1, an attacker with the share alpha of the hash power withholds its blocks, and publishes them to
displace honest ones. In a tie, the share gamma of the honest power mines on its branch. Each result row compares a
simulation with the paper's formula. There are three simulations, each with a parameter for its length:

- `blocks`: a compiled loop of SM1 alone. Only this one is used to search for the threshold.
- `engine_blocks`: SM1 on the block trees that implement the real fork choice (0: skipped).
- `world_blocks`: SM1 among whole consensus engines (0: skipped).

A *find* is a mined block, in the chain or not. *Revenue* is the attacker's share of the chain. *Profit* is revenue less
its share of the finds, which varies less than revenue less alpha. Standard errors come from `BATCHES` independent runs.
"""

from math import sqrt

from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import points, select_rows
from raclette.lab.experiments.races import RACE_DEPARTURES
from raclette.lab.experiments.statistics import (
    BATCHES,
    StandardError,
    binomial_tolerance,
    compare,
    confidence_interval,
    describe_tolerance,
    mean_and_error,
    point_seed,
    ratio_and_error,
    sampling_tolerance,
    share_interval,
    unless_races_outlast_batches,
)
from raclette.lab.figures import Axis, Figure, Layer, Line

EYAL_SIRER = Paper("Eyal and Sirer 2014, Majority is not enough", "equation 8")
THRESHOLD = Paper("Eyal and Sirer 2014, Majority is not enough", "equation 9 and observation 1")
# The search for the threshold ends when it has narrowed alpha down to an interval of this width.
_BISECTION_WIDTH = 1 / 4096
# Whole engines make only two or three thousand blocks a second, so they run for one alpha: the largest up to this
# limit. Forks are short there, so one that is undecided at the run's end hardly changes the result.
_ALPHA_OF_SHORT_RACES = 0.4
# A stream is one of a seed's random sequences. Batch i uses the stream given here plus i: keep these `BATCHES` apart.
_STREAM_SM1, _STREAM_THRESHOLD, _STREAM_TREES = 16, 80, 144
# (revenue, its error, profit, its error)
type _RevenueAndProfit = tuple[float, StandardError, float, StandardError]


def revenue(alpha: float, gamma: float) -> float:
    """Return the attacker's share of the chain under SM1."""
    a, g = alpha, gamma
    top = a * (1 - a) ** 2 * (4 * a + g * (1 - 2 * a)) - a**3
    return top / (1 - a * (1 + (2 - a) * a))


def threshold_share(gamma: float) -> float:
    """Return the least share with which SM1 is profitable."""
    return (1 - gamma) / (3 - 2 * gamma)


def simulate(seed: int, stream: int, alpha: float, gamma: float, blocks: int) -> _RevenueAndProfit:
    """Return (revenue, its standard error, profit over honest mining, its standard error) in `blocks` finds.

    Each pair of alpha and gamma has its own draws.
    """
    return _run_compiled_sm1(point_seed(seed, alpha, gamma), stream, alpha, gamma, blocks)


def _run_compiled_sm1(seed: int, stream: int, alpha: float, gamma: float, blocks: int) -> _RevenueAndProfit:
    from raclette.lab.experiments.jit.draws import stream_key, threshold
    from raclette.lab.experiments.jit.selfish import sm1

    batch_size = blocks // BATCHES
    # Each run is (attacker's blocks in the chain, all blocks in it, attacker's finds, all finds). `threshold` scales a
    # probability to 64 bits, and is unrelated to the profitability threshold.
    runs = [sm1(stream_key(seed, stream + i), threshold(alpha), threshold(gamma), batch_size) for i in range(BATCHES)]
    share, error = ratio_and_error([won for won, _, _, _ in runs], [length for _, length, _, _ in runs])
    profits = [won / length - attacker_finds / finds for won, length, attacker_finds, finds in runs]
    return share, error, *mean_and_error(profits)


def profitable_from(seed: int, gamma: float, blocks: int) -> float:
    """Find the share at which the simulated profit changes sign, by bisection over [0, 1/2].

    All steps use the same draws, so that they evaluate one curve.
    """
    low, high = 0.0, 0.5
    while high - low > _BISECTION_WIDTH:
        middle = (low + high) / 2
        _, _, profit, _ = _run_compiled_sm1(point_seed(seed, gamma), _STREAM_THRESHOLD, middle, gamma, blocks)
        if profit > 0:
            high = middle
        else:
            low = middle
    return (low + high) / 2


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every alpha and gamma, and a threshold for every gamma."""
    alphas, gammas = settings.numbers("alpha"), settings.numbers("gamma")
    steps = len(alphas) * len(gammas) + len(gammas)
    rows: list[Row] = []
    for gamma in gammas:
        for alpha in alphas:
            # The progress is an estimate, which assumes two rows for each step.
            progress(len(rows) / (2 * steps), f"alpha = {alpha:g}, gamma = {gamma:g}")
            rows += _revenue_rows(settings, alpha, gamma)
    for number, gamma in enumerate(gammas):
        progress(1 - (len(gammas) - number) / steps, f"threshold for gamma = {gamma:g}")
        rows.append(_threshold_row(settings, gamma))
    return Result(tuple(rows), (_figure(settings, rows),))


def _revenue_rows(settings: Settings, alpha: float, gamma: float) -> list[Row]:
    from raclette.lab.experiments.tree_selfish import selfish_share
    from raclette.sim.attacks import Selfish, run_attack

    theory, point, seed = revenue(alpha, gamma), {"alpha": alpha, "gamma": gamma}, settings.seed
    blocks, tree_blocks = settings.whole("blocks"), settings.whole("engine_blocks")  # integer parameters
    share, model_error, _, _ = simulate(seed, _STREAM_SM1, alpha, gamma, blocks)
    rows = [_row("revenue", point, share, model_error, theory, blocks, seed)]
    if tree_blocks:
        share, error = selfish_share(point_seed(seed, alpha, gamma), _STREAM_TREES, alpha, gamma, tree_blocks)
        rows.append(_row("revenue in the engine's trees", point, share, error, theory, tree_blocks, seed))
    world_blocks = settings.whole("world_blocks")
    whole_engine_alpha = max((a for a in settings.numbers("alpha") if a <= _ALPHA_OF_SHORT_RACES), default=0)
    if world_blocks and alpha == whole_engine_alpha:
        # "reference" is the simulator's Python kernel. One run gives no standard error, so take the compiled loop's and
        # scale it, as errors fall with the square root of the number of blocks.
        share = run_attack(
            Selfish(), alpha, gamma, world_blocks, point_seed(seed, alpha, gamma), kernel="reference"
        ).revenue
        rows.append(
            _row(
                "revenue among whole engines",
                point,
                share,
                model_error.times(sqrt(blocks / world_blocks)),
                theory,
                world_blocks,
                seed,
            )
        )
    return rows


def _row(
    quantity: str, point: dict[str, float], share: float, error: float, theory: float, blocks: int, seed: int
) -> Row:
    """Return a row that passes if the revenue `share` is within a tolerance of `theory`, which `grounds` explains."""
    row = compare(
        quantity,
        point,
        share,
        share_interval(share, error, blocks),
        published=theory,
        closed_form=theory,
        tolerance=max(sampling_tolerance(error), binomial_tolerance(theory, blocks)),
        grounds=describe_tolerance(error, f"{BATCHES} batches") + ", at least 4 sigma of the blocks",
        trials=blocks,
        seed=seed,
        source=str(EYAL_SIRER),
    )
    return unless_races_outlast_batches(row, point["alpha"])


def _threshold_row(settings: Settings, gamma: float) -> Row:
    """Compare the simulated threshold; its error is the profit's, divided by the profit's slope."""
    blocks, theory = settings.whole("blocks"), threshold_share(gamma)
    estimate = profitable_from(settings.seed, gamma, blocks)
    _, _, _, error = _run_compiled_sm1(
        point_seed(settings.seed, gamma), _STREAM_THRESHOLD, max(estimate, _BISECTION_WIDTH), gamma, blocks
    )
    # `tolerance` decides whether the row passes; `half_width` is only for the confidence interval that it shows.
    tolerance = _BISECTION_WIDTH + _threshold_error(theory, gamma, sampling_tolerance(error))
    _, profit_half_width = confidence_interval(0.0, error)
    half_width = _BISECTION_WIDTH / 2 + _threshold_error(theory, gamma, profit_half_width)
    return compare(
        "threshold",
        {"gamma": gamma},
        estimate,
        (max(0.0, estimate - half_width), estimate + half_width),
        published=theory,
        closed_form=theory,
        tolerance=tolerance,
        grounds="width of the bisection + " + describe_tolerance(error, "the profit over its slope"),
        trials=blocks,
        seed=settings.seed,
        source=str(THRESHOLD),
    )


def _threshold_error(share: float, gamma: float, profit_error: float) -> float:
    """Return the error of the threshold `share` that results from an error in the profit.

    That is the change d of alpha that moves the profit by that error: the lesser d from `slope * d = profit_error` and
    `curvature * d**2 / 2 = profit_error`. The second is needed because the slope is zero at gamma = 1.
    """
    step = 1e-4  # of the finite differences
    profits = [revenue(share + i * step, gamma) - (share + i * step) for i in (0, 1, 2)]
    slope = (profits[1] - profits[0]) / step
    curvature = (profits[2] - 2 * profits[1] + profits[0]) / step**2
    linear = profit_error / slope if slope > 0 else 1.0  # 1.0: the slope sets no bound
    return min(linear, sqrt(2 * profit_error / curvature)) if curvature > 0 else linear


def _figure(settings: Settings, rows: list[Row]) -> Figure:
    curve = [i / 200 for i in range(1, 100)]  # values of alpha below 1/2
    layers: list[Layer] = [Line("honest", (0, 0.5), (0, 0.5), dashed=True)]
    for series, gamma in enumerate(settings.numbers("gamma"), start=1):
        shares = [revenue(alpha, gamma) for alpha in curve]
        layers.append(Line(f"equation 8, gamma = {gamma:g}", curve, shares, series=series))
        simulated = select_rows(rows, "revenue", gamma=gamma)
        layers.append(points(f"simulated, gamma = {gamma:g}", simulated, "alpha", series=series))
    return Figure(
        "selfish-mining",
        "What selfish mining earns",
        Axis("attacker's share of the hash power"),
        Axis("attacker's share of the chain"),
        layers,
        caption="Points: SM1 simulated, with 95 % intervals. Lines: Eyal and Sirer 2014, equation 8.",
    )


EXPERIMENT = Experiment(
    id="selfish",
    title="Selfish mining with the strategy SM1",
    claim="Withholding blocks earns more than its share above (1 - gamma) / (3 - 2 gamma) of the hash power.",
    papers=(EYAL_SIRER, THRESHOLD),
    parameters=(
        # Name, meaning, default, minimum and maximum; `quick` replaces the default in quick runs.
        Parameter("alpha", "attacker's share", (0.1, 0.2, 0.25, 0.3, 0.35, 0.4, 0.45), 0.01, 0.495, quick=(0.2, 0.35)),
        Parameter(
            "gamma",
            "share of honest miners on the attacker's branch in a tie",
            (0, 0.25, 0.5, 0.75, 1),
            0,
            1,
            quick=(0.5,),
        ),
        Parameter("blocks", "blocks found in a run", 4_000_000, 10_000, 1_000_000_000, quick=200_000, whole=True),
        Parameter(
            "engine_blocks",
            "blocks mined with the real fork choice",
            20_000,
            0,
            10_000_000,
            quick=2_000,
            whole=True,
            least_nonzero=BATCHES,
        ),
        Parameter("world_blocks", "blocks mined by real engines", 5_000, 0, 10_000_000, quick=800, whole=True),
    ),
    run=run,
    departures=RACE_DEPARTURES,
)
