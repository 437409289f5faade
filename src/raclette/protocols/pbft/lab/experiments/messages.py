"""Experiment: messages between replicas and message delays per decision of PBFT.

Castro and Liskov 1999, section 4.2: the primary sends a pre-prepare to n - 1 replicas, each of them a prepare to all
others, and every replica a commit to all others: 2 n (n - 1) in all. A replica has committed three message delays
after the primary proposed. The engines are the real ones, over wires of one fixed delay; nothing overlaps, and what
is not part of a decision (greetings, checkpoints, announcements for nodes without a vote) is not counted.

Unlike in the paper, there is no client's request and no reply: only engines run, and transactions wait in mempools.
"""

from math import log

from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import points, select_rows
from raclette.lab.experiments.statistics import compare, compare_to_bounds, slope
from raclette.lab.figures import Axis, Figure, Line
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.committee import VALIDATORS_MAX
from raclette.protocols.pbft import DECLARATION
from raclette.protocols.pbft.lab.costs import COSTS

CASTRO_LISKOV = Paper("Castro and Liskov 1999, Practical Byzantine fault tolerance", "section 4.2")
YIN = Paper("Yin et al. 2019, HotStuff", "table 1")
# The paper's normal case: one decision at a time, with no checkpoint and no timeout within the run.
_PARAMETERS = {
    "pipeline": 1,
    "batch_delay_ms": 0,
    "checkpoint_interval": 4096,
    "window": 8192,
    **DECLARATION.no_timeouts,
}
DELAYS = 3
# Time between two decisions, in message delays: so long that one is over before the next is proposed, and so
# short that the longest run ends before a timeout.
_DELAYS_BETWEEN_DECISIONS = 5
# The replicas' greetings must arrive before work starts, after a second; else the primary repeats its first proposal.
_DELAY_MAX_MS = 999
# Allowed distance of the log-log slope from 2. Yin et al. state O(n^2), and the linear term raises the slope.
_SLOPE_TOLERANCE = 0.15
# The slope is reported only if the largest n is at least this many times the smallest.
_SLOPE_SPAN = 8


def run(settings: Settings, progress: Progress) -> Result:
    """Measure each committee size n. A `Row` of the result compares one measured value with the published one."""
    sizes = settings.wholes("n")  # a list of integers
    rows: list[Row] = []
    for number, n in enumerate(sizes):
        progress(sum(size**2 for size in sizes[:number]) / sum(size**2 for size in sizes), f"n = {n}")
        rows += _measure_committee(settings, n)
    counts = select_rows(rows, "messages a decision")  # the rows of this quantity
    if len(counts) > 2 and max(sizes) >= _SLOPE_SPAN * min(sizes):
        rows.append(_slope_row(settings, counts))
    return Result(tuple(rows), (_figure(settings, rows),))


def _measure_committee(settings: Settings, n: int) -> list[Row]:
    """Simulate n replicas, and return the rows of their messages and delays per decision."""
    from raclette.sim.engines import run_engines
    from raclette.sim.models import Lan

    delay_ns = settings.whole("delay_ms") * MILLISECOND
    report = run_engines(
        protocol="pbft",
        nodes=n,
        blocks=settings.whole("decisions"),
        network=Lan(latency=delay_ns, bits_per_s=0),  # unlimited bandwidth
        parameters=_PARAMETERS,
        pace=_DELAYS_BETWEEN_DECISIONS * delay_ns,
        seed=settings.seed,
        deadline=600 * SECOND,
    )
    decisions = len(report.decisions)
    if not report.complete or decisions == 0:
        raise InvariantBroken(f"{n} replicas decided {decisions} of {settings.whole('decisions')} blocks")
    sent = sum(report.sent.get(kind, 0) for kind in COSTS.kinds)  # only the kinds that are part of a decision
    latencies_in_delays = [decision.latency / delay_ns for decision in report.decisions]
    rows = []
    for quantity, value, theory in (
        ("messages a decision", sent / decisions, float(COSTS.messages(n))),
        ("delays to commit", sum(latencies_in_delays) / decisions, float(DELAYS)),
    ):
        rows.append(
            compare(
                quantity,
                {"n": n},
                value,
                (value, value),  # the confidence interval, which has no width for an exact count
                published=theory,
                closed_form=theory,
                tolerance=0.0,
                grounds="exact",
                trials=decisions,
                seed=settings.seed,
                source=str(CASTRO_LISKOV),
            )
        )
    return rows


def _slope_row(settings: Settings, counts: list[Row]) -> Row:
    exponent = slope([log(row.parameters["n"]) for row in counts], [log(row.simulated) for row in counts])
    return compare_to_bounds(
        "slope of log messages over log n",
        {},
        exponent,
        (exponent, exponent),
        at_least=2.0,
        at_most=2.0,
        tolerance=_SLOPE_TOLERANCE,
        grounds="lower orders of n (2 n squared - 2 n)",
        trials=sum(row.trials for row in counts),
        seed=settings.seed,
        source=str(YIN),
    )


def _figure(settings: Settings, rows: list[Row]) -> Figure:
    sizes = sorted(set(settings.wholes("n")))
    return Figure(
        "pbft-messages",
        "What a decision of PBFT costs",
        Axis("replicas", scale="log"),
        Axis("messages a decision", scale="log"),
        [
            Line(COSTS.formula, sizes, [COSTS.messages(n) for n in sizes], series=0),
            points("counted", select_rows(rows, "messages a decision"), "n", series=0),
        ],
        caption="Points: messages that the real engines sent for a decision. Line: Castro and Liskov's normal case.",
    )


EXPERIMENT = Experiment(
    id="pbft-messages",
    title="Messages and delays of a PBFT decision",
    claim="Replicas exchange 2 n (n - 1) messages, and commit after three message delays.",
    papers=(CASTRO_LISKOV, YIN),
    parameters=(
        # Name, meaning, default, minimum and maximum; `quick` replaces the default in quick runs.
        Parameter("n", "replicas", (4, 7, 10, 16, 31, 64, 100), 4, VALIDATORS_MAX, quick=(4, 7, 16, 40), whole=True),
        Parameter("decisions", "decisions in a run", 3, 1, 100, whole=True),
        Parameter("delay_ms", "delay of every message (ms)", 10, 1, _DELAY_MAX_MS, whole=True),
    ),
    run=run,
    # The parameters in which these runs differ from a new network; the result's notes quote them.
    departures=", ".join(f"{key} = {value:,}" for key, value in _PARAMETERS.items()),
    follows="hybrid-fraction",  # the experiment after which this one is listed
)
