"""Experiment: the best attack on the rule `publish-or-perish` (Zhang and Preneel 2017).

The references are the paper's figure for a share of 0.48 and the solutions of the authors' own decision process. They
are compared with the search under that process's two simplifications (`ZhangPreneelRaces`). Without them the search
finds a better attack, which has rows of its own and runs among engines.

Under this rule, blocks that are published late have no weight, unless their branch leads by k blocks. Alpha is the
attacker's share of the hash power. The *search* (`lab.attack`) computes the best policy for forks of up to `depth`
blocks; `threshold=False` saves it from also finding the smallest profitable share. Gamma is the share of honest miners
that receive the attacker's block first in a tie. *Among engines* means in a simulation of the real consensus code.
"""

from functools import partial
from itertools import product

from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.optimal_selfish import RANDOM_TIES
from raclette.lab.experiments.plots import select_rows
from raclette.lab.experiments.published import published
from raclette.lab.experiments.races import RACE_DEPARTURES, computed_row, executed_row, revenue_figure
from raclette.lab.experiments.statistics import compare_to_bounds, point_seed

ZHANG_PRENEEL = Paper("Zhang and Preneel 2017, Publish or perish", "evaluation")
RULE, BEST, _VERSUS_RANDOM_TIES = (
    "publish-or-perish",
    "revenue of the best attack",
    "revenue, at most that under random ties",
)
_AUTHORS = "revenue in the authors' model"
# By k: the share from which an overflow in the authors' code raises their figures by about the tolerance or more.
_OVERFLOW_FROM_ALPHA = {1: 0.4, 2: 0.4}
_NOTE = (
    "The authors' model simplifies uncles in two places. The best attack on the rule itself earns more than their "
    "figures at large shares. With k below 3, an overflow in their code raises some references beyond the tolerance "
    "(raclette docs published-results)."
)


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every k and alpha; only the last pair's attack is also simulated among engines."""
    from raclette.lab.attack.paper_models import ZhangPreneelRaces
    from raclette.lab.attack.search import Search

    depth, blocks, seed = settings.whole("depth"), settings.whole("blocks"), settings.seed
    grid, rows = list(product(settings.wholes("k"), settings.numbers("alpha"))), list[Row]()
    searches = {k: Search(RULE, gamma=0.0, parameters={"k": k}) for k in settings.wholes("k")}
    simplified = {k: Search(RULE, gamma=0.0, parameters={"k": k}, model=ZhangPreneelRaces) for k in searches}
    random_ties = Search(RANDOM_TIES, gamma=0.0)
    for done, (k, alpha) in enumerate(grid):
        progress(done / len(grid), f"k = {k}, alpha = {alpha:g}")
        point = {"alpha": alpha, "k": k, "depth": depth}
        best = searches[k].attack(alpha, depth, threshold=False)
        authors_revenue = simplified[k].attack(alpha, depth, threshold=False).revenue
        authors_solution = published("publish-or-perish-revenue", point)  # None if the point has no reference
        row = computed_row(_AUTHORS, point, authors_revenue, authors_solution, seed)
        is_inflated = alpha >= _OVERFLOW_FROM_ALPHA.get(k, 1)
        rows.append(row.unjudged_if(is_inflated, "the overflow in the authors' code raises the reference"))
        if printed := published("publish-or-perish-printed", point):
            rows.append(computed_row(f"{_AUTHORS}, as printed", point, authors_revenue, printed, seed))
        # The optimal attack earns between `best.revenue` and `best.bound`.
        bound_row = partial(
            compare_to_bounds, tolerance=1e-6, grounds="the precision of the solver", trials=0, seed=seed, origin="own"
        )
        optimum_range = best.revenue, best.bound
        rows.append(
            bound_row(
                BEST,
                point,
                best.revenue,
                optimum_range,
                at_least=authors_revenue,
                source="the search in the authors' model",
            )
        )
        if k > 1:
            tie_revenue = random_ties.attack(alpha, depth, threshold=False).revenue
            rows.append(bound_row(_VERSUS_RANDOM_TIES, point, best.revenue, optimum_range, at_most=tie_revenue))
        if done == len(grid) - 1:
            rows.append(executed_row(best, {"k": k}, point, blocks, point_seed(seed, alpha, k)))
    series = {f"k = {k}": select_rows(rows, BEST, k=k) for k in searches}
    caption = f"Computed for races of up to {depth} blocks."
    figure = revenue_figure(RULE, "The best attack on Publish or Perish", series, caption)
    return Result(tuple(rows), (figure,), (_NOTE,))


EXPERIMENT = Experiment(
    id=RULE,
    title="The best attack on Publish or Perish",
    claim="If late blocks have no weight, the best attack earns less than under random tie-breaking.",
    papers=(ZHANG_PRENEEL,),
    parameters=(
        Parameter("alpha", "attacker's share", (0.25, 0.3, 0.35, 0.4, 0.45, 0.48), 0.01, 0.49, quick=(0.3, 0.35)),
        Parameter("k", "lead in blocks with which a branch wins, whatever its weight", (3,), 1, 64, whole=True),
        Parameter("depth", "blocks after which a race is cut off", 12, 4, 20, quick=8, whole=True),
        Parameter("blocks", "blocks mined by real engines", 50_000, 1_000, 1_000_000, quick=1_000, whole=True),
    ),
    run=run,
    departures=RACE_DEPARTURES,
)
