"""Experiment: the rule `uniform-tie-breaking` (Eyal and Sirer 2014; Sapirshtein, Sompolinsky and Zohar 2016).

Under this rule, miners choose at random between equally long branches. Alpha is the attacker's share of the hash power,
and gamma the share of honest miners that receive its block first. Selfish mining earns what Eyal and Sirer's equation 8
(`revenue`) gives for gamma = 1/2, whatever the network's gamma is. The best attack also starts ties after its own
blocks, and therefore pays from a smaller share (its *threshold*).

Both attacks run *among engines*: in a simulation of the real consensus code, with the rule's default parameters.
"""

from itertools import product

from raclette.lab.experiments.contract import Experiment, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.optimal_selfish import RANDOM_TIES, UPPER_BOUND_SOURCE, threshold_row
from raclette.lab.experiments.plots import select_rows
from raclette.lab.experiments.races import RACE_DEPARTURES, engines_revenue, executed_row, measured_row, revenue_figure
from raclette.lab.experiments.selfish import EYAL_SIRER, revenue
from raclette.lab.experiments.statistics import point_seed

_SELFISH = "revenue, selfish among engines"


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows of selfish mining for every alpha and gamma, those of the best attack, and its threshold."""
    from raclette.lab.attack.search import Search
    from raclette.sim.attacks import Selfish

    alphas, blocks, rows = settings.numbers("alpha"), settings.whole("blocks"), list[Row]()
    grid = list(product(alphas, settings.numbers("gamma")))
    steps = len(grid) + len(alphas)
    for alpha, gamma in grid:
        progress(len(rows) / steps, f"selfish, alpha = {alpha:g}, gamma = {gamma:g}")
        at, seed = {"alpha": alpha, "gamma": gamma}, point_seed(settings.seed, alpha, gamma)
        measured = engines_revenue(Selfish(), RANDOM_TIES, {}, alpha, gamma, blocks, seed)
        rows.append(
            measured_row(_SELFISH, at, measured, blocks, seed, published=revenue(alpha, 0.5), source=str(EYAL_SIRER))
        )
    search = Search(RANDOM_TIES, gamma=0.5)
    for alpha in alphas:
        progress(len(rows) / steps, f"best attack, alpha = {alpha:g}")
        best = search.attack(alpha, settings.whole("depth"), threshold=False)
        rows.append(executed_row(best, {}, {"alpha": alpha}, blocks, point_seed(settings.seed, alpha)))
    series = {
        f"selfish, gamma = {gamma:g}": select_rows(rows, _SELFISH, gamma=gamma) for gamma in settings.numbers("gamma")
    }
    series["best attack"] = rows[len(grid) :]
    figure = revenue_figure("uniform-tie-breaking", "Revenue if ties are broken at random", series, "95 % intervals.")
    return Result((*rows, threshold_row(settings, search, gamma=0.5)), (figure,))


EXPERIMENT = Experiment(
    id="uniform-tie-breaking",
    title="Selfish mining if ties are broken at random",
    claim="Random tie-breaking fixes gamma at 1/2 for selfish mining, but the best attack pays from 23.21 %.",
    papers=(EYAL_SIRER, UPPER_BOUND_SOURCE),
    parameters=(
        Parameter("alpha", "attacker's share", (0.25, 0.35, 0.4), 0.01, 0.475, quick=(0.35,)),
        Parameter("gamma", "share of honest miners that get the attacker's block first", (0, 1), 0, 1, quick=(0,)),
        Parameter("depth", "blocks after which the best attack ends a race", 40, 4, 120, whole=True),
        Parameter("blocks", "blocks mined by real engines", 10_000, 1_000, 1_000_000, quick=1_000, whole=True),
    ),
    run=run,
    departures=RACE_DEPARTURES,
)
