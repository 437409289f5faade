"""Optimal selfish mining: no strategy of withholding earns more.

A miner can get more than its share of the chain by withholding blocks. Eyal and Sirer's strategy, SM1, is one way.
Sapirshtein, Sompolinsky and Zohar 2016, "Optimal selfish mining strategies in Bitcoin", compute the best one from a
Markov decision process. This experiment solves that process with `lab.attack`, simulates the resulting policy, and
compares both with the paper. Each comparison is a `Row`; `published` looks up the paper's figure, or returns None.

- *Alpha* is the attacker's share of the hash power, and its *revenue* is its share of the chain's blocks.
- *Gamma* is the share of honest miners that mine on the attacker's branch in a tie.
- The *threshold* is the least alpha whose revenue exceeds alpha.
- A *race* is a fork, which the attacker ends by publishing a longer branch (*override*) or by giving up (*adopt*).

To keep the process finite, races are cut off at a *depth*, the parameter `top`. So the solver gives two bounds of the
optimum: what its policy earns (`Attack.revenue`), and what no policy exceeds (`Attack.bound`). Deviation: at the
cut-off our attacker may override, while the paper's must adopt. Figures are therefore compared within the distance of
our two bounds and, with `top` = 95, also under the paper's truncation.

Bitcoin keeps the first of two equal branches. Eyal and Sirer's remedy breaks ties at random, which makes gamma one
half. The paper shows that the best attack then has a lower threshold than SM1; that threshold is computed, too.
"""

from math import sqrt
from typing import TYPE_CHECKING

from raclette.lab.experiments.contract import PASS, Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import points, select_rows
from raclette.lab.experiments.published import published
from raclette.lab.experiments.races import computed_row
from raclette.lab.experiments.selfish import EYAL_SIRER, revenue, threshold_share
from raclette.lab.experiments.statistics import (
    BATCHES,
    StandardError,
    compare,
    compare_to_bounds,
    describe_tolerance,
    point_seed,
    ratio_and_error,
    sampling_tolerance,
    share_interval,
)
from raclette.lab.figures import Axis, Figure, Layer, Line

if TYPE_CHECKING:
    from raclette.lab.attack import Attack
    from raclette.lab.attack.search import Search

OPTIMAL = Paper("Sapirshtein, Sompolinsky and Zohar 2016, Optimal selfish mining strategies in Bitcoin", "table 1")
# The source of the upper bound alpha / (1 - alpha).
UPPER_BOUND_SOURCE = Paper(
    "Sapirshtein, Sompolinsky and Zohar 2016, Optimal selfish mining strategies in Bitcoin", "section 5"
)
RANDOM_TIES = "uniform-tie-breaking"  # the name of the remedy's mining rule; Bitcoin's is "nakamoto"
# The depth of the paper's table.
_PAPER_DEPTH = 95
_STREAM_PLAY = 256  # batch i of a simulation draws from the random stream with this number plus i


def execute(best: Attack, blocks: int, seed: int) -> tuple[float, StandardError]:
    """Simulate a policy under Bitcoin's rule for about `blocks` mined blocks; return revenue and standard error."""
    import numpy as np

    from raclette.lab.experiments.jit import selfish as race
    from raclette.lab.experiments.jit.draws import stream_key, threshold

    actions = {"adopt": race.ADOPT, "override": race.OVERRIDE, "match": race.MATCH}
    # The action by (fork, attacker's blocks, honest blocks). As in the paper, a fork is ACTIVE if the attacker has tied
    # (*matched*), RELEVANT if the last block is honest so that it may match, and otherwise IRRELEVANT.
    table = np.full((3, best.depth + 1, best.depth + 1), race.WAIT, np.int8)
    for state in best.policy:
        if state.split:  # the honest miners are divided between the tied branches
            fork = race.ACTIVE
        elif state.last == "honest":
            fork = race.RELEVANT
        else:
            fork = race.IRRELEVANT
        table[fork, state.attacker, state.honest] = actions.get(state.action, race.WAIT)
    # This `threshold` is unrelated to an attack's: it scales a probability for comparison with a 64-bit draw.
    chances = threshold(best.share), threshold(best.gamma)  # `share` is alpha
    # The scatter of independent batches gives the standard error. Each counts only the blocks that stay in the chain.
    runs = [race.play(stream_key(seed, _STREAM_PLAY + i), *chances, table, blocks // BATCHES) for i in range(BATCHES)]
    return ratio_and_error([attacker_blocks for attacker_blocks, _ in runs], [total for _, total in runs])


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every alpha and gamma, and a threshold for every gamma."""
    from raclette.lab.attack.search import Search

    alphas, gammas = settings.numbers("alpha"), settings.numbers("gamma")
    steps = len(alphas) * len(gammas) + len(gammas)
    rows: list[Row] = []
    done = 0
    for gamma in gammas:
        search = Search("nakamoto", gamma)
        for alpha in alphas:
            progress(done / steps, f"alpha = {alpha:g}, gamma = {gamma:g}")
            rows += _revenue_rows(settings, search, alpha, gamma)
            done += 1
        progress(done / steps, f"threshold for gamma = {gamma:g}")
        rows.append(threshold_row(settings, search, gamma))
        done += 1
    if 0.5 in gammas:
        rows.append(threshold_row(settings, Search(RANDOM_TIES, 0.5), 0.5))
    notes = (f"Races are truncated at {settings.whole('top')} blocks; intervals of computed rows are proven bounds.",)
    return Result(tuple(rows), (_figure(settings, rows),), notes)


def _revenue_rows(settings: Settings, search: Search, alpha: float, gamma: float) -> list[Row]:
    """Check the best policy's revenue against its simulation, the paper and SM1's formula (`revenue`)."""
    from raclette.lab.attack.paper_models import SapirshteinRaces
    from raclette.lab.attack.search import Search

    # `best.revenue` is a lower bound of the optimum, and `best.bound` an upper one. No threshold is computed here.
    best = search.attack(alpha, settings.whole("top"), threshold=False)
    point = {"alpha": alpha, "gamma": gamma}
    seed, blocks = settings.seed, settings.whole("blocks")
    gap = best.bound - best.revenue
    share, error = execute(best, blocks, point_seed(seed, alpha, gamma))
    # A policy for short races earns less than the paper's optimum. Its execution is then compared only with its own
    # computed revenue, and the next row compares that with the paper.
    optimum = published("optimal-revenue", point)
    is_cut_short = optimum is not None and best.revenue < optimum.value - optimum.rounding <= best.bound
    # `compare` takes a value and its interval. It passes if the value is within `tolerance` of both references,
    # `published` and `closed_form`, as far as they are given. `grounds` explains the tolerance in the report.
    executed = compare(
        "revenue, policy executed",
        point,
        share,
        share_interval(share, error, blocks),
        published=None if is_cut_short else optimum,
        closed_form=best.revenue,
        tolerance=sampling_tolerance(error) + gap + 1 / blocks,  # the last term is the share of a single block
        grounds=describe_tolerance(error, f"{BATCHES} batches + distance of the bounds"),
        trials=blocks,
        seed=seed,
    )
    # With gamma = 1 the attacker wins every tie, and the optimum reaches the paper's upper bound. A printed figure
    # takes precedence, and brings its own `source`. Rows that sample nothing have 0 `trials`.
    computed = compare(
        "revenue, computed",
        point,
        best.revenue,
        (best.revenue, best.bound),
        published=optimum or (alpha / (1 - alpha) if gamma == 1 else None),
        tolerance=gap,
        grounds="distance of the bounds",
        trials=0,
        seed=seed,
        source=str(UPPER_BOUND_SOURCE),
    )
    gain = compare_to_bounds(
        "revenue above SM1's",
        point,
        best.revenue - revenue(alpha, gamma),
        (best.revenue - revenue(alpha, gamma), best.bound - revenue(alpha, gamma)),
        at_least=0.0,
        tolerance=gap,
        grounds="distance of the bounds",
        trials=0,
        seed=seed,
        source=str(EYAL_SIRER),
    )
    # A row without a reference is unjudged, never PASS, and is left out.
    is_judged = computed.verdict == PASS or computed.published is not None
    rows = [executed, computed, gain] if is_judged else [executed, gain]
    if best.depth == _PAPER_DEPTH and (printed := published("optimal-revenue-95", point)):
        truncated = Search("nakamoto", gamma, model=SapirshteinRaces).attack(alpha, _PAPER_DEPTH, threshold=False)
        rows.append(computed_row("revenue at the paper's truncation", point, truncated.revenue, printed, seed))
    return rows


def threshold_row(settings: Settings, search: Search, gamma: float) -> Row:
    """Compare the best attack's threshold with the paper's figure. Without a figure, it must not exceed SM1's."""
    from raclette.lab.attack.solver import MARGIN, WIDTH

    # The search bisects alpha down to an interval of `WIDTH`, at its own default depth and not at `top`.
    upper_end = search.threshold() or 0.5  # None: no alpha below one half pays
    estimate = upper_end - WIDTH / 2
    random_ties = search.name == RANDOM_TIES
    printed = published("optimal-threshold", {"gamma": gamma, "random_ties": random_ties})
    point = {"gamma": gamma}
    interval = (estimate - WIDTH, estimate + WIDTH)
    quantity = "threshold, ties at random" if random_ties else "threshold"
    if printed is not None:
        return compare(
            quantity,
            point,
            estimate,
            interval,
            published=printed,
            tolerance=WIDTH,
            grounds="width of the bisection",
            trials=0,
            seed=settings.seed,
        )
    return compare_to_bounds(
        quantity,
        point,
        estimate,
        interval,
        at_most=threshold_share(gamma),  # SM1's threshold
        # The solver takes a gain of up to `MARGIN` for numerical error. A gain that grows with the square of the
        # distance from the threshold is thus noticed only about sqrt(MARGIN) above it.
        tolerance=WIDTH + sqrt(MARGIN),
        grounds="SM1's threshold; width of the bisection + root of the least profit told from none",
        trials=0,
        seed=settings.seed,
        source=str(EYAL_SIRER),
    )


def _figure(settings: Settings, rows: list[Row]) -> Figure:
    curve = [i / 200 for i in range(1, 100)]  # the alphas at which SM1's lines are drawn
    layers: list[Layer] = [Line("honest", (0, 0.5), (0, 0.5), dashed=True)]
    for series, gamma in enumerate(settings.numbers("gamma"), start=1):
        sm1 = [revenue(alpha, gamma) for alpha in curve]
        layers.append(Line(f"SM1, gamma = {gamma:g}", curve, sm1, dashed=True, series=series))
        simulated = select_rows(rows, "revenue, policy executed", gamma=gamma)
        layers.append(points(f"optimal, gamma = {gamma:g}", simulated, "alpha", series=series))
    return Figure(
        "optimal-selfish-mining",
        "What the best selfish miner earns",
        Axis("attacker's share of the hash power"),
        Axis("attacker's share of the chain"),
        layers,
        caption="Points: the optimal policy executed, with 95 % intervals. Lines: the strategy SM1 (equation 8).",
    )


EXPERIMENT = Experiment(
    id="optimal-selfish",
    title="Optimal selfish mining, by value iteration",
    claim="Better policies than SM1 exist, and pay from a smaller share of the hash power.",
    papers=(OPTIMAL, UPPER_BOUND_SOURCE, EYAL_SIRER),
    # Each has a name, a description, its default, minimum and maximum. `quick` is the default of a quick run.
    parameters=(
        Parameter(
            "alpha", "attacker's share", (0.25, 0.3, 1 / 3, 0.35, 0.375, 0.4, 0.45), 0.01, 0.475, quick=(0.25, 0.35)
        ),
        Parameter("gamma", "share of honest miners on the attacker's branch in a tie", (0, 0.5, 1), 0, 1, quick=(0,)),
        Parameter("top", "blocks after which a race is cut off; the paper has 95", 80, 10, 200, quick=50, whole=True),
        Parameter(
            "blocks", "blocks found when the policy is executed", 4_000_000, 10_000, 10**9, quick=200_000, whole=True
        ),
    ),
    run=run,
)
