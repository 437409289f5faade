"""Experiment: responsiveness of hybrid consensus, compared with Nakamoto's chain, on simulated full nodes.

A protocol is responsive if confirmation depends only on the actual network delay (Pass and Shi 2017). In `hybrid`,
miners of proof-of-work *snail blocks* win the *seats* (votes) of a PBFT committee, which serves for one *day* and then
*hands over*. A transaction takes up to five delays: to the leader, proposal, prepare, commit, and a round of signatures
that form the block's *proof* (HYB-22 in spec/hybrid.md). Members with many seats wait for fewer others, so `delays`
predicts the number for each transaction.

Every simulated message takes the same time, one *delay*. The *interval* is the mean time between mined blocks, and a
*wait* the time from a transaction's submission to its finality. `run` varies delay and interval, and checks that:

- in `hybrid`, waits match the prediction (`_hybrid_rows`) and do not grow with the interval (`_slope_row`);
- in Nakamoto's chain, they average `DEPTH` + 1 intervals (`_nakamoto_row`) and grow accordingly (`_nakamoto_slope`).

A `Row` is one measurement with its verdict. `compare_to_bounds` and `compare` take its name, parameters, value and
confidence interval. The value (`row.simulated`) must be within `tolerance` of the bounds or of `published`, which here
is the theory's prediction, as is `closed_form`. `grounds` is text that explains the tolerance.
"""

from collections.abc import Mapping, Sequence
from math import ceil, expm1, hypot, sqrt
from typing import TYPE_CHECKING, NamedTuple

from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import points, select_rows
from raclette.lab.experiments.statistics import (
    SIGMAS,
    StandardError,
    compare,
    compare_to_bounds,
    confidence_interval,
    describe_tolerance,
    interval_ends,
    point_seed,
    sampling_tolerance,
    slope,
)
from raclette.lab.figures import Axis, Figure, Layer, Line, Points
from raclette.lab.report.statistics import median
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.units import MILLISECOND, SECOND

if TYPE_CHECKING:
    from raclette.sim.simulate import Simulation

RESPONSIVE = Paper("Pass and Shi 2017, Hybrid Consensus", "abstract (responsiveness)")
NAKAMOTO = Paper("Nakamoto 2008, Bitcoin", "section 11 (blocks as a Poisson process)")
NODES = SEATS = 7
STABLE_DEPTH = 2  # snail blocks on top of an election before its committee takes over
# Snail blocks of a run: the first committee and two elected ones.
_SNAIL_BLOCKS = 3 * (SEATS + STABLE_DEPTH)
# Least time between two transactions, in message delays, so that each is final before the next comes.
_SPACING_DELAYS = 12
# Members write each step to disk before they send it. This is the time of one write, as by default in the simulator.
FSYNC_MS = 0.2
_WRITES = 6  # a transaction may exceed its prediction by the time of this many writes
# The least share of the transactions that must match the prediction. A hand-over may delay the others.
_MATCHING_SHARE_MIN = 0.9
# In Nakamoto's chain, a block counts as final with this many blocks on top.
DEPTH = 6
# The second-order term of `_tolerated_deviation`. It is fitted to the quantiles of 500 million waits in an ideal
# Poisson process with this `DEPTH`, in runs of 50 to 3,000; a test repeats that with other draws.
_SKEW = 4.6


class Wait(NamedTuple):
    """A transaction's measured time until its first node finalised it, and the predicted number of message delays."""

    ms: float
    delays: int


def delays(weights: Mapping[bytes, int], quorum: int, threshold: int, leader: bytes, asked: bytes) -> int:
    """Predict the message delays from submission to the first proof, in a committee with these seats.

    The phases are proposal, prepare and commit. A member's vote counts for itself at once, and for the others one
    delay later.

    `weights` are the seats by member. Prepares and commits each need `quorum` seats, and a proof needs `threshold`.
    `asked` is the node to which the client submits. All times here and in the two helpers are counted in delays.
    With seven members of one seat each, the result is 4 if the leader is asked, and otherwise 5.
    """
    proposed_at = 0 if asked == leader else 1
    # When each member sends its prepare, its commit, and its signature for the proof.
    prepare_at = {member: proposed_at + (0 if member == leader else 1) for member in weights}
    commit_at = {member: _collected_at(prepare_at, weights, quorum, member) for member in weights}
    sign_at = {member: _collected_at(commit_at, weights, quorum, member) for member in weights}
    return min(_proved_at(sign_at, weights, threshold, member) for member in weights)


def _proved_at(sent_at: Mapping[bytes, int], weights: Mapping[bytes, int], threshold: int, member: bytes) -> int:
    """Return when `member` finalises. Its own signature counts only if all others have too few seats (HYB-22)."""
    others = {other: seats for other, seats in weights.items() if other != member}
    return _collected_at(sent_at, others if sum(others.values()) >= threshold else weights, threshold, member)


def _collected_at(sent_at: Mapping[bytes, int], weights: Mapping[bytes, int], needed: int, member: bytes) -> int:
    """Return when `member` has sent its own vote and has those of `needed` seats."""
    seats = 0
    arrivals = sorted((sent_at[other] + (0 if other == member else 1), other) for other in weights)
    for time, other in arrivals:
        seats += weights[other]
        if seats >= needed:
            return max(time, sent_at[member])
    raise InvariantBroken(f"votes of {needed} seats are needed, but the members have only {seats}")


def measure(protocol: str, delay_ms: int, interval_s: int, count: int, seed: int) -> list[Wait]:
    """Run whole nodes and return the waits of `count` transactions. `Wait.delays` is 0 except in `hybrid`."""
    from raclette.sim import measures
    from raclette.sim.config import SimConfig, Workload
    from raclette.sim.models import NetworkSpec
    from raclette.sim.record import NEVER
    from raclette.sim.simulate import Simulation

    hybrid = protocol == "hybrid"
    parameters: dict[str, int | str] = {"block_interval_s": interval_s, "difficulty_rule": "fixed"}
    if hybrid:
        # The prediction assumes one leader for the day: each end of a tenure would add the delays of a view change.
        parameters |= {"committee_size": SEATS, "stable_depth": STABLE_DEPTH, "tenure_ms": 0}
    # Spread the transactions over three committees, or send one for each block of Nakamoto's chain.
    span_ns = interval_s * SECOND * (_SNAIL_BLOCKS if hybrid else count)
    spacing = max(span_ns // count, _SPACING_DELAYS * delay_ms * MILLISECOND)
    config = SimConfig(
        protocol=protocol,
        nodes=NODES,
        seed=seed,
        network=NetworkSpec("constant", latency=delay_ms * MILLISECOND, bits_per_s=0),  # unlimited bandwidth
        parameters=parameters,
        # Clients must not retry while they wait for a block.
        workload=Workload(count=count, interval=spacing, patience=10_000 * SECOND),
        # Nakamoto's chain runs on for 8 times the mean time of `DEPTH` blocks, so that the last waits can end.
        duration=count * spacing + (0 if hybrid else 8 * DEPTH * interval_s * SECOND),
        fsync_us=round(FSYNC_MS * 1000),
    )
    simulation = Simulation(config, record=True)
    report = simulation.run()
    assert simulation.record is not None
    times = measures.confirmations(simulation.record, 0 if hybrid else DEPTH)  # depth 0: only explicit finality counts
    waits = [(final - start) / MILLISECOND for start, final in times if final != NEVER]
    if not report.agreed or len(waits) < count:
        raise InvariantBroken(f"{len(waits)} of {count} transactions are final: {report.violations}")
    raws = simulation.clients.raws  # the encoded transactions
    predicted = _predict(simulation, raws) if hybrid else [0] * count
    return [Wait(*pair) for pair in zip(waits, predicted, strict=True)]


def _predict(simulation: Simulation, raws: Sequence[bytes]) -> list[int]:
    """Predict each transaction's delays from the committee and leader of its block."""
    from raclette.node.node import Node
    from raclette.primitives.signing import NODE_ID_BYTES
    from raclette.protocols.hybrid import HybridEngine
    from raclette.protocols.hybrid.day import day_of
    from raclette.sim.simulate import view_of

    host = simulation.world.hosts[0]
    if not isinstance(host.node, Node) or not isinstance(host.node.engine, HybridEngine):
        raise InvariantBroken("the first simulated node does not run the hybrid engine")
    schedule = host.node.engine.snail.chain.schedule()  # the committee of each day
    view = view_of(host)  # the chain of the blocks that the committees have decided
    # Transaction -> (seats by member, quorum, threshold, leader) of its block.
    committees: dict[bytes, tuple[Mapping[bytes, int], int, int, bytes]] = {}
    for number in range(1, view.head.number + 1):
        header = view.canonical(number)
        block = view.block(header.hash) if header is not None else None
        day = schedule.find(day_of(header)) if header is not None else None
        if header is None or block is None or day is None:
            raise InvariantBroken(f"block {number} is not there")
        for raw in block.transactions:
            # PBFT's quorum of n seats, of which f may be Byzantine: (n + f + 1) / 2, rounded up.
            quorum = (len(day.seats) + (len(day.seats) - 1) // 3 + 2) // 2
            leader = header.extra_data[:NODE_ID_BYTES]
            committees[raw] = (day.weights, quorum, day.threshold, leader)
    # Clients submit to the nodes in turn.
    entry_nodes = [simulation.world.hosts[index % NODES].node_id for index in range(len(raws))]
    return [delays(*committees[raw], node) for raw, node in zip(raws, entry_nodes, strict=True)]


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every delay and interval, for Nakamoto's chain, and the slopes."""
    intervals_s, delays_ms = settings.wholes("interval_s"), settings.wholes("delay_ms")
    count = settings.whole("transactions")
    rows: list[Row] = []
    samples = list[tuple[float, float]]()  # (block interval in s, wait beyond the prediction in message delays)
    steps = len(delays_ms) * len(intervals_s) + len(intervals_s)
    for number, (delay, interval) in enumerate((delay, interval) for delay in delays_ms for interval in intervals_s):
        progress(number / steps, f"hybrid, {delay} ms, {interval} s")
        waits = measure("hybrid", delay, interval, count, point_seed(settings.seed, delay, interval))
        rows += _hybrid_rows(settings, delay, interval, waits)
        # The regression leaves out the slowest tenth, which may have met a hand-over. Keeping only the waits that
        # match the prediction would force the slope to be zero.
        residuals = sorted((wait.ms - wait.delays * delay) / delay for wait in waits)
        samples += [(interval, residual) for residual in residuals[: ceil(_MATCHING_SHARE_MIN * len(waits))]]
    if len(set(intervals_s)) > 1:
        rows.append(_slope_row(settings, samples))
    nakamoto_rows = []
    for number, interval in enumerate(intervals_s):
        progress(1 - (len(intervals_s) - number) / steps, f"nakamoto, {interval} s")
        blocks = settings.whole("blocks")
        waits = measure("nakamoto", delays_ms[0], interval, blocks, point_seed(settings.seed, interval))
        rows.append(_nakamoto_row(settings, delays_ms[0], interval, [wait.ms / 1000 for wait in waits]))
        nakamoto_rows.append(rows[-1])
    if len(set(intervals_s)) > 1:
        rows.append(_nakamoto_slope(settings, nakamoto_rows))
    return Result(tuple(rows), (_figure_by_delay(settings, rows), _figure_by_interval(settings, rows)))


def _is_predicted(wait: Wait, delay: int) -> bool:
    """Return whether the wait is its predicted number of delays, of `delay` ms each, plus at most the disk writes."""
    return 0 <= wait.ms - wait.delays * delay <= _WRITES * FSYNC_MS


def _hybrid_rows(settings: Settings, delay: int, interval: int, waits: list[Wait]) -> list[Row]:
    """Check one run's median wait, in message delays, and the share of its waits that match their prediction."""
    point = {"delay_ms": delay, "interval_s": interval}
    measured = median([wait.ms / delay for wait in waits])
    theory = median([wait.delays for wait in waits]).value
    # A hand-over may slow down up to `late` transactions, which moves the median up by as many ranks. `step` tolerates
    # that: if the sorted predictions go from 4 to 5 within those ranks it is 1, and if they stay level it is 0.
    late = len(waits) - ceil(_MATCHING_SHARE_MIN * len(waits))
    step = sorted(wait.delays for wait in waits)[len(waits) // 2 + late] - theory
    exact_share = sum(_is_predicted(wait, delay) for wait in waits) / len(waits)
    return [
        compare(
            "delays to finality, median",
            point,
            measured.value,
            interval_ends(measured),
            published=theory,
            closed_form=theory,
            tolerance=_WRITES * FSYNC_MS / delay + step,
            grounds=f"{_WRITES} disk writes of {FSYNC_MS:g} ms" + (", and hand-overs beside a step" if step else ""),
            source=str(RESPONSIVE),
            trials=len(waits),
            seed=settings.seed,
        ),
        compare_to_bounds(
            "part that takes exactly so many delays",
            point,
            exact_share,
            (exact_share, exact_share),  # no sampling error is allowed for
            at_least=_MATCHING_SHARE_MIN,
            tolerance=0.0,
            grounds="a hand-over takes a few decisions of the old committee",
            source=str(RESPONSIVE),
            trials=len(waits),
            seed=settings.seed,
        ),
    ]


def _slope_row(settings: Settings, samples: list[tuple[float, float]]) -> Row:
    """Check that the residual wait does not depend on the block interval."""
    fitted = slope([x for x, _ in samples], [y for _, y in samples])
    error = _slope_error(samples, fitted)
    return compare(
        "slope of delays to finality over the interval (1/s)",
        {},
        fitted,
        confidence_interval(fitted, error),
        published=0.0,
        tolerance=sampling_tolerance(error),
        grounds=describe_tolerance(error, "the regression"),
        trials=len(samples),
        seed=settings.seed,
        source=str(RESPONSIVE),
    )


def _slope_error(pairs: list[tuple[float, float]], fitted: float) -> StandardError:
    """Return the standard error of the least-squares slope `fitted` through these (x, y) pairs."""
    x_mean, y_mean = (sum(pair[column] for pair in pairs) / len(pairs) for column in (0, 1))
    residual_squares = sum((y - y_mean - fitted * (x - x_mean)) ** 2 for x, y in pairs)
    degrees_of_freedom = len(pairs) - 2
    variance = residual_squares / degrees_of_freedom / sum((x - x_mean) ** 2 for x, _ in pairs)
    return StandardError(sqrt(variance), degrees_of_freedom)


def _relative_error(count: int) -> float:
    """Return the standard error of the mean of `count` waits, one interval apart, as a share of that mean.

    Each wait lasts for k = `DEPTH` + 1 blocks, so the waits overlap. By the renewal-reward theorem their sum has a
    variance of k (k + 1) squared intervals for each wait.
    """
    return sqrt((DEPTH + 2) / (DEPTH + 1) / count)


def _tolerated_deviation(count: int, *, is_above: bool) -> float:
    """Return the tolerated relative deviation of the mean of `count` waits, upwards or downwards.

    A greater deviation is as rare as one of `SIGMAS` standard deviations in a normal distribution.

    The mean is skewed, since a long gap between blocks delays more transactions, and each for longer. Its logarithm is
    nearly normal, and `_SKEW` corrects the rest (a Cornish-Fisher expansion).
    """
    error = _relative_error(count)
    return abs(expm1((SIGMAS if is_above else -SIGMAS) * error + _SKEW * error**2))


def _nakamoto_row(settings: Settings, delay: int, interval: int, waits: list[float]) -> Row:
    """Check that the mean wait (s) is `DEPTH` + 1 intervals: the transaction's own block, and those on top."""
    mean = sum(waits) / len(waits)
    theory = float((DEPTH + 1) * interval)
    below, above = (theory * _tolerated_deviation(len(waits), is_above=side) for side in (False, True))
    # The formula has no network: the transaction and each block take up to one delay to reach the next miner.
    above += (DEPTH + 1) * delay / 1000
    return compare(
        "seconds to finality of nakamoto, mean",
        {"delay_ms": delay, "interval_s": interval},
        mean,
        confidence_interval(mean, theory * _relative_error(len(waits))),
        published=theory,
        tolerance=above if mean > theory else below,
        grounds=f"the skewed mean of {len(waits)} waits, and a delay a block: {below:.3g} s less to {above:.3g} s more",
        trials=len(waits),
        seed=settings.seed,
        source=str(NAKAMOTO),
    )


def _nakamoto_slope(settings: Settings, means: Sequence[Row]) -> Row:
    """Check that Nakamoto's mean wait grows by `DEPTH` + 1 seconds for each second of the block interval."""
    xs = [row.parameters["interval_s"] for row in means]
    fitted = slope(xs, [row.simulated for row in means])
    x_mean = sum(xs) / len(xs)
    count = means[0].trials  # waits behind each mean; the same in all rows
    is_steeper = fitted > DEPTH + 1
    # A least-squares slope is the sum of y (x - x_mean) / sum((x - x_mean)^2) over the points. `terms` has these for
    # the expected y = (DEPTH + 1) x. The runs are independent, so their errors add in quadrature (`hypot`).
    terms = [(DEPTH + 1) * x * (x - x_mean) / sum((other - x_mean) ** 2 for other in xs) for x in xs]
    error = hypot(*terms) * _relative_error(count)
    # A slope gets steeper if the means with a positive term are too high and the others too low.
    skewed = hypot(*(term * _tolerated_deviation(count, is_above=(term > 0) == is_steeper) for term in terms))
    return compare(
        "slope of nakamoto's time to finality over the interval",
        {},
        fitted,
        confidence_interval(fitted, error),
        published=float(DEPTH + 1),
        # A sum of more terms is closer to normal, so never tolerate less than a normal distribution needs.
        tolerance=max(skewed, SIGMAS * error),
        grounds=f"the skewed means of {count} waits a point, for a {'steeper' if is_steeper else 'flatter'} slope",
        trials=sum(row.trials for row in means),
        seed=settings.seed,
        source=str(NAKAMOTO),
    )


def _figure_by_delay(settings: Settings, rows: list[Row]) -> Figure:
    delays_ms, intervals_s = settings.wholes("delay_ms"), settings.wholes("interval_s")
    layers: list[Layer] = [Line("5 delays", (0, max(delays_ms)), (0, 5 * max(delays_ms)), dashed=True)]
    for series, interval in enumerate(intervals_s, start=1):
        medians = select_rows(rows, "delays to finality, median", interval_s=interval)
        x = [float(row.parameters["delay_ms"]) for row in medians]
        layers.append(
            Points(
                f"a snail block each {interval} s",
                x,
                [delay * row.simulated for delay, row in zip(x, medians, strict=True)],
                series=series,
            )
        )
    return Figure(
        "responsiveness-delay",
        "The hybrid is as fast as its network",
        Axis("delay of a message (ms)"),
        Axis("submission to finality, median (ms)"),
        layers,
        caption="Whole nodes, through three committees. Points below the line: a member with many seats "
        "waits for fewer others.",
    )


def _figure_by_interval(settings: Settings, rows: list[Row]) -> Figure:
    delays_ms, intervals_s = settings.wholes("delay_ms"), settings.wholes("interval_s")
    means = select_rows(rows, "seconds to finality of nakamoto, mean")
    layers: list[Layer] = [
        Line(
            f"{DEPTH + 1} intervals",
            intervals_s,
            [(DEPTH + 1) * interval for interval in intervals_s],
            dashed=True,
            series=0,
        ),
        points(f"nakamoto, {DEPTH} blocks deep", means, "interval_s", series=0),
    ]
    for series, delay in enumerate(delays_ms, start=1):
        medians = select_rows(rows, "delays to finality, median", delay_ms=delay)
        x = [float(row.parameters["interval_s"]) for row in medians]
        layers.append(
            Points(f"hybrid, {delay} ms", x, [row.simulated * delay / 1000 for row in medians], series=series)
        )
    return Figure(
        "responsiveness-interval",
        "Finality by block interval",
        Axis("block interval (s)", scale="log"),
        Axis("submission to finality (s)", scale="log"),
        layers,
        caption="Nakamoto's chain waits for blocks; the hybrid's committee does not.",
    )


EXPERIMENT = Experiment(
    id="responsiveness",
    title="Responsiveness of hybrid consensus",
    claim="Except at changes of leader, finality takes at most five message delays, at any block interval.",
    papers=(RESPONSIVE, NAKAMOTO),
    parameters=(
        # Name, meaning, default, minimum and maximum. `quick` replaces the default in a quick run.
        Parameter("delay_ms", "delay of every message (ms)", (10, 30, 100, 300), 5, 500, quick=(20, 100), whole=True),
        Parameter("interval_s", "time between snail blocks (s)", (5, 20, 60), 5, 600, quick=(5, 20), whole=True),
        Parameter("transactions", "transactions of a run", 150, 20, 10_000, quick=40, whole=True),
        Parameter("blocks", "blocks of nakamoto's chain", 200, 50, 10_000, quick=100, whole=True),
    ),
    run=run,
    # For the report: the protocol parameters that differ from their defaults.
    departures=f"a fixed difficulty, each row's block interval, committee_size = {SEATS}, "
    f"stable_depth = {STABLE_DEPTH} and tenure_ms = 0",
    follows="fruits",  # the experiment after which this one is listed
)
