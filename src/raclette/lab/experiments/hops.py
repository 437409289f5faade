"""Experiment: message delays, messages and signatures per decision, beside those in each protocol's `lab.costs`.

Papers state what a *decision*, the agreement on one block, costs among n replicas. To check those figures, the
consensus state machines (*engines*) run on a simulated network in which every message takes the same time, one *delay*.
Each row of the result compares one measurement with its formula:

- Delays from submission to finality. Transactions arrive far apart, the first at `WORK_START`, and each makes a block.
- Messages and signatures per decision, from the same run. If all replicas propose in every round (`all_propose`), they
  are counted in a second run under load, in which every replica is a leader.
- Delays to the first decision if the first one or two leaders have crashed.

A protocol may begin with `empty_rounds` that carry no transactions. Each costs one delay, and is subtracted.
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

# By protocol: the published number of messages per decision, and the kinds of message that it covers.
_COSTS = declared_costs()
# The protocols that are measured here: those that also declare delays, signatures and the parameters for these runs.
_HOPS = {protocol: costs.hops for protocol, costs in _COSTS.items() if costs.hops is not None}
# Delays between requests, so that decisions do not overlap.
_REQUEST_GAP_DELAYS = 100
# No timer of a run without faults fires before this time.
_TIMERS_NS = 600 * SECOND
_RETRANSMITTED = "in so long a run replicas retransmit, which the formula leaves out; lower `decisions` or `delay_ms`"
# The base timeout in runs with crashed leaders, in delays.
TIMEOUT_DELAYS = 20
_ROUNDS = 20  # rounds, each of n blocks, in the run under load
# The tolerance of that run, as a fraction of the published figure. Its counts are inexact: three more rounds follow
# that decide nothing new, and some replicas have nothing to propose, since each account is assigned to one replica.
_LOADED_TOLERANCE = 0.25
_LOADED_REASON = "the last rounds decide nothing new, and some replicas have no work"
# The absolute tolerance of all other measurements. A row carries the reason for its tolerance.
_EXACT_TOLERANCE = 0.001
_EXACT_REASON = "exact, but for nanoseconds between equal messages"


class SignatureRecorder:
    """Engine wrapper that adds (message kind, signature) to the shared set `signed`, so that copies count once."""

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
    sizes = settings.wholes("n")  # the integer values of this parameter of `EXPERIMENT`
    for number, protocol in enumerate(_HOPS):
        progress(number / len(_HOPS), protocol)
        for n in sizes:
            rows += _fault_free_rows(settings, protocol, n)
        # Fewer than a third of the replicas may crash.
        rows += [_crashed_leaders_row(settings, protocol, n, dead) for dead in (1, 2) for n in sizes if 3 * dead < n]
    return Result(tuple(rows), (_figure(rows, sizes),))


def _run(
    protocol: str, n: int, delay_ms: int, seed: int, parameters: Mapping[str, Any], **run_options: Any
) -> EnginesReport:
    """Simulate n engines with unlimited bandwidth. Timeouts do not fire unless `parameters` shorten them."""
    from raclette.sim.engines import run_engines
    from raclette.sim.models import Lan

    report = run_engines(
        protocol=protocol,
        nodes=n,
        network=Lan(latency=delay_ms * MILLISECOND, bits_per_s=0),
        parameters={**declaration_of(protocol).no_timeouts, **parameters},
        seed=seed,
        deadline=_TIMERS_NS + run_options["blocks"] * run_options.get("pace", 0),
        **run_options,
    )
    if not report.complete:
        raise InvariantBroken(f"{n} replicas of {protocol} did not finish; they decided {len(report.decisions)} blocks")
    return report


def _fault_free_rows(settings: Settings, protocol: str, n: int) -> list[Row]:
    """Measure the delays of sequential decisions, then messages and signatures."""
    costs, hops = _COSTS[protocol], _HOPS[protocol]
    delay_ms, decisions = settings.whole("delay_ms"), settings.whole("decisions")
    signed = set[tuple[str, Claim]]()
    wrap = lambda _, engine: SignatureRecorder(engine, signed)  # noqa: E731
    simulate = partial(_run, protocol, n, delay_ms, settings.seed, hops.fault_free(n), wrap=wrap)
    # `pace` is the time between submissions. Each decision's wait counts from its own submission.
    report = simulate(blocks=decisions, pace=_REQUEST_GAP_DELAYS * delay_ms * MILLISECOND)
    waits = [
        _delays(decision, delay_ms) - number * _REQUEST_GAP_DELAYS for number, decision in enumerate(report.decisions)
    ]
    waits[0] -= hops.empty_rounds  # only the first decision waits for them
    rows = [_row(settings, protocol, {"n": n}, "delays to finality", sum(waits) / decisions, hops.delays)]
    if costs.all_propose:
        signed.clear()
        report = simulate(blocks=_ROUNDS * n, items=8)  # `items` are transactions per block
        decisions = len(report.decisions)
    # Count only the message kinds that the formula covers. In an empty round, each replica signs one message and sends
    # it to all others.
    messages = sum(report.sent.get(kind, 0) for kind in costs.kinds) - hops.empty_rounds * n * (n - 1)
    signatures = sum(kind in costs.kinds for kind, _ in signed) - hops.empty_rounds * n
    for quantity, total, theory in (
        ("messages a decision", messages, costs.messages(n)),
        ("signatures a decision", signatures, hops.signatures(n)),
    ):
        tolerance = _LOADED_TOLERANCE * theory if costs.all_propose else _EXACT_TOLERANCE
        row = _row(settings, protocol, {"n": n}, quantity, total / decisions, theory, tolerance)
        has_repeats = report.virtual_ns > _TIMERS_NS and row.simulated > theory + tolerance
        rows.append(row.unjudged_if(has_repeats and quantity == "messages a decision", _RETRANSMITTED))
    return rows


def _crashed_leaders_row(settings: Settings, protocol: str, n: int, dead: int) -> Row:
    """Measure one decision after the first `dead` leaders have crashed."""
    from raclette.sim.engines.run import WORK_START
    from raclette.sim.faults import Crash

    delay_ms, hops = settings.whole("delay_ms"), _HOPS[protocol]
    # `Crash(time, node)`. Replica r is taken to lead round r (from 1). The leaders that follow the empty rounds
    # crash before the first transaction arrives.
    faults = [Crash(WORK_START // 2, hops.empty_rounds + leader) for leader in range(1, dead + 1)]
    # If all replicas propose, submit several transactions, since a single one might be assigned to a crashed replica.
    work = {"blocks": 1, "items": 8} if _COSTS[protocol].all_propose else {"blocks": 1}
    report = _run(protocol, n, delay_ms, settings.seed, hops.timeouts(TIMEOUT_DELAYS * delay_ms), faults=faults, **work)
    measured = _delays(report.decisions[0], delay_ms) - hops.empty_rounds
    theory = hops.delays + hops.lost(dead, TIMEOUT_DELAYS)  # `lost` gives the delays that the crashes add
    return _row(settings, protocol, {"n": n, "dead": dead}, "delays past dead leaders", measured, theory)


def _delays(decision: Decision, delay_ms: int) -> float:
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
    """Compare a measured value with `theory`, the value of the published formula for the inputs in `point`."""
    return compare(
        f"{quantity}, {protocol}",
        point,
        value,
        (value, value),  # the confidence interval: there is no sampling error
        published=float(theory),
        closed_form=float(theory),
        tolerance=tolerance,
        grounds=_EXACT_REASON if tolerance == _EXACT_TOLERANCE else _LOADED_REASON,
        trials=settings.whole("decisions"),
        seed=settings.seed,
        source=str(_HOPS[protocol].paper),
    )


def _figure(rows: list[Row], sizes: Sequence[int]) -> Figure:
    """Plot the messages of the protocols with one leader: each formula, and the counts of those measured here."""
    counted = [protocol for protocol in _HOPS if not _COSTS[protocol].all_propose]
    formula_only = [protocol for protocol, costs in _COSTS.items() if protocol not in _HOPS and not costs.all_propose]
    series = {protocol: number for number, protocol in enumerate((*counted, *formula_only))}
    layers: list[Layer] = []
    for protocol in (*formula_only, *counted):
        costs = _COSTS[protocol]
        formula = [costs.messages(n) for n in sizes]
        layers.append(Line(f"{costs.title}, {costs.formula}", sizes, formula, series=series[protocol]))
        if protocol_rows := select_rows(rows, f"messages a decision, {protocol}"):
            layers.append(points("counted", protocol_rows, "n", series=series[protocol]))
    counted_titles, other_titles = (
        " and ".join(_COSTS[protocol].title for protocol in group) for group in (counted, formula_only)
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
