"""Measurements and rows that the experiments on mining attacks share.

Alpha is the attacker's share of the hash power, gamma the share of honest miners that receive its blocks first, and
*revenue* its share of all rewards. A *row* compares one value with its reference, at the parameters `at`. *Engines* are
the real consensus state machines, and the *search* (`lab.attack`) computes the best attack (*policy*) against a *rule*,
a variant of Bitcoin's fork choice and rewards. `contract.Row` explains `quantity` and `origin`.
"""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import TYPE_CHECKING, Any

from raclette.lab.experiments.contract import Number, Origin, Row
from raclette.lab.experiments.plots import points
from raclette.lab.experiments.published import ReferenceValue
from raclette.lab.experiments.statistics import (
    BATCHES,
    StandardError,
    binomial_tolerance,
    compare,
    describe_tolerance,
    ratio_and_error,
    sampling_tolerance,
    share_interval,
    unless_races_outlast_batches,
)
from raclette.lab.figures import Axis, Figure, Layer, Line

if TYPE_CHECKING:
    from raclette.lab.attack import Attack
    from raclette.sim.attacks import Strategy

# How the parameters of `InstantWorld`, the simulation of attacks among engines, differ from the defaults.
RACE_DEPARTURES = "a fixed difficulty and block_interval_s = 600 wherever engines run"


def compiled_revenue(
    strategy: Strategy, alpha: float, gamma: float, blocks: int, seed: int
) -> tuple[float, StandardError]:
    """Return the revenue under the built-in rule and its standard error, from consecutive parts of the main chain."""
    import numpy as np

    from raclette.sim.attacks.compiled_race import race

    # The second result of `race` says for each block of the main chain whether it is the attacker's.
    parts = np.array_split(race(strategy, alpha, gamma, blocks, seed)[1], BATCHES)
    return ratio_and_error([int(np.count_nonzero(part)) for part in parts], [len(part) for part in parts])


def engines_revenue(
    strategy: Strategy, rule: str, parameters: Mapping[str, Any], alpha: float, gamma: float, blocks: int, seed: int
) -> tuple[float, StandardError]:
    """Return the revenue among the engines of a mining rule and its standard error, from consecutive batches."""
    from raclette.sim.attacks import InstantWorld

    world = InstantWorld(strategy, alpha, gamma, seed, parameters=parameters, protocol=rule)
    # The cumulative (attacker's rewards, all rewards) after each batch. The attacker is miner 0.
    paid = [(0.0, 0.0)]
    for _ in range(BATCHES):
        world.run(blocks // BATCHES)
        rewards = world.ledger.rewards_of_branch(world.head.hash)
        paid.append((float(rewards.get(0, 0)), float(sum(rewards.values()))))
    attacker, total = ([after[column] - before[column] for before, after in pairwise(paid)] for column in (0, 1))
    return ratio_and_error(attacker, total)


def measured_row(
    quantity: str,
    at: Mapping[str, Number],
    measured: tuple[float, StandardError],
    blocks: int,
    seed: int,
    *,
    published: float | ReferenceValue | None = None,
    computed: float | None = None,
    origin: Origin = "formula",
    source: str = "",
) -> Row:
    """Compare a simulated revenue with the `published` one and the search's `computed` one; each given must agree."""
    share, error = measured
    row = compare(
        quantity,
        at,
        share,
        share_interval(share, error, blocks),
        published=published,
        closed_form=computed,
        tolerance=max(sampling_tolerance(error), binomial_tolerance(share, blocks)),  # sigma: binomial standard error
        grounds=describe_tolerance(error, f"{BATCHES} batches") + ", at least 4 sigma of the blocks",
        trials=blocks,
        seed=seed,
        origin=origin,
        source=source,
    )
    return unless_races_outlast_batches(row, at["alpha"])


def executed_row(
    attack: Attack, parameters: Mapping[str, Any], at: Mapping[str, Number], blocks: int, seed: int
) -> Row:
    """Run the policy among the rule's engines; it must earn what was computed."""
    measured = engines_revenue(attack.strategy(), attack.rule, parameters, attack.share, attack.gamma, blocks, seed)
    return measured_row("revenue, policy among engines", at, measured, blocks, seed, computed=attack.revenue)


def computed_row(
    quantity: str, at: Mapping[str, Number], value: float, printed: ReferenceValue | None, seed: int
) -> Row:
    """Compare a computed value with a published one, within `printed`'s tolerance and rounding; sampling adds 0.0."""
    return compare(
        quantity, at, value, (value, value), published=printed, tolerance=0.0, grounds="", trials=0, seed=seed
    )


def revenue_figure(name: str, title: str, series: Mapping[str, Sequence[Row]], caption: str) -> Figure:
    """Draw rows of revenue over alpha, beside honest mining."""
    layers: list[Layer] = [Line("honest", (0, 0.5), (0, 0.5), dashed=True)]
    layers += [points(label, rows, "alpha") for label, rows in series.items() if rows]
    axes = Axis("attacker's share of the hash power"), Axis("attacker's share of the rewards")
    return Figure(name, title, *axes, layers, caption=caption)
