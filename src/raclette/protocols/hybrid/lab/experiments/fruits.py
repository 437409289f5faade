"""Experiment: fairness of FruitChains, by an attacker's rewards in every long segment of the chain.

Where blocks earn the rewards, a selfish miner gains by orphaning honest blocks. FruitChains instead rewards *fruits*:
easy proofs of work (q per block on average), which a later block can include again if theirs is orphaned. A fruit
*hangs from* (points to) the block kappa below the head, and expires after a *window* of R kappa blocks from that one.

By Pass and Shi 2017 (R = 17), honest miners with the share phi get at least (1 - delta) phi of every *segment* of
T0 = 5 * 2 q R kappa / delta consecutive fruits, so a minority gains at most the factor 1 + 3 delta. We test that on a
compiled model of the rules in `protocols.hybrid.fruits`.

The attacker has the share alpha of the hash power, and in a tie the share gamma of honest miners builds on its block.
It mines selfishly (Eyal and Sirer), hoards fruits, censors honest fruits, or does all three. The worst segment is
compared with the smaller of the paper's bounds, the whole chain with (1 + delta) alpha. As controls, three chains with
one rule broken must exceed the bound.

The theorem assumes that forks are shallower than kappa, and that a segment is long enough to even out chance. Rows at
other settings have no verdict.

A `Row` is one measurement with its verdict: `at` holds its parameters, and `grounds` explains its tolerance.
"""

from math import ceil, inf, sqrt
from typing import TYPE_CHECKING, NamedTuple

from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import points, select_rows
from raclette.lab.experiments.selfish import EYAL_SIRER, revenue
from raclette.lab.experiments.statistics import (
    BATCHES,
    SIGMAS,
    compare,
    compare_to_bounds,
    confidence_interval,
    describe_tolerance,
    ratio_and_error,
    sampling_tolerance,
    unless_races_outlast_batches,
)
from raclette.lab.figures import Axis, Figure, Layer, Line
from raclette.primitives.errors import ConfigError
from raclette.protocols.hybrid.fruits import FRUITS_MAX, FRUITS_PER_BLOCK_MAX, RECENCY

if TYPE_CHECKING:
    import numpy as np

FAIRNESS = Paper("Pass and Shi 2017, FruitChains: A Fair Blockchain", "abstract (fairness; gain of a coalition)")
SEGMENTS = Paper("Pass and Shi 2017, FruitChains: A Fair Blockchain", "security theorem (R, kappa_f and T0)")
# Hoarded fruits are published `_SLACK` * kappa blocks before they expire. One kappa allows for the loss of the block
# that includes them, and the other for the limited number of fruits in a block.
_SLACK = 2
# A window that never ends, in blocks.
_ENDLESS = 2**31 - 1
_STREAM = 9_000  # offset of this experiment's *streams*: independent sequences of random numbers
# Spare capacity of the arrays for more blocks than expected, in standard deviations of their number.
_SPARE_SIGMAS = 10


class Chain(NamedTuple):
    """The parameters of a simulated chain."""

    fruits: int  # q
    depth: int  # kappa, in blocks
    window: int  # R kappa, in blocks
    segment: int  # T0, in fruits

    @classmethod
    def of(cls, fruits: int, depth: int, recency: int, delta: float) -> Chain:
        """Derive window and segment as the theorem does."""
        window = recency * depth
        return cls(fruits, depth, window, ceil(5 * 2 * fruits * window / delta))


class Attack(NamedTuple):
    """The attacker's behaviour. `hoard` is the number of blocks for which it withholds its fruits; 0: it does not."""

    withholds_blocks: bool = False
    censors: bool = False
    hoard: int = 0


class AttackerShares(NamedTuple):
    """The attacker's (share, standard error) of blocks and of fruits, and its highest share of a segment's fruits."""

    blocks: tuple[float, float]
    fruits: tuple[float, float]
    worst: float


def segment_bound(alpha: float, delta: float) -> float:
    """Return the attacker's maximum share of a segment: the smaller of the fairness and coalition bounds."""
    return min(1 - (1 - delta) * (1 - alpha), (1 + 3 * delta) * alpha)


def deep_fork_gain(alpha: float, depth: int, blocks: float) -> float:
    """Estimate the share of fruits that a selfish miner may gain from forks deeper than `depth`, in so many blocks.

    From a lead of two, SM1 orphans k + 1 honest blocks with the chance Catalan(k) alpha^k (1 - alpha)^(k + 1). The
    fruits of k - depth of them hang from that branch, and are lost. The estimate takes the mean loss plus four standard
    deviations; for infinitely many blocks, that is the mean.
    """
    honest = 1 - alpha
    # A cycle lasts from one agreed head to the next, and reaches a lead of two with the chance alpha^2.
    honest_per_cycle = honest + alpha * honest * (1 + honest) + alpha**2 * honest / (honest - alpha)
    chance, k = alpha**2 * honest / honest_per_cycle, 0
    mean = variance = 0.0  # of the loss, for each honest block
    while chance > 1e-18:
        mean += chance * max(0, k - depth)
        variance += chance * max(0, k - depth) ** 2
        chance *= alpha * honest * 2 * (2 * k + 1) / (k + 2)
        k += 1
    lost = min(1.0, mean + SIGMAS * sqrt(variance / (honest * blocks)))
    return alpha / (alpha + honest * (1 - lost)) - alpha


def simulate(
    seed: int, stream: int, alpha: float, gamma: float, chain: Chain, attack: Attack, segments: int
) -> AttackerShares:
    """Simulate a chain of `segments` segments. Raises ConfigError if the surviving fruits fill none."""
    import numpy as np

    from raclette.lab.experiments.jit.draws import stream_key, threshold
    from raclette.lab.experiments.jit.fruits import TALLY, Chances, Plan, Rules, World, grow

    finds = chain.segment * segments  # proofs of work; each is a fruit, and some are blocks too
    blocks = ceil(finds / chain.fruits + _SPARE_SIGMAS * sqrt(finds / chain.fruits)) + _SPARE_SIGMAS
    # The arrays in which `grow` simulates: counters, honest fruits, the attacker's fruits, the two competing branches,
    # and the resulting chain. Only the last is read here: row 0 is genesis, and `measure` explains the columns.
    shapes = [(finds + 1, 3), (finds + 1, 2), (blocks, 2), (blocks + 1, 3)]
    world = World(np.zeros(TALLY, np.int64), *(np.zeros(shape, np.int32) for shape in shapes))
    # After each period of hoarding, the attacker publishes each fruit without delay for this many blocks.
    harvest = chain.segment // chain.fruits if attack.hoard else 0
    height = grow(
        stream_key(seed, _STREAM + stream),
        # `threshold` scales a probability to a 64-bit integer.
        Chances(threshold(alpha), threshold(gamma), threshold(1 / chain.fruits)),
        finds,
        Rules(chain.depth, chain.window, FRUITS_MAX),  # the last is a block's capacity
        Plan(int(attack.withholds_blocks), int(attack.censors), attack.hoard, harvest),
        world,
    )
    # Leave out the last window: some fruits that were found during it are not included yet.
    end = height - chain.window if chain.window < _ENDLESS else height
    settled = world.chain[1 : max(0, end) + 1].astype(np.int64)
    if settled[:, 1:].sum() < chain.segment:
        raise ConfigError(
            f"segments: against an attacker with {alpha:g}, the fruits that remain of {segments} segments do not fill "
            "one; raise segments, or lower the attacker's share"
        )
    return measure(settled, chain.segment)


def measure(blocks: np.ndarray, segment: int) -> AttackerShares:
    """Compute the shares from one row per block: (is the attacker's, honest fruits, attacker's fruits).

    A segment starts at any block and ends with the block that completes it.
    """
    import numpy as np

    batches = np.array_split(blocks, BATCHES)
    share = ratio_and_error([int(part[:, 0].sum()) for part in batches], [len(part) for part in batches])
    attacker_fruits, totals = [int(part[:, 2].sum()) for part in batches], [int(part[:, 1:].sum()) for part in batches]
    # Prefix sums over the blocks give each segment's end, and the fruits in it.
    attacker_sums = np.concatenate((np.zeros(1, np.int64), np.cumsum(blocks[:, 2])))
    total_sums = np.concatenate((np.zeros(1, np.int64), np.cumsum(blocks[:, 1] + blocks[:, 2])))
    ends = np.searchsorted(total_sums, total_sums + segment)
    is_complete = ends < len(total_sums)
    starts, ends = np.nonzero(is_complete)[0], ends[is_complete]
    worst = ((attacker_sums[ends] - attacker_sums[starts]) / (total_sums[ends] - total_sums[starts])).max()
    return AttackerShares(share, ratio_and_error(attacker_fruits, totals), float(worst))


class _Grid:
    """The experiment's settings, and the result `rows` that its simulations have added so far."""

    def __init__(self, settings: Settings, progress: Progress) -> None:
        self.alphas, self.gammas = settings.numbers("alpha"), settings.numbers("gamma")
        self.delta, self.segments, self.seed = settings.number("delta"), settings.whole("segments"), settings.seed
        depth, recency = settings.whole("depth"), settings.whole("recency")
        self.chain = Chain.of(settings.whole("fruits"), depth, recency, self.delta)
        self.hoard = self.chain.window - _SLACK * depth
        self.rows: list[Row] = []
        self._progress = progress
        # `_runs` counts simulations and selects their random streams, so reordering them changes the results.
        # `_expected` is for the progress display: two per (alpha, gamma), two more per alpha, and three broken chains.
        self._runs, self._expected = 0, len(self.alphas) * (2 * len(self.gammas) + 2) + 3

    def run_next(self, alpha: float, gamma: float, attack: Attack, chain: Chain | None = None) -> AttackerShares:
        """Run the next simulation."""
        self._progress(self._runs / self._expected, f"alpha = {alpha:g}, gamma = {gamma:g}")
        self._runs += 1
        return simulate(self.seed, self._runs, alpha, gamma, chain or self.chain, attack, self.segments)

    def add_block_row(self, at: dict[str, float], earned: AttackerShares) -> None:
        """Compare the share of blocks with Eyal and Sirer's formula."""
        share, error = earned.blocks
        theory = revenue(at["alpha"], at["gamma"])
        trials = self.chain.segment * self.segments // self.chain.fruits
        row = compare(
            "share of blocks, blocks withheld",
            at,
            share,
            confidence_interval(share, error),
            published=theory,
            closed_form=theory,
            tolerance=sampling_tolerance(error) + 1 / trials,  # plus one block's share
            grounds=describe_tolerance(error, f"{BATCHES} batches"),
            trials=trials,
            seed=self.seed,
            source=str(EYAL_SIRER),
        )
        self.rows.append(unless_races_outlast_batches(row, at["alpha"]))

    def add_fruit_rows(self, attack: str, at: dict[str, float], earned: AttackerShares, *, whole: bool = True) -> None:
        """Add the rows that bound the share of fruits in the worst segment and, if `whole`, in the whole chain."""
        alpha = at["alpha"]
        if whole:
            row = self._bound_row(f"share of fruits, {attack}", at, *earned.fruits, at_most=(1 + self.delta) * alpha)
            self.rows.append(self._within_assumptions(row, fruits=self.chain.segment * self.segments))
        limit = segment_bound(alpha, self.delta)
        # The worst segment is a maximum and not a mean, so it has no standard error.
        row = self._bound_row(f"worst segment, {attack}", at, earned.worst, error=0.0, at_most=limit)
        self.rows.append(self._within_assumptions(row, fruits=self.chain.segment))

    def _within_assumptions(self, row: Row, fruits: int) -> Row:
        """Withhold the verdict on a share of so many `fruits`, if deep forks or chance can exceed its bound."""
        assert row.published is not None
        alpha, depth = row.parameters["alpha"], self.chain.depth
        margin = row.published - alpha - SIGMAS * sqrt(alpha * (1 - alpha) / fruits)
        row = row.unjudged_if(margin < 0, f"among {fruits:,} fruits, chance alone can exceed the bound; raise `depth`")
        withholds_blocks = "gamma" in row.parameters
        return row.unjudged_if(
            withholds_blocks and deep_fork_gain(alpha, depth, fruits / self.chain.fruits) > margin,
            f"the theorem assumes no forks deeper than {depth}, but a share of {alpha:g} makes them; raise `depth`",
        )

    def add_control_row(self, broken: str, at: dict[str, float], earned: AttackerShares) -> None:
        """Require that a chain with a broken rule exceeds the bound, if the attacker is strong enough for that."""
        alpha = at["alpha"]
        limit = segment_bound(alpha, self.delta)
        row = self._bound_row(f"must be unfair: {broken}", at, earned.worst, error=0.0, at_least=limit)
        # The mildest of the broken rules is a depth of 0.
        is_too_weak = alpha + deep_fork_gain(alpha, depth=0, blocks=inf) < limit
        reason = f"a share of {alpha:g} gains less than delta allows; raise `broken_alpha` or lower `delta`"
        self.rows.append(row.unjudged_if(is_too_weak and earned.worst < limit, reason))

    def _bound_row(
        self,
        quantity: str,
        at: dict[str, float],
        share: float,
        error: float,
        *,
        at_most: float | None = None,
        at_least: float | None = None,
    ) -> Row:
        """Check `share` against a bound. The bound includes delta, so there is no further tolerance."""
        fair = at_least is None
        return compare_to_bounds(
            quantity,
            at,
            share,
            confidence_interval(share, error),
            at_most=at_most,
            at_least=at_least,
            tolerance=0.0,
            grounds="none: delta is the room" if fair else "a chain without this rule must break the bound",
            trials=self.chain.segment * self.segments,
            seed=self.seed,
            source=str(FAIRNESS if fair else SEGMENTS),
        )


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every alpha and gamma, and for the broken chains."""
    grid = _Grid(settings, progress)
    for alpha in grid.alphas:
        for gamma in grid.gammas:
            at = {"alpha": alpha, "gamma": gamma}
            earned = grid.run_next(alpha, gamma, Attack(withholds_blocks=True, censors=True))
            grid.add_block_row(at, earned)
            grid.add_fruit_rows("blocks withheld", at, earned)
            earned = grid.run_next(alpha, gamma, Attack(withholds_blocks=True, censors=True, hoard=grid.hoard))
            grid.add_fruit_rows("all withheld", at, earned, whole=False)
        at = {"alpha": alpha}
        # These two attacks withhold no blocks, so there are no ties and gamma does not matter.
        grid.add_fruit_rows("fruits withheld", at, grid.run_next(alpha, gamma=0.0, attack=Attack(hoard=grid.hoard)))
        grid.add_fruit_rows("fruits censored", at, grid.run_next(alpha, gamma=0.0, attack=Attack(censors=True)))
    _broken_chains(grid, settings.number("broken_alpha"))
    chain = grid.chain
    note = f"A segment is {chain.segment} fruits: {chain.segment // chain.fruits} blocks, of which the window is "
    note += f"{chain.window}. Bound of a segment: the smaller of 1 - (1 - delta) (1 - alpha) and (1 + 3 delta) alpha."
    return Result(tuple(grid.rows), (_figure(grid),), (note,))


def _broken_chains(grid: _Grid, alpha: float) -> None:
    """Add the control rows: three chains that each break one rule, and must therefore be unfair."""
    chain, gamma = grid.chain, max(grid.gammas)
    at, withheld = {"alpha": alpha, "gamma": gamma}, Attack(withholds_blocks=True, censors=True)
    long_hoard = Attack(hoard=chain.segment // chain.fruits)
    # Without expiry, a long hoard floods one segment. With a minimal window, honest fruits expire before a later block
    # can include them again. At depth 0, they are lost with the orphaned block that they hang from.
    for broken, attack, rules in (
        ("fruits never expire", long_hoard, chain._replace(window=_ENDLESS)),
        ("fruits expire as soon as their block is deep", withheld, chain._replace(window=chain.depth + 1)),
        ("fruits hang from the head", withheld, chain._replace(depth=0)),
    ):
        grid.add_control_row(broken, at, grid.run_next(alpha, gamma, attack, rules))


def _figure(grid: _Grid) -> Figure:
    curve = [i / 200 for i in range(1, 100)]  # the values of alpha at which the lines are drawn
    layers: list[Layer] = [
        Line("its share of the power", (0, 0.5), (0, 0.5), dashed=True, series=0),
        Line("bound of a segment", curve, [segment_bound(alpha, grid.delta) for alpha in curve], series=1),
    ]
    for series, gamma in enumerate(grid.gammas, start=2):
        layers.append(
            Line(f"equation 8, gamma = {gamma:g}", curve, [revenue(alpha, gamma) for alpha in curve], series=series)
        )
        block_rows = select_rows(grid.rows, "share of blocks, blocks withheld", gamma=gamma)
        layers.append(points(f"blocks, gamma = {gamma:g}", block_rows, "alpha", series=series))
    worst = select_rows(grid.rows, "worst segment, all withheld", gamma=max(grid.gammas))
    layers.append(points("fruits of the worst segment, all withheld", worst, "alpha", series=1))
    fruits = select_rows(grid.rows, "share of fruits, blocks withheld", gamma=max(grid.gammas))
    layers.append(points("fruits, blocks withheld", fruits, "alpha", series=0))
    return Figure(
        "fruits",
        "Paid by blocks, and paid by fruits",
        Axis("attacker's share of the hash power"),
        Axis("attacker's share of the rewards"),
        layers,
        caption="Points: simulated, with 95 % intervals. Lines: Eyal and Sirer 2014, equation 8; Pass and Shi 2017.",
    )


EXPERIMENT = Experiment(
    id="fruits",
    title="Fairness of FruitChains",
    claim="With fruit rewards, withholding or censoring earns the fair share within delta, in every long segment.",
    papers=(FAIRNESS, SEGMENTS, EYAL_SIRER),
    parameters=(
        # Name, meaning, default, minimum and maximum. `quick` replaces the default in a quick run.
        Parameter("alpha", "attacker's share", (0.1, 0.2, 0.25, 0.3, 1 / 3, 0.4, 0.45), 0.01, 0.49, quick=(0.25, 0.4)),
        Parameter("gamma", "share of honest miners on the attacker's branch in a tie", (0, 0.5, 1), 0, 1, quick=(0.5,)),
        Parameter("fruits", "fruits expected for each block (q)", 4, 1, FRUITS_PER_BLOCK_MAX, whole=True),
        Parameter("depth", "depth of the block that a fruit points to (kappa)", 64, 1, 2_000, quick=32, whole=True),
        Parameter("recency", "a fruit's lifetime, as a multiple of depth (R)", RECENCY, 3, 100, whole=True),
        Parameter("delta", "unfairness allowed", 0.05, 0.01, 0.5),
        Parameter("segments", "segments of a run", 4, 3, 100, quick=3, whole=True),
        Parameter("broken_alpha", "attacker's share where a rule is broken", 0.4, 0.01, 0.49),
    ),
    run=run,
    follows="chain-quality",  # its position in the list of experiments
)
