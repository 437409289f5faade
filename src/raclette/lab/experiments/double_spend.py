"""Experiment: success rate of a double spend with the share q of the hash power, after z confirmations.

The attacker pays a merchant, and secretly mines a branch without the payment, with a head start of one block. It wins
this *race* if its branch is longer at some time after the payment has z confirmations. Nakamoto approximated the
attacker's blocks during the wait as Poisson; Rosenfeld's negative binomial is exact. Each (q, z) gets up to four
simulations, each with a `Row` that passes or fails against a formula. In brackets is the setting for its size:

- `double_spends` (`trials`): the race as a compiled loop over random numbers, against Rosenfeld's formula.
- `overtakes` (`engine_trials`): the same on the real fork choice, a block *tree*, without nodes.
- `run_attack` (`world_blocks`): the same among *whole engines*, real consensus state machines in a simulated network.
- `catch_ups` (`trials`): Nakamoto's model, in which there is no head start and a tie wins, against his formula.

Deviation: the attacker gives up when its chance falls below 1e-9, which is added to the tolerance.
A *threshold* is a probability times 2**64, for comparison with 64-bit random numbers.
"""

from collections.abc import Mapping
from decimal import Decimal, localcontext
from fractions import Fraction
from math import ceil, comb, log

from raclette.lab.experiments.contract import Experiment, Number, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import points, select_rows
from raclette.lab.experiments.published import published
from raclette.lab.experiments.races import RACE_DEPARTURES
from raclette.lab.experiments.statistics import (
    binomial_tolerance,
    compare,
    point_seed,
    unless_any_share_passes,
    wilson_interval,
)
from raclette.lab.figures import Axis, Figure, Layer, Line

_GIVE_UP_CHANCE = 1e-9
_POISSON_TERMS = 2_000  # the most entries of `poisson_thresholds`
# The largest q that runs among whole engines. They make only two or three thousand blocks a second, and a race against
# a larger attacker takes hundreds of blocks.
_WORLD_SHARE_MAX = 0.35
# The budget of blocks (20 us each) for races on the engine's fork choice, per (q, z). Long races get fewer trials.
_TREE_BLOCKS_MAX = 200_000
# The fewest finished races among whole engines that give a row.
_ATTEMPTS_MIN = 50
_STREAM_RACE, _STREAM_ESTIMATE, _STREAM_ENGINE = 0, 1, 2  # independent random sequences of one seed
NAKAMOTO = Paper("Nakamoto 2008", "section 11")
ROSENFELD = Paper("Rosenfeld 2014, Analysis of hashrate-based double-spending", "section 4, equation 1")


def rosenfeld(q: float, z: int) -> float:
    """Return the exact success probability for the share `q` and `z` confirmations."""
    share = Fraction(q)
    if share >= Fraction(1, 2) or z == 0:
        return 1.0
    # The shares are `attacker` and `honest` over `total`. Integers save reducing a fraction for every term.
    attacker, total = share.as_integer_ratio()
    honest = total - attacker
    # Each term is the chance that the attacker mines `found` blocks during the wait, and then never gets ahead.
    lost = 0  # over total ** (z + found)
    for found in range(z + 1):
        lost = lost * total + comb(z + found - 1, found) * (honest**z * attacker**found - honest**found * attacker**z)
    return float(1 - Fraction(lost, total ** (2 * z)))


def nakamoto(q: float, z: int) -> float:
    """Return the white paper's estimate, computed with 60 digits because of cancellation."""
    if q >= 0.5 or z == 0:
        return 1.0
    with localcontext() as context:
        context.prec = 60
        share = Decimal(q)
        ratio = share / (1 - share)
        mean = z * ratio
        term = (-mean).exp()  # the Poisson probability of `found` attacker blocks
        total = Decimal(1)
        for found in range(z + 1):
            total -= term * (1 - ratio ** (z - found))
            term = term * mean / (found + 1)
        return float(total)


def poisson_thresholds(q: float, z: int) -> list[int]:
    """Return the 64-bit thresholds for at most k = 0, 1, 2... attacker blocks during z honest ones."""
    with localcontext() as context:
        context.prec = 60
        share = Decimal(q)
        mean = z * share / (1 - share)
        term, cumulative, thresholds = (-mean).exp(), Decimal(0), []
        for found in range(_POISSON_TERMS):
            cumulative += term
            thresholds.append(min(int(cumulative * 2**64), 2**64 - 1))
            term = term * mean / (found + 1)
            if thresholds[-1] >= 2**64 - 2:  # the remaining probability is down to the resolution of a draw
                break
        return thresholds


def deficit_to_give_up(q: float) -> int:
    """Return the deficit n at which the chance (q / (1 - q))**n of catching up is negligible; 10**9 for never."""
    return 10**9 if q >= 0.5 else max(2, ceil(log(_GIVE_UP_CHANCE) / log(q / (1 - q))))


def race_length(q: float, z: int) -> int:
    """Return the mean number of blocks in a lost race, at least 1."""
    # First the wait for z honest blocks; then the deficit grows by 1 - 2q per block on average.
    return 1 + ceil(z / (1 - q) + deficit_to_give_up(q) / (1 - 2 * q))


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every q and z."""
    points = [(q, z) for q in settings.numbers("q") for z in settings.wholes("z")]
    rows: list[Row] = []
    for number, (q, z) in enumerate(points):
        progress(number / len(points), f"q = {q:g}, z = {z}")
        rows += _rows_for_point(settings, q, z)
    return Result(tuple(rows), (_figure(settings, rows),))


def _rows_for_point(settings: Settings, q: float, z: int) -> list[Row]:
    """Return the rows of all simulations for one q and z."""
    import numpy as np

    from raclette.lab.experiments.jit.draws import stream_key, threshold
    from raclette.lab.experiments.jit.races import catch_ups, double_spends
    from raclette.lab.experiments.tree_race import overtakes

    trials, tree_trials, seed = settings.whole("trials"), settings.whole("engine_trials"), settings.seed
    give_up, q_threshold, point = deficit_to_give_up(q), threshold(q), {"q": q, "z": z}
    seed_of_point = point_seed(seed, q, z)
    exact, estimate = rosenfeld(q, z), nakamoto(q, z)
    won = int(double_spends(stream_key(seed_of_point, _STREAM_RACE), q_threshold, z, give_up, trials))
    rows = [_row("race", point, won, trials, exact, seed, str(ROSENFELD))]
    tree_trials = min(tree_trials, _TREE_BLOCKS_MAX // race_length(q, z))
    if tree_trials:
        won = overtakes(seed_of_point, _STREAM_ENGINE, q, z, give_up, tree_trials)
        rows.append(_row("race in the engine's tree", point, won, tree_trials, exact, seed, str(ROSENFELD)))
    rows += _whole_engine_rows(settings, q, z, exact)
    table = np.array(poisson_thresholds(q, z), dtype=np.uint64)
    won = int(catch_ups(stream_key(seed_of_point, _STREAM_ESTIMATE), q_threshold, table, z, give_up, trials))
    rows.append(_row("Nakamoto's estimate", point, won, trials, estimate, seed, str(NAKAMOTO), printed=True))
    return rows


def _whole_engine_rows(settings: Settings, q: float, z: int, exact: float) -> list[Row]:
    """Run the race among whole engines, only for the smallest z above 0, for speed. Return one row or none."""
    from raclette.sim.attacks import PrivateChain, run_attack

    blocks = settings.whole("world_blocks")
    if not blocks or q > _WORLD_SHARE_MAX or z != min((wait for wait in settings.wholes("z") if wait), default=0):
        return []
    strategy = PrivateChain(z, deficit_to_give_up(q), premined=True)
    # In a tie, 0.5 of the honest miners extend the attacker's branch. The kernel "reference" runs the real engines.
    report = run_attack(strategy, q, 0.5, blocks, point_seed(settings.seed, q, z), kernel="reference")
    ended = report.successes + report.failures
    if ended < _ATTEMPTS_MIN:
        return []
    row = _row("race of whole engines", {"q": q, "z": z}, report.successes, ended, exact, settings.seed, str(ROSENFELD))
    return [row]


def _row(
    quantity: str,
    point: Mapping[str, Number],
    won: int,
    trials: int,
    theory: float,
    seed: int,
    source: str,
    *,
    printed: bool = False,
) -> Row:
    """Compare the rate of won races with `theory`; with `printed`, also with the white paper's table."""
    row = compare(
        quantity,
        point,
        won / trials,
        wilson_interval(won, trials),
        # `published` returns None for a point that the table lacks. The rate must match both references.
        published=(published("nakamoto-estimate", point) if printed else None) or theory,
        closed_form=theory,
        tolerance=binomial_tolerance(theory, trials) + _GIVE_UP_CHANCE,
        grounds="4 sigma of the trials",
        trials=trials,
        seed=seed,
        source=source,
    )
    return unless_any_share_passes(row)


def _figure(settings: Settings, rows: list[Row]) -> Figure:
    layers: list[Layer] = []
    steps = tuple(range(max(settings.wholes("z")) + 1))
    for series, q in enumerate(settings.numbers("q")):
        layers.append(Line(f"Rosenfeld, q = {q:g}", steps, [rosenfeld(q, z) for z in steps], series=series))
        estimates = [nakamoto(q, z) for z in steps]
        layers.append(Line(f"Nakamoto, q = {q:g}", steps, estimates, dashed=True, series=series))
        simulated = [row for row in select_rows(rows, "race", q=q) if row.low > 0]  # a log axis cannot show 0
        layers.append(points(f"simulated, q = {q:g}", simulated, "z", series=series))
    return Figure(
        "double-spend",
        "A payment reversed by a private branch",
        Axis("confirmations awaited"),
        Axis("probability", scale="log"),
        layers,
        caption="Points: the race simulated, with 95 % intervals (none where no race was won). Lines: the formulas.",
    )


EXPERIMENT = Experiment(
    id="double-spend",
    title="Double spending by a private branch",
    claim="The success rate falls exponentially with the confirmations, but slower than Nakamoto estimated.",
    papers=(NAKAMOTO, ROSENFELD),
    parameters=(  # name, meaning, default, minimum, maximum; `quick` is the default of quick runs
        Parameter("q", "attacker's share of the hash power", (0.1, 0.2, 0.3, 0.4), 0.001, 0.49, quick=(0.1, 0.3)),
        Parameter("z", "confirmations awaited", (0, 1, 2, 3, 4, 5, 6, 8, 10), 0, 200, quick=(1, 5), whole=True),
        Parameter("trials", "simulated races", 1_000_000, 100, 100_000_000, quick=100_000, whole=True),
        Parameter(
            "engine_trials",
            "maximum number of races with the real fork choice",
            2_000,
            0,
            1_000_000,
            quick=200,
            whole=True,
        ),
        Parameter("world_blocks", "blocks mined by real engines", 8_000, 0, 10_000_000, quick=3_000, whole=True),
    ),
    run=run,
    departures=RACE_DEPARTURES,
)
