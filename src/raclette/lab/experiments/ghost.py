"""GHOST against the longest chain under load: both waste blocks, but only one of them loses security by it.

Blocks that are found while another still travels cause forks. The *load* lambda D, the honest miners' block rate times
the network's delay, says how often. *Growth* is the fraction of mined blocks that enter the main chain. Sompolinsky and
Zohar 2015 predict it, and the share of all hash power with which a privately mined branch wins:

- Longest chain (fork choice "heaviest"): `growth(load)` is 1 / (1 + load). An attacker only has to outgrow this chain,
  so a share of 1 / (2 + load) suffices.
- GHOST: growth is at least 1 / (1 + 2 load). Stale blocks add to their subtree's weight, so an attacker needs one half.

Each `Row` of the result judges one measurement against its formula. There are two setups:

- `_model_rows`: every block takes exactly D to reach everybody. A run (or "race") mines an honest tree, then adds a
  private branch until the real fork choice switches. If 50 private blocks beat 100 honest ones, the share is 1/3.
- `_network_rows`: in the model all miners share one view, so growth is also measured among *engines* (nodes' real
  consensus state machines) that are several hops apart. D is then the longest delay, and the formulas are lower bounds.
"""

from raclette.lab.experiments.chain_growth import growth, growth_error
from raclette.lab.experiments.contract import (
    PASS,
    Experiment,
    Paper,
    Parameter,
    Progress,
    Result,
    Row,
    Settings,
)
from raclette.lab.experiments.plots import points, select_rows
from raclette.lab.experiments.statistics import (
    SIGMAS,
    compare,
    compare_to_bounds,
    confidence_interval,
    describe_tolerance,
    mean_and_error,
    point_seed,
    sampling_tolerance,
    wilson_interval,
)
from raclette.lab.experiments.tree_delay import mine_tree
from raclette.lab.figures import Axis, Figure, Line
from raclette.primitives.units import MILLISECOND

SECURITY = Paper("Sompolinsky and Zohar 2015, Secure high-rate transaction processing in Bitcoin", "sections 4 and 5")
_STREAM = 1_000  # the first run's random stream
# The depth of the block tree that stays in memory: unlimited in effect, since the private branch starts at genesis.
_WINDOW = 1 << 30
# The one-way delay between neighbours in the network of engines.
_HOP_MS = 1_000
# A block interval, in hops, so long that blocks propagate one at a time.
_IDLE_INTERVAL_HOPS = 10_000


def longest_chain_share(load: float) -> float:
    """Return the share that an attacker needs to outgrow the honest miners' longest chain."""
    return 1 / (2 + load)


def ghost_growth_bound(load: float) -> float:
    """Return the lower bound on the share of mined blocks in GHOST's main chain."""
    return 1 / (1 + 2 * load)


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every load and both rules."""
    loads = settings.numbers("load")
    rows: list[Row] = []
    for number, load in enumerate(loads):
        for ghost in (False, True):
            progress((number + ghost / 2) / len(loads), f"lambda D = {load:g}, {'GHOST' if ghost else 'longest chain'}")
            rows += _model_rows(settings, load, ghost)
        if settings.whole("nodes"):
            rows += _network_rows(settings, load)
    return Result(tuple(rows), _figures(settings, rows))


def measure(seed: int, load: float, blocks: int, runs: int, *, ghost: bool) -> tuple[list[float], list[float]]:
    """Return each run's main chain growth, and each run's share of the hash power that a private branch needs."""
    growths, shares = [], []
    seed = point_seed(seed, load, ghost)  # independent draws for each load and rule
    for run_number in range(runs):
        # Both trees use the same draws, so `short` is the first half of `long`; their difference omits the start,
        # where forks have not yet reached their steady rate. `found` counts all mined blocks, stale ones included.
        short, long = (
            mine_tree(seed, _STREAM + run_number, load, found, ghost=ghost, window=_WINDOW)
            for found in (blocks // 2, blocks)
        )
        growths.append((long.height - short.height) / (long.found - short.found))
        # `attacker_needs` adds a branch from genesis to the tree until it wins, so the heights must be read first.
        needed, honest = long.attacker_needs() - short.attacker_needs(), long.found - short.found
        shares.append(needed / (needed + honest))
    return growths, shares


def _model_rows(settings: Settings, load: float, ghost: bool) -> list[Row]:
    """Judge one rule's growth and needed share. Each `error` is a standard error; GHOST's come from the samples."""
    blocks, runs, seed = settings.whole("blocks"), settings.whole("runs"), settings.seed
    growths, shares = measure(seed, load, blocks, runs, ghost=ghost)
    point, rule = {"load": load}, "GHOST" if ghost else "longest chain"
    slack = 2 / (blocks // 2)  # extra tolerance: a block at each end of the measured half ("their ends" below)
    grown, grown_error = mean_and_error(growths)
    share, share_error = mean_and_error(shares)
    if ghost:
        rows = [
            compare_to_bounds(
                f"growth, {rule}",
                point,
                grown,
                confidence_interval(grown, grown_error),
                at_least=ghost_growth_bound(load),
                at_most=growth(load),  # no branch grows faster than the longest
                tolerance=sampling_tolerance(grown_error) + slack,
                grounds=describe_tolerance(grown_error, f"{runs} runs + their ends"),
                trials=blocks * runs,
                seed=seed,
                source=str(SECURITY),
            ),
            _comparison_row(settings, f"share needed, {rule}", point, share, share_error, 0.5, slack),
        ]
        return [_unless_too_wide(row) for row in rows]
    # Theory gives the error of the growth g. The share is g / (1 + g), whose slope is 1 / (1 + g) ** 2.
    error = growth_error(load, blocks // 2 * runs)
    needed_error = error / (1 + growth(load)) ** 2
    return [
        _comparison_row(settings, f"growth, {rule}", point, grown, error, growth(load), slack),
        _comparison_row(
            settings, f"share needed, {rule}", point, share, needed_error, longest_chain_share(load), slack
        ),
    ]


def _unless_too_wide(row: Row) -> Row:
    """Withdraw a pass if so few runs give a tolerance as large as the reference: such a row could hardly fail."""
    is_too_wide = row.verdict == PASS and row.tolerance >= (row.published or 0.0)
    return row.unjudged_if(is_too_wide, "the tolerance is as large as the reference; raise `runs`")


def _network_rows(settings: Settings, load: float) -> list[Row]:
    """Measure growth among whole engines that are several hops apart."""
    nodes, blocks, seed = settings.whole("nodes"), settings.whole("network_blocks"), settings.seed
    rows = []
    for rule, lower_bound in (("heaviest", growth), ("ghost", ghost_growth_bound)):
        grown, actual_load = network_growth(point_seed(seed, load, rule == "ghost"), nodes, blocks, load, rule)
        rows.append(
            compare_to_bounds(
                f"growth among engines, {rule}",
                {"load": actual_load},
                grown,
                wilson_interval(round(grown * blocks), blocks),
                at_least=lower_bound(actual_load),
                tolerance=SIGMAS * growth_error(actual_load, blocks) + 2 / blocks,
                grounds="4 standard errors of the blocks",
                trials=blocks,
                seed=seed,
                source=str(SECURITY),
            )
        )
    return rows


def network_growth(seed: int, nodes: int, blocks: int, load: float, rule: str) -> tuple[float, float]:
    """Return the growth of `nodes` engines under the fork choice `rule`, and the load after rounding the interval."""
    from raclette.sim.pow import make_wiring, run_pow

    wiring = make_wiring(nodes, seed=seed, topology="regular", degree=min(4, nodes - 1), delay_ms=_HOP_MS)
    parameters = {"fork_choice": rule}
    # Measure D in an idle network first, then choose the block interval that gives the wanted load.
    calibration = run_pow(
        wiring=wiring, interval_ms=_IDLE_INTERVAL_HOPS * _HOP_MS, blocks=10, seed=seed, parameters=parameters
    )
    # A block's delays to the nodes are sorted, so the last is the longest.
    longest_ms = max(calibration.delays(block)[-1] for block in range(1, calibration.blocks + 1)) / MILLISECOND
    interval_ms = max(1, round(longest_ms / load))
    loaded = run_pow(wiring=wiring, interval_ms=interval_ms, blocks=blocks, seed=seed, parameters=parameters)
    return loaded.heights[loaded.head] / blocks, longest_ms / interval_ms


def _comparison_row(
    settings: Settings, quantity: str, point: dict[str, float], value: float, error: float, theory: float, slack: float
) -> Row:
    """Return a row that passes if `value` is within sampling noise plus `slack` of `theory`; `grounds` says why."""
    return compare(
        quantity,
        point,
        value,
        confidence_interval(value, error),
        published=theory,
        closed_form=theory,
        tolerance=sampling_tolerance(error) + slack,
        grounds=describe_tolerance(error, f"{settings.whole('runs')} runs + their ends"),
        trials=settings.whole("blocks") * settings.whole("runs"),
        seed=settings.seed,
        source=str(SECURITY),
    )


def _figures(settings: Settings, rows: list[Row]) -> tuple[Figure, ...]:
    curve = [10 ** (i / 20) for i in range(-40, 21)]  # the loads at which formulas are drawn: 0.01 to 10
    load = Axis("blocks found while one travels (lambda D)", scale="log")
    return (
        Figure(
            "ghost-security",
            "Power that a private attack needs",
            load,
            Axis("attacker's share of all power"),
            [
                Line("longest chain: 1 / (2 + lambda D)", curve, [longest_chain_share(x) for x in curve], series=0),
                points("longest chain, simulated", select_rows(rows, "share needed, longest chain"), "load", series=0),
                Line("GHOST: 1/2", curve, [0.5 for _ in curve], series=1),
                points("GHOST, simulated", select_rows(rows, "share needed, GHOST"), "load", series=1),
            ],
            caption="Points: private branches published block by block into the engine's tree, with 95 % intervals.",
        ),
        Figure(
            "ghost-growth",
            "Growth of the main chain",
            load,
            Axis("main chain blocks a block found"),
            [
                Line("longest chain: 1 / (1 + lambda D)", curve, [growth(x) for x in curve], series=0),
                points("longest chain, simulated", select_rows(rows, "growth, longest chain"), "load", series=0),
                Line("GHOST, at least", curve, [ghost_growth_bound(x) for x in curve], dashed=True, series=1),
                points("GHOST, simulated", select_rows(rows, "growth, GHOST"), "load", series=1),
                points(
                    "longest chain among engines", select_rows(rows, "growth among engines, heaviest"), "load", series=2
                ),
                points("GHOST among engines", select_rows(rows, "growth among engines, ghost"), "load", series=3),
            ],
            caption="Points: honest miners only, with 95 % intervals over the runs.",
        ),
    )


EXPERIMENT = Experiment(
    id="ghost",
    title="GHOST against the longest chain under load",
    claim="Load makes the longest chain easier to outgrow; against GHOST an attacker needs half of the power.",
    papers=(SECURITY,),
    parameters=(
        # Name, help text, default, minimum, maximum. `quick` is the default of a quick run; `whole` means integer.
        Parameter("load", "block rate times network delay (lambda D)", (0.1, 0.5, 1, 2, 5), 0.001, 20, quick=(0.5, 2)),
        Parameter("blocks", "honest blocks of a race", 2_000, 200, 20_000, quick=600, whole=True),
        Parameter("nodes", "engines in the network; 0: none", 60, 0, 1_000, quick=20, whole=True, least_nonzero=3),
        Parameter("network_blocks", "blocks mined in the network", 500, 50, 100_000, quick=150, whole=True),
        Parameter("runs", "races", 8, 2, 1_000, quick=4, whole=True),
    ),
    run=run,
    departures="the fork_choice that each row names; engines have a fixed difficulty that gives each row's load, "
    "a future_limit_s of two hours and a time_refresh_ms of an hour",
)
