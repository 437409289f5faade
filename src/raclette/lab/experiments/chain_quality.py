"""Chain quality: the part of the chain that honest miners made, under the worst attack.

Garay, Kiayias and Leonardos 2015: at least 1 - alpha / (1 - alpha) of a long stretch is honest. The bound is met by an
attacker that hears every honest block at once, keeps its own until one appears, and has its block heard first
everywhere: each of its blocks then costs one honest block. The attack is run as a compiled loop, and block by block on
an honest miner's block tree with the engine's fork choice; SM1 with gamma = 1 does it less harm.

Alpha is the attacker's share of the hash power. SM1 is Eyal and Sirer's selfish mining, and gamma = 1 means that it
wins every tie. A *find* is a mined block, whether or not it ends up in the chain.
"""

from collections.abc import Mapping

from raclette.lab.experiments.contract import Experiment, Number, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import points, select_rows
from raclette.lab.experiments.selfish import simulate as selfish_mining
from raclette.lab.experiments.statistics import (
    BATCHES,
    binomial_tolerance,
    compare,
    compare_to_bounds,
    describe_tolerance,
    point_seed,
    ratio_and_error,
    sampling_tolerance,
    share_interval,
    unless_races_outlast_batches,
)
from raclette.lab.experiments.tree_race import BlockFactory
from raclette.lab.figures import Axis, Figure, Line
from raclette.primitives.randomness import Random

BACKBONE = Paper("Garay, Kiayias and Leonardos 2015, The Bitcoin backbone protocol", "theorem 3 (chain quality)")
# The first random stream of each simulation; each batch of a run takes the next one.
_STREAM_WORST, _STREAM_TREE, _STREAM_SELFISH = 600, 700, 800


def quality_bound(alpha: float) -> float:
    """Return the lower bound on the honest share of the chain."""
    return (1 - 2 * alpha) / (1 - alpha)


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every alpha."""
    alphas = settings.numbers("alpha")
    rows: list[Row] = []
    for number, alpha in enumerate(alphas):
        progress(number / len(alphas), f"alpha = {alpha:g}")
        rows += _rows_for_alpha(settings, alpha)
    return Result(tuple(rows), (_figure(settings, rows),))


def _rows_for_alpha(settings: Settings, alpha: float) -> list[Row]:
    blocks, tree_blocks, seed = settings.whole("blocks"), settings.whole("engine_blocks"), settings.seed
    point = {"alpha": alpha}
    honest_share, error = worst_attack(seed, alpha, blocks)
    rows = [_row("worst attack", point, honest_share, error, blocks, seed)]
    if tree_blocks:
        honest_share, error = attack_on_trees(seed, alpha, tree_blocks)
        rows.append(_row("worst attack on the engine's tree", point, honest_share, error, tree_blocks, seed))
    selfish_share, error, _, _ = selfish_mining(seed, _STREAM_SELFISH, alpha, gamma=1.0, blocks=blocks)
    rows.append(
        compare_to_bounds(
            "SM1, gamma = 1",
            point,
            1 - selfish_share,
            share_interval(1 - selfish_share, error, blocks),
            at_least=quality_bound(alpha),
            tolerance=sampling_tolerance(error),
            grounds=describe_tolerance(error, f"{BATCHES} batches"),
            trials=blocks,
            seed=seed,
            source=str(BACKBONE),
        )
    )
    return rows


def worst_attack(seed: int, alpha: float, blocks: int) -> tuple[float, float]:
    """Return the honest share of the chain and its standard error, after `blocks` finds under the worst attack."""
    from raclette.lab.experiments.jit.draws import stream_key, threshold
    from raclette.lab.experiments.jit.races import displaced

    seed, batch_size = point_seed(seed, alpha), blocks // BATCHES
    # `displaced` runs one batch of the attack. It takes a random stream, and alpha as a bound on that stream's draws.
    runs = [displaced(stream_key(seed, _STREAM_WORST + i), threshold(alpha), batch_size) for i in range(BATCHES)]
    return ratio_and_error(
        [length - attacker_blocks for length, attacker_blocks in runs], [length for length, _ in runs]
    )


def attack_on_trees(seed: int, alpha: float, blocks: int) -> tuple[float, float]:
    """Run `worst_attack` on an honest miner's block tree."""
    seed = point_seed(seed, alpha)
    runs = [_attack_on_tree(Random(seed, _STREAM_TREE + i), alpha, blocks // BATCHES) for i in range(BATCHES)]
    return ratio_and_error([honest for honest, _ in runs], [length for _, length in runs])


def _attack_on_tree(random: Random, alpha: float, finds: int) -> tuple[int, int]:
    """Return the chain's honest and total blocks after `finds`, once all withheld blocks are published."""
    factory = BlockFactory()
    tree = factory.tree()
    alpha_threshold = int(alpha * 2**53) << 11  # alpha as a fraction of 2**64
    withheld, attacker_hashes = 0, set()
    mined = 0
    while mined < finds or withheld:
        mined += 1
        if random.next64() < alpha_threshold:
            withheld += 1
            continue
        honest = factory.on(tree.head)  # a new child of the head, not yet in the tree
        if withheld:
            withheld -= 1
            rival = factory.on(tree.head)
            attacker_hashes.add(rival.hash)
            tree.add(rival)  # first, since the tree keeps the first of two equal branches
        tree.add(honest)
    length = factory.known[tree.head].number
    cursor, attacker_blocks = factory.known[tree.head], 0
    while cursor.number:
        attacker_blocks += cursor.hash in attacker_hashes
        cursor = factory.known[cursor.parent_hash]
    return length - attacker_blocks, length


def _row(quantity: str, at: Mapping[str, Number], honest_share: float, error: float, blocks: int, seed: int) -> Row:
    theory = quality_bound(at["alpha"])
    row = compare(
        quantity,
        at,
        honest_share,
        share_interval(honest_share, error, blocks),
        published=theory,
        closed_form=theory,
        tolerance=max(sampling_tolerance(error), binomial_tolerance(theory, blocks)),
        grounds=describe_tolerance(error, f"{BATCHES} batches") + ", at least 4 sigma of the blocks",
        trials=blocks,
        seed=seed,
        source=str(BACKBONE),
    )
    return unless_races_outlast_batches(row, at["alpha"])


def _figure(settings: Settings, rows: list[Row]) -> Figure:
    curve = [i / 200 for i in range(101)]
    return Figure(
        "chain-quality",
        "Chain quality under attack",
        Axis("attacker's share of the hash power"),
        Axis("honest part of the chain"),
        [
            Line("honest share of the power", curve, [1 - alpha for alpha in curve], dashed=True, series=0),
            Line("lower bound", curve, [quality_bound(alpha) for alpha in curve], series=1),
            points("worst attack", select_rows(rows, "worst attack"), "alpha", series=1),
            points("SM1, gamma = 1", select_rows(rows, "SM1, gamma = 1"), "alpha", series=2),
        ],
        caption="Points: simulated, with 95 % intervals. Line: the bound of the backbone paper.",
    )


EXPERIMENT = Experiment(
    id="chain-quality",
    title="Chain quality under the worst attack",
    claim="An attacker with the share alpha takes at most alpha / (1 - alpha) of the chain.",
    papers=(BACKBONE,),
    parameters=(
        # Name, meaning, default, minimum and maximum. `quick` is the default of quick runs; `whole` means an integer.
        Parameter("alpha", "attacker's share", (0.1, 0.2, 0.25, 0.3, 1 / 3, 0.4, 0.45), 0.01, 0.49, quick=(0.25, 0.4)),
        Parameter("blocks", "blocks found in a run", 4_000_000, 10_000, 10**9, quick=200_000, whole=True),
        Parameter(
            "engine_blocks",
            "blocks mined with the real fork choice",
            50_000,
            0,
            10_000_000,
            quick=5_000,
            whole=True,
            least_nonzero=BATCHES,
        ),
    ),
    run=run,
)
