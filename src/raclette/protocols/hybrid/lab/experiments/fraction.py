"""Experiment: Byzantine hash power that hybrid consensus tolerates, with seats from blocks or from fruits.

Miners win the *seats* (votes) of a BFT committee, which fails if a third of them are Byzantine. If blocks win seats, an
attacker with the share rho of the hash power can withhold its blocks to displace honest ones. It then has up to
rho / (1 - rho) of the seats: a third already at rho = 1/4. *Fruits* are easier proofs of work, which any block within
a *window* of blocks may include. They survive a displaced block, so the attacker has only about rho of them. No
protocol that confirms at the network's speed tolerates rho = 1/3 (Pass and Shi 2017). The three parts are:

- Blocks: committees are consecutive stretches of a chain in which each attacker's block displaces an honest one.
- Fruits: the attacker withholds blocks, censors honest fruits, and *hoards* its own to publish them together. Seats are
  drawn from a *segment*: as many consecutive fruits as ten windows are expected to hold. The chance of failure is
  computed from the segment in which the attacker's share is highest, its *best*.
- Simulated full nodes confirm that a committee of four tolerates one equivocating member and forks with two.

The first two run for each given rho (`_rows_for_share`), and in a search for the rho that breaks them.
A `Row` is one measurement with its verdict. `compare_to_bounds` and `compare` take its name, parameters, value and
interval; `grounds` explains its tolerance. A `stream` selects an independent sequence of random numbers.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from raclette.lab.experiments.chain_quality import BACKBONE
from raclette.lab.experiments.committee import tail_probability
from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import select_rows
from raclette.lab.experiments.statistics import (
    BATCHES,
    SIGMAS,
    compare,
    compare_to_bounds,
    confidence_interval,
    describe_tolerance,
    interval_ends,
    mean_and_error,
    sampling_tolerance,
    unless_races_outlast_batches,
    wilson_interval,
)
from raclette.lab.figures import Axis, Figure, Layer, Line, Points
from raclette.lab.report.statistics import batched_share
from raclette.protocols.hybrid.fruits import RECENCY
from raclette.protocols.hybrid.lab.experiments.fruits import Attack, Chain, deep_fork_gain, simulate
from raclette.protocols.hybrid.snail_chain import SEGMENT_WINDOWS

HYBRID = Paper(
    "Pass and Shi 2017, Hybrid Consensus", "security theorem (3/4 honest with Nakamoto's chain, 2/3 with FruitChain)"
)
IMPOSSIBLE = Paper("Pass and Shi 2017, Hybrid Consensus", "abstract (a third cannot be borne responsively)")
# The shares of the hash power that the paper tolerates.
BY_BLOCKS, BY_FRUITS = 1 / 4, 1 / 3
# Expected fruits per block, and how far below the head the block is that an honest fruit points to. The fruit's window
# starts at that block, and is `RECENCY` (the paper's R) times that depth long.
_FRUITS, _DEPTH = 4, 32
_WINDOW = RECENCY * _DEPTH
# Blocks for which fruits are hoarded: less than a window, so that enough blocks remain to include them all.
_HOARD = _WINDOW - 2 * _DEPTH
_GAMMA = 1.0  # the share of honest miners that build on the attacker's block in a tie
# `validators` makes four nodes the first committee, the one under test; `committee_size` is for elected ones.
_FULL_NODE_PARAMETERS = {"block_interval_s": 1, "committee_size": 60, "stable_depth": 3, "validators": 4}
_STREAM_BLOCKS, _STREAM_FRUITS = 11_000, 12_000
# Two equivocating members fork about four runs of five, so fewer runs than this often show no fork.
_FORK_RUNS_MIN = 3
# Steps of the bisection in `crossing`.
_STEPS = 9
# Tolerance of the share that this bisection finds. It covers sampling error, the skewness of finite committees, and the
# last step's width.
_TOLERANCE = 0.015


class CommitteeStats(NamedTuple):
    """Statistics of many committees: the attacker's `share` of all seats, and its standard `error`.

    It has a third of the seats in `bad` of the `committees`; `bad_interval` is the 95 % interval of that rate.
    """

    share: float
    error: float
    bad: int
    committees: int
    bad_interval: tuple[float, float]


def too_many(seats: int) -> int:
    """Return the fewest Byzantine seats that break a committee."""
    return (seats - 1) // 3 + 1


def by_blocks(rho: float) -> float:
    """Return the attacker's maximum share of the blocks."""
    return rho / (1 - rho)


def by_fruits(rho: float) -> float:
    """Return the attacker's maximum share of a segment's fruits, if it adds those that it hoarded for one window."""
    return rho + rho * (1 - rho) / SEGMENT_WINDOWS


def draw_blocks(seed: int, stream: int, rho: float, seats: int, committees: int) -> CommitteeStats:
    """Draw consecutive committees from a chain under the worst attack."""
    import numpy as np

    from raclette.lab.experiments.jit.draws import stream_key, threshold
    from raclette.lab.experiments.jit.seats import owners

    chain = np.zeros(seats * committees, np.int8)
    # Fill `chain` with 1 for each block of the attacker. `threshold` scales a probability to a 64-bit integer.
    owners(stream_key(seed, _STREAM_BLOCKS + stream), threshold(rho), chain)
    attacker_seats = chain.reshape(committees, seats).sum(axis=1, dtype=np.int64)
    batches = [float(part.mean()) / seats for part in np.array_split(attacker_seats, BATCHES)]
    # Withheld blocks carry over, so neighbouring committees depend on each other; hence the interval uses batches.
    bad = attacker_seats >= too_many(seats)
    return CommitteeStats(
        *mean_and_error(batches), int(bad.sum()), committees, interval_ends(batched_share([bad.tolist()]))
    )


def best_segment(seed: int, stream: int, rho: float, segments: int) -> float:
    """Return the attacker's highest share of a segment's fruits in a simulated chain of `segments` segments."""
    chain = Chain(_FRUITS, _DEPTH, _WINDOW, segment=SEGMENT_WINDOWS * _WINDOW * _FRUITS)
    attack = Attack(withholds_blocks=True, censors=True, hoard=_HOARD)
    # The best segment for the attacker is the `worst` for fairness.
    return simulate(seed, _STREAM_FRUITS + stream, rho, _GAMMA, chain, attack, segments).worst


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every rho and size, the thresholds, and the runs of whole nodes."""
    rhos, sizes = settings.numbers("rho"), settings.wholes("seats")
    rows: list[Row] = []
    steps = len(rhos) + 3  # for the progress display: the two bisections and the full nodes are a step each
    for number, rho in enumerate(rhos):
        progress(number / steps, f"rho = {rho:g}")
        rows += _rows_for_share(settings, number, rho, sizes)
    rows += _threshold_rows(settings, lambda done: progress((len(rhos) + 2 * done) / steps, "where it breaks"))
    if settings.whole("runs"):
        progress(1 - 1 / steps, "whole nodes")
        rows += _full_node_rows(settings)
    return Result(tuple(rows), (_figure(settings, rows),))


def _rows_for_share(settings: Settings, number: int, rho: float, sizes: tuple[int, ...]) -> list[Row]:
    """Return the rows of one rho, which has the index `number` in the settings."""
    seed, committees = settings.seed, settings.whole("committees")
    rows, first_stream = list[Row](), number * len(sizes)
    for step, seats in enumerate(sizes):
        drawn = draw_blocks(seed, first_stream + step, rho, seats, committees)
        if seats == max(sizes):  # the share does not depend on the size, so report only the longest chain
            rows.append(_share_of_blocks(settings, rho, seats, drawn))
        rows.append(_chance_row(settings, "blocks: P(a third)", rho, seats, drawn.bad / committees, drawn))
    segments = settings.whole("segments")
    best = best_segment(seed, number, rho, segments)
    noise = SIGMAS * (rho * (1 - rho) / (SEGMENT_WINDOWS * _WINDOW * _FRUITS)) ** 0.5
    rows.append(
        compare_to_bounds(
            "fruits: share of the best segment",
            {"rho": rho},
            best,
            (best, best),  # a maximum, without an interval
            at_most=by_fruits(rho),
            tolerance=noise,
            grounds="4 standard errors of a segment's fruits",
            trials=segments,
            seed=seed,
            source=str(HYBRID),
        ).unjudged_if(
            deep_fork_gain(rho, _DEPTH, SEGMENT_WINDOWS * _WINDOW) > noise / 2,
            f"the bound assumes no forks deeper than {_DEPTH}, but a share of {rho:g} makes them; lower `rho`",
        )
    )
    rows += [
        # `tail_probability` is the binomial chance of that many seats or more.
        _chance_row(settings, "fruits: P(a third)", rho, seats, float(tail_probability(best, seats, too_many(seats))))
        for seats in sizes
    ]
    return rows


def _share_of_blocks(settings: Settings, rho: float, seats: int, drawn: CommitteeStats) -> Row:
    row = compare(
        "blocks: share of the seats",
        {"rho": rho},
        drawn.share,
        confidence_interval(drawn.share, drawn.error),
        published=by_blocks(rho),
        closed_form=by_blocks(rho),
        tolerance=sampling_tolerance(drawn.error),
        grounds=describe_tolerance(drawn.error, f"{BATCHES} batches"),
        trials=seats * drawn.committees,
        seed=settings.seed,
        source=str(BACKBONE),
    )
    return unless_races_outlast_batches(row, rho).unjudged_if(
        by_blocks(rho) * row.trials < BATCHES, "too few of the seats are the attacker's; raise `committees` or `seats`"
    )


def _chance_row(
    settings: Settings, quantity: str, rho: float, seats: int, chance: float, drawn: CommitteeStats | None = None
) -> Row:
    """Report, without a verdict, the chance of a failed committee. `drawn` is None if it was computed, not sampled."""
    return compare(
        quantity,
        {"rho": rho, "seats": seats},
        chance,
        drawn.bad_interval if drawn is not None else (chance, chance),
        published=None,
        tolerance=0.0,
        grounds="",
        trials=drawn.committees if drawn is not None else 0,
        seed=settings.seed,
    )


def crossing(chance: Callable[[int, float], float]) -> float:
    """Bisect for the rho in [0, 1/2] where the rising `chance(step, rho)` is 1/2. `step` numbers the calls from 0."""
    low, high = 0.0, 0.5
    for step in range(_STEPS):
        middle = (low + high) / 2
        if chance(step, middle) < 0.5:
            low = middle
        else:
            high = middle
    return (low + high) / 2


def _threshold_rows(settings: Settings, progress: Callable[[float], None]) -> list[Row]:
    """Find the shares at which half of the large committees fail."""
    seats, committees, seed = settings.whole("large"), settings.whole("committees"), settings.seed
    first_stream = len(settings.numbers("rho")) * len(settings.wholes("seats"))  # after those of `_rows_for_share`
    blocks = crossing(lambda step, rho: draw_blocks(seed, first_stream + step, rho, seats, committees).bad / committees)
    progress(0.5)

    def chance_by_fruits(step: int, rho: float) -> float:
        best = best_segment(seed, first_stream + step, rho, settings.whole("segments"))
        return float(tail_probability(best, seats, too_many(seats)))

    fruits = crossing(chance_by_fruits)
    # The rho at which the formula with hoarding gives a third of the fruits: there the lambda jumps from 0 to 1.
    fruits_bound = crossing(lambda _, rho: float(by_fruits(rho) >= BY_FRUITS))
    common: dict[str, Any] = {"tolerance": _TOLERANCE, "trials": _STEPS * committees, "seed": seed}
    # Each tuple holds a row's parameters, value and interval.
    at_blocks = {"seats": seats}, blocks, (blocks - _TOLERANCE, blocks + _TOLERANCE)
    at_fruits = {"seats": seats}, fruits, (fruits - _TOLERANCE, fruits + _TOLERANCE)
    noise = "draws and skewness of finite committees"
    hoard = "segments' chance; the bound is 1/3 less a hoard in ten windows"
    return [
        compare("blocks: breaks at", *at_blocks, published=BY_BLOCKS, grounds=noise, source=str(HYBRID), **common),
        compare_to_bounds(
            "fruits: breaks at", *at_fruits, at_least=fruits_bound, grounds=hoard, source=str(HYBRID), **common
        ),
        compare_to_bounds(
            "fruits: breaks at, at most",
            *at_fruits,
            at_most=BY_FRUITS,
            grounds="as above",
            source=str(IMPOSSIBLE),
            **common,
        ),
    ]


def _full_node_rows(settings: Settings) -> list[Row]:
    """Run a committee of four seats with one equivocating member, then with two."""
    runs = settings.whole("runs")
    forks_with_one, forks_with_two = (
        sum(_forks(settings.seed + number, liars) for number in range(runs)) for liars in (1, 2)
    )
    common: dict[str, Any] = {"trials": runs, "seed": settings.seed, "source": str(HYBRID), "tolerance": 0.0}
    quantity, tolerated = "whole nodes: runs that fork", "below a third of the seats nothing is allowed"
    one = {"seats": 4, "liars": 1}, forks_with_one / runs, wilson_interval(forks_with_one, runs)
    two = {"seats": 4, "liars": 2}, forks_with_two / runs, wilson_interval(forks_with_two, runs)
    return [
        compare_to_bounds(quantity, *one, at_most=0.0, grounds=tolerated, **common),
        compare_to_bounds(
            quantity, *two, at_least=1 / runs, grounds="one fork shows that the bound is met", **common
        ).unjudged_if(
            not forks_with_two and runs < _FORK_RUNS_MIN,
            f"not every run forks; set `runs` to at least {_FORK_RUNS_MIN}",
        ),
    ]


def _forks(seed: int, liars: int) -> bool:
    """Return whether agreement fails with `liars` equivocating members of four."""
    from raclette.primitives.units import SECOND
    from raclette.sim.config import SimConfig, Workload
    from raclette.sim.liars import LiarSpec
    from raclette.sim.simulate import Simulation

    config = SimConfig(
        protocol="hybrid",
        nodes=7,
        seed=seed,
        parameters=_FULL_NODE_PARAMETERS,
        workload=Workload(count=40, interval=SECOND // 5),
        # They equivocate at every occasion, and never send the conflicting message to all peers.
        liars={node: LiarSpec.of("equivocate", lie_percent=100, open_percent=0) for node in range(liars)},
        duration=9 * SECOND,
        settle=SECOND,
        beyond=True,  # declares that the liars may exceed what the protocol tolerates
    )
    return any(violation["checker"] == "agreement" for violation in Simulation(config).run().violations)


def _figure(settings: Settings, rows: list[Row]) -> Figure:
    layers: list[Layer] = []
    sizes = sorted(settings.wholes("seats"))
    for series, kind in enumerate(("blocks", "fruits")):
        for seats in (sizes[0], sizes[-1]):
            curve = sorted(select_rows(rows, f"{kind}: P(a third)", seats=seats), key=lambda row: row.parameters["rho"])
            layers.append(
                Line(
                    f"{kind}, {seats} seats",
                    [float(row.parameters["rho"]) for row in curve],
                    [row.simulated for row in curve],
                    dashed=seats == sizes[0],
                    series=series,
                )
            )
    layers.append(Points("Pass and Shi's bounds", (BY_BLOCKS, BY_FRUITS), (0.5, 0.5), series=2))
    return Figure(
        "hybrid-fraction",
        "Seats by blocks break at a quarter, seats by fruits near a third",
        Axis("attacker's share of the hash power"),
        Axis("chance that it has a third of a committee"),
        layers,
        caption="Blocks: the worst attack on the chain's quality. Fruits: all withheld, the best segment for the "
        "attacker, in which a hoard counts for a tenth.",
    )


EXPERIMENT = Experiment(
    id="hybrid-fraction",
    title="Byzantine hash power that hybrid consensus tolerates",
    claim="Half of all large committees fail at 1/4 of the hash power if blocks elect them, near 1/3 if fruits do.",
    papers=(HYBRID, IMPOSSIBLE, BACKBONE),
    parameters=(
        # Name, meaning, default, minimum, maximum, and the default of a quick run.
        Parameter(
            "rho", "attacker's share", (0.1, 0.15, 0.2, 0.225, 0.25, 0.275, 0.3, 1 / 3, 0.35), 0.01, 0.45, (0.2, 0.3)
        ),
        Parameter("seats", "seats of a committee", (8, 32, 128), 1, 2_000, quick=(8, 64), whole=True),
        Parameter("large", "committee size for the threshold search", 1_000, 100, 10_000, quick=500, whole=True),
        Parameter("committees", "committees drawn", 2_000, 200, 1_000_000, quick=400, whole=True),
        Parameter("segments", "segments of a chain of fruits", 6, 3, 100, quick=3, whole=True),
        Parameter("runs", "runs of whole nodes; 0: none", 6, 0, 1_000, quick=3, whole=True),
    ),
    run=run,
    # How the runs differ from a new network, and the experiment after which this one is listed.
    departures="the committee sizes of each row, of which a genesis allows 128; whole nodes have "
    + ", ".join(f"{key} = {value}" for key, value in _FULL_NODE_PARAMETERS.items()),
    follows="responsiveness",
)
