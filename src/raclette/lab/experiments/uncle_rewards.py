"""Experiment: the share from which selfish mining pays under the rule `uncle-rewards` (Niu and Feng 2019).

As in the paper, the attacker's revenue is absolute: its rewards for each block that the difficulty rule counts, which
is a block of the chain or, with `uncles_count`, also an uncle. It is computed from the Markov chain of selfish mining
that is derived from the rule.

Deviation: a block references at most five uncles, in the paper any number. Only the threshold 0.163 was found in a
source; the other thresholds have no reference.

Alpha is the attacker's share of the hash power, and gamma the share of honest miners on its branch in a tie. *Among
engines* means in a simulation of the real consensus code.
"""

from itertools import product
from typing import TYPE_CHECKING

from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.published import published
from raclette.lab.experiments.races import RACE_DEPARTURES, computed_row, engines_revenue, measured_row
from raclette.lab.experiments.statistics import point_seed
from raclette.lab.figures import Axis, Figure, Layer, Line

if TYPE_CHECKING:
    from raclette.lab.attack.solver import Solver

NIU_FENG = Paper("Niu and Feng 2019, Selfish mining in Ethereum", "thresholds")
RULE = "uncle-rewards"
# The share at which selfish mining also runs among engines.
_SIMULATED_SHARE = 0.25


def absolute_revenue(markov_chain: Solver, alpha: float, uncles_count: int) -> float:
    """Return the attacker's rewards for each block that the difficulty rule counts."""
    # Each state of the Markov chain has only one move, so `first_move` is the whole policy.
    paid = markov_chain.earnings(alpha, markov_chain.process.first_move).paid
    return paid.attacker / (paid.blocks + uncles_count * paid.references)  # references are uncles


def run(settings: Settings, progress: Progress) -> Result:
    """Return a threshold for every gamma, uncle reward and difficulty rule, and check the chain among engines."""
    from raclette.lab.attack.paper_models import NiuFengRaces
    from raclette.lab.attack.search import Search
    from raclette.sim.attacks import Selfish

    grid = list(product(settings.numbers("gamma"), settings.wholes("flat_eighths")))
    blocks, rows = settings.whole("blocks"), list[Row]()
    layers: list[Layer] = [Line("honest", (0, 0.4), (0, 0.4), dashed=True)]
    for done, (gamma, eighths) in enumerate(grid):
        progress(done / len(grid), f"gamma = {gamma:g}, flat_eighths = {eighths}")
        parameters, at = {"uncles_max": 5, "uncle_eighths": eighths}, {"gamma": gamma, "flat_eighths": eighths}
        # `NiuFengRaces` merges equivalent positions of the race, so that the Markov chain has few states.
        markov_chain = Search(RULE, gamma, parameters).chain_of(Selfish(), settings.whole("depth"), NiuFengRaces)
        for uncles_count in settings.wholes("uncles_count"):
            point = at | {"uncles_count": uncles_count}
            reference = published("uncle-threshold", point)  # the paper's value, or None
            rows.append(
                computed_row("threshold", point, _threshold(markov_chain, uncles_count), reference, settings.seed)
            )
            alphas = [i / 40 for i in range(1, 17)]
            name = ", ".join(f"{key} {value:g}" for key, value in point.items())
            layers.append(Line(name, alphas, [absolute_revenue(markov_chain, alpha, uncles_count) for alpha in alphas]))
        seed = point_seed(settings.seed, gamma, eighths)
        measured = engines_revenue(Selfish(), RULE, parameters, _SIMULATED_SHARE, gamma, blocks, seed)
        computed = markov_chain.earnings(_SIMULATED_SHARE, markov_chain.process.first_move).revenue
        rows.append(
            measured_row(
                "relative revenue among engines",
                at | {"alpha": _SIMULATED_SHARE},
                measured,
                blocks,
                seed,
                computed=computed,
            )
        )
    axes = Axis("attacker's share of the hash power"), Axis("attacker's rewards for each counted block")
    caption = f"Computed for races of up to {settings.whole('depth')} blocks."
    figure = Figure(RULE, "Selfish mining with uncle rewards", *axes, layers, caption=caption)
    return Result(tuple(rows), (figure,))


def _threshold(markov_chain: Solver, uncles_count: int) -> float:
    """Return the least share with which selfish mining pays, or 0.5 if none below that does."""
    from raclette.lab.attack.solver import least_share

    return least_share(lambda alpha: absolute_revenue(markov_chain, alpha, uncles_count) > alpha) or 0.5


EXPERIMENT = Experiment(
    id=RULE,
    title="Selfish mining with uncle rewards",
    claim="Rewards for uncles lower the share from which selfish mining pays, unless the difficulty counts uncles.",
    papers=(NIU_FENG,),
    parameters=(
        # Name, meaning, default, minimum and maximum. `quick` replaces the default in a quick run.
        Parameter("gamma", "share of honest miners on the attacker's branch in a tie", (0.5,), 0, 1),
        Parameter("flat_eighths", "an uncle's reward in eighths; 0: Ethereum's", (0, 4), 0, 8, quick=(4,), whole=True),
        Parameter("uncles_count", "1: the difficulty rule counts uncles too", (0, 1), 0, 1, quick=(0,), whole=True),
        Parameter("depth", "blocks after which a race is cut off", 40, 4, 80, quick=12, whole=True),
        Parameter("blocks", "blocks mined by real engines", 10_000, 1_000, 1_000_000, quick=1_000, whole=True),
    ),
    run=run,
    departures=RACE_DEPARTURES,
)
