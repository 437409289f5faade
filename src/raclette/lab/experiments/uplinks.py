"""Experiment: throughput of engines by number of replicas, with uplinks of capacity B and all load offered at once.

A single leader sends each transaction n - 1 times, which limits the chain to B / (n - 1). If all replicas propose, it
orders about B (Danezis et al. 2022, Narwhal and Tusk; Babel et al. 2024, Mysticeti, section 6).
"""

from math import log

from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.costs import declared_costs
from raclette.lab.experiments.plots import points, select_rows
from raclette.lab.experiments.statistics import compare_to_bounds, slope
from raclette.lab.figures import Axis, Figure
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import declaration_of

DANEZIS = Paper("Danezis et al. 2022, Narwhal and Tusk", "section 1")
BABEL = Paper("Babel et al. 2024, Mysticeti", "section 6")
ITEM_BYTES = 250  # the size of a transaction, which the simulator calls an item
_COSTS = declared_costs()  # by protocol; only those that declare their costs are measured
# The tolerance of the log-log slope of throughput over n - 1. It allows for delays, which do not depend on n.
TOLERANCE = 0.2


def run(settings: Settings, progress: Progress) -> Result:
    """Return each protocol's throughput for every n, and its slope."""
    sizes = settings.wholes("n")
    rows: list[Row] = []
    for number, protocol in enumerate(_COSTS):
        progress(number / len(_COSTS), protocol)
        measured = [_throughput_row(settings, protocol, n) for n in sizes]
        rows += measured
        if len(sizes) > 1:
            log_slope = slope([log(n - 1) for n in sizes], [log(row.simulated) for row in measured])
            rows.append(_slope_row(settings, protocol, log_slope))
    return Result(tuple(rows), (_figure(rows),))


def _throughput_row(settings: Settings, protocol: str, n: int) -> Row:
    """Measure transactions per second among n replicas; the row passes if the uplinks can carry that many."""
    from raclette.sim.engines import run_engines
    from raclette.sim.engines.run import WORK_START
    from raclette.sim.models import Lan

    bits_per_s = settings.whole("mbit_s") * 1_000_000
    proposers = n if _COSTS[protocol].all_propose else 1
    report = run_engines(
        protocol=protocol,
        nodes=n,
        # Give each proposer the same load, so that a run's start and end distort all protocols alike.
        blocks=settings.whole("blocks") * proposers,
        items=settings.whole("items"),
        item_bytes=ITEM_BYTES,
        network=Lan(latency=settings.whole("delay_ms") * MILLISECOND, bits_per_s=bits_per_s),
        parameters=declaration_of(protocol).no_timeouts,
        seed=settings.seed,
        deadline=600 * SECOND,
    )
    if not report.complete:
        raise InvariantBroken(f"{n} replicas of {protocol} did not finish")
    # The run lasts from the submission at `WORK_START` until the last replica has finalised the last block.
    ended = max(decision.settled[-1] for decision in report.decisions)
    throughput = sum(decision.items for decision in report.decisions) * SECOND / (ended - WORK_START)
    # Each proposer's uplink must carry each of its transactions to n - 1 others.
    capacity = bits_per_s / 8 / ITEM_BYTES / (n - 1) * proposers
    return compare_to_bounds(
        f"transactions a second, {protocol}",
        {"n": n},
        throughput,
        interval=(throughput, throughput),
        at_most=capacity,
        tolerance=0.0,
        grounds="what the uplinks carry",
        trials=len(report.decisions),
        seed=settings.seed,
        source=str(DANEZIS),
    )


def _slope_row(settings: Settings, protocol: str, measured: float) -> Row:
    expected, source = (0.0, BABEL) if _COSTS[protocol].all_propose else (-1.0, DANEZIS)
    return compare_to_bounds(
        f"slope over n - 1, {protocol}",
        {},
        measured,
        interval=(measured, measured),
        at_least=expected,
        at_most=expected,
        tolerance=TOLERANCE,
        grounds="delays, which do not depend on n",
        trials=len(settings.wholes("n")),
        seed=settings.seed,
        source=str(source),
    )


def _figure(rows: list[Row]) -> Figure:
    return Figure(
        "uplinks",
        "Throughput with one proposer and with many",
        Axis("replicas", scale="log"),
        Axis("transactions a second", scale="log"),
        [
            points(protocol, select_rows(rows, f"transactions a second, {protocol}"), "n", series=series)
            for series, protocol in enumerate(_COSTS)
        ],
        caption="All uplinks are equal. With one leader at a time each further replica costs throughput.",
    )


EXPERIMENT = Experiment(
    id="uplinks",
    title="Throughput as replicas are added",
    claim="With one leader, throughput falls as replicas are added; if all propose, it stays constant.",
    papers=(DANEZIS, BABEL),
    parameters=(
        # Each has a name, meaning, default, minimum and maximum. `whole` means an integer.
        Parameter("n", "replicas", (4, 7, 13, 25), 4, 100, quick=(4, 10), whole=True),
        Parameter("mbit_s", "uplink of each replica (Mbit/s)", 100, 1, 10_000, whole=True),
        Parameter("delay_ms", "delay of every message (ms)", 2, 1, 1_000, whole=True),
        Parameter("items", "transactions in a full block", 400, 1, 10_000, whole=True),
        Parameter("blocks", "full blocks per proposer", 20, 1, 1_000, quick=10, whole=True),
    ),
    run=run,
    departures="timeouts of minutes, and for mysticeti pace_ms = 0",
)
