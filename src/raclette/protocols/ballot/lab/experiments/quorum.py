"""Experiment: how forks and double spends in the `ballot` protocol depend on its quorum q.

In `ballot`, miners propose blocks, and stakeholders elect one once the turnout exceeds the share q.
Below q = 1/2, both sides of a partition can elect chains, and one is reverted. The *safe quorum*, from which no block
is reverted, depends on the share f of the weight that Byzantine voters (*liars*) have, and on the voting rules:

- Version 2, which a newly created network uses, is safe from q = (1 + 3f) / 2.
- Version 1 is safe from q = (1 + f) / 2 if `faults`, its assumed share, is raised to f; a split vote can stall it.

`Spenders` simulates full nodes with a partition every minute and liars that vote and pay twice, and then audits the
chain by re-execution from genesis. The experiment requires a clean audit at every quorum, no reverted block or double
spend from the safe quorum on, and some reverted block below 1/2 if a partition left a quorum on both sides. Stalls are
only counted.

A `Row` is one measurement with its verdict: `compare_to_bounds` and `compare` take its name, parameters, value and 95 %
interval (a single point for a count), and `grounds` explains the verdict. BAL-n are rules of spec/ballot.md.
"""

from collections.abc import Sequence
from fractions import Fraction

from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import points, select_rows
from raclette.lab.experiments.statistics import compare, compare_to_bounds, interval_ends, point_seed
from raclette.lab.figures import Axis, Figure, Line
from raclette.lab.report.statistics import pooled_share
from raclette.primitives.errors import ConfigError
from raclette.protocols.ballot.lab.experiments.spenders import RunResult, Spenders, config_of
from raclette.protocols.ballot.weights import band_weight
from raclette.sim.config import SimConfig
from raclette.sim.faults import Partition

SAFETY = Paper("raclette docs ballot", "Safety by quorum")  # the document and section that the rows cite
# Quorums are exact fractions in the protocol, so a setting is rounded to a fraction with at most this denominator.
DENOMINATOR_MAX = 100
HALF = Fraction(1, 2)
# Names of the measured quantities.
FORKS, AUDIT = "blocks given up, of all adopted", "faults found by the audit and the checkers of agreement"
LOW_FORKS = "blocks given up under quorums below 1/2"


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every quorum."""
    nodes, liars = settings.whole("nodes"), settings.whole("liars")  # `whole` reads an integer setting
    if 3 * liars > nodes:
        raise ConfigError(
            f"liars: {liars} of {nodes} nodes is more than a third; set liars (the number of Byzantine nodes) to at "
            f"most {nodes // 3}"
        )
    quorums = [Fraction(quorum).limit_denominator(DENOMINATOR_MAX) for quorum in settings.numbers("quorum")]
    rows: list[Row] = []
    below_half: list[RunResult] = []
    stalled, must_fork = 0, False
    for index, quorum in enumerate(quorums):
        results: list[RunResult] = []
        for number in range(settings.whole("runs")):
            done = (index + number / settings.whole("runs")) / len(quorums)
            progress(done, f"quorum {quorum}, run {number + 1}")
            config = _config_of_run(settings, quorum, number)
            must_fork |= _both_sides_can_elect(config, quorum, settings.whole("voting_version"))
            results.append(Spenders(config, settings.wholes("confirmations")).measure())
        rows += _rows_of_quorum(settings, quorum, results)
        stalled += sum(1 for result in results if result.stalled)
        if quorum < HALF:
            below_half += results
    if below_half:
        row = _low_quorum_row(settings, below_half)
        reason = "no partition left an honest quorum on both sides; lower `quorum`, or raise `blocks` or `runs`"
        rows.append(row.unjudged_if(not must_fork and not row.simulated, reason))
    notes = (_describe_conditions(settings), f"Runs that did not go on to the end: {stalled}.")
    return Result(tuple(rows), (_figure(settings, rows),), notes)


def _describe_conditions(settings: Settings) -> str:
    """Name the runs' voting version, and the bound of each version."""
    is_version_2 = settings.whole("voting_version") == 2
    runs = (
        "2, as a new network does"
        if is_version_2
        else "1 with `faults` raised to the liars' weight, unlike a new network"
    )
    return (
        f"These runs have voting version {runs}. With these liars, theory rules out forks from a quorum of "
        f"{safe_quorum(settings, 2)} in version 2, which is (1 + 3f) / 2; in version 1 with a raised `faults` from "
        f"{safe_quorum(settings, 1)}, which is (1 + f) / 2."
    )


def _config_of_run(settings: Settings, quorum: Fraction, number: int) -> SimConfig:
    nodes, liars = settings.whole("nodes"), settings.whole("liars")
    # Version 1 assumes the liars' real share, up to the most that it accepts with this quorum.
    faults = min(liar_share(nodes, liars, version=1), max(Fraction(0), 2 * quorum - 1))
    return config_of(
        quorum,
        nodes=nodes,
        liars=liars,
        faults=faults if settings.whole("voting_version") == 1 else None,  # None selects version 2
        apart=nodes // 2,  # the nodes that each partition cuts off
        blocks=settings.whole("blocks"),
        seed=point_seed(settings.seed, float(quorum), number),
    )


def _both_sides_can_elect(config: SimConfig, quorum: Fraction, version: int) -> bool:
    """Return whether, in some partition, the honest voters of each side exceed the quorum."""
    turnout = [1 if version == 1 else 1 + node for node in range(config.nodes)]  # version 1 counts voters, 2 stake
    needed = quorum * sum(turnout)
    return any(
        all(sum(turnout[node] for node in side if node not in config.liars) > needed for side in fault.groups)
        for fault in config.faults
        if isinstance(fault, Partition)
    )


def liar_share(nodes: int, liars: int, version: int) -> Fraction:
    """Return the liars' share of the weight. Stakes are proportional to 1, 2, 3...; liars have the middle ones.

    Voting version 1 gives a voter one of three weights (bands) by its rank; version 2 weighs by stake.
    """
    weights = [band_weight(rank, nodes) if version == 1 else 1 + rank for rank in range(nodes)]
    first = (nodes - liars) // 2  # must match the choice of liars in `config_of`
    return Fraction(sum(weights[first : first + liars]), sum(weights))


def safe_quorum(settings: Settings, version: int) -> Fraction:
    """Return the quorum from which BAL-48, or BAL-24 in voting version 1, rules out reorganisations."""
    share = liar_share(settings.whole("nodes"), settings.whole("liars"), version)
    return (1 + (share if version == 1 else 3 * share)) / 2


def _rows_of_quorum(settings: Settings, quorum: Fraction, results: Sequence[RunResult]) -> list[Row]:
    """Return the rows of one quorum: reverted (stale) blocks, double spends, and safety violations."""
    at = {"quorum": float(quorum)}  # the rows' parameters, which place them on the figure's x axis
    # `blocks` counts only the surviving chain; `stale` blocks were adopted and then reverted.
    stale, adopted = [result.stale for result in results], [result.stale + result.blocks for result in results]
    attempted = [result.attempted for result in results]
    rows = [_rate_row(settings, FORKS, at, stale, adopted, quorum)]
    for confirmations in settings.wholes("confirmations"):
        # A double spend succeeds if an honest node saw one payment this deep, and the surviving chain has the other.
        hits = [result.succeeded[confirmations] for result in results]
        row = _rate_row(settings, double_spend_label(confirmations), at, hits, attempted, quorum)
        is_untested = not any(hits) and not any(one.attempted and one.blocks >= confirmations for one in results)
        rows.append(row.unjudged_if(is_untested, "no double spend got that many confirmations; raise `blocks`"))
    # `broken` describes a run's safety violations; the first of each run is quoted.
    violations = sum(len(result.broken) for result in results)
    details = "; ".join(detail for result in results for detail in result.broken[:1])
    rows.append(
        compare_to_bounds(
            AUDIT,
            at,
            float(violations),
            (float(violations), float(violations)),
            at_most=0.0,
            tolerance=0.0,
            grounds=details or "every chain is executed again from genesis: validity, exactly once, supply",
            trials=sum(result.blocks for result in results),
            seed=settings.seed,
            source=str(SAFETY),
        )
    )
    return rows


def _low_quorum_row(settings: Settings, results: Sequence[RunResult]) -> Row:
    """Return the row that requires a reverted block in these runs, whose quorums are below one half."""
    stale = sum(result.stale for result in results)
    return compare_to_bounds(
        LOW_FORKS,
        {},
        float(stale),
        (float(stale), float(stale)),
        at_least=1.0,
        tolerance=0.0,
        grounds="both sides of a partition can elect; a short chain or a quorum near 1/2 may need more `runs`",
        trials=stale + sum(result.blocks for result in results),
        seed=settings.seed,
        source=str(SAFETY),
    )


def double_spend_label(confirmations: int) -> str:
    """Return the name of the double-spend row."""
    return f"double spends that succeed after {confirmations} confirmations"


def _rate_row(
    settings: Settings, quantity: str, at: dict[str, float], hits: list[int], attempts: list[int], quorum: Fraction
) -> Row:
    """Return the row of the rate `hits` / `attempts`. It must be 0 if the quorum is safe; otherwise it is not judged.

    Both lists have one count for each run. Hits come in bursts during partitions, so an interval needs several runs.
    """
    trials = sum(attempts)
    share = sum(hits) / max(1, trials)
    interval = interval_ends(pooled_share(hits, attempts)) if trials else (0.0, 1.0)
    if quorum >= safe_quorum(settings, settings.whole("voting_version")):
        grounds = "the liars are within what this quorum tolerates"
        return compare_to_bounds(
            quantity,
            at,
            share,
            interval,
            at_most=0.0,
            tolerance=0.0,
            grounds=grounds,
            trials=trials,
            seed=settings.seed,
            source=str(SAFETY),
        )
    return compare(
        quantity,
        at,
        share,
        interval,
        published=None,
        tolerance=0.0,
        grounds="nothing is promised below the safe quorum",
        trials=trials,
        seed=settings.seed,
    )


def _figure(settings: Settings, rows: list[Row]) -> Figure:
    safe_quorums = {version: float(safe_quorum(settings, version)) for version in (2, 1)}
    spend_points = [
        points(
            f"paid twice after {confirmations}",
            select_rows(rows, double_spend_label(confirmations)),
            "quorum",
            series=1 + index,
        )
        for index, confirmations in enumerate(settings.wholes("confirmations"))
    ]
    intervals = "with 95 % intervals" if settings.whole("runs") > 1 else "from one run, which gives no intervals"
    return Figure(
        "ballot-quorum",
        "What a low quorum costs",
        Axis("quorum"),
        Axis("part of blocks, or of double spends", limits=(0, 0.5)),
        [
            points("blocks given up", select_rows(rows, FORKS), "quorum", series=0),
            *spend_points,
            # A vertical line at each version's safe quorum. `series` selects the colour.
            *(
                Line(f"bound of version {version}", (edge, edge), (0, 0.5), dashed=True, series=6 - version)
                for version, edge in safe_quorums.items()
            ),
        ],
        caption="Points: part of the adopted blocks that were given up, and of the double spends that succeed against "
        f"a merchant who waits for so many confirmations, {intervals}. The network is cut in two halves for "
        f"half of the time. {_describe_conditions(settings)}",
    )


EXPERIMENT = Experiment(
    id="ballot-quorum",
    title="Forks and double spends as the quorum of a vote grows",
    claim="With Byzantine stake f, a quorum of (1 + 3f) / 2 prevents forks in a new network; one below 1/2 does not.",
    papers=(SAFETY,),
    parameters=(
        # Name, meaning, default, minimum and maximum. `quick` replaces the default in a quick run.
        Parameter(
            "quorum", "fraction that must agree", (1 / 3, 0.4, 0.5, 0.6, 2 / 3, 0.7), 0, 0.9, quick=(1 / 3, 2 / 3)
        ),
        Parameter("nodes", "voters, each with a different stake", 12, 4, 100, whole=True),
        Parameter("liars", "voters that vote twice and pay twice", 1, 1, 33, whole=True),
        Parameter("blocks", "length of each chain", 110, 5, 10_000, quick=40, whole=True),
        Parameter("confirmations", "blocks that a merchant waits for", (1, 3), 1, 50, whole=True),
        Parameter("runs", "chains for each quorum", 1, 1, 100, whole=True),
        Parameter("voting_version", "voting rules; new networks use version 2", 2, 1, 2, whole=True),
    ),
    run=run,
)
