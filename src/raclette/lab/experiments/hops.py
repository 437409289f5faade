"""Experiment: message delays, messages and signatures per decision, beside those in each protocol's `lab.costs`.

Engines run with a fixed delay and one decision at a time. If all replicas of a protocol propose, its messages and
signatures are counted under load instead, while every replica leads in every round.

A *decision* is the agreement on one block, and an *engine* is a replica's consensus state machine. `costs.py` defines
the published figures. Times are in *delays*, multiples of the one-way latency, from `WORK_START`, when the first
transaction is submitted.
"""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from raclette.engine.contract import Engine
from raclette.engine.effects import Effect
from raclette.engine.events import Event
from raclette.lab.experiments.contract import Experiment, Number, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.costs import declared_costs
from raclette.lab.experiments.plots import points, select_rows
from raclette.lab.experiments.statistics import compare
from raclette.lab.figures import Axis, Figure, Layer, Line
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.signing import Claim
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import declaration_of

if TYPE_CHECKING:
    from raclette.sim.engines import Decision, EnginesReport

# By protocol: the published message counts and, where declared, the delays, signatures and parameters of its runs.
_COSTS = declared_costs()
_HOPS = {protocol: costs.hops for protocol, costs in _COSTS.items() if costs.hops is not None}
# Delays between requests, so that decisions do not overlap.
_REQUEST_GAP_DELAYS = 100
# The base timeout in runs with crashed leaders, in delays.
TIMEOUT_DELAYS = 20
# The length in rounds of a run in which all replicas propose, and its relative tolerance. Its counts are inexact: three
# more rounds follow that decide nothing new, and some replicas have nothing to propose, since each account's
# transactions are assigned to one replica.
_ROUNDS, _BUSY_TOLERANCE = 20, 0.25
_BUSY_REASON = "the last rounds decide nothing new, and some replicas have no work"
_EXACT_REASON, _EXACT_TOLERANCE = "exact, but for nanoseconds between equal messages", 0.001


class SignatureRecorder:
    """Engine wrapper that collects the signatures it sends in `signed`, which wrappers may share."""

    def __init__(self, engine: Engine, signed: set[tuple[str, Claim]]) -> None:
        self._engine, self._signed = engine, signed

    def __getattr__(self, name: str) -> Any:
        return getattr(self._engine, name)

    def handle(self, event: Event) -> tuple[Effect, ...]:
        """Forward the event, and record the signatures in the effects."""
        effects = self._engine.handle(event)
        for effect in effects:
            message = getattr(effect, "message", None)
            claim = getattr(message, "claim", None)  # the signature, with its author and digest
            if message is not None and claim is not None:
                self._signed.add((message.kind, claim))
        return effects


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every protocol and n."""
    rows: list[Row] = []
    sizes = settings.wholes("n")
    for number, protocol in enumerate(_HOPS):
        progress(number / len(_HOPS), protocol)
        for n in sizes:
            rows += _fault_free_rows(settings, protocol, n)
        rows += [_crashed_leaders_row(settings, protocol, n, dead) for dead in (1, 2) for n in sizes if 3 * dead < n]
    return Result(tuple(rows), (_figure(rows, sizes),))


def _run(
    protocol: str, n: int, delay_ms: int, seed: int, parameters: Mapping[str, Any], **more: Any
) -> "EnginesReport":
    """Simulate n engines with unlimited bandwidth. Timeouts do not fire unless `parameters` shorten them."""
    from raclette.sim.engines import run_engines
    from raclette.sim.models import Lan

    report = run_engines(
        protocol=protocol,
        nodes=n,
        network=Lan(latency=delay_ms * MILLISECOND, bits_per_s=0),
        parameters={**declaration_of(protocol).no_timeouts, **parameters},
        seed=seed,
        deadline=600 * SECOND,
        **more,
    )
    if not report.complete:
        raise InvariantBroken(f"{n} replicas of {protocol} did not finish; they decided {len(report.decisions)} blocks")
    return report


def _fault_free_rows(settings: Settings, protocol: str, n: int) -> list[Row]:
    """Measure the delays of sequential decisions, then messages and signatures."""
    costs, hops = _COSTS[protocol], _HOPS[protocol]
    delay_ms, count = settings.whole("delay_ms"), settings.whole("decisions")
    signed = set[tuple[str, Claim]]()
    wrap = lambda _, engine: SignatureRecorder(engine, signed)  # noqa: E731
    simulate = partial(_run, protocol, n, delay_ms, settings.seed, hops.fault_free(n), wrap=wrap)
    # `pace` is the time between submissions. Each decision's wait counts from its own submission.
    report = simulate(blocks=count, pace=_REQUEST_GAP_DELAYS * delay_ms * MILLISECOND)
    waits = [
        _delays(decision, delay_ms) - number * _REQUEST_GAP_DELAYS for number, decision in enumerate(report.decisions)
    ]
    waits[0] -= hops.empty_rounds  # some protocols begin with rounds that carry no transactions
    rows = [_row(settings, protocol, {"n": n}, "delays to finality", sum(waits) / count, hops.delays)]
    if costs.all_propose:
        signed.clear()
        report = simulate(blocks=_ROUNDS * n, items=8)  # `items` are transactions per block
        count = len(report.decisions)
    # Count only the message kinds that the formula covers. In an empty round, each replica signs one message and sends
    # it to all others.
    messages = sum(report.sent.get(kind, 0) for kind in costs.kinds) - hops.empty_rounds * n * (n - 1)
    signatures = sum(kind in costs.kinds for kind, _ in signed) - hops.empty_rounds * n
    for quantity, value, theory in (
        ("messages a decision", messages, costs.messages(n)),
        ("signatures a decision", signatures, hops.signatures(n)),
    ):
        tolerance = _BUSY_TOLERANCE * theory if costs.all_propose else _EXACT_TOLERANCE
        rows.append(_row(settings, protocol, {"n": n}, quantity, value / count, theory, tolerance))
    return rows


def _crashed_leaders_row(settings: Settings, protocol: str, n: int, dead: int) -> Row:
    """Measure one decision after the first `dead` leaders have crashed."""
    from raclette.sim.engines.run import WORK_START
    from raclette.sim.faults import Crash

    delay_ms, hops = settings.whole("delay_ms"), _HOPS[protocol]
    # `Crash(time, node)`: the leaders of the first rounds with work crash before that work arrives.
    faults = [Crash(WORK_START // 2, hops.empty_rounds + leader) for leader in range(1, dead + 1)]
    # If all replicas propose, submit several transactions, since a single one might be assigned to a crashed replica.
    work = {"blocks": 1, "items": 8} if _COSTS[protocol].all_propose else {"blocks": 1}
    report = _run(protocol, n, delay_ms, settings.seed, hops.timeouts(TIMEOUT_DELAYS * delay_ms), faults=faults, **work)
    measured = _delays(report.decisions[0], delay_ms) - hops.empty_rounds
    theory = hops.delays + hops.lost(dead, TIMEOUT_DELAYS)  # `lost` gives the delays that the crashes add
    return _row(settings, protocol, {"n": n, "dead": dead}, "delays past dead leaders", measured, theory)


def _delays(decision: "Decision", delay_ms: int) -> float:
    """Return the message delays from the run's first submission until the last replica decided."""
    from raclette.sim.engines.run import WORK_START

    return (decision.settled[-1] - WORK_START) / (delay_ms * MILLISECOND)  # `settled`: sorted decision times


def _row(
    settings: Settings,
    protocol: str,
    point: Mapping[str, Number],
    quantity: str,
    value: float,
    theory: int,
    tolerance: float = _EXACT_TOLERANCE,
) -> Row:
    """Compare a measured value with theory. It has no sampling error, so its interval is a single point."""
    return compare(
        f"{quantity}, {protocol}",
        point,
        value,
        (value, value),
        published=float(theory),
        closed_form=float(theory),
        tolerance=tolerance,
        grounds=_EXACT_REASON if tolerance == _EXACT_TOLERANCE else _BUSY_REASON,
        trials=settings.whole("decisions"),
        seed=settings.seed,
        source=str(_HOPS[protocol].paper),
    )


def _figure(rows: list[Row], sizes: Sequence[int]) -> Figure:
    """Plot the messages of the protocols with one leader: each formula, and the counts of those measured here."""
    counted = [protocol for protocol in _HOPS if not _COSTS[protocol].all_propose]
    others = [protocol for protocol, costs in _COSTS.items() if protocol not in _HOPS and not costs.all_propose]
    series = {protocol: number for number, protocol in enumerate((*counted, *others))}
    layers: list[Layer] = []
    for protocol in (*others, *counted):
        costs = _COSTS[protocol]
        formula = [costs.messages(n) for n in sizes]
        layers.append(Line(f"{costs.title}, {costs.formula}", sizes, formula, series=series[protocol]))
        if protocol_rows := select_rows(rows, f"messages a decision, {protocol}"):
            layers.append(points("counted", protocol_rows, "n", series=series[protocol]))
    counted_titles, other_titles = (
        " and ".join(_COSTS[protocol].title for protocol in group) for group in (counted, others)
    )
    return Figure(
        "hops",
        f"What a decision of {counted_titles} costs, beside {other_titles}'s",
        Axis("replicas", scale="log"),
        Axis("messages a decision", scale="log"),
        layers,
        caption="Points: messages that the real engines sent for a decision.",
    )


EXPERIMENT = Experiment(
    id="hops",
    title="What a decision of HotStuff-2 and Mysticeti costs",
    claim="HotStuff-2 decides after five delays, with 6 (n - 1) messages; Mysticeti after three, with n - 1.",
    papers=tuple(hops.paper for hops in _HOPS.values()),
    parameters=(
        Parameter("n", "replicas", (4, 7, 16, 31), 4, 100, quick=(4, 7), whole=True),
        Parameter("decisions", "decisions in a run", 4, 1, 100, whole=True),
        Parameter("delay_ms", "delay of every message (ms)", 10, 1, 1_000, whole=True),
    ),
    run=run,
    departures="timeouts of minutes, or those that a row with dead leaders states in delays, "
    "and for mysticeti pace_ms = 0 and another number of leaders",
)
